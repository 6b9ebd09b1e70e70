//! Starts the MQTT, central server and notification integrations in three steps: validate, open, spawn.

use std::sync::Arc;

use gateway_api::Api;
#[cfg(feature = "central")]
use gateway_integrations::central::CentralServer;
#[cfg(feature = "chat")]
use gateway_integrations::channels::{Channels, dead_mans_switch::DeadMansSwitch};
use gateway_integrations::mqtt::{Bridge, Subscriber, settings::Brokers};
use gateway_replication::primary_watch::PrimaryWatch;
use gateway_ward::Ward;
use host::exit::ExitError;

use super::Gateway;
use crate::config::{Config, ExtraConfig};

pub(crate) struct Integrations {
    /// The configured MQTT brokers, which [`Self::open`] turns into `bridges` and `subscribers`.
    brokers: Brokers,
    bridges: Vec<Arc<Bridge>>,
    subscribers: Vec<Subscriber>,
    #[cfg(feature = "central")]
    central: Option<CentralServer>,
    #[cfg(feature = "chat")]
    channels: Channels,
    #[cfg(feature = "chat")]
    dead_mans_switch: Option<DeadMansSwitch>,
}

impl Integrations {
    /// Validates the integrations' configuration, without touching the data directory.
    pub(crate) fn validate(config: &Config, extra: &ExtraConfig) -> Result<Self, ExitError> {
        extra.https.validate()?;
        extra.portal.validate(config.require_post_quantum)?;
        let brokers = Brokers::of(&config.mqtt)?;
        #[cfg(not(feature = "central"))]
        if config.central.is_some() {
            let why = "this gateway was built without central server support; rebuild it with: cargo build --release";
            return Err(gateway_integrations::central_settings::CentralSettings::refusal(why));
        }
        let integrations = Self {
            brokers,
            bridges: Vec::new(),
            subscribers: Vec::new(),
            #[cfg(feature = "central")]
            central: config.central.as_ref().map(CentralServer::of).transpose()?,
            #[cfg(feature = "chat")]
            channels: Channels::of(&config.channels)?,
            #[cfg(feature = "chat")]
            dead_mans_switch: extra
                .dead_mans_switch
                .as_ref()
                .map(|settings| DeadMansSwitch::of(settings, config.profile))
                .transpose()?,
        };
        #[cfg(not(feature = "chat"))]
        config.channels.refuse()?;
        #[cfg(not(feature = "chat"))]
        if extra.dead_mans_switch.is_some() {
            let message = "[dead_mans_switch] needs a gateway that was built with --features chat";
            return Err(gateway_model::exit::configuration(message));
        }
        Ok(integrations)
    }

    /// Runs on a replica, and notifies staff while the primary does not respond. Never returns.
    #[cfg_attr(not(feature = "chat"), expect(unused_variables, reason = "this build has no channels"))]
    pub(crate) async fn watch_primary(self, primary: PrimaryWatch) {
        #[cfg(feature = "chat")]
        self.channels.watch_primary(primary).await;
        std::future::pending::<()>().await;
    }

    /// Loads the integrations' stored state.
    pub(super) async fn open(mut self, ward: &Arc<Ward>, tls_key: &[u8]) -> anyhow::Result<Self> {
        self.brokers.import_keys(ward).await?;
        for subscription in self.brokers.subscriptions.drain(..) {
            self.subscribers.push(Subscriber::new(ward, subscription, tls_key));
        }
        for broker in self.brokers.publishing.drain(..) {
            self.bridges.push(Bridge::open(ward, broker).await?);
        }
        #[cfg(feature = "chat")]
        {
            self.channels = self.channels.open(ward).await?;
        }
        Ok(self)
    }

    /// Spawns the integrations as essential tasks of the gateway.
    pub(super) fn spawn(self, gateway: &mut Gateway, api: &Arc<Api>, config: &Config) {
        for bridge in self.bridges {
            gateway.bridges.push(Arc::clone(&bridge));
            gateway.spawn_essential("an MQTT bridge", bridge.run());
        }
        if !self.subscribers.is_empty() {
            let ward = Arc::clone(&api.ward);
            gateway.spawn_essential("the maintenance task for MQTT monitors", async move {
                ward.mqtt().run_upkeep().await;
            });
        }
        for subscriber in self.subscribers {
            gateway.spawn_essential("an MQTT subscriber", subscriber.run());
        }
        #[cfg(feature = "central")]
        if let Some(central) = self.central {
            gateway.spawn_essential("the bridge to the central server", central.bridge(&api.ward));
        }
        #[cfg(feature = "chat")]
        if let Some(switch) = self.dead_mans_switch {
            gateway.spawn_essential("the dead man's switch", switch.run(Arc::clone(&api.ward)));
        }
        if !config.channels.is_empty() {
            #[cfg(feature = "chat")]
            gateway.spawn_essential("the notification task", self.channels.run(Arc::clone(api)));
        }
    }
}
