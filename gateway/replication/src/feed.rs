//! The primary's side of a replication connection: initial catch-up, then continuous rounds. Each round carries all
//! commits since the previous one, so a slow replica gets fewer, larger rounds and no queue builds up.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::view::ReplicaProgress;
use gateway_store::{
    mirror,
    mirror::{CONTENT, PageHash, Snapshot, SyncState, Tap},
};
use gateway_ward::Ward;
use host::Clock;
use protocol::time::UnixMillis;
use tokio::{runtime::Handle, sync::Notify};

use crate::{
    message::{CHUNK, Commit, FromPrimary, FromReplica, LinkEnd, LocalFeature},
    primary::Setup,
    repair::Repairs,
    wire::{MESSAGE_TIMEOUT, Wire},
};

/// Heartbeat intervals on an idle connection: one for a replica in sync, and a shorter one while it is catching up.
const HEARTBEAT: Duration = Duration::from_secs(1);
const CATCH_UP_HEARTBEAT: Duration = Duration::from_millis(100);
/// Consecutive fast rounds required before commits wait for the replica again. This stops a marginal replica from
/// flapping.
const QUICK_ROUNDS: u32 = 3;
const QUICK_ROUND_LIMIT: Duration = Duration::from_millis(mirror::REPLICA_TIMEOUT.as_secs() * 500);
/// Timeout while the replica writes a large file. A full database copy gets one extra second per `PAGES_A_SECOND`
/// pages.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(20);
const PAGES_A_SECOND: u32 = 500;
/// How long to wait for a replica to finish failing over before assuming that it crashed.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum backoff for a replica that repeatedly lags. Staying in sync for this long resets the backoff.
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// Number of pages compared between keep-alive messages.
const PAGE_BATCH: usize = 1_024;
/// Limits on the lists accepted from a replica: a century of sample files, and hashes for 256 GiB of pages.
const MAX_FILES: usize = 1 << 20;
const MAX_PAGES: usize = 1 << 26;

/// Backoff before commits wait again for a replica that lagged. Empty rounds are fast on any disk, so without it a slow
/// replica would keep rejoining and stalling the ward.
#[derive(Default)]
struct RejoinBackoff {
    joined: Option<Duration>,
    until: Duration,
    next: Duration,
}

impl RejoinBackoff {
    /// Whether the backoff has expired. Call it only while the replica is out of sync.
    fn is_over(&mut self, now: Duration) -> bool {
        if let Some(joined) = self.joined.take() {
            let rest = if now - joined < MAX_BACKOFF { self.next } else { Duration::ZERO };
            (self.until, self.next) = (now + rest, MAX_BACKOFF.min(2 * rest + HEARTBEAT));
        }
        now >= self.until
    }
}

pub(crate) struct Feed<'a> {
    wire: Wire,
    ward: &'a Ward,
    /// The newest sample file on the replica, and the total size of all sample files at the last round.
    files: (u64, Option<u64>),
    /// Catch-up progress in bytes: missing sample files first, then the database.
    progress: Option<ReplicaProgress>,
    repairs: Repairs,
}

impl<'a> Feed<'a> {
    pub(crate) fn new(wire: Wire, ward: &'a Ward) -> Self {
        Self { wire, ward, files: (0, None), progress: None, repairs: Repairs::default() }
    }

    /// Replicates until the connection ends. `welcomed` is notified once the replica has accepted this primary.
    pub(crate) fn run(mut self, own: &Setup, welcomed: &Notify) -> LinkEnd {
        let Err(ended) = self.feed(own, welcomed);
        if !matches!(ended, LinkEnd::HoldOn) {
            return ended;
        }
        self.ward.store().mirror().set_sync_state(SyncState::Held);
        self.wire.set_timeout(FAILOVER_TIMEOUT);
        self.wire.receive_response().err().unwrap_or_else(LinkEnd::invalid_message)
    }

    fn feed(&mut self, own: &Setup, welcomed: &Notify) -> Result<!, LinkEnd> {
        let mut tap = self.ward.store().tap()?;
        let (settings, has) = own.clone();
        let hello = FromPrimary::Hello {
            schema: tap.schema()?,
            life: self.ward.failover().own_incarnation(),
            settings,
            has,
        };
        self.wire.send(&hello, &[])?;
        let FromReplica::Welcome { past, has } = self.wire.receive_response()?.0 else {
            return Err(LinkEnd::invalid_message());
        };
        let is_earlier =
            self.ward.store().read(move |view| past.map_or(Ok(true), |past| view.descends_from(&past)));
        if !Handle::current().block_on(is_earlier)? {
            return Err(LinkEnd::failure(
                "it has data that this gateway lacks, so it was not overwritten. If this gateway's data was rolled back, run on the replica: gateway take-over",
            ));
        }
        let mut status = self.ward.replica_status();
        (status.lacks, status.trouble) = (LocalFeature::lacking(&own.1, &has), None);
        welcomed.notify_one();
        drop(status);
        self.wire.set_timeout(TRANSFER_TIMEOUT);
        self.catch_up(&mut tap)?;
        self.wire.set_timeout(MESSAGE_TIMEOUT);
        let (mirror, clock, mut quick) = (self.ward.store().mirror(), Clock::start(), 0);
        let mut rests = RejoinBackoff::default();
        loop {
            // Stay silent while the alarm loop hangs, so that the replica notifies staff.
            while self.ward.liveness().is_overdue() {
                std::thread::park_timeout(CATCH_UP_HEARTBEAT);
            }
            if mirror.sync_state() == SyncState::Alone
                && rests.is_over(clock.elapsed())
                && quick >= QUICK_ROUNDS
            {
                rests.joined = Some(clock.elapsed());
                mirror.set_sync_state(SyncState::Joining);
            }
            self.repairs.run(&mut self.wire, &tap, self.ward)?;
            let snapshot = tap.next(if mirror.sync_state() == SyncState::Together {
                HEARTBEAT
            } else {
                CATCH_UP_HEARTBEAT
            })?;
            let began = clock.elapsed();
            self.round(snapshot, &[])?;
            quick = if clock.elapsed() - began < QUICK_ROUND_LIMIT { QUICK_ROUNDS.min(quick + 1) } else { 0 };
        }
    }

    /// Brings the replica up to date. Sample files may take hours, so they are sent before opening a snapshot, which
    /// would block WAL checkpoints.
    fn catch_up(&mut self, tap: &mut Tap) -> Result<(), LinkEnd> {
        let mut there = BTreeSet::new();
        loop {
            match self.wire.receive_response()?.0 {
                FromReplica::Files(files) if files.is_empty() => break,
                FromReplica::Files(files) if there.len() < MAX_FILES => there.extend(files),
                _ => return Err(LinkEnd::invalid_message()),
            }
        }
        let mut files = tap.files(0)?;
        let newest = files.last().map_or(0, |(file, _)| *file);
        files.retain(|file| !there.contains(file));
        self.progress = Some(ReplicaProgress { done: 0, all: files.iter().map(|(_, bytes)| bytes).sum() });
        self.send_files(tap, &files)?;
        self.files.0 = newest;

        self.wire.send(&FromPrimary::Compare, &[])?;
        let mut hashes = Vec::new();
        loop {
            match self.wire.receive_response()? {
                (FromReplica::Hashes, bytes) if bytes.is_empty() => break,
                (FromReplica::Hashes, bytes) if hashes.len() < MAX_PAGES => {
                    hashes.extend(bytes.as_chunks().0);
                }
                _ => return Err(LinkEnd::invalid_message()),
            }
        }
        let snapshot = tap.next(Duration::ZERO)?;
        self.progress.iter_mut().for_each(|so_far| so_far.all += u64::from(snapshot.size) * CONTENT as u64);
        self.wire
            .set_timeout(TRANSFER_TIMEOUT + Duration::from_secs((snapshot.size / PAGES_A_SECOND).into()));
        self.round(snapshot, &hashes)?;
        self.progress = None;
        Ok(())
    }

    /// Sends a snapshot to the replica. `there` holds the replica's page hashes from page 1, if known; matching pages
    /// are skipped.
    fn round(&mut self, snapshot: Snapshot<'_>, there: &[PageHash]) -> Result<(), LinkEnd> {
        let (mirror, now) = (self.ward.store().mirror(), self.ward.now().wall);
        let time = UnixMillis(now.0.saturating_sub(snapshot.age.now().mono.0));
        let is_waited_for = mirror.sync_state() != SyncState::Alone;
        self.send_files(snapshot.tap, &snapshot.tap.files(self.files.0)?)?;
        let in_files = Some(snapshot.tap.total_file_bytes()?);
        let sweeps = std::mem::replace(&mut self.files.1, in_files) != in_files;
        for some in snapshot.changed().chunks(PAGE_BATCH) {
            let (mut numbers, mut bytes) = (Vec::new(), Vec::new());
            for number in some {
                let page = snapshot.page(*number)?;
                if there.get(*number as usize - 1).is_none_or(|there| *there != mirror::hash(&page)) {
                    numbers.push(*number);
                    bytes.extend(page);
                }
                if bytes.len() >= CHUNK {
                    self.wire.send(
                        &FromPrimary::Pages(std::mem::take(&mut numbers)),
                        &std::mem::take(&mut bytes),
                    )?;
                }
            }
            self.wire.send(&FromPrimary::Pages(numbers), &bytes)?;
            self.add_progress(some.len() * CONTENT);
        }
        let (commit, size, is_tidied) = (snapshot.commit, snapshot.size, snapshot.is_tidied);
        drop(snapshot);
        self.wire.send(&FromPrimary::Commit(Commit { size, time, is_waited_for, is_tidied, sweeps }), &[])?;
        self.repairs.expect_done(&mut self.wire)?;
        self.ward.replica_status().confirm(time);
        mirror.confirm(commit);
        Ok(())
    }

    fn send_files(&mut self, tap: &Tap, files: &[(u64, u64)]) -> Result<(), LinkEnd> {
        for &(file, bytes) in files {
            self.files.0 = file;
            self.repairs.send_missing(&mut self.wire, tap, file)?;
            self.add_progress(usize::try_from(bytes).unwrap_or_default());
        }
        Ok(())
    }

    fn add_progress(&mut self, bytes: usize) {
        if let Some(so_far) = &mut self.progress {
            so_far.done = so_far.all.min(so_far.done + bytes as u64);
            self.ward.replica_status().copying = Some(*so_far);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        net::{TcpListener, TcpStream},
        pin::pin,
        sync::Arc,
    };

    use gateway_ward::fixtures::Clinic;
    use tokio::task::spawn_blocking;

    use super::*;
    use crate::folder::InheritedSettings;

    /// Starts a feed, and plays an empty replica up to the first commit, which it does not confirm yet.
    fn connect_replica(ward: Arc<Ward>) -> Wire {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (socket, doctor) =
            (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), ward.identity().doctor.clone());
        let settings = InheritedSettings {
            listen: [None; 2],
            keep: [Duration::ZERO; 2],
            clock_tolerance: Duration::ZERO,
            code_lifetime: Duration::ZERO,
            require_post_quantum: false,
            mdns: false,
            profile: None,
        };
        spawn_blocking(move || {
            let wire = Wire::connect(socket, &ward.identity().doctor, b"secret", false).unwrap().wire;
            Feed::new(wire, &ward).run(&(settings, Vec::new()), &Notify::new())
        });
        let known = |_| Some((b"secret".to_vec().into(), 0));
        let mut wire = Wire::accept(listener.accept().unwrap().0, &doctor, &known).unwrap().wire;
        loop {
            let responses = match wire.receive().unwrap().0 {
                FromPrimary::Hello { .. } => {
                    vec![FromReplica::Welcome { past: None, has: Vec::new() }, FromReplica::Files(Vec::new())]
                }
                FromPrimary::Compare => vec![FromReplica::Hashes],
                FromPrimary::Commit(_) => return wire,
                _ => Vec::new(),
            };
            responses.iter().for_each(|response| wire.send(response, &[]).unwrap());
        }
    }

    #[tokio::test]
    async fn replica_gets_no_heartbeat_while_the_alarm_loop_hangs() {
        for hangs in [false, true] {
            let clinic = Clinic::new().await;
            let ward = Arc::clone(&clinic.ward);
            let mut wire = spawn_blocking(move || connect_replica(ward)).await.unwrap();
            // The alarm loop completes one pass, and is then no longer polled.
            let mut running = pin!(clinic.ward.run());
            tokio::select! {
                biased;
                _ = clinic.ward.liveness().next_pass() => {}
                () = &mut running => {}
            }
            clinic.wait_without_disk(if hangs { 5 } else { 4 });
            let heard = spawn_blocking(move || {
                wire.set_timeout(if hangs { 5 * CATCH_UP_HEARTBEAT } else { TRANSFER_TIMEOUT });
                wire.send(&FromReplica::Done, &[]).unwrap();
                wire.receive::<FromPrimary>().is_ok()
            });
            assert_eq!(heard.await.unwrap(), !hangs);
        }
    }

    #[test]
    fn repeatedly_lagging_replica_gets_increasing_backoff() {
        let (mut rests, mut now) = (RejoinBackoff::default(), 0);
        let mut rest_after = |in_step: u64| {
            rests.joined = Some(Duration::from_secs(now));
            let fell = now + in_step;
            now = (fell..fell + 1_000).find(|now| rests.is_over(Duration::from_secs(*now))).unwrap();
            now - fell
        };
        assert_eq!([1; 11].map(&mut rest_after), [0, 1, 3, 7, 15, 31, 63, 127, 255, 300, 300]);
        assert_eq!(rest_after(300), 0);
    }
}
