//! After a take-over: the new gateway tells the old one, and that gets out of the wearables' way.

use std::{sync::Arc, time::Duration};

use tokio::{net::TcpListener, runtime::Handle, sync::watch, time::sleep};

use super::{
    first::Primary,
    message::{FromFirst, FromSecond},
    wire::{self, Met, Wire},
};
use crate::{
    net::{connection::Context, listener::Port},
    store::{mirror::Step, partners::Partner},
    ward::Ward,
};

/// Tells the machine whose place this one took, whenever it calls, which life is lived here; and hears of a later one. Never returns.
pub(super) async fn refuse_former(ward: &Arc<Ward>, primary: &Primary, former: Option<Partner>) {
    if let Some(Partner { address, secret }) = former {
        let (answering, runtime) = (Arc::clone(ward), Handle::current());
        let answer = move |socket| {
            let known = |by_code: bool| (!by_code).then(|| (secret.expose().to_vec().into(), 0));
            let Met { mut wire, .. } = Wire::answer(socket, &answering.identity().doctor, &known)?;
            if let FromFirst::Hello { life, .. } = wire.receive()?.0 {
                runtime.block_on(answering.yield_to(life));
            }
            wire.send(&FromSecond::Lives(answering.own_life()), &[])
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

/// Serves the wearables' port, but closes it while the second machine is the gateway. A device that is refused stays away for a minute,
/// in which nobody watches over its patient; one that finds nobody looks elsewhere at once.
pub(crate) async fn serve_wearables(mut port: Port, context: Arc<Context>, closing: watch::Receiver<bool>) {
    let (address, kind, mut standing) =
        (port.listener.local_addr(), port.kind, context.ward.store().mirror().watch());
    let Ok(address) = address else { return };
    loop {
        tokio::select! {
            biased;
            true = async { standing.wait_for(|now| now.step == Step::Refused).await.is_ok() } => {}
            () = port.serve(Arc::clone(&context), closing.clone()) => return,
        }
        standing.wait_for(|now| now.step != Step::Refused).await.map(drop).ok();
        port = match TcpListener::bind(address).await {
            Ok(listener) => Port { listener, kind, tls: None },
            Err(error) => return tracing::error!(%error, %address, "wearables cannot come here again"),
        };
    }
}
