//! The reconciliation protocol, by which a superseded primary sends its data to the new primary.
//!
//! The superseded primary connects and authenticates as for replication. The new primary announces [`PROTOCOL`] in the
//! payload of `FromReplica::Lives`, which older versions ignore. Each [`Request`] then gets one [`Response`]. Both are
//! JSON, split into frames whose head states whether another frame follows.

use std::{sync::Arc, time::Duration};

use gateway_model::{
    exit::failed,
    journal::{JournalEvent, ReconciliationStep},
};
use gateway_store::{
    mirror::{HistoryPosition, Replica},
    partners::Role,
};
use gateway_ward::{
    Ward,
    reconciliation::{SamplePage, Summary},
};
use host::{exit::ExitError, text::truncate_to_width};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{runtime::Handle, task::spawn_blocking, time::sleep};

use crate::{
    message::{CHUNK, FromPrimary, FromReplica, LinkEnd},
    primary::{Primary, Setup, SocketGuard, dial},
    wire::Wire,
};

pub(crate) const PROTOCOL: &[u8] = b"reconciliation 1";
/// Size limit of a message, which allows for 10,000 patients with the longest notes.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// Timeout while the peer reads or stores one message's data.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    Begin,
    Summary(Summary),
    Samples(SamplePage),
    End,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Response {
    /// Answers `Begin` with the position at the failover, and the cursor after which samples are missing.
    Fork {
        position: Option<HistoryPosition>,
        cursor: u64,
    },
    Stored,
    Failed(String),
}

/// Fuzzing entry point: decodes the bytes as a request and as a response, and re-encodes the results.
#[must_use]
pub fn recode_reconciliation(bytes: &[u8]) -> [Option<Vec<u8>>; 2] {
    fn recode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
        serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok()
    }
    [recode::<Request>(bytes), recode::<Response>(bytes)]
}

fn send(wire: &mut Wire, message: &impl Serialize) -> Result<(), LinkEnd> {
    let json = serde_json::to_vec(message).map_err(|_| LinkEnd::invalid_message())?;
    json.chunks(CHUNK).try_for_each(|chunk| wire.send(&true, chunk))?;
    wire.send(&false, &[])
}

fn receive<T: DeserializeOwned>(wire: &mut Wire) -> Result<T, LinkEnd> {
    let mut json = Vec::new();
    while let (true, chunk) = wire.receive::<bool>()? {
        if chunk.is_empty() || json.len() + chunk.len() > MAX_MESSAGE_BYTES {
            return Err(LinkEnd::invalid_message());
        }
        json.extend(chunk);
    }
    serde_json::from_slice(&json).map_err(|_| LinkEnd::invalid_message())
}

/// Merges what the authenticated superseded primary sends, until it disconnects.
pub(crate) fn serve(
    wire: &mut Wire,
    ward: &Ward,
    primary: &Primary,
    runtime: &Handle,
) -> Result<(), LinkEnd> {
    wire.set_timeout(STORE_TIMEOUT);
    loop {
        let response = runtime.block_on(execute(ward, primary, receive(wire)?));
        send(wire, &response.unwrap_or_else(|error| Response::Failed(error.to_string())))?;
    }
}

async fn execute(ward: &Ward, primary: &Primary, request: Request) -> Result<Response, ExitError> {
    // A retry may arrive while an abandoned request is still running.
    let _alone = primary.changing.lock().await;
    let failover = ward.failover();
    let (fork, former) = ward.store().read(|view| Ok((view.fork()?, view.partner(Role::Former)?))).await?;
    let fork = fork.ok_or_else(|| failed("the failover was made by an older version"))?;
    if former.is_none() || failover.replaced_since().is_some() {
        return Err(failed("it is no longer this gateway's successor"));
    }
    match request {
        Request::Begin => return Ok(Response::Fork { position: fork.position, cursor: fork.cursor }),
        Request::Summary(summary) => Box::pin(failover.merge_summary(summary)).await?,
        Request::Samples(page) => failover.merge_samples(page).await?,
        Request::End => failover.complete_reconciliation().await?,
    }
    Ok(Response::Stored)
}

/// Whenever this gateway is superseded, sends its data to its former replica, retrying until that succeeds. The new
/// primary records the progress, so a restart simply begins again. Never returns.
pub(crate) async fn send_when_superseded(ward: &Arc<Ward>, own: &Arc<Setup>) {
    let report = |unsent| ward.report_health(|health| health.set_unreconciled(unsent));
    let mut finished = None;
    loop {
        let successor = ward.failover().replaced_since();
        if successor.is_none() {
            report(None);
        } else if successor != finished {
            match attempt(ward, own).await {
                Ok(is_sent) => {
                    finished = successor;
                    report(None);
                    if is_sent {
                        ward.log_event(JournalEvent::Reconciliation {
                            step: ReconciliationStep::Completed {},
                        });
                    }
                }
                Err(LinkEnd::Trouble(why)) => report(Some(why)),
                Err(_) => report(Some("it is not ready".into())),
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns false if there is no promoted replica, because a restored backup superseded this gateway.
async fn attempt(ward: &Arc<Ward>, own: &Setup) -> Result<bool, LinkEnd> {
    let Some(partner) = ward.store().read(|view| view.partner(Role::Second)).await? else { return Ok(false) };
    let socket = dial(&partner.address).await?;
    let _hang_up = SocketGuard(socket.try_clone()?, Arc::clone(ward.store().mirror()));
    let (ward, (settings, has)) = (Arc::clone(ward), own.clone());
    let sent = spawn_blocking(move || {
        let mut wire = Wire::connect(socket, &ward.identity().doctor, partner.secret.expose(), false)?.wire;
        let (life, schema) =
            (ward.failover().own_incarnation(), Replica::SCHEMA.try_into().unwrap_or(u32::MAX));
        wire.send(&FromPrimary::Hello { life, schema, settings, has }, &[])?;
        match wire.receive()? {
            (FromReplica::Lives(_), protocol) if protocol == PROTOCOL => {
                transfer(&mut wire, &ward).map(|()| true)
            }
            (FromReplica::Welcome { .. }, _) => Ok(false),
            _ => Err(LinkEnd::failure("it is still starting, or runs another version")),
        }
    });
    sent.await.map_err(|error| LinkEnd::failure(error.to_string()))?
}

fn transfer(wire: &mut Wire, ward: &Ward) -> Result<(), LinkEnd> {
    let (runtime, failover) = (Handle::current(), ward.failover());
    ward.report_health(|health| health.set_unreconciled(Some("the transfer is in progress".into())));
    wire.set_timeout(STORE_TIMEOUT);
    let mut request = |request: Request| match send(wire, &request).and_then(|()| receive(wire))? {
        Response::Failed(why) => {
            Err(LinkEnd::failure(format!("it reports: {}", truncate_to_width(&why, 200))))
        }
        response => Ok(response),
    };
    let Response::Fork { position, mut cursor } = request(Request::Begin)? else {
        return Err(LinkEnd::invalid_message());
    };
    request(Request::Summary(runtime.block_on(failover.export_summary(position))?))?;
    while let Some(page) = runtime.block_on(failover.export_samples(cursor))? {
        cursor = page.cursor;
        request(Request::Samples(page))?;
    }
    request(Request::End).map(drop)
}
