//! The control socket of a running wearable, which gives scripts the same commands as the menu.
//!
//! ```text
//! {"verb":"do","what":"button hold 2.5"}   {"done":null}, once the button is released
//! {"verb":"status"}                        {"done":{...}}
//! {"verb":"provisioning"}                  {"done":{"provisioningState":...}}
//! {"verb":"watch"}                         a stream of the device's event lines
//! ```

use std::sync::Arc;

use host::{
    control::ControlHandler,
    exit::{Exit, ExitError},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    net::unix::UCred,
    sync::{broadcast, mpsc, oneshot, watch},
};
use wearable_core::mode::Switch;

use crate::{
    act::SimCommand,
    agent::{CommandRequest, DeviceState},
};

/// A request on a wearable's control socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// Executes a command and responds when it completes.
    Do {
        /// The command, in the syntax of [`crate::act`].
        what: SimCommand,
    },
    /// Returns the device's status.
    Status {},
    /// Returns the provisioning status.
    Provisioning {},
    /// Streams event lines until the connection closes.
    Watch {},
}

/// Device state that can be reported as JSON on the control socket.
pub(crate) trait Status: Send + Sync + 'static {
    fn status(&self) -> Value;

    fn provisioning(&self) -> Value {
        Value::Null
    }
}

impl Status for DeviceState {
    fn status(&self) -> Value {
        status(self)
    }

    fn provisioning(&self) -> Value {
        json!(self.provisioning)
    }
}

/// Handles control socket requests.
#[derive(Debug)]
pub(crate) struct RequestHandler<S> {
    orders: mpsc::WeakSender<CommandRequest>,
    state: watch::Receiver<S>,
    lines: broadcast::Sender<Value>,
}

impl<S> RequestHandler<S> {
    pub(crate) fn new(
        orders: mpsc::WeakSender<CommandRequest>,
        state: watch::Receiver<S>,
        lines: broadcast::Sender<Value>,
    ) -> Arc<Self> {
        Arc::new(Self { orders, state, lines })
    }
}

impl<S: Status> ControlHandler for RequestHandler<S> {
    type Request = Request;
    type Event = Value;
    const PROGRAM: &'static str = "wearable";

    fn watches(request: &Request) -> bool {
        matches!(request, Request::Watch {})
    }

    fn subscribe(&self, _: &Self::Request) -> broadcast::Receiver<Value> {
        self.lines.subscribe()
    }

    async fn carry_out(&self, request: Request, _caller: &UCred) -> Result<Value, ExitError> {
        let act = match request {
            Request::Do { what } => what,
            Request::Status {} => return Ok(self.state.borrow().status()),
            Request::Provisioning {} => return Ok(self.state.borrow().provisioning()),
            Request::Watch {} => return Ok(Value::Null),
        };
        let ended = || ExitError::new(Exit::Unavailable, "the wearable has stopped");
        let stops = act == SimCommand::Stop;
        let (done, outcome) = oneshot::channel();
        let orders = self.orders.upgrade().ok_or_else(ended)?;
        orders.send(CommandRequest { act, done: Some(done) }).await.map_err(|_| ended())?;
        match outcome.await {
            Ok(Ok(())) => Ok(Value::Null),
            Ok(Err(why)) => Err(ExitError::new(Exit::Failed, why)),
            Err(_) if stops => Ok(Value::Null),
            Err(_) => Err(ended()),
        }
    }
}

/// Returns the device's status as JSON.
pub(crate) fn status(state: &DeviceState) -> Value {
    json!({
        "simulated": true,
        "name": state.name.as_str(),
        "device": state.id.to_string(),
        "mode": state.mode.to_string(),
        "doctor": state.doctor.as_ref().map(|doctor| doctor.as_str()),
        "code": state.code.map(|code| code.to_string()),
        "refusal": state.refusal,
        "slide": if state.switch == Switch::Configuration { "configuration" } else { "working" },
        "pressed": state.pressed,
        "sample_ms": state.settings.cadence().sample_ms,
        "upload_ms": state.settings.cadence().upload_ms,
        "network": state.condition.plugged,
        "delay_ms": u64::try_from(state.condition.delay.as_millis()).unwrap_or(u64::MAX),
        "wrong_gateway": state.condition.wrong_gateway,
        "heart": state.contact.beats,
        "shake": state.contact.shakes,
        "finger": state.contact.finger,
        "leads": state.contact.leads,
        "mute": state.faults.mute().map(crate::act::Sensor::word).collect::<Vec<_>>(),
        "bus_stuck": state.faults.stuck,
        "reads_late": state.faults.late,
        "scenario": state.scenario.as_str(),
        "second": state.step.as_ref().map(|step| step.second),
        "taken": state.taken.0,
        "acknowledged": state.acknowledged.0,
        "waiting": state.waiting,
        "lost": state.lost,
        "battery": state.battery,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_parse_from_json() {
        let read = |text: &str| serde_json::from_str::<Request>(text);
        let what = "button hold 3".parse().unwrap();
        assert_eq!(read(r#"{"verb":"do","what":"button hold 3"}"#).unwrap(), Request::Do { what });
        assert_eq!(read(r#"{"verb":"status"}"#).unwrap(), Request::Status {});
        assert!(
            read(r#"{"verb":"do","what":"fly"}"#).unwrap_err().to_string().contains("not a valid command")
        );
        assert!(read(r#"{"verb":"do"}"#).is_err() && read(r#"{"verb":"status","now":1}"#).is_err());
    }
}
