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
    view::{JobView, ProvisioningAction},
};
use rqrr::PreparedImage;
use serde_json::{Value, json};
use tokio::sync::{Mutex, oneshot};

use crate::request::{HttpError, WebCaller, read_body};

/// Minimum and maximum side length of a square frame, in pixels.
const MIN_SIDE: usize = 64;
const MAX_SIDE: usize = 1_024;

/// A lock that allows one frame to be decoded at a time, leaving the other CPU cores for monitoring.
#[derive(Debug, Clone, Default)]
struct DecodeLock(Arc<Mutex<()>>);

pub(crate) fn route() -> MethodRouter<Arc<Api>> {
    post(scan_frame).layer(Extension(DecodeLock::default()))
}

async fn scan_frame(
    Extension(DecodeLock(turn)): Extension<DecodeLock>,
    mut visitor: WebCaller,
    body: Body,
) -> Result<Json<Value>, HttpError> {
    // This also checks permission: only a user who may provision can have a job that awaits a scan.
    let job = Box::pin(visitor.execute(Request::Provisioning {})).await?;
    if !serde_json::from_value::<JobView>(job)
        .is_ok_and(|job| job.actions.contains(&ProvisioningAction::Scan))
    {
        let message = "QR codes can be scanned only during provisioning; start provisioning first";
        return Err(ErrorCode::NotStarted.error(message).into());
    }
    let grey = read_body(body, MAX_SIDE * MAX_SIDE).await.unwrap_or_default();
    let side = grey.len().isqrt();
    if side < MIN_SIDE || side * side != grey.len() {
        let message = format!(
            "send a square greyscale image of {MIN_SIDE} to {MAX_SIDE} pixels a side, one byte per pixel"
        );
        return Err(usage(message).into());
    }
    let turn = turn.lock_owned().await;
    let (sender, texts) = oneshot::channel();
    // Use a detached thread: decoding can be slow, and shutdown would wait for a runtime thread.
    let reader = thread::Builder::new().name("camera".into()).spawn(move || {
        // Hold the lock until decoding ends, even if the browser disconnects.
        let _turn = turn;
        sender.send(read(&grey, side)).ok();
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
