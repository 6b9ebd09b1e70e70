//! Patient record export: a stream of [`Entry`] values, transferred in [`Part`]s, and a [`Writer`] per format. This
//! module accesses neither the database nor the network: `ward::export` reads the data and `cli::export` requests it.
//!
//! | format | module |
//! |---|---|
//! | JSON lines | here |
//! | FHIR | [`fhir`](crate::fhir) |
//! | CSV | `table`, or `samples` for samples only |
//! | `csv-utf8`, `xlsx` | `timeline` |
//! | HTML | `printable` and `summary` |
//!
//! `entry_text` produces the text for both CSV and HTML.

pub(crate) mod entry_text;
mod printable;
pub mod samples;
mod summary;
mod table;
mod timeline;

use std::{fmt, io, io::Write};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    event::SampleView,
    journal::JournalEvent,
    observation::Observation,
    view::{EpisodeView, LimitsView, MessageView, PersonView, RecordEntryView},
};
use gateway_store::vitals::StoredSample;
use protocol::id::PatientId;
use serde::{Deserialize, Serialize, Serializer};

pub use self::{
    printable::HtmlWriter,
    table::{Decimals, Table},
    timeline::Timeline,
};
use crate::json::write_line;

/// One item of an exported patient record. Entries are grouped by kind, in declaration order. Each serialises to one
/// line of the export, so its field names must stay stable. Times are RFC 3339.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "entry", rename_all = "snake_case")]
pub enum Entry {
    /// The export's header.
    Record(Head),
    /// The patient's details.
    Patient(PersonView),
    /// The patient's current alarm limits.
    Limits(LimitsView),
    /// A wearable (or, without `device`, a computer) and the period for which it was assigned to the patient.
    Device { device: Option<String>, name: Option<String>, since: String, until: Option<String> },
    /// A journal event, such as an admission, a change of limits or lost samples.
    Event {
        time: String,
        #[serde(flatten)]
        happening: JournalEvent,
    },
    /// A manual observation and its NEWS2 score.
    Observation {
        number: u64,
        time: String,
        by: String,
        observation: Observation,
        news2: Option<u8>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        withdrawn_by: Option<String>,
    },
    /// An alarm with its full history.
    Alarm(EpisodeView),
    /// An emergency broadcast or announcement. `delivered` and `read` are the arrival times of its receipts.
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
    /// A message in the conversation between the patient and staff.
    Message(MessageView),
    /// The next chunk of the preceding message's attachment. Concatenated, the chunks are the file in base64.
    File { message: u64, offset: u32, data: String },
    /// A sample measured by a device.
    #[serde(skip_deserializing, serialize_with = "sample")]
    Sample(StoredSample),
    /// Reports data omitted from the export. It may appear at any position.
    LeftOut { what: String, why: String, damaged: bool },
    /// End marker showing that the export is not truncated.
    End {},
    /// A note, a change or a correction. These precede the events.
    RecordEntry(RecordEntryView),
    /// The entry time or oxygen flow of a later [`Entry::Observation`].
    ObservationDetails { number: u64, entered: Option<String>, oxygen_flow: Option<f64> },
    /// A sample that was taken from another person.
    #[serde(skip_deserializing, serialize_with = "sample")]
    SampleInError(StoredSample),
}

/// The header of an exported patient record.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Head {
    pub patient: String,
    pub doctor: String,
    pub clinic: Option<String>,
    /// When the record was exported, and by whom.
    pub time: String,
    pub by: String,
    /// The period that the export covers. A null bound is open.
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

/// One batch of record entries sent by the gateway.
#[derive(Default, Serialize, Deserialize)]
pub struct Part {
    /// The export id for requesting the next part, or null in the last part.
    pub export: Option<u64>,
    entries: Vec<Entry>,
    /// Samples that follow the entries, encoded in postcard and base64. JSON would take ten times as long.
    samples: String,
    /// The entries that released clients cannot parse. They precede `entries`.
    #[serde(default)]
    additions: Vec<Entry>,
    #[serde(default)]
    samples_in_error: String,
}

// `Debug` is implemented manually to keep patient data out of logs.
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
    /// Creates a part from entries and from `samples` encoded by [`Self::pack`].
    #[must_use]
    pub fn new(entries: Vec<Entry>, samples: &[u8]) -> Self {
        Self { export: None, entries, samples: STANDARD.encode(samples), ..Self::default() }
    }

    /// Adds the kinds of entries, and the samples in error, that released clients skip.
    #[must_use]
    pub fn with_additions(self, additions: Vec<Entry>, samples_in_error: &[u8]) -> Self {
        Self { additions, samples_in_error: STANDARD.encode(samples_in_error), ..self }
    }

    /// Appends an encoded sample to a part's sample buffer.
    pub fn pack(
        StoredSample { cursor, device, received, dated, sample, .. }: &StoredSample,
        to: &mut Vec<u8>,
    ) {
        // Writing to a `Vec` cannot fail.
        let packed = postcard::to_extend(&(cursor, device, received, dated, sample), std::mem::take(to));
        *to = packed.unwrap_or_default();
    }

    /// Passes the part's entries to `each` in order, followed by [`Entry::End`] if it is the last part.
    ///
    /// # Errors
    /// If `each` fails or the samples cannot be decoded.
    pub fn unpack(
        self,
        patient: &PatientId,
        mut each: impl FnMut(&Entry) -> io::Result<()>,
    ) -> io::Result<()> {
        self.additions.iter().chain(&self.entries).try_for_each(&mut each)?;
        let kinds: [(_, Wrap); 2] =
            [(self.samples, Entry::Sample), (self.samples_in_error, Entry::SampleInError)];
        for (samples, entry) in kinds {
            let samples = STANDARD.decode(samples).map_err(io::Error::other)?;
            let mut rest = samples.as_slice();
            while !rest.is_empty() {
                let ((cursor, device, received, dated, sample), after) =
                    postcard::take_from_bytes(rest).map_err(io::Error::other)?;
                let patient = patient.clone();
                each(&entry(StoredSample { cursor, patient, device, received, dated, sample }))?;
                rest = after;
            }
        }
        if self.export.is_none() { each(&Entry::End {}) } else { Ok(()) }
    }
}

type Wrap = fn(StoredSample) -> Entry;

/// Writes record entries in one file format. The output is complete after [`Entry::End`].
pub trait Writer {
    /// # Errors
    /// If the write fails.
    fn write(&mut self, entry: &Entry) -> io::Result<()>;
}

/// Writes each record entry as one line of JSON.
#[derive(Debug)]
pub struct Lines<W>(pub W);

impl<W: Write> Writer for Lines<W> {
    fn write(&mut self, entry: &Entry) -> io::Result<()> {
        write_line(&mut self.0, entry)
    }
}

#[cfg(test)]
mod tests;
