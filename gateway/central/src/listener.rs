//! Stores each ward's latest snapshot and replies with that gateway's stored cursors. Snapshots bypass the record
//! stream, so the display stays current during a long backlog. Each clinic has its own rate-limited subscription, so a
//! flood cannot displace other clinics' snapshots.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow, ensure};
use async_nats::Message;
use futures_util::StreamExt;
use region::{ALL_SNAPSHOTS, ClinicSnapshot, Name, PerStream, SnapshotReply};
use serde_json::json;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tokio_postgres::Client;

use crate::{Shared, database, progress::NAME_IN_USE};

pub(crate) const PART: &str = "listener";
/// How long snapshots are collected before they are stored in one statement.
const BATCH_WINDOW: Duration = Duration::from_millis(500);
/// Maximum snapshots that NATS delivers to a subscription per second. A gateway sends one.
const MAX_PER_SECOND: u8 = 4;
/// Maximum snapshots decoded per clinic in each round.
const MAX_PER_CLINIC: usize = 3;
/// Timeout for storing snapshots. On timeout, queued snapshots are dropped with the connection so that they are not
/// shown as current.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Stores ward snapshots. If two copies of a gateway send them, the later incarnation takes precedence for as long as
/// it keeps sending. Snapshots from another installation with the same clinic name are ignored.
const STORE_SNAPSHOTS: &str = "
    WITH new AS (
        SELECT new.*, coalesce(clinics.gateway <> new.gateway, false) AS is_another, samples, journal, hole,
               CASE WHEN hole IS NOT NULL AND to_timestamp(refused_ms / 1000) > now() - interval '1 minute' THEN refusal END AS refusal
        FROM unnest($1::text[], $2::text[], $3::bigint[], $4::timestamptz[], $5::bytea[]) WITH ORDINALITY
                 AS new (clinic, gateway, life, clock, picture, place)
             LEFT JOIN clinics USING (clinic) LEFT JOIN lives USING (clinic, life)
    ), kept AS (
        INSERT INTO pictures
        SELECT DISTINCT ON (clinic) clinic, life, now(), clock, picture FROM new WHERE NOT is_another ORDER BY clinic, life DESC
        ON CONFLICT (clinic) DO UPDATE SET (clinic, life, heard, clock, picture) = ROW(excluded.*)
        WHERE excluded.life >= pictures.life OR pictures.heard NOT BETWEEN now() - interval '5 seconds' AND now()
    )
    SELECT is_another, samples, journal, hole, refusal FROM new ORDER BY place";

/// The latest snapshot, decoded and raw, from each incarnation of each clinic's gateway.
type ReceivedSnapshots = BTreeMap<Name, Vec<(ClinicSnapshot, Vec<u8>)>>;

pub(crate) async fn run(shared: Arc<Shared>) -> anyhow::Result<!> {
    let db = database::open(&shared.settings).await?;
    // Snapshots are replaced every second, so do not wait for the disk or the standby.
    db.batch_execute("SET synchronous_commit = off").await?;
    let nats = shared.settings.login.connect().await.map_err(|why| anyhow!(why))?;
    let (mut subscriptions, mut subscribed) = (JoinSet::new(), BTreeSet::new());
    let (sender, mut messages) = mpsc::channel(1);
    // A sample of all snapshots reveals new clinics even while the record stream is down.
    let (sampler, mut sample) = mpsc::channel(MAX_PER_SECOND.into());
    subscriptions.spawn(forward(nats.clone(), ALL_SNAPSHOTS.into(), sampler));
    loop {
        ensure!(subscriptions.try_join_next().is_none(), "the connection to NATS broke");
        let mut clinics = timeout(STORE_TIMEOUT, database::clinic_names(&db))
            .await
            .context("PostgreSQL is not responding")??;
        while let Ok(message) = sample.try_recv() {
            clinics.extend(Name::of_subject(&message.subject));
        }
        for clinic in clinics.into_iter().filter(|clinic| subscribed.insert(clinic.clone())) {
            subscriptions.spawn(forward(nats.clone(), clinic.pictures(), sender.clone()));
        }
        let (mut came, end) = (BTreeMap::<_, VecDeque<_>>::new(), Instant::now() + BATCH_WINDOW);
        while Instant::now() < end
            && let Ok(Some(message)) = timeout_at(end, messages.recv()).await
        {
            let Some(name) = Name::of_subject(&message.subject) else { continue };
            let last = came.entry(name).or_default();
            last.truncate(MAX_PER_CLINIC - 1);
            last.push_front(message.payload);
        }
        let mut heard = ReceivedSnapshots::new();
        for (clinic, messages) in came {
            let lives = heard.entry(clinic.clone()).or_default();
            for message in messages {
                match ClinicSnapshot::decode(&message) {
                    Ok(old)
                        if lives
                            .iter()
                            .any(|(new, _)| (new.gateway, new.life) == (old.gateway, old.life)) => {}
                    Ok(picture) => lives.push((picture, message.into())),
                    Err(reason) => {
                        shared.lines.emit(&json!({"event": "refused", "clinic": clinic, "reason": reason}));
                    }
                }
            }
        }
        for (name, answer) in timeout(STORE_TIMEOUT, store_snapshots(&db, &heard))
            .await
            .context("PostgreSQL is not responding")??
        {
            // Never use the message's own reply subject: it could name a subject reserved for the central server.
            nats.publish(name.answers(), answer.encode().map_err(|why| anyhow!(why))?.into()).await?;
        }
        shared.report_task_health(PART, None);
    }
}

/// Forwards a subject's messages until the connection breaks. NATS ends each subscription after [`MAX_PER_SECOND`]
/// messages and discards the rest until it is renewed, so a flood never reaches this process.
async fn forward(
    nats: async_nats::Client,
    subject: String,
    sender: mpsc::Sender<Message>,
) -> anyhow::Result<!> {
    loop {
        let renewal = Instant::now() + Duration::from_secs(1);
        let mut subscription = nats.subscribe(subject.clone()).await?;
        subscription.unsubscribe_after(MAX_PER_SECOND.into()).await?;
        let mut messages = subscription.take(MAX_PER_SECOND.into());
        while let Some(message) = messages.next().await {
            sender.send(message).await?;
        }
        sleep_until(renewal).await;
    }
}

async fn store_snapshots<'a>(
    db: &Client,
    heard: &'a ReceivedSnapshots,
) -> anyhow::Result<Vec<(&'a Name, SnapshotReply)>> {
    let all: Vec<_> = heard
        .iter()
        .flat_map(|(name, lives)| lives.iter().map(move |(picture, raw)| (name, picture, raw)))
        .collect();
    let names: Vec<_> = all.iter().map(|(name, ..)| name.as_str()).collect();
    let gateways: Vec<_> = all.iter().map(|(_, picture, _)| picture.gateway.to_string()).collect();
    let lives: Vec<_> = all.iter().map(|(_, picture, _)| picture.life.cast_signed()).collect();
    let clocks: Vec<_> = all.iter().map(|(_, picture, _)| database::time(picture.clock)).collect();
    let raw: Vec<_> = all.iter().map(|(.., raw)| raw.as_slice()).collect();
    let rows = db
        .query(STORE_SNAPSHOTS, &[&names, &gateways, &lives, &clocks, &raw])
        .await
        .context("cannot write the ward snapshots to PostgreSQL")?;
    let mut answers = Vec::new();
    for ((name, picture, _), row) in all.into_iter().zip(rows) {
        let number =
            |column| row.try_get::<_, Option<i64>>(column).map(|number| number.map(i64::cast_unsigned));
        let mut answer = SnapshotReply {
            gateway: picture.gateway,
            life: picture.life,
            has: None,
            hole: None,
            refusal: Some(NAME_IN_USE.into()),
        };
        if !row.try_get::<_, bool>("is_another")? {
            answer.has = number("samples")?
                .zip(number("journal")?)
                .map(|(samples, journal)| PerStream { samples, journal });
            answer.hole = number("hole")?.and_then(|round| round.try_into().ok());
            answer.refusal = row.try_get("refusal")?;
        }
        answers.push((name, answer));
    }
    Ok(answers)
}
