//! The primary's side of replication: maintains the connection to the replica and reports its status.

use std::{
    io::ErrorKind,
    net::{Shutdown, TcpStream},
    sync::{Arc, Mutex},
    time::Duration,
};

use gateway_model::{
    journal::{JournalEvent, ReplicaStep},
    view::ReplicaState,
};
use gateway_store::{
    StoreError,
    mirror::{Mirror, SyncState},
    partners::{Partner, Role},
};
use gateway_ward::{Ward, health::ReplicaStatus};
use host::{Boxed, lock};
use protocol::time::UnixMillis;
use tokio::{
    sync::{Notify, watch},
    task::spawn_blocking,
    time::timeout,
};

use crate::{
    feed::Feed,
    folder::InheritedSettings,
    message::{LinkEnd, LocalFeature},
    reconcile::reconcile_with_replica,
    superseded::refuse_former,
    wire::{Authenticated, Wire},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before reconnecting to an unreachable replica.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The primary's settings and locally configured features, which it sends to the replica.
pub(crate) type Setup = (InheritedSettings, Vec<LocalFeature>);

/// The primary's control over its link to the replica. The link's status is reported to the ward.
#[derive(Debug, Default)]
pub struct Primary {
    wanted: watch::Sender<Option<Arc<Partner>>>,
    /// Held by the task that connects to the replica.
    turn: tokio::sync::Mutex<()>,
    /// Held while a replica is being added or removed, or a superseded primary's data is being merged.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Notified once a connection attempt has failed or has shown whether the replica was promoted.
    asked: Notify,
    pub(crate) former_is_forgotten: Notify,
    /// The replica's incarnation, if it was promoted and this gateway has since taken over again.
    pub(crate) superseded_replica: Mutex<Option<UnixMillis>>,
}

impl Primary {
    /// Sets or clears the replica to connect to, and resets the replication status.
    pub(crate) fn set_replica(&self, ward: &Ward, second: Option<Arc<Partner>>) {
        let address = second.as_ref().map(|second| second.address.clone());
        *ward.replica_status() = ReplicaStatus { address, ..ReplicaStatus::default() };
        *lock(&self.superseded_replica) = None;
        self.wanted.send_replace(second);
    }

    /// Disconnects from the replica. Replication resumes only after the guard is dropped and a replica is set again.
    pub(crate) async fn disconnect(
        &self,
        ward: &Ward,
    ) -> (Option<Arc<Partner>>, tokio::sync::MutexGuard<'_, ()>) {
        ward.replica_status().address = None;
        (self.wanted.send_replace(None), self.turn.lock().await)
    }
}

/// Journals a change between in sync and lagging.
fn report_sync(ward: &Ward, is_in_step: bool) {
    let mut status = ward.replica_status();
    if status.reported_in_sync.replace(is_in_step) != Some(is_in_step) {
        let reason = status.trouble.clone().unwrap_or_else(|| "it did not respond in time".into());
        drop(status);
        let step = if is_in_step { ReplicaStep::InStep {} } else { ReplicaStep::Behind { reason } };
        ward.log_event(JournalEvent::Second { step });
    }
}

/// Returns the replication task for the gateway to run. It first tries to contact the replica, so that a primary
/// superseded while offline serves no clients.
///
/// # Errors
/// If the store fails.
pub async fn start_replication(
    ward: &Arc<Ward>,
    primary: &Arc<Primary>,
    own: (InheritedSettings, Vec<LocalFeature>),
) -> Result<Boxed<'static, ()>, StoreError> {
    let read = ward.store().read(|view| Ok((view.partner(Role::Second)?, view.partner(Role::Former)?)));
    let (second, former) = read.await?;
    let has_second = second.is_some();
    primary.set_replica(ward, second.map(Arc::new));
    let (own, ward, link) = (Arc::new(own), Arc::clone(ward), Arc::clone(primary));
    let mut kept: Boxed<'static, ()> = Box::pin(async move {
        tokio::join!(
            maintain_connection(&ward, &link, &own),
            report_sync_changes(&ward),
            reconcile_with_replica(&ward, &link, &own, former.is_some()),
            refuse_former(&ward, &link, former)
        );
    });
    if has_second {
        tokio::select! {
            () = &mut kept => {}
            () = primary.asked.notified() => {}
        }
    }
    Ok(kept)
}

async fn report_sync_changes(ward: &Ward) {
    let mut standing = ward.store().mirror().watch();
    for is_in_step in [true, false].into_iter().cycle() {
        standing.wait_for(|now| (now.step == SyncState::Together) == is_in_step).await.map(drop).ok();
        if let Some(ReplicaState::InStep | ReplicaState::Behind) = ward.replica_view().map(|view| view.state)
        {
            report_sync(ward, is_in_step);
        }
    }
}

/// Guard that stops commits from waiting for the replica when the connection loop exits.
struct ReleaseCommits<'a>(&'a Mirror);

impl Drop for ReleaseCommits<'_> {
    fn drop(&mut self) {
        self.0.set_sync_state(SyncState::Alone);
    }
}

async fn maintain_connection(ward: &Arc<Ward>, primary: &Arc<Primary>, own: &Arc<Setup>) {
    let mirror = ward.store().mirror();
    let mut wanted = primary.wanted.subscribe();
    loop {
        wanted.wait_for(Option::is_some).await.map(drop).ok();
        let _turn = primary.turn.lock().await;
        let Some(partner) = wanted.borrow_and_update().clone() else { continue };
        let _calling = ReleaseCommits(mirror);
        while !wanted.has_changed().unwrap_or(true) {
            if ward.failover().replaced_since().is_some() {
                mirror.set_sync_state(SyncState::Refused);
            } else {
                if mirror.sync_state() == SyncState::Refused {
                    mirror.set_sync_state(SyncState::Alone);
                }
                let before = ward.replica_status().whole_until;
                let ended = Box::pin(run_connection(ward, primary, &partner, own, wanted.clone())).await;
                if wanted.has_changed().unwrap_or(true) {
                    break;
                }
                // If an in-sync connection drops, reconnect once before releasing the commits that wait for the
                // replica: it may have taken over while this machine was suspended.
                let has_worked =
                    mirror.sync_state() == SyncState::Together && ward.replica_status().whole_until != before;
                if has_worked && matches!(ended, LinkEnd::Trouble(_)) {
                    continue;
                }
                handle_disconnect(ward, primary, ended).await;
            }
            primary.asked.notify_one();
            timeout(RECONNECT_DELAY, wanted.clone().changed()).await.ok();
        }
    }
}

async fn handle_disconnect(ward: &Ward, primary: &Primary, ended: LinkEnd) {
    let error = match ended {
        LinkEnd::Lives(began) if began > ward.failover().own_incarnation() => {
            ward.store().mirror().set_sync_state(SyncState::Refused);
            return ward.failover().yield_to(began).await;
        }
        LinkEnd::Lives(began) => {
            *lock(&primary.superseded_replica) = Some(began);
            "it is a superseded primary; set it up again as a replica: gateway second follow".into()
        }
        LinkEnd::HoldOn => "it started a failover and has not reported the result".into(),
        LinkEnd::Trouble(error) => error,
    };
    {
        let mut seen = ward.replica_status();
        (seen.trouble, seen.copying) = (Some(error), None);
    }
    ward.store().mirror().set_sync_state(SyncState::Alone);
    report_sync(ward, false);
}

/// Guard that shuts down the socket, which ends the thread blocked on it.
pub(crate) struct SocketGuard(pub(crate) TcpStream, pub(crate) Arc<Mirror>);

impl Drop for SocketGuard {
    fn drop(&mut self) {
        self.0.shutdown(Shutdown::Both).ok();
        self.1.wake();
    }
}

pub(crate) async fn dial(address: &str) -> std::io::Result<TcpStream> {
    let dialled = timeout(CONNECT_TIMEOUT, host::net::connect(address)).await;
    dialled.map_err(|_| ErrorKind::TimedOut)??.into_std()
}

/// Runs one replication connection until it ends or the configured replica changes.
async fn run_connection(
    ward: &Arc<Ward>,
    primary: &Arc<Primary>,
    partner: &Arc<Partner>,
    own: &Arc<Setup>,
    mut wanted: watch::Receiver<Option<Arc<Partner>>>,
) -> LinkEnd {
    let (socket, same) =
        match dial(&partner.address).await.and_then(|socket| Ok((socket.try_clone()?, socket))) {
            Ok(both) => both,
            Err(error) => return error.into(),
        };
    let hang_up = SocketGuard(same, Arc::clone(ward.store().mirror()));
    let (ward, partner, own) = (Arc::clone(ward), Arc::clone(partner), Arc::clone(own));
    let primary = Arc::clone(primary);
    let mut feeding = spawn_blocking(move || {
        let Authenticated { wire, .. } =
            Wire::connect(socket, &ward.identity().doctor, partner.secret.expose(), false)?;
        Ok(Feed::new(wire, &ward).run(&own, &primary.asked))
    });
    let ended = tokio::select! {
        ended = &mut feeding => ended,
        _ = wanted.changed() => {
            drop(hang_up);
            feeding.await
        }
    };
    ended.map_or_else(|error| LinkEnd::failure(error.to_string()), |(Ok(ended) | Err(ended))| ended)
}
