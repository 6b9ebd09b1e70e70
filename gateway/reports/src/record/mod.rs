//! A patient's record as it leaves the gateway: one stream of [`Entry`], which comes in [`Part`]s, and a [`Writer`] for each format.
//! It knows neither the store's tables nor sockets; `ward::export` reads, `cli::export` asks.
//!
//! | format | file |
//! |---|---|
//! | JSON lines | here |
//! | FHIR | [`fhir`](crate::fhir) |
//! | CSV | `table`; of samples alone, `samples` |
//! | HTML | `paper`, with `summary`; what both say in words: `words` |

mod paper;
pub mod samples;
mod summary;
mod table;
mod words;

use std::{fmt, io, io::Write};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    event::SampleView,
    journal::JournalEvent,
    observation::Observation,
    view::{EpisodeView, LimitsView, MessageView, PersonView},
};
use gateway_store::vitals::StoredSample;
use protocol::id::PatientId;
use serde::{Deserialize, Serialize, Serializer};

pub use self::{
    paper::Paper,
    table::{Decimals, Table},
};
use crate::json::write_line;

/// Something in a record. Entries of a kind follow one another, in this order. Serialised, it is a line of the export, and its names
/// are a promise. Times are RFC 3339.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "entry", rename_all = "snake_case")]
pub enum Entry {
    /// What this is.
    Record(Head),
    /// Whose.
    Patient(PersonView),
    /// As they are now.
    Limits(LimitsView),
    /// A wearable, or with no `device` a computer, and while it was theirs.
    Device { device: Option<String>, name: Option<String>, since: String, until: Option<String> },
    /// Of the journal: a stay, a change of limits, samples that were lost.
    Event {
        time: String,
        #[serde(flatten)]
        happening: JournalEvent,
    },
    /// What somebody observed, and the score that it gave.
    Observation {
        number: u64,
        time: String,
        by: String,
        observation: Observation,
        news2: Option<u8>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        withdrawn_by: Option<String>,
    },
    /// With all that became of it.
    Alarm(EpisodeView),
    /// An emergency or an announcement; `delivered` and `read` say when its receipts came.
    Alert {
        alert: String,
        time: String,
        emergency: bool,
        to_all: bool,
        text: String,
        cancels: Option<String>,
        delivered: Option<String>,
        read: Option<String>,
    },
    /// Of the conversation.
    Message(MessageView),
    /// The next piece of the file of the message before, in base64. Joined, the pieces are the file in base64.
    File { message: u64, offset: u32, data: String },
    /// What a device measured.
    #[serde(skip_deserializing, serialize_with = "sample")]
    Sample(StoredSample),
    /// What should be here and is not. It may come anywhere.
    LeftOut { what: String, why: String, damaged: bool },
    /// Nothing was cut off.
    End {},
}

/// What a record says of itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Head {
    pub patient: String,
    pub doctor: String,
    pub clinic: Option<String>,
    /// When it was exported, and by whom.
    pub time: String,
    pub by: String,
    /// Of which time it is; null: without that bound.
    pub since: Option<String>,
    pub until: Option<String>,
}

fn sample<S: Serializer>(stored: &StoredSample, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Line {
        #[serde(flatten)]
        view: SampleView,
        boot: String,
        since_boot_ms: u64,
    }
    let StoredSample { cursor, device, received, dated, sample, .. } = stored;
    let view = SampleView::new(&device.to_string(), *received, sample, *dated);
    let (boot, since_boot_ms) = (format!("{:016x}", sample.boot.0), sample.taken.since_boot_ms);
    Line { view: SampleView { cursor: Some(*cursor), ..view }, boot, since_boot_ms }.serialize(serializer)
}

/// Some entries on their way from the gateway.
#[derive(Default, Serialize, Deserialize)]
pub struct Part {
    /// The number by which the next part is asked for; null: this is the last.
    pub export: Option<u64>,
    entries: Vec<Entry>,
    /// Those that follow the entries, in postcard and base64: as JSON they would take ten times as long.
    samples: String,
}

// By hand: what is confidential must not reach a log.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entry(..)")
    }
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Part(..)")
    }
}

impl Part {
    /// `samples`: as [`Self::pack`] wrote them.
    #[must_use]
    pub fn new(entries: Vec<Entry>, samples: &[u8]) -> Self {
        Self { export: None, entries, samples: STANDARD.encode(samples) }
    }

    /// Adds a sample to those of a part.
    pub fn pack(
        StoredSample { cursor, device, received, dated, sample, .. }: &StoredSample,
        to: &mut Vec<u8>,
    ) {
        // Memory takes it.
        let packed = postcard::to_extend(&(cursor, device, received, dated, sample), std::mem::take(to));
        *to = packed.unwrap_or_default();
    }

    /// Gives `each` its entries in order, and after those of the last part [`Entry::End`].
    ///
    /// # Errors
    /// Those of `each`; one for samples that cannot be read.
    pub fn unpack(
        self,
        patient: &PatientId,
        mut each: impl FnMut(&Entry) -> io::Result<()>,
    ) -> io::Result<()> {
        self.entries.iter().try_for_each(&mut each)?;
        let samples = STANDARD.decode(self.samples).map_err(io::Error::other)?;
        let mut rest = samples.as_slice();
        while !rest.is_empty() {
            let ((cursor, device, received, dated, sample), after) =
                postcard::take_from_bytes(rest).map_err(io::Error::other)?;
            let patient = patient.clone();
            each(&Entry::Sample(StoredSample { cursor, patient, device, received, dated, sample }))?;
            rest = after;
        }
        if self.export.is_none() { each(&Entry::End {}) } else { Ok(()) }
    }
}

/// Makes a file of entries. When it has had [`Entry::End`], all is written.
pub trait Writer {
    /// # Errors
    /// The file's.
    fn write(&mut self, entry: &Entry) -> io::Result<()>;
}

/// JSON lines: each entry as it is.
#[derive(Debug)]
pub struct Lines<W>(pub W);

impl<W: Write> Writer for Lines<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        write_line(&mut self.0, entry)
    }
}

#[cfg(test)]
mod tests;
