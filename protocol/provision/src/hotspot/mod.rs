//! How a box without a keyboard gets onto a network: its button opens a hotspot for one phone, a page there takes the network's name
//! and passphrase, and the box joins that network, also after a restart. It is a task beside the box's work, which never waits for it.
//!
//! `run` says what happens when, `radio` does it, `page` answers the phone, and `kept` owns the files.

mod kept;
mod page;
mod radio;
mod run;

use std::{
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use host::Clock;
use protocol::pairing::network::NetworkCredentials;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};

pub use self::kept::Folder;
use self::{
    radio::{Program, Simulated},
    run::Setup,
};

/// For how long a press of the button opens the hotspot.
pub const OPEN_FOR: Duration = Duration::from_secs(600);
/// Orders that wait while the radio closes the hotspot; more are dropped.
const ORDERS: usize = 64;

/// What the radio does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Nothing: it knows no network, and waits for the button.
    #[default]
    Waiting,
    /// It is a hotspot.
    Open,
    /// It tries to join a network.
    Joining,
    /// It has joined one.
    Joined,
}

/// How things stand, as an event line or a sentence. It has no room for a passphrase.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename = "hotspot")]
pub struct View {
    /// What the radio does.
    pub state: State,
    /// The name of the hotspot while that is open, else of the network.
    pub network: Option<String>,
    /// Where the page is, while the hotspot is open.
    pub url: Option<String>,
    /// What went wrong last.
    pub error: Option<String>,
    /// Whether there is no radio but the stand-in.
    pub simulated: bool,
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [network, url] = [&self.network, &self.url].map(|text| text.as_deref().unwrap_or_default());
        f.write_str(if self.simulated { "SIMULATED radio: " } else { "" })?;
        match self.state {
            State::Waiting => write!(f, "on no network, the hotspot is closed"),
            State::Open => write!(f, "hotspot {network} is open, go to {url}"),
            State::Joining => write!(f, "joining {network}"),
            State::Joined => write!(f, "joined {network}"),
        }?;
        self.error.iter().try_for_each(|error| write!(f, ". {error}"))
    }
}

/// Is told why the hotspot cannot be opened, or dropped.
type Presser = oneshot::Sender<String>;

#[derive(Debug)]
enum Order {
    Press(Presser),
    Close,
    Granted(Option<NetworkCredentials>),
    Forget,
    Stop,
}

/// A box's radio at work; copies share it.
#[derive(Debug, Clone)]
pub struct Hotspot {
    orders: mpsc::Sender<Order>,
    view: watch::Receiver<View>,
    joined: watch::Receiver<Option<NetworkCredentials>>,
}

impl Hotspot {
    /// Joins the network that is known, if one is, and waits for the button. `radio` is the maker's program (docs/appliance.md); without
    /// one the radio is simulated. `granted` is as for [`Self::grant`]. `tell` hears of each change and must not wait.
    pub fn start(
        data_dir: &Path,
        radio: Option<PathBuf>,
        granted: Option<NetworkCredentials>,
        clock: Clock,
        tell: impl Fn(&View) + Send + Sync + 'static,
    ) -> Self {
        let (orders, taken) = mpsc::channel(ORDERS);
        let (shown, view) = watch::channel(View { simulated: radio.is_none(), ..View::default() });
        let (on_network, joined) = watch::channel(None);
        let setup = Setup {
            on_network,
            folder: Folder::within(data_dir),
            granted,
            clock,
            shown,
            tell: Box::new(tell),
        };
        match radio {
            Some(program) => tokio::spawn(setup.run(Program(program), taken)),
            None => tokio::spawn(setup.run(Simulated, taken)),
        };
        Self { orders, view, joined }
    }

    /// How things stand.
    #[must_use]
    pub fn view(&self) -> View {
        self.view.borrow().clone()
    }

    /// The button; it gives an open hotspot no more time. Whoever waits hears why it cannot be opened, or, once it is open, that nobody
    /// has anything to say.
    pub fn press(&self) -> oneshot::Receiver<String> {
        let (presser, refusal) = oneshot::channel();
        self.order(Order::Press(presser));
        refusal
    }

    /// Closes the hotspot before its time.
    pub fn close(&self) {
        self.order(Order::Close);
    }

    /// Waits until it is not open.
    pub async fn closed(&self) {
        self.view.clone().wait_for(|view| view.state != State::Open).await.ok();
    }

    /// The network that came with a pairing is another one now. It counts until somebody types one in its place.
    pub fn grant(&self, network: Option<NetworkCredentials>) {
        self.order(Order::Granted(network));
    }

    /// Forgets the network that was typed.
    pub fn forget(&self) {
        self.order(Order::Forget);
    }

    /// Ends with the hotspot closed. The box stays on its network.
    pub async fn stop(&self) {
        self.orders.send(Order::Stop).await.ok();
        self.orders.closed().await;
    }

    /// Waits until the radio has followed this grant and is on a network; for no grant, not at all.
    pub fn joined(&self, granted: Option<NetworkCredentials>) -> impl Future<Output = ()> + use<> {
        let mut joined = self.joined.clone();
        // A radio that has stopped is not waited for.
        async move { drop(joined.wait_for(|joined| granted.is_none() || *joined == granted).await) }
    }

    fn order(&self, order: Order) {
        if self.orders.try_send(order).is_err() {
            tracing::warn!("the radio takes no more orders");
        }
    }
}
