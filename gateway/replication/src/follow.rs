//! One connection on the second machine: who calls, and writing what the first sends. Each step holds the copy for itself alone, so a
//! newer connection or a take-over waits for one step at most.

use std::{net::TcpStream, time::Duration};

use gateway_store::{
    mirror::{CONTENT, Replica},
    partners::{Partner, Role},
};

use crate::{
    message::{Commit, Ended, FromPrimary, FromReplica, LONGEST_FILE},
    replica::{Follower, Holding},
    wire::{Met, Wire},
};

/// The first says something every second, unless its own disk stalls.
const SILENCE: Duration = Duration::from_secs(30);
/// Pages whose hashes, and files whose numbers, go into one message.
const AT_ONCE: u32 = 1_024;
/// How often the disk is told up to when the copy is whole.
const NOTED: Duration = Duration::from_secs(5);

pub(crate) fn serve(follower: &Follower, socket: TcpStream) {
    let source = socket.peer_addr().ok();
    let Met { mut wire, secret } =
        match Wire::answer(socket, &follower.doctor, &|by_code| follower.known(by_code)) {
            Ok(met) => met,
            Err(ended) => return tracing::debug!(?source, ?ended, "this caller is not the first machine"),
        };
    follower.seen().heard = follower.clock.now().mono;
    let mut link = Link { follower, turn: 0, file: Vec::new() };
    let ended = link.begin().and_then(|()| match secret {
        Some(secret) => link.pair(Partner { address: String::new(), secret }),
        None => link.follow(&mut wire),
    });
    let mut holding = follower.holding();
    if holding.turn == link.turn {
        holding.replica = None;
        follower.seen().is_connected = false;
        follower.note(&holding);
    }
    drop(holding);
    let ended = match ended {
        // Or the first would go on alone while a slow disk begins the life.
        Err(Ended::HoldOn) if wire.send(&FromReplica::HoldOn, &[]).is_ok() => {
            follower.settled().is_open().and_then(|()| Err(Ended::said("it could not take over")))
        }
        ended => ended,
    };
    let last = match ended {
        Err(Ended::HoldOn) => return,
        Ok(()) => FromReplica::Done,
        Err(Ended::Lives(began)) => FromReplica::Lives(began),
        Err(Ended::Trouble(why)) => FromReplica::Cannot(why),
    };
    // It may be what has gone.
    if wire.send(&last, &[]).is_ok() && !matches!(last, FromReplica::Done) {
        // Closing with something unread would take the last word with it.
        while wire.receive::<FromPrimary>().is_ok() {}
    }
}

struct Link<'a> {
    follower: &'a Follower,
    /// Which of the connections this is; only the newest may write.
    turn: u64,
    /// What has come of a file of samples.
    file: Vec<u8>,
}

impl Link<'_> {
    fn begin(&mut self) -> Result<(), Ended> {
        let mut holding = self.follower.holding();
        holding.is_open()?;
        holding.turn += 1;
        (self.turn, holding.replica) = (holding.turn, None);
        holding.replica = Some(self.follower.replica()?);
        Ok(())
    }

    fn with<T>(&self, step: impl FnOnce(&mut Replica) -> Result<T, Ended>) -> Result<T, Ended> {
        let mut holding = self.follower.holding();
        holding.is_open()?;
        let done = match &mut *holding {
            Holding { turn, replica: Some(replica), .. } if *turn == self.turn => step(replica),
            _ => Err(Ended::said("a newer connection has taken the place of this one")),
        };
        // However long that took, the first was not silent: it waited.
        self.follower.seen().heard = self.follower.clock.now().mono;
        done
    }

    /// Until the first sends the same row with its pages, the secret is kept in a row of the second's own making.
    fn pair(&self, first: Partner) -> Result<(), Ended> {
        self.with(|replica| {
            replica.tables(|ledger| ledger.keep_partner(Role::Second, &first))?;
            self.follower.seen().is_paired(first.secret);
            Ok(())
        })
    }

    fn follow(&mut self, wire: &mut Wire) -> Result<(), Ended> {
        wire.wait_up_to(SILENCE);
        let follower = self.follower;
        let (schema, settings, has) = match wire.receive()?.0 {
            FromPrimary::Hello { schema, settings, has, .. } => (schema, settings, has),
            FromPrimary::Dismissed => {
                follower.seen().follows.is_dismissed = true;
                return Ok(());
            }
            _ => return Err(Ended::nonsense()),
        };
        if schema as usize > Replica::SCHEMA {
            return Err(Ended::said(
                "its program is older and could not take over; install the same version there",
            ));
        }
        let (past, files) =
            self.with(|replica| Ok((replica.tables(|tables| tables.past())?, replica.files())))?;
        wire.send(&FromReplica::Welcome { past, has: follower.has.clone() }, &[])?;
        for some in files.chunks(AT_ONCE as usize).chain([&[][..]]) {
            wire.send(&FromReplica::Files(some.to_vec()), &[])?;
        }
        // Only of a first that goes on after the welcome: one with older data does not.
        let (mut settings, mut noted) = (Some((settings, has)), None);
        loop {
            let (message, bytes) = wire.receive()?;
            if let Some((settings, has)) = settings.take() {
                let kept = |error| Ended::said(format!("its disk takes nothing: {error}"));
                self.with(|_| settings.keep(&follower.folder).map_err(kept))?;
                follower.seen().is_called(has);
            }
            follower.seen().heard = follower.clock.now().mono;
            match message {
                FromPrimary::File { file, is_whole } => self.take_file(file, is_whole, &bytes)?,
                FromPrimary::Compare => self.send_hashes(wire)?,
                FromPrimary::Pages(numbers) => self.take_pages(&numbers, &bytes)?,
                FromPrimary::Commit(commit) => {
                    self.commit(commit)?;
                    wire.send(&FromReplica::Done, &[])?;
                    if commit.sweeps {
                        let swept = self.with(|replica| Ok(replica.sweep()));
                        // A take-over is told at the next message, as its answer.
                        if let Ok(Err(error)) = swept {
                            tracing::warn!(%error, "files of samples that are of no use stay on the disk");
                        }
                    }
                    let now = follower.clock.now().mono;
                    if noted.is_none_or(|noted| now.since(noted) >= NOTED) {
                        noted = Some(now);
                        follower.note(&follower.holding());
                    }
                }
                FromPrimary::Hello { .. } | FromPrimary::Dismissed => return Err(Ended::nonsense()),
            }
        }
    }

    fn take_file(&mut self, file: u64, is_whole: bool, bytes: &[u8]) -> Result<(), Ended> {
        if self.file.len() + bytes.len() > LONGEST_FILE {
            return Err(Ended::nonsense());
        }
        self.file.extend(bytes);
        if !is_whole {
            return Ok(());
        }
        let content = std::mem::take(&mut self.file);
        self.with(|replica| Ok(replica.put_file(file, &content)?))
    }

    fn send_hashes(&self, wire: &mut Wire) -> Result<(), Ended> {
        let size = self.with(|replica| Ok(replica.size()))?;
        for first in (1..=size).step_by(AT_ONCE as usize) {
            let pages = first..=size.min(first.saturating_add(AT_ONCE - 1));
            wire.send(&FromReplica::Hashes, self.with(|replica| Ok(replica.hashes(pages)?))?.as_flattened())?;
        }
        wire.send(&FromReplica::Hashes, &[])
    }

    fn take_pages(&self, numbers: &[u32], bytes: &[u8]) -> Result<(), Ended> {
        let (pages, rest) = bytes.as_chunks::<CONTENT>();
        if pages.len() != numbers.len() || !rest.is_empty() {
            return Err(Ended::nonsense());
        }
        self.with(|replica| Ok(numbers.iter().zip(pages).try_for_each(|(n, page)| replica.put(*n, page))?))
    }

    fn commit(&self, commit: Commit) -> Result<(), Ended> {
        self.with(|replica| {
            replica.commit(commit.size, commit.is_tidied)?;
            let follows = &mut self.follower.seen().follows;
            (follows.whole_until, follows.was_waited_for) = (Some(commit.time), commit.is_waited_for);
            Ok(())
        })
    }
}
