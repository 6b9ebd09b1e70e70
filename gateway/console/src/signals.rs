//! Streams a device's waveforms while its bed screen is open.

use std::time::Duration;

use gateway_model::{event::WardEvent, request::operations as op};
use protocol::waveform::Signal;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout_at},
};

use crate::client::{Client, Target, Watch};

/// The waveforms requested from a wearable and from a legacy device; a patient may have both.
pub(crate) const SIGNALS: [&[Signal]; 2] = [&[Signal::ECG, Signal::PPG_INFRARED], &[Signal::PULSE]];
/// Duration of each waveform request, in seconds. It limits how long a device keeps streaming if the console crashes.
const STREAM_SECONDS: u16 = 120;
/// Interval at which the waveform request is renewed.
const RENEW_INTERVAL: Duration = Duration::from_secs(100);
/// Repeat the request after this long without samples, since the device may have been offline or reconnected.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The UUID of the device being viewed, and the signed-in user who is viewing it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WaveformView {
    pub(crate) device: String,
    pub(crate) by: Option<String>,
}

/// Keeps the viewed device streaming its waveforms, and stops it when it is no longer viewed.
pub(crate) async fn watch_signals(
    target: Target,
    signals: &[Signal],
    mut devices: watch::Receiver<Option<WaveformView>>,
    samples: mpsc::Sender<WardEvent>,
) {
    loop {
        let look = devices.borrow_and_update().clone();
        if let Some(WaveformView { device, by }) = &look
            && let (Ok(watcher), Ok(client)) = (target.connect().await, target.connect().await)
            && let Ok(events) = watcher.signed_in(by.clone()).watch_signals(device).await
        {
            let mut client = client.signed_in(by.clone());
            tokio::select! {
                () = stream_signals(device, signals, &mut client, events, &samples) => {}
                _ = devices.changed() => {}
            }
            // Use a new connection: a pending response on the old one would be mistaken for this request's.
            if let Ok(client) = target.connect().await {
                ask_signals(&mut client.signed_in(by.clone()), device, signals, 0).await;
            }
            if devices.has_changed().is_ok() && *devices.borrow() != look {
                continue;
            }
        }
        if devices.changed().await.is_err() {
            return;
        }
    }
}

async fn stream_signals(
    device: &str,
    signals: &[Signal],
    client: &mut Client,
    mut events: Watch,
    samples: &mpsc::Sender<WardEvent>,
) {
    loop {
        ask_signals(client, device, signals, STREAM_SECONDS).await;
        let again = Instant::now() + RENEW_INTERVAL;
        let mut came = Instant::now();
        while let Ok(event) = timeout_at(again.min(came + SAMPLE_TIMEOUT), events.next()).await {
            let Some(event) = event else { return };
            came = Instant::now();
            if samples.send(event).await.is_err() {
                return;
            }
        }
    }
}

async fn ask_signals(client: &mut Client, device: &str, signals: &[Signal], seconds: u16) {
    for signal in signals {
        let request = op::Waveform { name: device.to_owned(), signal: signal.to_string(), seconds };
        // Ignore errors: the request to an offline device is repeated later.
        client.call(request).await.ok();
    }
}
