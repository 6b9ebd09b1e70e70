//! Reads the QR code in a picture of a phone's camera, which most browsers cannot do themselves. No picture is kept.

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

/// Pixels from edge to edge of a picture, which is square.
const SMALLEST: usize = 64;
const LARGEST: usize = 1_024;

/// One picture is read at a time, however many phones there are: the ward keeps the other processors.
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
    // Only who may provision has a job that waits for a code.
    let job = Box::pin(visitor.execute(Request::Provisioning {})).await?;
    if !serde_json::from_value::<JobView>(job).is_ok_and(|job| job.actions.contains(&Offered::Scan)) {
        let said = "pictures are read only for a technician who waits for a code; start provisioning first";
        return Err(ErrorCode::NotStarted.error(said).into());
    }
    let grey = read_body(body, LARGEST * LARGEST).await.unwrap_or_default();
    let side = grey.len().isqrt();
    if side < SMALLEST || side * side != grey.len() {
        let said = format!(
            "send a square picture of {SMALLEST} to {LARGEST} pixels a side, a byte of grey for each"
        );
        return Err(usage(said).into());
    }
    let turn = turn.lock_owned().await;
    let (tell, texts) = oneshot::channel();
    // Not one of the runtime's: a picture full of codes takes long, and a gateway that stops would wait for it.
    let reader = thread::Builder::new().name("camera".into()).spawn(move || {
        // To its end, also if the browser goes away.
        let _turn = turn;
        tell.send(read(&grey, side)).ok();
    });
    reader.map_err(|error| exit::failed(format!("the picture is not read: {error}; type the code")))?;
    // The library panics at a few odd shapes: then there is no code to be read.
    Ok(Json(json!({ "texts": texts.await.unwrap_or_default() })))
}

fn read(grey: &[u8], side: usize) -> Vec<String> {
    let pixel = |x: usize, y: usize| grey.get(y * side + x).copied().unwrap_or_default();
    let mut picture = PreparedImage::prepare_from_greyscale(side, side, pixel);
    picture.detect_grids().iter().filter_map(|grid| Some(grid.decode().ok()?.1)).collect()
}
