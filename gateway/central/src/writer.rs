//! Writes stream messages to the database, committing their records and cursors in one transaction.

use std::{collections::BTreeSet, time::Duration};

use anyhow::ensure;
use protocol::time::UnixMillis;
use region::{Batch, Name, PerStream, Record, Row};
use tokio_postgres::{Client, Transaction};

use crate::{
    database::{MAX_TIMESTAMP_MS, parse_json_rows},
    progress::{AcceptedBatch, Clinic, ClinicProgress, IncarnationRow, IntakeEvent},
    rows::{self, EventJson, PlacedRecord, Placement, Week},
};

/// The status message while another instance holds the writer lock. This is usually not a fault.
pub(crate) const WRITER_LOCK_HELD: &str = "another central is writing to this database; this one takes over when it stops. If no other is running, a commit is waiting for the PostgreSQL standby";

/// Creates staging tables, which are needed because `COPY` does not support `ON CONFLICT`.
const STAGING: &str = "
    CREATE TEMPORARY TABLE new_samples (LIKE samples, is_doubtful boolean) ON COMMIT DELETE ROWS;
    CREATE TEMPORARY TABLE new_rows (n bigint, time timestamptz, week date, clinic text COLLATE \"C\", text text, is_doubtful boolean)
        ON COMMIT DELETE ROWS";

/// Inserts the staged samples. `OFFSET 0` stops the planner from scanning the whole table to find a few rows.
const SAMPLES: &str = "
    INSERT INTO samples
    SELECT DISTINCT ON (clinic, patient, device, boot, seq, since_boot)
           boot, seq, since_boot, taken, received, week, device, layout, simulated, own_time, clinic, patient, qualities, digits
    FROM new_samples AS new
    WHERE NOT EXISTS (SELECT FROM erased WHERE (clinic, patient) = (new.clinic, new.patient))
      AND NOT (is_doubtful AND EXISTS (
          SELECT FROM samples WHERE (clinic, patient, device, boot, seq, since_boot)
              = (new.clinic, new.patient, new.device, new.boot, new.seq, new.since_boot) OFFSET 0))
    ON CONFLICT DO NOTHING";

const ROWS: &str = "
    INSERT INTO journal
    SELECT n, time, week, clinic, event, patient,
           CASE WHEN NOT EXISTS (SELECT FROM erased WHERE (clinic, patient) = (new.clinic, new.patient)) THEN text::jsonb END
    FROM (SELECT *, text::jsonb ->> 'event' AS event, text::jsonb ->> 'patient' AS patient FROM new_rows) AS new
    WHERE NOT (is_doubtful AND EXISTS (
        SELECT FROM journal WHERE (clinic, n, time, event) = (new.clinic, new.n, new.time, new.event) OFFSET 0))
    ON CONFLICT DO NOTHING";

/// Finds new samples of erased patients. A restored gateway does not know of admissions or erasures after its backup.
const ERASED_PATIENT_SAMPLES: &str =
    "SELECT DISTINCT clinic, patient FROM new_samples JOIN erased USING (clinic, patient)";
const ADMITTED_TWICE: &str = "
    SELECT clinic, text::jsonb ->> 'patient' FROM new_rows AS new
    WHERE is_doubtful AND (text::jsonb ->> 'event', text::jsonb ->> 'step') = ('patient', 'admitted') AND 'admitted' = (
        SELECT happening ->> 'step' FROM journal
        WHERE (clinic, patient, event) = (new.clinic, new.text::jsonb ->> 'patient', 'patient') AND time < new.time
          AND happening ->> 'step' IN ('admitted', 'discharged') ORDER BY time DESC LIMIT 1)";

/// A decoded message from the record stream.
#[derive(Debug)]
pub(crate) struct ReceivedBatch {
    /// The sending clinic, taken from the NATS subject.
    clinic: Name,
    /// The batch with the JSON of each journal row, or the reason for rejecting it.
    batch: Result<(Batch, Vec<EventJson>), String>,
}

impl ReceivedBatch {
    pub(crate) fn new(clinic: Name, message: &[u8]) -> Self {
        let batch = Batch::decode(message).and_then(|batch| {
            let events = batch.rows.iter().map(EventJson::of).collect::<Result<_, _>>()?;
            Ok((batch, events))
        });
        Self { clinic, batch }
    }
}

/// Writes records. An advisory lock allows only one writer per database.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) db: Client,
    keep: Duration,
}

/// The records to be stored in one transaction.
#[derive(Default)]
struct PendingRecords<'a> {
    samples: Vec<PlacedRecord<'a, Record>>,
    rows: Vec<(PlacedRecord<'a, Row>, &'a EventJson)>,
    /// The patients to erase, as parallel lists of clinic names and patient ids.
    erased: (Vec<&'a str>, Vec<&'a str>),
    weeks: BTreeSet<Week>,
}

impl Writer {
    pub(crate) async fn new(db: Client, keep: Duration) -> anyhow::Result<Self> {
        let is_alone = db.query_one("SELECT pg_try_advisory_lock(hashtext(current_schema), 2)", &[]).await?;
        ensure!(is_alone.try_get::<_, bool>(0)?, WRITER_LOCK_HELD);
        db.batch_execute(STAGING).await?;
        Ok(Self { db, keep })
    }

    /// Stores the messages. On success, each has been either committed or recorded as rejected.
    pub(crate) async fn write(&mut self, came: &[ReceivedBatch]) -> anyhow::Result<Vec<IntakeEvent>> {
        match self.commit(came).await {
            Err(error) if is_data_error(&error) => {}
            written => return written,
        }
        // PostgreSQL rejected data that passed validation. Retry each message alone, so that one bad batch cannot
        // block the others.
        let mut news = Vec::new();
        for one in came.chunks(1) {
            news.extend(match (self.commit(one).await, one) {
                (Err(error), [ReceivedBatch { clinic, .. }]) if is_data_error(&error) => {
                    let batch = Err("a batch contains data that PostgreSQL rejects".into());
                    self.commit(&[ReceivedBatch { clinic: clinic.clone(), batch }]).await?
                }
                (written, _) => written?,
            });
        }
        Ok(news)
    }

    /// Records an operator warning, without waiting for the standby.
    pub(crate) async fn note(
        &mut self,
        clinic: &Name,
        kind: &'static str,
        text: &str,
    ) -> anyhow::Result<Vec<IntakeEvent>> {
        let db = self.db.transaction().await?;
        db.batch_execute("SET LOCAL synchronous_commit = off").await?;
        let mut progress = load_progress(&db, &[clinic.as_str()]).await?;
        progress.note(clinic, kind, text.into(), now(&db).await?);
        save_progress(&db, &progress).await?;
        db.commit().await?;
        Ok(progress.news)
    }

    async fn commit(&mut self, came: &[ReceivedBatch]) -> anyhow::Result<Vec<IntakeEvent>> {
        let db = self.db.transaction().await?;
        let now = now(&db).await?;
        let names: Vec<&str> = came.iter().map(|came| came.clinic.as_str()).collect();
        let (mut books, mut new) = (load_progress(&db, &names).await?, PendingRecords::default());
        for ReceivedBatch { clinic, batch } in came {
            match batch {
                Ok((batch, events)) => match books.take(clinic, batch) {
                    Ok(Some(taken)) => {
                        let file = |times| Placement::of(times, batch.made, now, self.keep);
                        let (expired, ahead) = new.add(clinic, batch, events, taken, file);
                        let known = books.clinic(clinic);
                        known.expired += expired;
                        if ahead > now {
                            known.ahead_ms = known.ahead_ms.max(ahead.0.min(MAX_TIMESTAMP_MS));
                        }
                        let (all_expired, all_gone) = (known.expired, known.gone);
                        if expired > 0 {
                            let text = format!(
                                "{all_expired} records were older than `keep` (the retention period) on arrival and were not stored; if they are recent, the gateway's clock was wrong"
                            );
                            books.note(clinic, "expired", text, now);
                        }
                        if batch.gone != PerStream::default() && all_gone > 0 {
                            let text = format!(
                                "about {all_gone} records were deleted on the gateway before they could be sent"
                            );
                            books.note(clinic, "gone", text, now);
                        }
                    }
                    Ok(None) => {}
                    Err(why) => books.refuse(clinic, why, now),
                },
                Err(why) => books.refuse(clinic, why, now),
            }
        }
        for (clinic, kind, text) in new.store(&db).await? {
            books.note(&clinic, kind, text, now);
        }
        save_progress(&db, &books).await?;
        db.commit().await?;
        Ok(books.news)
    }
}

impl<'a> PendingRecords<'a> {
    /// Adds a batch's records; returns the number of expired records and the latest implausible timestamp.
    ///
    /// Records with known cursors are added too, because a gateway whose data directory was rolled back reuses cursors.
    fn add(
        &mut self,
        clinic: &'a Name,
        batch: &'a Batch,
        events: &'a [EventJson],
        AcceptedBatch { had, has_other_lives, ahead }: AcceptedBatch,
        file: impl Fn([UnixMillis; 2]) -> Placement,
    ) -> (u64, UnixMillis) {
        let (mut expired, mut astray) = (0, UnixMillis(0));
        let mut place = |times @ [time, _]: [UnixMillis; 2], is_own_time: bool, came_before: bool| {
            let (week, is_sure) = match file(times) {
                Placement::In(week) => (week, is_own_time && time > ahead),
                Placement::Astray(week) => {
                    astray = astray.max(time);
                    (week, false)
                }
                Placement::Expired => {
                    expired += u64::from(!came_before);
                    return None;
                }
            };
            self.weeks.insert(week);
            Some((week, came_before || has_other_lives && !is_sure))
        };
        for record in &batch.samples {
            let times = [rows::taken(record), record.received];
            let placed = place(times, record.sample.taken.wall.is_some(), record.cursor <= had.samples);
            self.samples.extend(placed.map(|(week, is_doubtful)| PlacedRecord {
                clinic,
                record,
                week,
                is_doubtful,
            }));
        }
        for (record, event) in batch.rows.iter().zip(events) {
            if let Some(patient) = &event.erases {
                self.erased.0.push(clinic.as_str());
                self.erased.1.push(patient);
            }
            if let Some((week, is_doubtful)) = place([record.time; 2], false, record.n <= had.journal) {
                self.rows.push((PlacedRecord { clinic, record, week, is_doubtful }, event));
            }
        }
        (expired, astray)
    }

    /// Inserts the records and returns operator warnings as (clinic, kind, text).
    async fn store(self, db: &Transaction<'_>) -> anyhow::Result<Vec<(Name, &'static str, String)>> {
        let mut notes = Vec::new();
        let mut note = |found: Vec<tokio_postgres::Row>, kind, what: &str| {
            for row in found {
                let clinic = row.try_get::<_, &str>(0)?.parse().map_err(anyhow::Error::msg)?;
                let patient = row.try_get::<_, Option<&str>>(1)?.unwrap_or_default();
                let text =
                    format!("{patient} {what}; a restored gateway may have given this id to a second person");
                notes.push((clinic, kind, text));
            }
            anyhow::Ok(())
        };
        let sql = "SELECT begin_week(date '2000-01-01' + days) FROM unnest($1::int[]) AS days";
        db.execute(sql, &[&Vec::from_iter(self.weeks)]).await?;
        if !self.samples.is_empty() {
            rows::copy_samples(db, "new_samples", &self.samples).await?;
            note(
                db.query(ERASED_PATIENT_SAMPLES, &[]).await?,
                "of_erased",
                "was erased on the central server, so new samples are NOT STORED",
            )?;
            db.batch_execute(SAMPLES).await?;
        }
        if !self.erased.0.is_empty() {
            let sql =
                "INSERT INTO erased SELECT * FROM unnest($1::text[], $2::text[]) ON CONFLICT DO NOTHING";
            db.execute(sql, &[&self.erased.0, &self.erased.1]).await?;
        }
        if !self.rows.is_empty() {
            rows::copy_rows(db, &self.rows).await?;
            db.batch_execute(ROWS).await?;
            note(db.query(ADMITTED_TWICE, &[]).await?, "admitted_twice", "was admitted twice")?;
        }
        Ok(notes)
    }
}

async fn now(db: &Transaction<'_>) -> anyhow::Result<UnixMillis> {
    let now: i64 =
        db.query_one("SELECT (extract(epoch FROM now()) * 1000)::bigint", &[]).await?.try_get(0)?;
    Ok(UnixMillis(now.try_into()?))
}

async fn load_progress(db: &Transaction<'_>, names: &[&str]) -> anyhow::Result<ClinicProgress> {
    let sql = |table| format!("SELECT to_json({table})::text FROM {table} WHERE clinic = ANY($1)");
    let mut books = ClinicProgress::default();
    for clinic in parse_json_rows::<Clinic>(&db.query(&sql("clinics"), &[&names]).await?)? {
        books.clinics.insert(clinic.clinic.clone(), clinic);
    }
    for life in parse_json_rows::<IncarnationRow>(&db.query(&sql("lives"), &[&names]).await?)? {
        books.lives.entry(life.clinic.clone()).or_default().push(life);
    }
    Ok(books)
}

async fn save_progress(db: &Transaction<'_>, books: &ClinicProgress) -> anyhow::Result<()> {
    let clinics = serde_json::to_string(&Vec::from_iter(books.clinics.values()))?;
    let lives = serde_json::to_string(&Vec::from_iter(books.lives.values().flatten()))?;
    for (table, key, rows) in [("clinics", "clinic", clinics), ("lives", "clinic, life", lives)] {
        let columns = match table {
            "clinics" => {
                "clinic, gateway, holes, gone, expired, refused, refusal, refused_ms, notes, ahead_ms"
            }
            _ => "clinic, life, samples, journal, hole",
        };
        let sql = format!(
            "INSERT INTO {table} SELECT * FROM json_populate_recordset(NULL::{table}, $1::text::json)
             ON CONFLICT ({key}) DO UPDATE SET ({columns}) = ROW(excluded.*) WHERE {table} IS DISTINCT FROM excluded"
        );
        db.execute(&sql, &[&rows]).await?;
    }
    Ok(())
}

/// Returns whether the SQLSTATE class is "data exception" or "program limit exceeded", so that a retry would fail
/// again.
fn is_data_error(error: &anyhow::Error) -> bool {
    let state = error.downcast_ref::<tokio_postgres::Error>().and_then(tokio_postgres::Error::code);
    state.is_some_and(|state| ["22", "54"].iter().any(|class| state.code().starts_with(class)))
}
