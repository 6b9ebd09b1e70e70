//! The replica's side of a connection: authenticates the primary and applies what it sends. The database is locked per
//! step, so a newer connection or a failover waits for at most one step.

use std::{net::TcpStream, time::Duration};

use gateway_store::{
    mirror::{CONTENT, Replica},
    partners::{Partner, Role},
    sample_files::Scrub,
};

use crate::{
    message::{CHUNK, Commit, FromPrimary, FromReplica, LinkEnd, MAX_SAMPLE_FILE},
    repair::{self, Report},
    replica::{Follower, WriteState},
    wire::{Authenticated, Wire},
};

/// Receive timeout. The primary sends a message every second unless its disk stalls.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of page hashes or file numbers per message.
const ITEMS_PER_MESSAGE: u32 = 1_024;
/// Interval at which the replica saves its replication progress.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) fn serve(follower: &Follower, socket: TcpStream) {
    let (source, mut link) = (socket.peer_addr().ok(), Link::new(follower));
    let Authenticated { mut wire, secret } = match Wire::accept(socket, &follower.doctor, &|by_code| {
        follower.credential(by_code)
    }) {
        Ok(met) => met,
        Err(ended) => {
            return tracing::debug!(?source, ?ended, "rejected a connection that is not from the primary");
        }
    };
    follower.link_state().heard = follower.clock.now().mono;
    let ended = match secret {
        Some(secret) => link.pair(Partner { address: String::new(), secret }),
        None => link.begin(|_| Ok(())).and_then(|()| link.follow(&mut wire)),
    };
    let mut holding = follower.write_state();
    if holding.turn == link.turn {
        holding.replica = None;
        follower.link_state().is_connected = false;
        follower.save_state(&holding);
    }
    drop(holding);
    let ended = match ended {
        // A failover is in progress, so ask the primary to hold its writes. Otherwise it would time out and continue
        // without the replica if a slow disk delays the failover.
        Err(LinkEnd::HoldOn) if wire.send(&FromReplica::HoldOn, &[]).is_ok() => {
            follower.settled().ensure_open().and_then(|()| Err(LinkEnd::failure("the failover failed")))
        }
        ended => ended,
    };
    let last = match ended {
        Err(LinkEnd::HoldOn) => return,
        Ok(()) => FromReplica::Done,
        Err(LinkEnd::Lives(began)) => FromReplica::Lives(began),
        Err(LinkEnd::Trouble(why)) => FromReplica::Cannot(why),
    };
    // Sending may fail, because the connection may already be broken.
    if wire.send(&last, &[]).is_ok() && !matches!(last, FromReplica::Done) {
        // Drain the socket: closing with unread data resets the connection and could discard the final message.
        while wire.receive::<FromPrimary>().is_ok() {}
    }
}

struct Link<'a> {
    follower: &'a Follower,
    /// This connection's sequence number. Only the newest connection may write.
    turn: u64,
    /// The number of pairings before this connection's handshake. A later pairing revokes its credential.
    pairings: u64,
    /// The bytes received so far of the current sample file.
    file: Vec<u8>,
}

impl<'a> Link<'a> {
    fn new(follower: &'a Follower) -> Self {
        Self { follower, turn: 0, pairings: follower.link_state().pairings, file: Vec::new() }
    }

    /// Replaces the previous connection, and runs `first_step` before another connection can replace this one.
    fn begin(&mut self, first_step: impl FnOnce(&mut Replica) -> Result<(), LinkEnd>) -> Result<(), LinkEnd> {
        let mut holding = self.follower.write_state();
        holding.ensure_open()?;
        if self.follower.link_state().pairings != self.pairings {
            return Err(LinkEnd::failure("the replica was paired again while this connection was opening"));
        }
        holding.turn += 1;
        (self.turn, holding.replica) = (holding.turn, None);
        let done = first_step(holding.replica.insert(self.follower.replica()?));
        self.follower.link_state().heard = self.follower.clock.now().mono;
        done
    }

    fn with<T>(&self, step: impl FnOnce(&mut Replica) -> Result<T, LinkEnd>) -> Result<T, LinkEnd> {
        let mut holding = self.follower.write_state();
        holding.ensure_open()?;
        let done = match &mut *holding {
            WriteState { turn, replica: Some(replica), .. } if *turn == self.turn => step(replica),
            _ => Err(LinkEnd::failure("a newer connection has replaced this one")),
        };
        // Restart the timeout for the primary, which may have been silent only because it was waiting for this step.
        self.follower.link_state().heard = self.follower.clock.now().mono;
        done
    }

    /// Stores the pairing secret locally, until the primary's copy of the same row is replicated.
    fn pair(&mut self, first: Partner) -> Result<(), LinkEnd> {
        let follower = self.follower;
        self.begin(|replica| {
            replica.tables(|ledger| ledger.save_partner(Role::Second, &first))?;
            follower.link_state().mark_paired(first.secret);
            Ok(())
        })
    }

    /// Records that the primary has removed this replica, unless it has been paired again since.
    fn dismiss(&self) {
        let mut state = self.follower.link_state();
        state.follows.is_dismissed |= state.pairings == self.pairings;
    }

    fn follow(&mut self, wire: &mut Wire) -> Result<(), LinkEnd> {
        wire.set_timeout(PRIMARY_TIMEOUT);
        let follower = self.follower;
        let (schema, settings, has) = match wire.receive()?.0 {
            FromPrimary::Hello { schema, settings, has, .. } => (schema, settings, has),
            FromPrimary::Dismissed => {
                self.dismiss();
                return Ok(());
            }
            _ => return Err(LinkEnd::invalid_message()),
        };
        if schema as usize > Replica::SCHEMA {
            return Err(LinkEnd::failure(
                "the replica runs an older version and would be unable to take over; install the same version on both servers",
            ));
        }
        let (past, files) =
            self.with(|replica| Ok((replica.tables(|tables| tables.history_position())?, replica.files())))?;
        wire.send(&FromReplica::Welcome { past, has: follower.has.clone() }, &[])?;
        for some in files.chunks(ITEMS_PER_MESSAGE as usize).chain([&[][..]]) {
            wire.send(&FromReplica::Files(some.to_vec()), &[])?;
        }
        // Save the settings only once the primary continues after `Welcome`. A primary with outdated data disconnects
        // instead.
        let (mut settings, mut noted) = (Some((settings, has)), None);
        let (mut scrub, mut report) = (Scrub::default(), Report::default());
        loop {
            let (message, bytes) = wire.receive()?;
            if let Some((settings, has)) = settings.take() {
                let kept = |error| LinkEnd::failure(format!("cannot write to the replica's disk: {error}"));
                self.with(|_| settings.keep(&follower.folder).map_err(kept))?;
                follower.link_state().mark_connected(has);
            }
            follower.link_state().heard = follower.clock.now().mono;
            match message {
                FromPrimary::File { file, is_whole } => self.receive_file(file, is_whole, &bytes)?,
                FromPrimary::SendFile(file) => {
                    let content = self.with(|replica| repair::intact_copy(replica, file))?;
                    content
                        .chunks(CHUNK)
                        .chain([&[][..]])
                        .try_for_each(|chunk| wire.send(&FromReplica::File, chunk))?;
                }
                FromPrimary::Compare => self.send_hashes(wire)?,
                FromPrimary::Pages(numbers) => self.receive_pages(&numbers, &bytes)?,
                FromPrimary::Commit(commit) => {
                    self.commit(commit)?;
                    report.has_failing_channel = !follower.link_state().failing_channels.is_empty();
                    wire.send(&FromReplica::Done, &report.encode())?;
                    if commit.sweeps {
                        let swept = self.with(|replica| Ok(replica.sweep()));
                        // Log only a failure to delete files. If a failover prevented the attempt, the response to the
                        // primary's next message reports that.
                        if let Ok(Err(error)) = swept {
                            tracing::warn!(%error, "cannot delete obsolete sample files");
                        }
                    }
                    let now = follower.clock.now().mono;
                    report = self
                        .with(|replica| Ok(Report::of_scrub(&mut scrub, replica, now)))
                        .unwrap_or_default();
                    if noted.is_none_or(|noted| now.since(noted) >= SAVE_INTERVAL) {
                        noted = Some(now);
                        follower.read_staff().ok();
                        follower.save_state(&follower.write_state());
                    }
                }
                FromPrimary::Hello { .. } | FromPrimary::Dismissed => return Err(LinkEnd::invalid_message()),
            }
        }
    }

    fn receive_file(&mut self, file: u64, is_whole: bool, bytes: &[u8]) -> Result<(), LinkEnd> {
        if self.file.len() + bytes.len() > MAX_SAMPLE_FILE {
            return Err(LinkEnd::invalid_message());
        }
        self.file.extend(bytes);
        if !is_whole {
            return Ok(());
        }
        let content = std::mem::take(&mut self.file);
        self.with(|replica| Ok(replica.put_file(file, &content)?))
    }

    fn send_hashes(&self, wire: &mut Wire) -> Result<(), LinkEnd> {
        let size = self.with(|replica| Ok(replica.size()))?;
        for first in (1..=size).step_by(ITEMS_PER_MESSAGE as usize) {
            let pages = first..=size.min(first.saturating_add(ITEMS_PER_MESSAGE - 1));
            wire.send(&FromReplica::Hashes, self.with(|replica| Ok(replica.hashes(pages)?))?.as_flattened())?;
        }
        wire.send(&FromReplica::Hashes, &[])
    }

    fn receive_pages(&self, numbers: &[u32], bytes: &[u8]) -> Result<(), LinkEnd> {
        let (pages, rest) = bytes.as_chunks::<CONTENT>();
        if pages.len() != numbers.len() || !rest.is_empty() {
            return Err(LinkEnd::invalid_message());
        }
        self.with(|replica| Ok(numbers.iter().zip(pages).try_for_each(|(n, page)| replica.put(*n, page))?))
    }

    fn commit(&self, commit: Commit) -> Result<(), LinkEnd> {
        self.with(|replica| {
            replica.commit(commit.size, commit.is_tidied)?;
            let follows = &mut self.follower.link_state().follows;
            (follows.whole_until, follows.was_waited_for) = (Some(commit.time), commit.is_waited_for);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use crypto::Secret;
    use host::Clock;

    use super::*;
    use crate::replica::tests::follower;

    fn pair(follower: &Follower) -> Result<(), LinkEnd> {
        Link::new(follower).pair(Partner { address: String::new(), secret: Secret::new([3; 32]) })
    }

    #[test]
    fn reconnecting_primary_cannot_interrupt_a_pairing() {
        let folder = tempfile::tempdir().unwrap();
        let follower = follower(folder.path(), Clock::start());
        std::thread::scope(|scope| {
            let pairing = scope.spawn(|| (0..100).try_for_each(|_| pair(&follower)).unwrap());
            while !pairing.is_finished() {
                Link::new(&follower).begin(|_| Ok(())).ok();
                std::thread::yield_now();
            }
        });
    }

    #[test]
    fn connection_from_before_a_pairing_cannot_replace_the_new_primarys() {
        let folder = tempfile::tempdir().unwrap();
        let follower = follower(folder.path(), Clock::start());
        let mut old = Link::new(&follower);
        pair(&follower).unwrap();
        let mut new = Link::new(&follower);
        new.begin(|_| Ok(())).unwrap();
        assert!(old.begin(|_| Ok(())).is_err());
        assert!(new.with(|_| Ok(())).is_ok());
        for (link, is_dismissed) in [(old, false), (new, true)] {
            link.dismiss();
            assert_eq!(follower.link_state().follows.is_dismissed, is_dismissed);
        }
    }
}
