//! Starts the MQTT, central server and notification integrations in three steps: validate, open, spawn.

use std::sync::Arc;

use gateway_api::Api;
#[cfg(feature = "central")]
use gateway_integrations::central::CentralServer;
#[cfg(feature = "chat")]
use gateway_integrations::channels::dead_mans_switch::DeadMansSwitch;
use gateway_integrations::services::{Sections, Services};
use host::exit::ExitError;

use super::Gateway;
use crate::config::{Config, ExtraConfig};

/// The integrations that only the configuration file can set.
pub(crate) struct Integrations {
    #[cfg(feature = "central")]
    central: Option<CentralServer>,
    #[cfg(feature = "chat")]
    dead_mans_switch: Option<DeadMansSwitch>,
}

impl Integrations {
    /// Validates the integrations' configuration, without touching the data directory.
    pub(crate) fn validate(config: &Config, extra: &ExtraConfig) -> Result<(Self, Services), ExitError> {
        extra.https.validate()?;
        extra.portal.validate(config.require_post_quantum)?;
        let sections = Sections { channels: config.channels.clone(), mqtt: config.mqtt.clone() };
        let services = Services::new(sections, config.profile)?;
        #[cfg(not(feature = "central"))]
        if config.central.is_some() {
            let why = "this gateway was built without central server support; rebuild it with: cargo build --release";
            return Err(gateway_integrations::central_settings::CentralSettings::refusal(why));
        }
        let integrations = Self {
            #[cfg(feature = "central")]
            central: config.central.as_ref().map(CentralServer::of).transpose()?,
            #[cfg(feature = "chat")]
            dead_mans_switch: extra
                .dead_mans_switch
                .as_ref()
                .map(|settings| DeadMansSwitch::of(settings, config.profile))
                .transpose()?,
        };
        #[cfg(not(feature = "chat"))]
        if extra.dead_mans_switch.is_some() {
            let message = "[dead_mans_switch] needs a gateway that was built with --features chat";
            return Err(gateway_model::exit::configuration(message));
        }
        Ok((integrations, services))
    }

    /// Spawns the integrations as essential tasks of the gateway.
    #[cfg_attr(
        not(any(feature = "chat", feature = "central")),
        expect(unused_variables, reason = "this build has none of these integrations")
    )]
    pub(super) fn spawn(self, gateway: &mut Gateway, api: &Arc<Api>) {
        #[cfg(feature = "central")]
        if let Some(central) = self.central {
            gateway.spawn_essential("the bridge to the central server", central.bridge(&api.ward));
        }
        #[cfg(feature = "chat")]
        if let Some(switch) = self.dead_mans_switch {
            gateway.spawn_essential("the dead man's switch", switch.run(Arc::clone(&api.ward)));
        }
    }
}
