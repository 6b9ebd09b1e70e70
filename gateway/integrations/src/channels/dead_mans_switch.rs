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

#[cfg(test)]
mod tests {
    use gateway_ward::fixtures::{Clinic, hold_disk};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pings_stop_for_a_hung_alarm_loop_but_not_for_a_stalled_disk() {
        let (clinic, listener) = (Clinic::new().await, std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let url = format!("http://{}", listener.local_addr().unwrap());
        let switch = DeadMansSwitch {
            server: Server::of("url", &url, None, None, false).unwrap(),
            require_audible: false,
        };
        // The alarm loop hangs whenever this future is not polled.
        let (ward, mut alarm_loop) = (&clinic.ward, Box::pin(clinic.ward.run()));
        let _stalled = hold_disk(ward).await;
        timeout(INTERVAL, &mut alarm_loop).await.unwrap_err();
        tokio::spawn(switch.run(Arc::clone(ward)));

        timeout(INTERVAL, clinic.wait(60)).await.ok();
        timeout(3 * INTERVAL, ward.liveness().next_pass()).await.unwrap_err();
        assert!(ward.liveness().is_overdue());
        assert_eq!(ward.liveness().view().ping, None);

        timeout(INTERVAL, &mut alarm_loop).await.unwrap_err();
        assert!(!ward.liveness().is_overdue());
        let view = ward.liveness().view();
        assert!(view.ping.is_some() && view.downtime.len() == 1, "{view:?}");
    }
}
