//! The Wi-Fi control loop. The radio stays on its network except while the setup hotspot is open.

use std::{future::pending, time::Duration};

use host::{Clock, entropy::system_rng};
use protocol::pairing::network::NetworkCredentials;
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

use super::{
    HotspotDir, PressReply, RadioCommand, State, View, page::Page, radio::Radio, storage::EnteredNetwork,
};

/// Delay between attempts to join a network. After a power cut, the device may start before its access point.
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) struct Setup {
    pub(super) folder: HotspotDir,
    pub(super) granted: Option<NetworkCredentials>,
    pub(super) clock: Clock,
    /// While the radio is connected, publishes the credentials last received through pairing.
    pub(super) on_network: watch::Sender<Option<NetworkCredentials>>,
    pub(super) shown: watch::Sender<View>,
    pub(super) on_change: Box<dyn Fn(&View) + Send + Sync>,
}

/// The network that the radio last tried to join, and whether it succeeded.
#[derive(Default)]
struct Link {
    network: Option<NetworkCredentials>,
    is_up: bool,
}

impl Setup {
    pub(super) async fn run(mut self, radio: impl Radio, mut orders: mpsc::Receiver<RadioCommand>) {
        let mut link = Link::default();
        // Close the hotspot in case a killed process left it open.
        let mut error = radio.close().await.err();
        loop {
            let mut order = tokio::select! {
                biased;
                order = orders.recv() => order.unwrap_or(RadioCommand::Stop),
                never = self.stay_connected(&radio, &mut link, error.take()) => match never {},
            };
            self.on_network.send_replace(None);
            if let RadioCommand::Press(presser) = order {
                let mut presser = Some(presser);
                (order, error) = tokio::select! {
                    order = other_than_press(&mut orders) => (order, None),
                    ended = self.set_up(&radio, &mut link, &mut presser) => (RadioCommand::Close, ended.err()),
                };
                if let Some((presser, why)) = presser.zip(error.clone()) {
                    presser.send(why).ok();
                }
                if !link.is_up {
                    let closed = radio.close().await;
                    error = error.or_else(|| closed.err());
                }
            }
            match order {
                RadioCommand::Press(_) | RadioCommand::Close => {}
                RadioCommand::Granted(network) => self.granted = network,
                RadioCommand::Forget => {
                    error = self
                        .folder
                        .forget()
                        .err()
                        .map(|why| format!("Cannot delete the saved network: {why}."));
                }
                RadioCommand::Stop => return,
            }
        }
    }

    /// Joins the user-entered network or the one received through pairing, whichever is newer, retrying until it
    /// succeeds.
    async fn stay_connected(&self, radio: &impl Radio, link: &mut Link, mut error: Option<String>) -> ! {
        let typed = self.folder.load_network().unwrap_or_else(|why| {
            error = Some(format!("Press the button and enter the network again: {why}."));
            None
        });
        let typed = typed.filter(|typed| self.granted.is_none() || typed.instead_of == self.granted);
        let Some(network) = typed.map(|typed| typed.network).or_else(|| self.granted.clone()) else {
            if link.network.is_some() {
                link.is_up = false;
                error = radio.leave().await.err().or(error);
                link.network = None;
            }
            self.publish_status(State::Waiting, None, None, error);
            pending().await
        };
        if !link.is_up || link.network.as_ref() != Some(&network) {
            self.publish_status(State::Joining, Some(&network), None, error.clone());
            while let Err(why) = link.join(radio, &network).await {
                self.publish_status(State::Joining, Some(&network), None, Some(why));
                sleep(JOIN_RETRY_DELAY).await;
            }
        }
        self.publish_status(State::Joined, Some(&network), None, error);
        self.on_network.send_replace(self.granted.clone());
        pending().await
    }

    /// Runs the hotspot until a new network is joined and saved. The previous network stays on disk until then.
    async fn set_up<R: Radio>(
        &self,
        radio: &R,
        link: &mut Link,
        presser: &mut Option<PressReply>,
    ) -> Result<(), String> {
        let label = self.folder.label().map_err(|why| format!("No hotspot: {why}."))?;
        link.is_up = false;
        let listener = radio.open(&label).await?.listen();
        let page =
            listener.and_then(|at| Page::new(at, label.clone(), !R::GUARDS, self.clock, &mut system_rng()));
        let page = page.map_err(|why| {
            format!("Cannot serve the setup page at the address given by the radio program: {why}.")
        })?;
        let mut error = None;
        loop {
            self.publish_status(State::Open, Some(&label), Some(page.url()), error.clone());
            *presser = None;
            let network = page.wait_for_network(error).await?;
            self.publish_status(State::Joining, Some(&network), None, None);
            radio.close().await?;
            let joined = link.join(radio, &network).await;
            let typed = EnteredNetwork { network, instead_of: self.granted.clone() };
            let keep = |()| {
                self.folder.save_network(&typed).map_err(|why| format!("Cannot save the network: {why}."))
            };
            let Err(why) = joined.and_then(keep) else { return Ok(()) };
            (error, link.is_up) = (Some(why), false);
            radio.open(&label).await?;
        }
    }

    fn publish_status(
        &self,
        state: State,
        network: Option<&NetworkCredentials>,
        url: Option<String>,
        error: Option<String>,
    ) {
        let network = network.map(|network| network.ssid().to_owned());
        let view = View { state, network, url, error, simulated: self.shown.borrow().simulated };
        if self.shown.send_replace(view.clone()) != view {
            (self.on_change)(&view);
        }
    }
}

impl Link {
    async fn join(&mut self, radio: &impl Radio, network: &NetworkCredentials) -> Result<(), String> {
        *self = Self { network: Some(network.clone()), is_up: false };
        radio.join(network).await.map(|()| self.is_up = true)
    }
}

async fn other_than_press(orders: &mut mpsc::Receiver<RadioCommand>) -> RadioCommand {
    loop {
        match orders.recv().await {
            Some(RadioCommand::Press(_)) => {}
            other => return other.unwrap_or(RadioCommand::Stop),
        }
    }
}
