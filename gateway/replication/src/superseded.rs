//! Split-brain protection (fencing): after a failover, the new primary notifies the old one, which then stops serving
//! wearables and sends its data for reconciliation.

use std::{sync::Arc, time::Duration};

use gateway_store::partners::{Partner, Role};
use gateway_ward::Ward;
use tokio::{net::TcpListener, runtime::Handle, time::sleep};

use crate::{
    message::{FromPrimary, FromReplica},
    primary::Primary,
    reconcile, wire,
    wire::{Authenticated, Wire},
};

/// Listens for the superseded primary and sends it this gateway's incarnation. If the peer's incarnation is later, this
/// gateway steps down instead. Never returns.
pub(crate) async fn refuse_former(ward: &Arc<Ward>, primary: &Arc<Primary>, former: Option<Partner>) {
    if let Some(Partner { address, secret }) = former {
        let (answering, link, runtime) = (Arc::clone(ward), Arc::clone(primary), Handle::current());
        let answer = move |socket| {
            let _runtime = runtime.enter();
            let known = |by_code: bool| (!by_code).then(|| (secret.expose().to_vec().into(), 0));
            let Authenticated { mut wire, .. } = Wire::accept(socket, &answering.identity().doctor, &known)?;
            if let FromPrimary::Hello { life, .. } = wire.receive()?.0 {
                runtime.block_on(answering.failover().yield_to(life));
            }
            wire.send(&FromReplica::Lives(answering.failover().own_incarnation()), reconcile::PROTOCOL)?;
            reconcile::serve(&mut wire, &answering, &link, Role::Former)
        };
        let listening = async {
            // A busy port must not stop the ward. The old primary also finds out from clients that it is superseded.
            let listener = loop {
                match TcpListener::bind(&address).await {
                    Ok(listener) => break listener,
                    Err(error) => {
                        tracing::warn!(%error, address, "cannot open the port that informs the old primary of the failover; will retry");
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
