//! After a take-over: the new gateway tells the old one, and that gets out of the wearables' way.

use std::{sync::Arc, time::Duration};

use gateway_store::partners::Partner;
use gateway_ward::Ward;
use tokio::{net::TcpListener, runtime::Handle, time::sleep};

use crate::{
    message::{FromPrimary, FromReplica},
    primary::Primary,
    wire,
    wire::{Met, Wire},
};

/// Tells the machine whose place this one took, whenever it calls, which life is lived here; and hears of a later one. Never returns.
pub(crate) async fn refuse_former(ward: &Arc<Ward>, primary: &Primary, former: Option<Partner>) {
    if let Some(Partner { address, secret }) = former {
        let (answering, runtime) = (Arc::clone(ward), Handle::current());
        let answer = move |socket| {
            let known = |by_code: bool| (!by_code).then(|| (secret.expose().to_vec().into(), 0));
            let Met { mut wire, .. } = Wire::answer(socket, &answering.identity().doctor, &known)?;
            if let FromPrimary::Hello { life, .. } = wire.receive()?.0 {
                runtime.block_on(answering.failover().yield_to(life));
            }
            wire.send(&FromReplica::Lives(answering.failover().own_life()), &[])
        };
        let listening = async {
            // The ward comes first: where the port is taken, clients still tell the old machine.
            let listener = loop {
                match TcpListener::bind(&address).await {
                    Ok(listener) => break listener,
                    Err(error) => {
                        tracing::warn!(%error, address, "the former first machine cannot call here");
                    }
                }
                sleep(Duration::from_secs(60)).await;
            };
            wire::listen(listener, Arc::new(move |socket| drop(answer(socket)))).await;
        };
        tokio::select! {
            () = listening => {}
            () = primary.former_is_forgotten.notified() => {}
        }
    }
    std::future::pending::<()>().await;
}
