//! Wi-Fi setup (captive portal) for a device without a keyboard. Its button opens a hotspot (access point) for one
//! phone, where the user enters an SSID and passphrase on a web page. The device joins that network and remembers it
//! across restarts. Setup runs in a background task and never blocks the device.
//!
//! `run` is the control loop, `radio` drives the hardware, `page` serves the web page, and `storage` holds the
//! credentials.

mod page;
mod radio;
mod run;
mod storage;

use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use host::Clock;
use protocol::pairing::network::NetworkCredentials;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};

pub use self::storage::HotspotDir;
use self::{
    radio::{RadioProgram, Simulated},
    run::Setup,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::HotspotDir as Folder;

/// How long the hotspot stays open after a button press.
pub const OPEN_FOR: Duration = Duration::from_secs(600);
/// Capacity of the radio task's command queue. Further commands are dropped.
const COMMAND_QUEUE_CAPACITY: usize = 64;

/// The state of the Wi-Fi radio.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// No network is configured, and the radio is idle until the button is pressed.
    #[default]
    Waiting,
    /// The setup hotspot is open.
    Open,
    /// The radio is connecting to a network.
    Joining,
    /// The radio is connected to a network.
    Joined,
}

/// Wi-Fi status, printed as a JSON event or as text. Never contains a passphrase.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename = "hotspot")]
pub struct View {
    /// The radio's current state.
    pub state: State,
    /// The hotspot's SSID while it is open, otherwise the configured network's SSID.
    pub network: Option<String>,
    /// The setup page's URL while the hotspot is open.
    pub url: Option<String>,
    /// The most recent error.
    pub error: Option<String>,
    /// Whether the radio is simulated.
    pub simulated: bool,
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [network, url] = [&self.network, &self.url].map(|text| text.as_deref().unwrap_or_default());
        f.write_str(if self.simulated { "SIMULATED radio: " } else { "" })?;
        match self.state {
            State::Waiting => write!(f, "no network configured, the hotspot is closed"),
            State::Open => write!(f, "hotspot {network} is open, go to {url}"),
            State::Joining => write!(f, "joining {network}"),
            State::Joined => write!(f, "joined {network}"),
        }?;
        self.error.iter().try_for_each(|error| write!(f, ". {error}"))
    }
}

/// Reply channel for a button press. Carries the error if the hotspot cannot open, and is dropped on success.
type PressReply = oneshot::Sender<String>;

#[derive(Debug)]
enum RadioCommand {
    Press(PressReply),
    Close,
    Granted(Option<NetworkCredentials>),
    Forget,
    Stop,
}

/// Handle to the Wi-Fi setup task. Clones share the task.
#[derive(Debug, Clone)]
pub struct Hotspot {
    orders: mpsc::Sender<RadioCommand>,
    view: watch::Receiver<View>,
    joined: watch::Receiver<Option<NetworkCredentials>>,
}

impl Hotspot {
    /// Starts the task, which joins the configured network, if any, and waits for the button. `radio` is the
    /// manufacturer's radio control program (docs/guides/devices/wifi-setup.md); `None` simulates the radio. For `granted`, see
    /// [`Self::grant`]. The callback receives every status change and must not block.
    pub fn start(
        data_dir: &Path,
        radio: Option<PathBuf>,
        granted: Option<NetworkCredentials>,
        clock: Clock,
        on_change: impl Fn(&View) + Send + Sync + 'static,
    ) -> Self {
        let (orders, taken) = mpsc::channel(COMMAND_QUEUE_CAPACITY);
        let (shown, view) = watch::channel(View { simulated: radio.is_none(), ..View::default() });
        let (on_network, joined) = watch::channel(None);
        let setup = Setup {
            on_network,
            folder: HotspotDir::within(data_dir),
            granted,
            clock,
            shown,
            on_change: Box::new(on_change),
        };
        match radio {
            Some(program) => tokio::spawn(setup.run(RadioProgram(program), taken)),
            None => tokio::spawn(setup.run(Simulated, taken)),
        };
        Self { orders, view, joined }
    }

    /// Returns the current Wi-Fi status.
    #[must_use]
    pub fn view(&self) -> View {
        self.view.borrow().clone()
    }

    /// Presses the setup button, which opens the hotspot but never extends its time. The receiver yields an error
    /// message on failure, or closes once the hotspot is open.
    pub fn press(&self) -> oneshot::Receiver<String> {
        let (presser, refusal) = oneshot::channel();
        self.send_command(RadioCommand::Press(presser));
        refusal
    }

    /// Closes the hotspot early.
    pub fn close(&self) {
        self.send_command(RadioCommand::Close);
    }

    /// Waits until the hotspot is closed.
    pub async fn closed(&self) {
        self.view.clone().wait_for(|view| view.state != State::Open).await.ok();
    }

    /// Sets the Wi-Fi network received through pairing. It applies until the user enters another one.
    pub fn grant(&self, network: Option<NetworkCredentials>) {
        self.send_command(RadioCommand::Granted(network));
    }

    /// Deletes the Wi-Fi network that the user entered.
    pub fn forget(&self) {
        self.send_command(RadioCommand::Forget);
    }

    /// Closes the hotspot and stops the task. The device stays connected to its network.
    pub async fn stop(&self) {
        self.orders.send(RadioCommand::Stop).await.ok();
        self.orders.closed().await;
    }

    /// Waits until the radio has applied the `granted` credentials and is connected. Completes immediately for `None`.
    pub fn joined(&self, granted: Option<NetworkCredentials>) -> impl Future<Output = ()> + use<> {
        let mut joined = self.joined.clone();
        // Also return if the radio task has stopped.
        async move { drop(joined.wait_for(|joined| granted.is_none() || *joined == granted).await) }
    }

    fn send_command(&self, order: RadioCommand) {
        if self.orders.try_send(order).is_err() {
            tracing::warn!("dropped a Wi-Fi command because the radio task is busy or has stopped");
        }
    }
}
