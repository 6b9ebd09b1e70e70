//! Pings an external service for as long as the alarm loop runs. The service raises an alert when the pings stop.

use std::{sync::Arc, time::Duration};

use gateway_model::{exit, settings::Profile, view::PingView};
use gateway_ward::Ward;
use host::exit::ExitError;
use protocol::time::Monotonic;

use super::{
    delivery::{DELIVERY_TIMEOUT, DeliveryError, sanitise_response},
    http::Server,
};
use crate::channel_settings::DeadMansSwitchSettings;

/// With a one-minute period at the service, a single lost ping raises no alert.
const INTERVAL: Duration = Duration::from_secs(20);

#[expect(missing_debug_implementations, reason = "the URL is a secret")]
pub struct DeadMansSwitch {
    server: Server,
    require_audible: bool,
}

impl DeadMansSwitch {
    /// Validates the settings without connecting.
    ///
    /// # Errors
    /// If a setting is invalid or names an unreadable file.
    pub fn of(settings: &DeadMansSwitchSettings, profile: Option<Profile>) -> Result<Self, ExitError> {
        let DeadMansSwitchSettings { url, require_audible, ca, proxy, allow_plain } = settings;
        let server = if *allow_plain && profile == Some(Profile::Production) {
            Err("the production profile does not allow allow_plain; use https://".into())
        } else {
            Server::of("url", &url.0, ca.as_deref(), proxy.as_ref(), *allow_plain)
        };
        let server = server.map_err(|why| exit::configuration(format!("[dead_mans_switch]: {why}")))?;
        Ok(Self { server, require_audible: *require_audible })
    }

    /// Never returns.
    pub async fn run(self, ward: Arc<Ward>) {
        let mut due = Monotonic(0);
        loop {
            let now = ward.liveness().next_pass().await.mono;
            // The pings of a superseded primary would hide a failure of its successor.
            let is_superseded = ward.failover().replaced_since().is_some();
            if now < due || is_superseded || self.require_audible && ward.liveness().view().inaudible {
                continue;
            }
            due = now + INTERVAL;
            let error = self.ping().await.err().map(|error| error.why);
            ward.liveness().report_ping(PingView { server: self.server.shown.clone(), error });
        }
    }

    async fn ping(&self) -> Result<(), DeliveryError> {
        let response = self.server.fetch("", &[], None, DELIVERY_TIMEOUT).await?;
        if !response.status.is_success() {
            return Err(response.to_error("check url in the configuration file"));
        }
        // Healthchecks can answer an ignored ping with status 200 and a body such as "OK (not found)".
        if response.body.starts_with(b"OK (") {
            let body = sanitise_response(&String::from_utf8_lossy(&response.body), &[]);
            return Err(DeliveryError::new(format!("the server ignored the ping: {body}")));
        }
        Ok(())
    }
}
