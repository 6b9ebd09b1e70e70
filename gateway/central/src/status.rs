//! The region's status, for `central status` and the web interface. All elapsed times are measured by the database's
//! clock.

use std::{fmt, time::Duration};

use anyhow::Context;
use host::text::sanitise_line;
use protocol::time::Readable;
use region::{Alarm, Bed, ClinicSnapshot, Name, PerStream};
use serde::Serialize;
use tokio_postgres::Client;

use crate::{database, intake, settings::Settings};

/// A clinic counts as silent after this long without a snapshot, and its last values are no longer shown as current.
pub(crate) const SILENT_MS: u64 = 10_000;
/// A gateway clock offset larger than this produces a warning.
const CLOCK_MS: u64 = 60_000;
/// How long the status shows a warning after a batch is rejected.
const REFUSAL_MS: u64 = 3_600_000;

const CLINICS: &str = "
    SELECT clinic, picture, holes, gone, expired, refused, refusal,
           ARRAY(SELECT note ->> 1 FROM jsonb_each(notes) AS all_notes (kind, note)
                 WHERE to_timestamp((note ->> 0)::bigint / 1000) > now() - interval '7 days') AS notes,
           abs(extract(epoch FROM now() - heard) * 1000)::bigint AS heard_ms,
           (extract(epoch FROM clock - heard) * 1000)::bigint AS ahead_ms,
           abs(extract(epoch FROM now()) * 1000 - refused_ms)::bigint AS refused_ms,
           EXISTS (SELECT FROM lives WHERE (clinic, life) = (clinics.clinic, pictures.life) AND hole IS NOT NULL) AS has_hole
    FROM clinics FULL JOIN pictures USING (clinic) WHERE $1::text IS NULL OR clinic = $1 ORDER BY clinic";

/// The status of the record stream and of every clinic.
#[derive(Debug, Serialize)]
pub struct Status {
    /// The record stream's status, or null if it does not respond.
    stream: Option<StreamStatus>,
    stream_trouble: Option<String>,
    clinics: Vec<ClinicStatus>,
}

#[derive(Debug, Serialize)]
struct StreamStatus {
    /// Batches that are not in the database yet.
    waiting: u64,
    /// The NATS node that leads the stream.
    leader: Option<String>,
    /// Number of nodes with an up-to-date copy of the stream, out of `replicas`.
    current: usize,
    replicas: usize,
}

/// A clinic's status. Values from its snapshot are `heard_ms` old.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ClinicStatus {
    pub(crate) clinic: String,
    /// The clinic's display name, as set on its gateway.
    pub(crate) title: Option<String>,
    /// Milliseconds since the clinic's last snapshot, or null if none has arrived.
    pub(crate) heard_ms: Option<u64>,
    pub(crate) silent: bool,
    /// Whether any of the clinic's vitals are simulated.
    pub(crate) simulated: bool,
    /// Approximate number of the clinic's records not yet in the database.
    pub(crate) behind: PerStream,
    pub(crate) patients: usize,
    pub(crate) open_alarms: usize,
    pub(crate) alarms: Vec<Alarm>,
    #[serde(skip)]
    pub(crate) beds: Vec<Bed>,
    clock_ahead_ms: Option<i64>,
    /// How often records were lost in transit. This and the following counters come from the `clinics` table.
    holes: u64,
    gone: u64,
    expired: u64,
    refused: u64,
    /// Warnings for the operator, one sentence each.
    pub(crate) worries: Vec<String>,
}

/// Returns the status of all clinics, or of the clinic `only` including its beds.
pub(crate) async fn clinics(db: &Client, only: Option<&Name>) -> anyhow::Result<Vec<ClinicStatus>> {
    let rows = db.query(CLINICS, &[&only.map(Name::as_str)]).await.context(
        "cannot read the PostgreSQL tables, which are created at the first start (has central run yet?)",
    )?;
    let mut all = Vec::new();
    for row in rows {
        let number =
            |column| row.try_get::<_, Option<i64>>(column).map(|number| number.map(i64::unsigned_abs));
        let heard_ms = number("heard_ms")?;
        let mut status = ClinicStatus {
            clinic: row.try_get("clinic")?,
            heard_ms,
            silent: heard_ms.is_none_or(|ms| ms > SILENT_MS),
            clock_ahead_ms: row.try_get("ahead_ms")?,
            holes: number("holes")?.unwrap_or_default(),
            gone: number("gone")?.unwrap_or_default(),
            expired: number("expired")?.unwrap_or_default(),
            refused: number("refused")?.unwrap_or_default(),
            ..ClinicStatus::default()
        };
        if let Some(picture) =
            row.try_get::<_, Option<&[u8]>>("picture")?.and_then(|raw| ClinicSnapshot::decode(raw).ok())
        {
            status.apply_snapshot(picture, only.is_some());
        }
        let refusal = number("refused_ms")?
            .filter(|ms| *ms < REFUSAL_MS)
            .zip(row.try_get::<_, Option<&str>>("refusal")?);
        let clock = status.clock_ahead_ms.filter(|ms| ms.unsigned_abs() > CLOCK_MS);
        let worries = [
            row.try_get::<_, bool>("has_hole")?
                .then(|| "records were lost in transit; the gateway has been asked to resend them".into()),
            refusal.map(|(ms, why)| format!("records refused {} ago: {why}", age(ms))),
            clock.map(|ms| {
                format!(
                    "the gateway's clock is {} {} the central server's",
                    age(ms.unsigned_abs()),
                    if ms > 0 { "ahead of" } else { "behind" }
                )
            }),
        ];
        status.worries.extend(worries.into_iter().flatten());
        status.worries.extend(row.try_get::<_, Vec<&str>>("notes")?.into_iter().map(short));
        all.push(status);
    }
    Ok(all)
}

impl ClinicStatus {
    pub(crate) fn apply_snapshot(&mut self, picture: ClinicSnapshot, with_beds: bool) {
        self.worries.extend(
            picture
                .is_replaced
                .then(|| "this gateway is SUPERSEDED by a newer copy and serves no clients".into()),
        );
        self.worries.extend(picture.trouble.map(|why| format!("the gateway reports: {}", short(&why))));
        self.title = picture.title.as_deref().map(short);
        (self.behind, self.patients, self.open_alarms) =
            (picture.behind, picture.patients, picture.open_alarms);
        self.simulated = picture.beds.iter().any(|bed| bed.notes.iter().any(|note| note == "SIMULATED"));
        self.alarms = picture.alarms;
        self.beds = if with_beds { picture.beds } else { Vec::new() };
    }

    /// Formats the time since the clinic's last snapshot.
    pub(crate) fn last_contact(&self) -> String {
        match self.heard_ms {
            None => "NEVER HEARD".into(),
            Some(ms) if self.silent => format!("SILENT for {}", age(ms)),
            Some(ms) => format!("{} ago", age(ms)),
        }
    }

    /// Formats the number of the clinic's records not yet in the database.
    pub(crate) fn backlog(&self) -> String {
        let PerStream { samples, journal } = self.behind;
        let count = |count: u64, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
        match (samples, journal) {
            _ if self.silent => "not known".into(),
            (_, 0) => count(samples, "sample"),
            _ => format!("{}, {}", count(samples, "sample"), count(journal, "journal row")),
        }
    }
}

pub(crate) fn age(ms: u64) -> Readable {
    Readable(Duration::from_millis(ms))
}

/// Sanitises text from a gateway for display and truncates it to 200 characters.
pub(crate) fn short(text: &str) -> String {
    format!("{:.200}", sanitise_line(text))
}

impl Status {
    /// Reads the region's status from PostgreSQL and NATS.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub async fn read(settings: &Settings) -> anyhow::Result<Self> {
        let clinics = clinics(&database::connect(settings).await?, None).await?;
        let stream = async {
            let stream = intake::jetstream(settings).await?.get_stream(intake::STREAM).await;
            let info = stream
                .context("the stream is not responding (a majority of NATS nodes must be running)")?
                .cached_info()
                .clone();
            let (leader, others) =
                info.cluster.map(|cluster| (cluster.leader, cluster.replicas)).unwrap_or_default();
            let has_leader = leader.is_some() || others.is_empty();
            let current = usize::from(has_leader)
                + others.iter().filter(|other| other.current && !other.offline).count();
            anyhow::Ok(StreamStatus {
                waiting: info.state.messages,
                leader,
                current,
                replicas: info.config.num_replicas,
            })
        };
        let stream = Box::pin(stream).await;
        let stream_error = match &stream {
            Ok(StreamStatus { current, replicas, .. }) => (current < replicas)
                .then(|| "a node is offline or its copy of the stream is lagging (a majority of NATS nodes must be running)".into()),
            Err(error) => Some(format!("{error:#}")),
        };
        Ok(Self { stream: stream.ok(), stream_trouble: stream_error, clinics })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(StreamStatus { waiting, current, replicas, .. }) = &self.stream {
            writeln!(f, "stream: {waiting} batches queued, on {current} of {replicas} nodes")?;
        }
        if let Some(error) = &self.stream_trouble {
            writeln!(f, "WARNING: {error}")?;
        }
        if self.clinics.is_empty() {
            return writeln!(
                f,
                "No clinic has connected yet. Add [central] to a gateway's configuration file."
            );
        }
        let width = self.clinics.iter().map(|one| one.clinic.len()).max().unwrap_or_default().max(6);
        writeln!(f, "{:width$}  {:18}  {:>8}  {:>6}  BEHIND", "CLINIC", "HEARD", "PATIENTS", "ALARMS")?;
        for one in &self.clinics {
            writeln!(
                f,
                "{:width$}  {:18}  {:8}  {:6}  {}{}",
                one.clinic,
                one.last_contact(),
                one.patients,
                one.open_alarms,
                one.backlog(),
                if one.simulated { "  SIMULATED" } else { "" }
            )?;
            one.worries.iter().try_for_each(|worry| writeln!(f, "  WARNING: {worry}"))?;
            for Alarm { patient, text, with, .. } in &one.alarms {
                let words =
                    [patient.as_deref(), Some(text), with.as_deref(), one.silent.then_some("last known")];
                writeln!(
                    f,
                    "  alarm: {}",
                    Vec::from_iter(words.into_iter().flatten().map(short)).join(", ")
                )?;
            }
        }
        Ok(())
    }
}
