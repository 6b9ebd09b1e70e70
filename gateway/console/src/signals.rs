//! The connection on which a device's signals come while its bed is open.

use std::time::Duration;

use gateway_model::{event::WardEvent, request::operations as op};
use protocol::waveform::Signal;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout_at},
};

use crate::client::{Client, Target, Watch};

/// What a wearable is asked for, and what an old device: a patient may wear both.
pub(crate) const SIGNALS: [&[Signal]; 2] = [&[Signal::ECG, Signal::PPG_INFRARED], &[Signal::PULSE]];
/// For how long a device is asked for its signals: if this program dies, it goes on for no longer.
const ASKED_FOR: u16 = 120;
/// When it is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(100);
/// A device that sends nothing was not there, or has come back since.
const NOTHING_CAME: Duration = Duration::from_secs(10);

/// A device that is looked at, by UUID, and who is signed in meanwhile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Look {
    pub(crate) device: String,
    pub(crate) by: Option<String>,
}

/// Asks the device that is looked at for its signals, again and again, and tells it when nobody looks any more.
pub(crate) async fn watch_signals(
    target: Target,
    signals: &[Signal],
    mut devices: watch::Receiver<Option<Look>>,
    samples: mpsc::Sender<WardEvent>,
) {
    loop {
        let look = devices.borrow_and_update().clone();
        if let Some(Look { device, by }) = &look
            && let (Ok(watcher), Ok(client)) = (target.connect().await, target.connect().await)
            && let Ok(events) = watcher.signed_in(by.clone()).watch_signals(device).await
        {
            let mut client = client.signed_in(by.clone());
            tokio::select! {
                () = keep_signals(device, signals, &mut client, events, &samples) => {}
                _ = devices.changed() => {}
            }
            // What is under way on the old connection would be taken for the answer.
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

async fn keep_signals(
    device: &str,
    signals: &[Signal],
    client: &mut Client,
    mut events: Watch,
    samples: &mpsc::Sender<WardEvent>,
) {
    loop {
        ask_signals(client, device, signals, ASKED_FOR).await;
        let again = Instant::now() + ASK_AGAIN;
        let mut came = Instant::now();
        while let Ok(event) = timeout_at(again.min(came + NOTHING_CAME), events.next()).await {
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
        // A device that is not there is asked again later.
        client.call(request).await.ok();
    }
}
