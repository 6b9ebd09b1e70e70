//! Starts the MQTT, central server and notification integrations in three steps: validate, open, spawn.

use std::sync::Arc;

use gateway_api::Api;
#[cfg(feature = "central")]
use gateway_integrations::central::CentralServer;
#[cfg(feature = "chat")]
use gateway_integrations::channels::Channels;
use gateway_integrations::mqtt::{Bridge, Subscriber, settings::Brokers};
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
}

impl Integrations {
    /// Validates the integrations' configuration, without touching the data directory.
    pub(crate) fn validate(config: &Config, extra: &ExtraConfig) -> Result<Self, ExitError> {
        extra.https.validate()?;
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
        };
        #[cfg(not(feature = "chat"))]
        config.channels.refuse()?;
        Ok(integrations)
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
        if !config.channels.is_empty() {
            #[cfg(feature = "chat")]
            gateway.spawn_essential("the notification task", self.channels.run(Arc::clone(api)));
        }
    }
}
