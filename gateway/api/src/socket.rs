//! The control socket server: the Unix socket through which CLI commands and the console call the API.

use std::{path::Path, sync::Arc};

use gateway_model::{
    actor::Actor, control::ControlRequest, errors::ErrorCode, event::WardEvent, request::Request,
};
use host::{
    control::{ControlHandler, ControlSocket, Filter},
    exit::ExitError,
};
use protocol::id::DoctorId;
use serde_json::Value;
use tokio::{net::unix::UCred, sync::broadcast};

use crate::{Api, Viewer};

/// The bound control socket and the API that serves it.
#[derive(Debug)]
pub struct Server {
    socket: ControlSocket,
    api: Arc<Api>,
}

impl Server {
    /// Binds the control socket in a data directory. The caller must hold the directory's lock.
    ///
    /// # Errors
    /// An [`ExitError`] naming the path.
    pub fn bind(data_dir: &Path, api: Arc<Api>) -> Result<Self, ExitError> {
        Ok(Self { socket: ControlSocket::bind(data_dir)?, api })
    }

    /// Registers the socket, so that CLI commands find this gateway without `--data-dir`.
    pub fn announce(&mut self, doctor: &DoctorId) {
        if let Err(error) = self.socket.announce("gateway", doctor.as_str()) {
            tracing::warn!(
                "cannot register the control socket, so commands may need --data-dir to find this gateway: {error}"
            );
        }
    }

    /// Serves requests until this future is dropped.
    pub async fn serve(self) {
        self.socket.serve(self.api).await;
    }
}

async fn identify_caller(api: &Api, asked: &ControlRequest, caller: &UCred) -> Result<Actor, ExitError> {
    match (&asked.login, &asked.signed_in) {
        (None, Some(name)) => Ok(api.console_actor(caller, name)),
        (login, _) => api.who(caller, login.as_ref()).await,
    }
}

impl ControlHandler for Api {
    type Request = ControlRequest;
    type Event = WardEvent;
    const PROGRAM: &'static str = "gateway";

    fn watches(asked: &ControlRequest) -> bool {
        matches!(asked.request, Request::Watch { .. })
    }

    async fn may_watch(
        &self,
        asked: &ControlRequest,
        caller: &UCred,
    ) -> Result<Filter<'_, WardEvent>, ExitError> {
        let by = identify_caller(self, asked, caller).await?;
        self.authorise(&asked.request, &by).await?;
        self.audit_ward_view(&by);
        let mut viewer = Viewer::new(by.clone());
        Ok(Box::new(move |event| {
            // Snapshots go to consoles, whose sound is always on. One that stops reading no longer gets here.
            if let WardEvent::Picture(_) = event {
                self.report_audible(&by);
            }
            viewer.event(self, event)
        }))
    }

    fn watch_revoked(&self, asked: &ControlRequest) -> impl Future<Output = ()> + Send {
        self.login_revoked(asked.login.clone())
    }

    fn subscribe(&self, asked: &ControlRequest) -> broadcast::Receiver<WardEvent> {
        match asked.request {
            Request::Watch { picture: true, .. } => self.watch_snapshots(),
            _ => self.ward.subscribe(),
        }
    }

    fn tells(asked: &ControlRequest, event: &WardEvent) -> bool {
        match (&asked.request, event) {
            (Request::Watch { signals_of: Some(wanted), .. }, event) => {
                matches!(event, WardEvent::Waveform { device, .. } if device == wanted)
            }
            // An older console cannot reassemble a multi-part snapshot, so send it only single-part ones. It warns
            // when updates stop, but would not notice missing beds.
            (Request::Watch { parts: false, .. }, WardEvent::Picture(picture)) => {
                picture.get().is_some_and(|picture| picture.before == 0)
            }
            _ => true,
        }
    }

    async fn carry_out(&self, asked: ControlRequest, caller: &UCred) -> Result<Value, ExitError> {
        let revoked = self.login_revoked(asked.login.clone());
        let by = identify_caller(self, &asked, caller).await?;
        // Only a long poll is cancelled. Other requests must complete, so that a committed change is published.
        let is_long_poll = matches!(asked.request, Request::Follow { .. });
        let code = if by.is_member() { ErrorCode::SignedOut } else { ErrorCode::TokenExpired };
        tokio::select! {
            biased;
            () = revoked, if is_long_poll => Err(code.error("your PIN or token is no longer valid; ask an administrator for a new one")),
            done = self.carry_out(asked.request, &by) => done,
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::{
        event::{Latest, WardSnapshot},
        fixtures,
    };

    use super::*;

    #[test]
    fn waveform_subscriber_receives_only_its_device() {
        let signal = fixtures::ecg;
        let is_delivered = |signals_of: Option<&str>, event| {
            let request =
                Request::Watch { picture: false, parts: false, signals_of: signals_of.map(str::to_owned) };
            Api::tells(&ControlRequest { login: None, signed_in: None, request }, &event)
        };
        assert!(is_delivered(Some("a"), signal("a")));
        assert!(
            !is_delivered(Some("a"), signal("b"))
                && !is_delivered(Some("a"), WardEvent::LinesLost { count: 1 })
        );
        assert!(is_delivered(None, signal("b")) && is_delivered(None, WardEvent::LinesLost { count: 1 }));
    }

    #[test]
    fn older_console_receives_no_partial_snapshot() {
        let is_delivered = |parts, before| {
            let WardEvent::Picture(picture) = fixtures::snapshot_event(Vec::new(), Vec::new()) else {
                panic!()
            };
            let picture = Latest::Taken(Arc::new(WardSnapshot { before, ..picture.take().unwrap() }));
            let request = Request::Watch { picture: true, parts, signals_of: None };
            Api::tells(
                &ControlRequest { login: None, signed_in: None, request },
                &WardEvent::Picture(picture),
            )
        };
        assert!(is_delivered(true, 25) && is_delivered(false, 0) && !is_delivered(false, 25));
    }
}
