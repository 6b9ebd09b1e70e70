//! The reconciliation protocol, by which a superseded primary sends its data to the new primary.
//!
//! The superseded primary connects and authenticates as for replication. The new primary announces [`PROTOCOL`] in the
//! payload of `FromReplica::Lives`, which older versions ignore. Each [`Request`] then gets one [`Response`]. Both are
//! JSON, split into frames whose head states whether another frame follows.
//!
//! The original primary always opens the connection. If it has taken over again, it sends [`Request::Reverse`], and the
//! servers swap roles.

use std::{sync::Arc, time::Duration};

use gateway_model::exit::failed;
use gateway_store::{
    mirror::{HistoryPosition, Replica},
    partners::Role,
    reconciliation::{Fork, ObservationMark},
};
use gateway_ward::{
    Ward,
    reconciliation::{EntryPage, ObservationPage, SamplePage, Summary},
};
use host::{exit::ExitError, lock, text::truncate_to_width};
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
    Observations(ObservationPage),
    Entries(EntryPage),
    Samples(SamplePage),
    End,
    /// Asks a promoted replica that the sender has superseded for its data.
    Reverse,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Response {
    /// Answers `Begin` with the position at the failover, and the points after which samples and observations are missing.
    Fork {
        position: Option<HistoryPosition>,
        cursor: u64,
        observations: ObservationMark,
    },
    Stored,
    Failed(String),
    /// Answers `Reverse` with the record of the failover. The sender's requests follow.
    Reversed(Fork),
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

/// Executes the authenticated `peer`'s requests until one server has all of the other's data.
pub(crate) fn serve(wire: &mut Wire, ward: &Ward, primary: &Primary, peer: Role) -> Result<(), LinkEnd> {
    wire.set_timeout(STORE_TIMEOUT);
    loop {
        let request = receive(wire)?;
        let is_last = matches!(request, Request::End);
        let response = Handle::current().block_on(execute(ward, primary, peer, request));
        let response = response.unwrap_or_else(|error| Response::Failed(error.to_string()));
        send(wire, &response)?;
        match response {
            Response::Reversed(_) => return transfer(wire, ward),
            Response::Stored if is_last => return Ok(()),
            _ => {}
        }
    }
}

async fn execute(
    ward: &Ward,
    primary: &Primary,
    peer: Role,
    request: Request,
) -> Result<Response, ExitError> {
    // A retry may arrive while an abandoned request is still running.
    let _alone = primary.changing.lock().await;
    let failover = ward.failover();
    let (fork, partner) = ward.store().read(move |view| Ok((view.fork()?, view.partner(peer)?))).await?;
    let fork = fork.ok_or_else(|| failed("the failover was made by an older version"))?;
    // Data only flows from a superseded primary to a current one.
    if partner.is_none() || failover.replaced_since().is_some() != matches!(request, Request::Reverse) {
        return Err(failed("it is no longer this gateway's successor"));
    }
    match request {
        Request::Begin => {
            let Fork { position, cursor, observations, .. } = fork;
            return Ok(Response::Fork { position, cursor, observations });
        }
        Request::Reverse => return Ok(Response::Reversed(fork)),
        Request::Summary(summary) => Box::pin(failover.merge_summary(summary)).await?,
        Request::Observations(page) => Box::pin(failover.merge_observations(page)).await?,
        Request::Entries(page) => Box::pin(failover.merge_entries(page)).await?,
        Request::Samples(page) => failover.merge_samples(page).await?,
        Request::End => failover.complete_reconciliation().await?,
    }
    Ok(Response::Stored)
}

/// Whenever the replica has been promoted, reconciles whichever server is superseded with the other one, and retries
/// until that succeeds. The receiver records the progress, so a restart simply begins again. Never returns.
pub(crate) async fn reconcile_with_replica(
    ward: &Arc<Ward>,
    primary: &Arc<Primary>,
    own: &Arc<Setup>,
    has_former: bool,
) {
    let (failover, mut finished) = (ward.failover(), None);
    loop {
        let successor = failover.replaced_since();
        let pair = successor.or_else(|| *lock(&primary.superseded_replica));
        let pair = pair.map(|other| (failover.own_incarnation(), other));
        let mut unsent = None;
        if pair.is_some() && pair != finished {
            match attempt(ward, primary, own).await {
                Ok(()) => finished = pair,
                Err(LinkEnd::Trouble(why)) => unsent = Some(why),
                Err(_) => unsent = Some("it is not ready".into()),
            }
        }
        if has_former && !failover.has_handed_over() {
            unsent.get_or_insert_with(|| "it has not collected them yet".into());
        }
        ward.report_health(|health| health.set_unreconciled(successor.and(unsent)));
        sleep(RETRY_DELAY).await;
    }
}

/// Does nothing if there is no promoted replica, for example because a restored backup superseded this gateway.
async fn attempt(ward: &Arc<Ward>, primary: &Arc<Primary>, own: &Setup) -> Result<(), LinkEnd> {
    let Some(partner) = ward.store().read(|view| view.partner(Role::Second)).await? else { return Ok(()) };
    let socket = dial(&partner.address).await?;
    let _hang_up = SocketGuard(socket.try_clone()?, Arc::clone(ward.store().mirror()));
    let (ward, primary, (settings, has)) = (Arc::clone(ward), Arc::clone(primary), own.clone());
    let done = spawn_blocking(move || {
        let mut wire = Wire::connect(socket, &ward.identity().doctor, partner.secret.expose(), false)?.wire;
        let (life, schema) =
            (ward.failover().own_incarnation(), Replica::SCHEMA.try_into().unwrap_or(u32::MAX));
        wire.send(&FromPrimary::Hello { life, schema, settings, has }, &[])?;
        match wire.receive()? {
            (FromReplica::Lives(theirs), protocol) if protocol == PROTOCOL && theirs < life => {
                collect(&mut wire, &ward, &primary)
            }
            (FromReplica::Lives(_), protocol) if protocol == PROTOCOL => transfer(&mut wire, &ward),
            (FromReplica::Welcome { .. }, _) => Ok(()),
            _ => Err(LinkEnd::failure("it is still starting, or runs another version")),
        }
    });
    done.await.map_err(|error| LinkEnd::failure(error.to_string()))?
}

fn request(wire: &mut Wire, request: &Request) -> Result<Response, LinkEnd> {
    wire.set_timeout(STORE_TIMEOUT);
    match send(wire, request).and_then(|()| receive(wire))? {
        Response::Failed(why) => {
            Err(LinkEnd::failure(format!("it reports: {}", truncate_to_width(&why, 200))))
        }
        response => Ok(response),
    }
}

/// Merges the data of a promoted replica that this gateway has superseded in turn.
fn collect(wire: &mut Wire, ward: &Ward, primary: &Primary) -> Result<(), LinkEnd> {
    let Response::Reversed(fork) = request(wire, &Request::Reverse)? else {
        return Err(LinkEnd::invalid_message());
    };
    Handle::current().block_on(ward.store().write(|ledger| ledger.adopt_fork(fork)))?;
    serve(wire, ward, primary, Role::Second)
}

/// Sends this superseded primary's data.
fn transfer(wire: &mut Wire, ward: &Ward) -> Result<(), LinkEnd> {
    let (runtime, failover) = (Handle::current(), ward.failover());
    ward.report_health(|health| health.set_unreconciled(Some("the transfer is in progress".into())));
    let Response::Fork { position, mut cursor, observations } = request(wire, &Request::Begin)? else {
        return Err(LinkEnd::invalid_message());
    };
    request(wire, &Request::Summary(runtime.block_on(failover.export_summary(position))?))?;
    let mut sent = 0;
    while let Some(page) = runtime.block_on(failover.export_observations(observations, sent))? {
        sent = page.cursor;
        request(wire, &Request::Observations(page))?;
    }
    sent = 0;
    while let Some(page) = runtime.block_on(failover.export_entries(sent))? {
        sent = page.cursor;
        request(wire, &Request::Entries(page))?;
    }
    while let Some(page) = runtime.block_on(failover.export_samples(cursor))? {
        cursor = page.cursor;
        request(wire, &Request::Samples(page))?;
    }
    request(wire, &Request::End)?;
    ward.report_health(|health| health.set_unreconciled(None));
    runtime.block_on(failover.complete_handover());
    Ok(())
}
