//! Signals of wearables, as they come, to a page that draws them. It says which devices it shows, as a JSON list of ids; each message back
//! is a piece of one signal in little-endian numbers: the device's place in that list and which signal (a byte each), which list of this
//! connection that was (u16, from 1 on), samples a second (f32), the number of the first sample (f64), when it was taken in seconds since 1970 (f64; 0: not known), the
//! samples (f32).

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

use crate::request::Visitor;

/// For how long devices are asked to send, and how soon they are asked again: who closes the page need not say so.
const ASKED_SECONDS: u16 = 60;
const AGAIN: Duration = Duration::from_secs(45);
/// Devices that are shown at once.
const MOST: usize = 64;
/// Longest list of them.
const LONGEST: usize = 4_096;
/// What is shown: the ECG, the light that the blood swallows, and in their place an old device's pulse signal.
const SHOWN: [Signal; 3] = [Signal::ECG, Signal::PPG_INFRARED, Signal::PULSE];

pub(crate) async fn signals(visitor: Visitor, socket: WebSocketUpgrade) -> Response {
    socket.max_message_size(LONGEST).on_upgrade(async move |socket| show(socket, &visitor).await)
}

async fn show(mut socket: WebSocket, visitor: &Visitor) {
    let api = &visitor.api;
    let (mut events, mut shown, mut list) = (api.watch_signals(), Vec::<String>::new(), 0_u16);
    let mut again = interval(AGAIN);
    again.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            said = socket.recv() => match said {
                Some(Ok(Message::Text(text))) => {
                    let Ok(mut wanted) = serde_json::from_str::<Vec<String>>(&text) else { return };
                    wanted.truncate(MOST);
                    (shown, list) = (wanted, list.wrapping_add(1));
                    again.reset_immediately();
                }
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => {}
            },
            _ = again.tick() => {
                let Some(by) = visitor.by() else { return };
                let is_shut = api.served().borrow().listen.is_some_and(|listen| listen.ip().is_loopback());
                if is_shut && !visitor.ends.source.to_canonical().is_loopback() {
                    return;
                }
                for (device, signal) in shown.iter().flat_map(|device| SHOWN.map(|signal| (device, signal))) {
                    if api.is_old_device(device) != (signal == Signal::PULSE) {
                        continue;
                    }
                    let (name, signal) = (device.clone(), signal.to_string());
                    // Who is not connected now is asked again.
                    api.carry_out(Request::Waveform { name, signal, seconds: ASKED_SECONDS }, &by).await.ok();
                }
            }
            event = events.recv() => match event {
                Ok(event) => {
                    let Some(piece) = piece(&event, &shown, list) else { continue };
                    if visitor.by().and_then(|by| Viewer::new(by).event(api, event)).is_none() {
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

/// What stands for a piece of a signal, if it is shown.
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "it is drawn")]
fn piece(event: &WardEvent, shown: &[String], list: u16) -> Option<Vec<u8>> {
    let WardEvent::Waveform { device, signal, first, time, rate_hz, scale, unit, samples, .. } = event else {
        return None;
    };
    let place = u8::try_from(shown.iter().position(|shown| shown == device)?).ok()?;
    let kind = u8::try_from(SHOWN.iter().position(|shown| shown.to_string() == *signal)?).ok()?;
    // More blood swallows more light: upside down it is the pulse as people know it.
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
