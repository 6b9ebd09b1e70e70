//! Operations on a replica's control socket. Only the data directory's owner and root have access; staff accounts do
//! not apply.

use std::sync::Arc;

use gateway_model::{
    actor::Actor,
    exit::{failed, unavailable},
    view::ReplicaState,
};
use host::{control::ControlHandler, exit::ExitError};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::unix::UCred, runtime::Handle, sync::broadcast, task::spawn_blocking};

use crate::replica::Follower;

/// A request to a replica, in the same JSON format as requests to a gateway.
#[derive(serde::Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "snake_case")]
pub(crate) enum ReplicaRequest {
    Second,
    SecondCode,
    TakeOver,
    Stop,
    #[serde(other)]
    OfAGateway,
}

pub(crate) struct Operations(pub(crate) Arc<Follower>);

impl ControlHandler for Operations {
    type Request = ReplicaRequest;
    type Event = ();
    const PROGRAM: &'static str = "gateway";

    fn watches(_: &ReplicaRequest) -> bool {
        false
    }

    fn subscribe(&self, _: &ReplicaRequest) -> broadcast::Receiver<()> {
        broadcast::channel(1).1
    }

    async fn carry_out(&self, asked: ReplicaRequest, caller: &UCred) -> Result<Value, ExitError> {
        let follower = Arc::clone(&self.0);
        match asked {
            ReplicaRequest::Second => Ok(json!(follower.view())),
            ReplicaRequest::SecondCode => Ok(json!(follower.new_code())),
            ReplicaRequest::TakeOver => {
                let (by, runtime) = (Actor::process(caller), Handle::current());
                Ok(json!(spawn_blocking(move || follower.take_over(by, &runtime)).await.map_err(failed)??))
            }
            ReplicaRequest::Stop => {
                follower.ends.notify_one();
                Ok(Value::Null)
            }
            ReplicaRequest::OfAGateway => {
                let view = follower.view();
                let stands = match view.state {
                    ReplicaState::Waiting => view.said(),
                    _ => format!(
                        "it is {}. Use the primary; if the primary has failed, run here: gateway take-over",
                        view.said()
                    ),
                };
                let message = format!(
                    "this is the replica of {}, and a replica serves no clients; {stands}",
                    follower.doctor
                );
                Err(unavailable(message).coded("is_second"))
            }
        }
    }
}
