//! Data export, for example for GDPR subject access or data portability. Returns a patient's record in parts, holding
//! only one part in memory. The export is logged in the journal before any data is returned.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    actor::Actor,
    event::rfc3339,
    journal::JournalEvent,
    record::RecordItem,
    time,
    view::{Computer, FactsView, LimitsView, PersonView},
};
use gateway_reports::{
    record::{Entry, Head, Part},
    search::alert_entry,
};
use gateway_store::{
    ReadTx, Store, StoreError,
    observations::ObservationDetails,
    record::{DeviceAssignment, SampleScan, Span},
};
use protocol::{
    consult::CHUNK,
    id::{AlertId, ClientId, MessageId, PatientId},
    time::UnixMillis,
};

use crate::{
    alarm_responses::AlarmRecord, consultation::message_view, pairing::PeopleError, services::RecordService,
};

/// Maximum number of samples per export part (about 2 MB). `FILES` limits the sample files opened per part.
const SAMPLES: usize = 10_000;
const FILES: usize = 100;
/// Once a part has this many samples, no further file is opened, because a file split across parts is read twice.
const TARGET_SAMPLES_PER_PART: usize = 3_000;
/// Maximum number of messages per export part.
const MESSAGES: u64 = 200;
/// Attachment bytes per export part. A multiple of three, so that the base64 chunks can be concatenated.
const PIECE: u32 = 24 * CHUNK;
/// How long an export waits for the last writes of ended sessions, and how often it checks.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Selects what to export from a patient's record.
#[derive(Debug, Clone)]
pub struct ExportScope {
    pub patient: PatientId,
    pub span: Span,
    /// Whether the caller may read the patient's conversation.
    pub conversation: bool,
    /// Whether the export format can include attachments.
    pub files: bool,
}

/// An export in progress.
#[derive(Debug)]
pub struct Export {
    pub wanted: ExportScope,
    next: ExportCursor,
    walk: SampleScan,
}

/// The export's position: the section being read and the last item read from it.
#[derive(Debug, Clone, Copy)]
enum ExportCursor {
    Entries(u64),
    Events(u64),
    Observations(UnixMillis, u64),
    Alarms(u64),
    Alerts(AlertId),
    Messages(u64),
    File { message: u64, id: MessageId, offset: u32 },
    Samples,
}

impl Export {
    #[must_use]
    pub const fn is_over(&self) -> bool {
        matches!(self.next, ExportCursor::Samples) && self.walk.is_over()
    }
}

impl RecordService<'_> {
    /// Logs an export in the journal and returns its first part.
    ///
    /// # Errors
    /// [`PeopleError::NoPatient`], [`PeopleError::Store`]. Nothing is exported if the journal write fails.
    pub async fn export(self, wanted: ExportScope, by: &Actor) -> Result<(Export, Part), PeopleError> {
        let is_drained = self.drain_sessions(&wanted.patient).await;
        self.ward.await_journal().await;
        let ExportScope { patient, span, conversation, .. } = wanted.clone();
        let (id, of) = (patient.clone(), span.clone());
        let read = self.ward.store.list(move |view| {
            view.refuse_if_erased(&id)?;
            let first = view.journal_after(0, 1)?.pop().map(|first| first.time);
            let is_archived = view.archived()?.n > 0;
            let journal_since = first.filter(|first| is_archived && *first > of.start);
            Ok((view.walk(&id, of)?, view.device_assignments(&id)?, journal_since, view.lives()?.own))
        });
        let (walk, had, journal_since, restored) = read.await?;
        let mut person = self.ward.admissions().refresh(&patient).await?;
        let stored = self.ward.admissions().stored(&patient).await?;
        let mut limits = Some(stored.limits.clone());
        // An export that ends before the latest stay shows the stay that it ends in.
        let mut stays = self.ward.store.list(move |view| view.stays(&stored)).await?;
        stays.retain(|(stay, _)| stay.since_ms.is_none_or(|since| since < span.end.0));
        if let Some((stay, its_limits)) = stays.pop().filter(|(stay, _)| stay.until_ms.is_some()) {
            let facts = FactsView {
                resuscitation: Some(stay.resuscitation),
                discharge_reason: stay.discharge_reason,
                ..person.facts
            };
            let (admitted, discharged, room) = (stay.admitted, stay.discharged, stay.room);
            person = PersonView {
                admitted,
                discharged,
                room,
                standby_until: None,
                has_computer: false,
                wearables: Vec::new(),
                facts,
                ..person
            };
            limits = its_limits;
        }
        let since = (span.start.0 > 0).then(|| rfc3339(span.start));
        let until = (span.end.0 < u64::MAX).then(|| rfc3339(span.end));
        let head = Head {
            patient: patient.to_string(),
            doctor: self.ward.identity.doctor.to_string(),
            clinic: self.ward.admissions().clinic().name,
            time: rfc3339(self.ward.now().wall),
            by: by.to_string(),
            since: since.clone(),
            until: until.clone(),
        };
        let event = JournalEvent::RecordExported { patient, since, until, conversation, by: by.clone() };
        self.ward.commit_event(event).await?;
        let came = had.iter().map(|had| had.since).chain(time::parsed(&person.admitted)).min();
        let was_here = restored > span.start && came.is_some_and(|came| came < restored);
        let mut entries = vec![Entry::Record(head), Entry::Patient(person)];
        entries.extend(limits.map(|limits| Entry::Limits(LimitsView::new(&limits))));
        let left_out = |what: &str, why| Entry::LeftOut { what: what.into(), why, damaged: false };
        if !conversation {
            entries.push(left_out("the conversation", format!("{by} may not read it")));
        }
        entries.extend(journal_since.map(|since| {
            let why = format!(
                "entries before {} were archived to the files written by gateway audit export",
                rfc3339(since)
            );
            left_out("any stays, earlier limits and gaps", why)
        }));
        if !is_drained {
            let why = "the gateway is still writing them; run gateway status, then export again";
            entries.push(damaged("possibly the last samples of a disconnected device".into(), why));
        }
        if was_here {
            let at = time::exactly(&rfc3339(restored));
            let why = format!("at {at} the gateway was restored from an older copy");
            entries.push(left_out("perhaps the last entries before a failure", why));
        }
        entries.extend(had.into_iter().map(|DeviceAssignment { client, name, since, until }| {
            Entry::Device {
                device: matches!(client, ClientId::Wearable(_)).then(|| client.to_string()),
                name,
                since: rfc3339(since),
                until: until.map(rfc3339),
            }
        }));
        Ok((Export { wanted, next: ExportCursor::Entries(0), walk }, Part::new(entries, &[])))
    }

    /// Waits until the patient's ended sessions have stored their queued samples, which a discharge or revocation does
    /// not wait for. Returns `false` after a timeout.
    async fn drain_sessions(self, patient: &PatientId) -> bool {
        let drained = async {
            while self.ward.state().sessions.is_draining(patient) {
                tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(DRAIN_TIMEOUT, drained).await.is_ok()
    }

    /// Returns the next part of an export.
    ///
    /// # Errors
    /// Fails if the store fails, or with [`StoreError::Erased`] if the record was erased during the export.
    pub async fn export_more(self, export: &mut Export) -> Result<Part, StoreError> {
        let (wanted, next) = (export.wanted.clone(), export.next);
        let (part, next) = match next {
            ExportCursor::Samples => (samples(&self.ward.store, &mut export.walk).await?, next),
            ExportCursor::Alarms(after) => self.export_alarms(wanted, after).await?,
            _ => {
                let (entries, next) = self.ward.store.list(move |view| entries(view, &wanted, next)).await?;
                let is_addition =
                    |entry: &Entry| matches!(entry, Entry::RecordEntry(_) | Entry::ObservationDetails { .. });
                let (additions, entries) = entries.into_iter().partition(is_addition);
                (Part::new(entries, &[]).with_additions(additions, &[]), next)
            }
        };
        export.next = next;
        // An export truncated by a concurrent erasure must fail instead of appearing complete.
        let patient = export.wanted.patient.clone();
        self.ward.store.list(move |view| view.refuse_if_erased(&patient)).await?;
        Ok(part)
    }

    async fn export_alarms(
        self,
        wanted: ExportScope,
        after: u64,
    ) -> Result<(Part, ExportCursor), StoreError> {
        let alerts = ExportCursor::Alerts(AlertId::new(wanted.span.start, [0; 10]));
        let read = self.ward.store.list(move |view| {
            let alarms = view.alarms_of(&wanted.patient, &wanted.span, after)?.into_iter();
            let whole = |episode| AlarmRecord::read(view, episode);
            alarms.map(|(number, episode)| Ok((number, episode.map(whole).transpose()?))).collect()
        });
        let alarms: Vec<_> = read.await?;
        let next = alarms.last().map_or(alerts, |(number, ..)| ExportCursor::Alarms(*number));
        let entries = alarms.into_iter().map(|(number, whole)| match whole {
            Some(whole) => Entry::Alarm(self.ward.monitoring().alarm_record_view(whole)),
            None => damaged(format!("alarm {number}"), "it cannot be read"),
        });
        Ok((Part::new(entries.collect(), &[]), next))
    }
}

fn damaged(what: String, why: &str) -> Entry {
    Entry::LeftOut { what, why: why.into(), damaged: true }
}

/// Reads the next samples to export. Files are decoded off the store's threads, so that other queries do not wait. A
/// corrupt file is reported as an entry in the export.
async fn samples(store: &Store, walk: &mut SampleScan) -> Result<Part, StoreError> {
    let (mut entries, mut packed, mut count) = (Vec::new(), [Vec::new(), Vec::new()], 0);
    for _ in 0..FILES {
        if walk.is_over() || count >= TARGET_SAMPLES_PER_PART {
            break;
        }
        let from = walk.clone();
        let (stretch, mut on) = store.list(move |view| Ok((from.stretch(view)?, from))).await?;
        let read = tokio::task::spawn_blocking(move || {
            let read = on.read(&stretch, SAMPLES - count, |stored| {
                let [valid, in_error] = &mut packed;
                Part::pack(stored, if stretch.exclusions.is_in_error(stored) { in_error } else { valid });
                count += 1;
            });
            (read, on, packed, count)
        });
        let outcome;
        (outcome, *walk, packed, count) = read.await.map_err(|_| StoreError::Closed)?;
        match outcome {
            Err(StoreError::Corrupt(why)) => {
                entries.push(damaged("the samples of a damaged file".into(), &why));
            }
            outcome => outcome?,
        }
    }
    let [valid, in_error] = packed;
    Ok(Part::new(entries, &valid).with_additions(Vec::new(), &in_error))
}

/// Reads the next entries of an export section that needs only the store.
fn entries(
    view: &ReadTx<'_>,
    wanted: &ExportScope,
    next: ExportCursor,
) -> Result<(Vec<Entry>, ExportCursor), StoreError> {
    let ExportScope { patient, span, .. } = wanted;
    Ok(match next {
        ExportCursor::Entries(after) => {
            let mut all = view.entries_after(patient, after)?;
            let next = all.last().map_or(ExportCursor::Events(0), |last| ExportCursor::Entries(last.number));
            // An entry that was made after a discharge belongs to the stay that it ended.
            let stays = view.entries_about(patient, "stay", 10_000)?;
            let end_of = |stay| stays.iter().find(|past| past.stay == stay).map(|past| past.time);
            // A correction explains the period that it covers, whenever it was made.
            all.retain(|entry| match entry.item {
                RecordItem::WrongPatient { since_ms, until_ms, .. } => {
                    since_ms < span.end.0 && until_ms >= span.start.0
                }
                _ => span.contains(&end_of(entry.stay).map_or(entry.time, |end| end.min(entry.time))),
            });
            (all.iter().map(|entry| Entry::RecordEntry(entry.view())).collect(), next)
        }
        ExportCursor::Events(after) => {
            let events = view.events_of(patient, after)?;
            let next = events
                .last()
                .map_or(ExportCursor::Observations(span.start, 0), |last| ExportCursor::Events(last.n));
            let events = events.into_iter().filter(|event| span.contains(&event.time));
            let entries =
                events.map(|one| Entry::Event { time: rfc3339(one.time), happening: one.happening });
            (entries.collect(), next)
        }
        ExportCursor::Observations(time, n) => {
            let observed = view.observed_of(patient, (time, n), span.end)?;
            let next = observed
                .last()
                .map_or(ExportCursor::Alarms(0), |(n, last)| ExportCursor::Observations(last.at, *n));
            let mut details = Vec::new();
            for &(number, _) in &observed {
                let ObservationDetails { entered, oxygen_flow, .. } = view.observation_details(number)?;
                if entered.is_some() || oxygen_flow.is_some() {
                    details.push(Entry::ObservationDetails {
                        number,
                        entered: entered.map(rfc3339),
                        oxygen_flow,
                    });
                }
            }
            let entries = observed.into_iter().map(|(number, one)| Entry::Observation {
                number,
                time: rfc3339(one.at),
                by: one.by,
                observation: one.observation,
                news2: one.score.map(|score| score.points),
                withdrawn_by: one.withdrawn_by,
            });
            (entries.chain(details).collect(), next)
        }
        ExportCursor::Alerts(after) => {
            let (sent, last) = view.alerts_of(patient, after, span.end)?;
            let entries = sent.iter().map(alert_entry);
            let after_all =
                if wanted.conversation { ExportCursor::Messages(0) } else { ExportCursor::Samples };
            (entries.collect(), last.map_or(after_all, ExportCursor::Alerts))
        }
        ExportCursor::Messages(after) => messages(view, wanted, after)?,
        ExportCursor::File { message, id, offset } => {
            let upload = view.upload(patient, id)?.ok_or_else(|| StoreError::Erased(patient.clone()))?;
            let data = STANDARD.encode(view.file_bytes(&upload, offset, PIECE)?);
            let next = match offset + PIECE {
                offset if offset < upload.size => ExportCursor::File { message, id, offset },
                _ => ExportCursor::Messages(message),
            };
            (vec![Entry::File { message, offset, data }], next)
        }
        ExportCursor::Alarms(_) | ExportCursor::Samples => (Vec::new(), next),
    })
}

/// Reads the next messages to export, stopping after one whose attachment must follow. Does not mark them as read.
fn messages(
    view: &ReadTx<'_>,
    wanted: &ExportScope,
    after: u64,
) -> Result<(Vec<Entry>, ExportCursor), StoreError> {
    let mut entries = Vec::new();
    for number in after + 1..=after + MESSAGES {
        let Some(message) = view.message(&wanted.patient, number)? else {
            return Ok((entries, ExportCursor::Samples));
        };
        let shown = message_view(view, &wanted.patient, &message, Computer::None)?;
        let Some(shown) = shown.filter(|_| wanted.span.contains(&message.time)) else { continue };
        let has_file = shown.attachment.as_ref().is_some_and(|file| file.received == Some(file.size));
        entries.push(Entry::Message(shown));
        if has_file && wanted.files {
            return Ok((
                entries,
                ExportCursor::File { message: number, id: message.entry.content().id, offset: 0 },
            ));
        } else if has_file {
            let why = "this format cannot include them; use html or jsonl".into();
            entries.push(Entry::LeftOut { what: "files of messages".into(), why, damaged: false });
        }
    }
    Ok((entries, ExportCursor::Messages(after + MESSAGES)))
}
