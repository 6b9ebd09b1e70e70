//! Decodes QR codes in camera frames, which most browsers cannot do themselves. Frames are not stored.

use std::{sync::Arc, thread};

use axum::{
    Extension, Json,
    body::Body,
    routing::{MethodRouter, post},
};
use gateway_api::Api;
use gateway_model::{
    errors::{ErrorCode, usage},
    exit,
    request::Request,
    view::{JobView, Offered},
};
use rqrr::PreparedImage;
use serde_json::{Value, json};
use tokio::sync::{Mutex, oneshot};

use crate::request::{Refusal, Visitor, read_body};

/// Minimum and maximum side length of a square frame, in pixels.
const SMALLEST: usize = 64;
const LARGEST: usize = 1_024;

/// A lock that allows one frame to be decoded at a time, leaving the other CPU cores for monitoring.
#[derive(Debug, Clone, Default)]
struct Turn(Arc<Mutex<()>>);

pub(crate) fn route() -> MethodRouter<Arc<Api>> {
    post(look).layer(Extension(Turn::default()))
}

async fn look(
    Extension(Turn(turn)): Extension<Turn>,
    mut visitor: Visitor,
    body: Body,
) -> Result<Json<Value>, Refusal> {
    // This also checks permission: only a user who may provision can have a job that awaits a scan.
    let job = Box::pin(visitor.execute(Request::Provisioning {})).await?;
    if !serde_json::from_value::<JobView>(job).is_ok_and(|job| job.actions.contains(&Offered::Scan)) {
        let said = "QR codes can be scanned only during provisioning; start provisioning first";
        return Err(ErrorCode::NotStarted.error(said).into());
    }
    let grey = read_body(body, LARGEST * LARGEST).await.unwrap_or_default();
    let side = grey.len().isqrt();
    if side < SMALLEST || side * side != grey.len() {
        let said = format!(
            "send a square greyscale image of {SMALLEST} to {LARGEST} pixels a side, one byte per pixel"
        );
        return Err(usage(said).into());
    }
    let turn = turn.lock_owned().await;
    let (tell, texts) = oneshot::channel();
    // Use a detached thread: decoding can be slow, and shutdown would wait for a runtime thread.
    let reader = thread::Builder::new().name("camera".into()).spawn(move || {
        // Hold the lock until decoding ends, even if the browser disconnects.
        let _turn = turn;
        tell.send(read(&grey, side)).ok();
    });
    reader.map_err(|error| exit::failed(format!("cannot scan the image: {error}; type the code instead")))?;
    // The decoder panics on some unusual images; treat that as no code found.
    Ok(Json(json!({ "texts": texts.await.unwrap_or_default() })))
}

fn read(grey: &[u8], side: usize) -> Vec<String> {
    let pixel = |x: usize, y: usize| grey.get(y * side + x).copied().unwrap_or_default();
    let mut picture = PreparedImage::prepare_from_greyscale(side, side, pixel);
    picture.detect_grids().iter().filter_map(|grid| Some(grid.decode().ok()?.1)).collect()
}
