//! What a second machine answers at its control socket. Only the owner of its folder and root get there, and it knows no staff.

use std::sync::Arc;

use gateway_model::{
    actor::Actor,
    exit::{failed, unavailable},
    view::SecondState,
};
use host::{control::Desk, exit::Stop};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::unix::UCred, runtime::Handle, sync::broadcast, task::spawn_blocking};

use crate::replica::Follower;

/// What a second machine can be asked, in the form of a gateway's requests.
#[derive(Deserialize)]
#[serde(tag = "verb", rename_all = "snake_case")]
pub(crate) enum Asked {
    Second,
    SecondCode,
    TakeOver,
    Stop,
    #[serde(other)]
    OfAGateway,
}

pub(crate) struct Operations(pub(crate) Arc<Follower>);

impl Desk for Operations {
    type Request = Asked;
    type Event = ();
    const PROGRAM: &'static str = "gateway";

    fn watches(_: &Asked) -> bool {
        false
    }

    fn subscribe(&self, _: &Asked) -> broadcast::Receiver<()> {
        broadcast::channel(1).1
    }

    async fn carry_out(&self, asked: Asked, caller: &UCred) -> Result<Value, Stop> {
        let follower = Arc::clone(&self.0);
        match asked {
            Asked::Second => Ok(json!(follower.view())),
            Asked::SecondCode => Ok(json!(follower.new_code())),
            Asked::TakeOver => {
                let (by, runtime) = (Actor::process(caller), Handle::current());
                Ok(json!(spawn_blocking(move || follower.take_over(by, &runtime)).await.map_err(failed)??))
            }
            Asked::Stop => {
                follower.ends.notify_one();
                Ok(Value::Null)
            }
            Asked::OfAGateway => {
                let view = follower.view();
                let stands = match view.state {
                    SecondState::Waiting => view.said(),
                    _ => format!(
                        "it is {}. Ask on the first machine; if that is gone, type here: gateway take-over",
                        view.said()
                    ),
                };
                let said = format!(
                    "this is the second machine of {}, which serves nobody; {stands}",
                    follower.doctor
                );
                Err(unavailable(said).coded("is_second"))
            }
        }
    }
}
