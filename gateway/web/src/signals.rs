//! Streams live waveforms over a WebSocket. The page sends a JSON list of device ids. Each reply is a chunk of one
//! signal, little-endian:
//!
//! | type | field |
//! |---|---|
//! | u8 | the device's index in the list |
//! | u8 | the signal's index |
//! | u16 | the list's number on this connection, from 1 |
//! | f32 | samples per second |
//! | f64 | the first sample's number |
//! | f64 | the first sample's time in Unix seconds; 0 if unknown |
//! | f32, repeated | the samples |

use std::time::Duration;

use axum::{
    extract::{
        WebSocketUpgrade,
        ws::{Message, WebSocket},
    },
    response::Response,
};
use gateway_api::Viewer;
use gateway_model::{
    event::{WardEvent, millivolts},
    request::Request,
};
use jiff::Timestamp;
use protocol::waveform::Signal;
use tokio::{
    sync::broadcast::error::RecvError,
    time::{MissedTickBehavior, interval},
};

use crate::request::WebCaller;

/// Duration and renewal interval of waveform requests. They expire, so streaming stops automatically after a page
/// closes.
const STREAM_SECONDS: u16 = 60;
const RENEW_INTERVAL: Duration = Duration::from_secs(45);
/// Maximum number of devices streamed per connection.
const MAX_DEVICES: usize = 64;
/// Maximum size of the device list message, in bytes.
const MAX_LIST_BYTES: usize = 4_096;
/// The streamed signals: ECG and infrared PPG for wearables, and the pulse signal for legacy devices.
const SHOWN: [Signal; 3] = [Signal::ECG, Signal::PPG_INFRARED, Signal::PULSE];

pub(crate) async fn signals(visitor: WebCaller, socket: WebSocketUpgrade) -> Response {
    socket.max_message_size(MAX_LIST_BYTES).on_upgrade(async move |socket| {
        tokio::select! {
            () = visitor.ended() => {}
            () = show(socket, &visitor) => {}
        }
    })
}

async fn show(mut socket: WebSocket, visitor: &WebCaller) {
    let api = &visitor.api;
    let (mut events, mut shown, mut list) = (api.watch_signals(), Vec::<String>::new(), 0_u16);
    let mut again = interval(RENEW_INTERVAL);
    again.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            said = socket.recv() => match said {
                Some(Ok(Message::Text(text))) => {
                    let Ok(mut wanted) = serde_json::from_str::<Vec<String>>(&text) else { return };
                    wanted.truncate(MAX_DEVICES);
                    (shown, list) = (wanted, list.wrapping_add(1));
                    again.reset_immediately();
                }
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => {}
            },
            _ = again.tick() => {
                let Some(by) = visitor.actor() else { return };
                for (device, signal) in shown.iter().flat_map(|device| SHOWN.map(|signal| (device, signal))) {
                    if api.is_legacy_device(device) != (signal == Signal::PULSE) {
                        continue;
                    }
                    let (name, signal) = (device.clone(), signal.to_string());
                    // Ignore errors: the request to an offline device is repeated at the next renewal.
                    api.carry_out(Request::Waveform { name, signal, seconds: STREAM_SECONDS }, &by).await.ok();
                }
            }
            event = events.recv() => match event {
                Ok(event) => {
                    let Some(piece) = encode_chunk(&event, &shown, list) else { continue };
                    if visitor.actor().and_then(|by| Viewer::new(by).event(api, event)).is_none() {
                        continue;
                    }
                    if socket.send(Message::Binary(piece.into())).await.is_err() {
                        return;
                    }
                }
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
        }
    }
}

/// Encodes a waveform event as a binary message; `None` if the page has not subscribed to it.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "precision loss is harmless: the values are only used for drawing"
)]
fn encode_chunk(event: &WardEvent, shown: &[String], list: u16) -> Option<Vec<u8>> {
    let WardEvent::Waveform { device, signal, first, time, rate_hz, scale, unit, samples, .. } = event else {
        return None;
    };
    let place = u8::try_from(shown.iter().position(|shown| shown == device)?).ok()?;
    let kind = u8::try_from(SHOWN.iter().position(|shown| shown.to_string() == *signal)?).ok()?;
    // Invert the PPG signal so that pulses point up: more blood absorbs more light.
    let worth = match kind {
        0 => scale * millivolts(unit),
        1 => -scale,
        _ => *scale,
    };
    let taken = time.as_deref().and_then(|time| time.parse::<Timestamp>().ok());
    let mut piece = Vec::with_capacity(24 + samples.len() * 4);
    piece.extend([place, kind]);
    piece.extend(list.to_le_bytes());
    piece.extend((*rate_hz as f32).to_le_bytes());
    piece.extend((*first as f64).to_le_bytes());
    piece.extend(taken.map_or(0.0, |taken| taken.as_millisecond() as f64 / 1_000.0).to_le_bytes());
    for sample in samples {
        piece.extend(((f64::from(*sample) * worth) as f32).to_le_bytes());
    }
    Some(piece)
}
