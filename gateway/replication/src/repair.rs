//! Repairs sample files between the primary and the replica, at most one in each direction per round.
//!
//! The replica attaches a [`Report`] to the confirmation of each round. Earlier releases ignore that payload and send
//! none, so a report also announces support for `FromPrimary::SendFile`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gateway_model::journal::{JournalEvent, SampleFileStep};
use gateway_store::{
    mirror::{Replica, Tap},
    sample_files::{FileState, Scrub},
};
use gateway_ward::Ward;
use protocol::time::Monotonic;
use serde::{Deserialize, Serialize};

use crate::{
    message::{CHUNK, FromPrimary, FromReplica, LinkEnd, MAX_SAMPLE_FILE},
    primary_watch::set_channel_failure,
    wire::Wire,
};

/// Delay before the primary requests the same file again.
const RETRY_DELAY: Duration = Duration::from_secs(600);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// A sample file that the replica has found damaged or missing since its last report.
    damaged: Option<u64>,
    /// Whether one of the replica's notification servers is failing.
    pub(crate) has_failing_channel: bool,
}

impl Report {
    /// Verifies the replica's next sample file, if one is due.
    pub(crate) fn of_scrub(scrub: &mut Scrub, replica: &Replica, now: Monotonic) -> Self {
        let Some(before) = scrub.due(now) else { return Self::default() };
        let file = replica.tables(|tables| tables.sample_file_before(before));
        let file = file.inspect_err(|error| tracing::warn!(%error, "cannot verify the sample files"));
        let file = file.ok().flatten();
        scrub.advance(file.as_ref().map(|file| file.number), now);
        Self {
            damaged: file.filter(|file| file.read().0 != FileState::Intact).map(|file| file.number),
            ..Self::default()
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).unwrap_or_default()
    }
}

/// Returns the replica's copy of a sample file, or nothing unless it is intact.
pub(crate) fn intact_copy(replica: &Replica, file: u64) -> Result<Vec<u8>, LinkEnd> {
    let read = replica.tables(|tables| tables.sample_file(file))?.map(|file| file.read());
    Ok(if let Some((FileState::Intact, content)) = read { content } else { Vec::new() })
}

/// The primary's repairs on one connection.
#[derive(Default)]
pub(crate) struct Repairs {
    /// The report that has not been handled yet.
    report: Option<Report>,
    /// The files of which the replica has no intact copy.
    owed: BTreeSet<u64>,
    /// When each of the primary's damaged files was last requested.
    requested: BTreeMap<u64, Monotonic>,
}

impl Repairs {
    /// Waits for the replica to confirm a round.
    pub(crate) fn expect_done(&mut self, wire: &mut Wire) -> Result<(), LinkEnd> {
        let (FromReplica::Done, report) = wire.receive_response()? else {
            return Err(LinkEnd::invalid_message());
        };
        self.report = postcard::from_bytes(&report).ok();
        Ok(())
    }

    /// Sends a file that the replica lacks. A damaged file is sent only if part of it is readable, and again once it
    /// has been repaired.
    pub(crate) fn send_missing(&mut self, wire: &mut Wire, tap: &Tap, file: u64) -> Result<(), LinkEnd> {
        let Some((state, content)) = tap.sample_file(file)?.map(|file| file.read()) else { return Ok(()) };
        self.owed.extend((state != FileState::Intact).then_some(file));
        if state == FileState::Lost { Ok(()) } else { send(wire, file, &content) }
    }

    /// Runs the next repairs. Call it between rounds.
    pub(crate) fn run(&mut self, wire: &mut Wire, tap: &Tap, ward: &Ward) -> Result<(), LinkEnd> {
        if let Some(report) = self.report.take() {
            set_channel_failure(&mut ward.replica_status().lacks, report.has_failing_channel);
            self.owed.extend(report.damaged);
            self.fetch(wire, tap, ward)?;
        }
        let damaged = ward.store().damaged_files();
        let Some(file) = self.owed.iter().copied().find(|file| !damaged.contains(*file)) else {
            return Ok(());
        };
        match tap.sample_file(file)?.map(|file| file.read()) {
            Some((FileState::Intact, content)) => {
                send(wire, file, &content)?;
                ward.log_event(JournalEvent::SampleFile { file, step: SampleFileStep::ResentToReplica });
            }
            Some(_) => return Ok(()),
            None => {}
        }
        self.owed.remove(&file);
        Ok(())
    }

    /// Requests one of the primary's damaged files.
    fn fetch(&mut self, wire: &mut Wire, tap: &Tap, ward: &Ward) -> Result<(), LinkEnd> {
        let (damaged, now) = (ward.store().damaged_files(), ward.now().mono);
        self.requested.retain(|file, at| damaged.contains(*file) && now.since(*at) < RETRY_DELAY);
        let next = damaged.numbers().into_iter().find(|file| !self.requested.contains_key(file));
        let Some(file) = next.map_or(Ok(None), |file| tap.sample_file(file))? else { return Ok(()) };
        wire.send(&FromPrimary::SendFile(file.number), &[])?;
        let mut content = Vec::new();
        loop {
            match wire.receive_response()? {
                (FromReplica::File, chunk) if chunk.is_empty() => break,
                (FromReplica::File, chunk) if content.len() < MAX_SAMPLE_FILE => content.extend(chunk),
                _ => return Err(LinkEnd::invalid_message()),
            }
        }
        ward.maintenance().repair_sample_file(&file, &content, SampleFileStep::RepairedFromReplica);
        self.requested.extend(damaged.contains(file.number).then_some((file.number, now)));
        Ok(())
    }
}

fn send(wire: &mut Wire, file: u64, content: &[u8]) -> Result<(), LinkEnd> {
    for chunk in content.chunks(CHUNK) {
        wire.send(&FromPrimary::File { file, is_whole: false }, chunk)?;
    }
    wire.send(&FromPrimary::File { file, is_whole: true }, &[])
}
