//! `central measure`: measures samples stored per second and bytes per sample, against a plain `COPY` of the same rows.
//! It uses a local cluster with mutual TLS and a synchronous standby.

use std::fmt;

use anyhow::{anyhow, ensure};
use host::{Clock, events::EventLines};
use protocol::{
    id::{BootId, DeviceId, GatewayId, Seq},
    time::UnixMillis,
    vitals::{KnownQuantity, Sample, SampleTime},
};
use region::{Batch, Name, PerStream, Record};
use serde::Serialize;
use tokio::{task::JoinSet, time::sleep};

use crate::{
    Central, RESTART_DELAY, database, intake,
    local_cluster::LocalCluster,
    rows::{PlacedRecord, copy_samples},
    settings::Settings,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::simulated_batch as made_up;

/// Beds per clinic. Each bed sends one sample a second, and each batch covers one second.
const BEDS: u64 = 20;
/// Quantities per sample, matching the simulated wearable.
const QUANTITIES: usize = 17;
/// Number of concurrent publishers waiting for the stream's acknowledgement.
const SENDERS: usize = 50;

/// Results of the storage benchmark.
#[derive(Debug, Serialize)]
pub struct Figures {
    gateways: usize,
    samples: u64,
    /// Samples stored per second, from the first batch sent to the last commit.
    stored_per_second: u64,
    /// Baseline: samples copied per second into an unindexed table, in transactions of the same size.
    copied_per_second: u64,
    /// Bytes per stored sample, including the index.
    stored_bytes: u64,
    copied_bytes: u64,
    log_bytes: u64,
    wire_bytes: u64,
}

/// Returns a batch with one second of SIMULATED samples for `beds` beds.
#[must_use]
pub fn simulated_batch(second: u64, beds: u64, began: UnixMillis) -> Batch {
    let (now, first) = (UnixMillis(began.0 + second * 1_000), second * beds);
    let record = |bed: u64| {
        let noise = crypto::sha256("made up", &[&(first + bed).to_be_bytes()]);
        let quantities = KnownQuantity::ALL.iter().take(QUANTITIES).zip(noise);
        let sample = Sample {
            seq: Seq(second + 1),
            boot: BootId(bed),
            taken: SampleTime { since_boot_ms: second * 1_000, wall: Some(now) },
            simulated: true,
            quantities: quantities.map(|(known, noise)| known.measured(600 + i32::from(noise), -1)).collect(),
        };
        let (patient, device) =
            (format!("P{bed:03}").parse().ok()?, DeviceId::from_bytes(u128::from(bed).to_be_bytes()));
        Some(Record { cursor: first + bed, patient, device, received: now, dated: None, sample })
    };
    Batch {
        gateway: GatewayId::from_bytes([1; 16]),
        life: 0,
        parent: None,
        round: 0,
        made: now,
        after: PerStream { samples: first, journal: 0 },
        until: PerStream { samples: first + beds, journal: 0 },
        gone: PerStream::default(),
        samples: (1..=beds).filter_map(record).collect(),
        rows: Vec::new(),
    }
}

/// Sends `seconds` of samples from each of `gateways` gateways at full speed and measures their storage.
///
/// # Errors
/// Fails if a required program is missing or fails, or if a sample is lost or duplicated.
pub async fn run(gateways: usize, seconds: u64, clock: Clock) -> anyhow::Result<Figures> {
    let stage = LocalCluster::open(&[])?;
    let settings = Settings { limits_rate: false, ..Settings::read(&stage.settings())? };
    let _central = Central::start(settings.clone(), EventLines::silent(), clock).await?;
    let names = (0..gateways)
        .map(|n| format!("clinic-{n}").parse())
        .collect::<Result<Vec<Name>, _>>()
        .map_err(|why| anyhow!(why))?;
    let batches: Vec<Batch> = {
        let began = clock.now().wall;
        (0..seconds).map(|second| simulated_batch(second, BEDS, began)).collect()
    };
    let messages =
        batches.iter().map(Batch::encode).collect::<Result<Vec<_>, _>>().map_err(|why| anyhow!(why))?;
    let (mut db, stream) = (database::open(&settings).await?, intake::jetstream(&settings).await?);
    let waited = clock.elapsed();
    while stream
        .get_consumer_from_stream::<async_nats::jetstream::consumer::pull::Config, _, _>(
            intake::CONSUMER,
            intake::STREAM,
        )
        .await
        .is_err()
    {
        ensure!(clock.elapsed() < waited + 60 * RESTART_DELAY, "the NATS stream did not start in time");
        sleep(RESTART_DELAY).await;
    }
    let samples = gateways as u64 * seconds * BEDS;
    let per_second = |since| {
        u64::try_from(u128::from(samples) * 1_000 / clock.elapsed().saturating_sub(since).as_millis().max(1))
    };
    let number = |sql: &str| anyhow::Ok(stage.ask(sql)?.parse::<u64>()?);
    let log = || number("SELECT pg_current_wal_lsn() - '0/0'");

    let (log_before, began, mut senders) = (log()?, clock.elapsed(), JoinSet::new());
    for some in names.chunks(gateways.div_ceil(SENDERS)) {
        let (some, messages, stream) = (some.to_vec(), messages.clone(), stream.clone());
        senders.spawn(async move {
            for message in messages {
                for name in &some {
                    stream.publish(name.records(), message.clone().into()).await?.await?;
                }
            }
            anyhow::Ok(())
        });
    }
    senders.join_all().await.into_iter().try_for_each(|sent| sent)?;
    let sql = "SELECT coalesce(sum(samples), 0)::bigint, count(hole) FROM lives";
    while let row = db.query_one(sql, &[]).await?
        && row.try_get::<_, i64>(0)?.cast_unsigned() < samples
    {
        ensure!(
            row.try_get::<_, i64>(1)? == 0,
            "the NATS stream has lost a batch of samples; run the benchmark again"
        );
        sleep(RESTART_DELAY / 20).await;
    }
    let (stored_per_second, log_bytes) = (per_second(began)?, (log()? - log_before) / samples);
    ensure!(number("SELECT count(*) FROM samples")? == samples, "samples were lost or duplicated");

    db.batch_execute("CREATE TABLE bare (LIKE samples, is_doubtful boolean)").await?;
    let began = clock.elapsed();
    for batch in &batches {
        for some in names.chunks(intake::MAX_BATCH_MESSAGES) {
            let filings = |clinic| {
                batch.samples.iter().map(move |record| PlacedRecord {
                    clinic,
                    record,
                    week: 0,
                    is_doubtful: false,
                })
            };
            let transaction = db.transaction().await?;
            copy_samples(&transaction, "bare", &Vec::from_iter(some.iter().flat_map(filings))).await?;
            transaction.commit().await?;
        }
    }
    Ok(Figures {
        gateways,
        samples,
        stored_per_second,
        copied_per_second: per_second(began)?,
        stored_bytes: number("SELECT sum(pg_total_relation_size(relid)) FROM pg_partition_tree('samples')")?
            / samples,
        copied_bytes: number("SELECT pg_total_relation_size('bare')")? / samples,
        log_bytes,
        wire_bytes: messages.iter().map(|message| message.len() as u64).sum::<u64>() / (seconds * BEDS),
    })
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { gateways, samples, log_bytes, wire_bytes, .. } = self;
        writeln!(
            f,
            "{samples} samples of {QUANTITIES} quantities, from {gateways} gateways of {BEDS} beds; each stored exactly once"
        )?;
        writeln!(f, "{:24}{:>12}{:>12}", "", "rows/s", "bytes/row")?;
        writeln!(f, "{:24}{:12}{:12}", "NATS and central", self.stored_per_second, self.stored_bytes)?;
        writeln!(f, "{:24}{:12}{:12}", "bare COPY, no index", self.copied_per_second, self.copied_bytes)?;
        writeln!(
            f,
            "each sample uses {wire_bytes} bytes in a batch, and {log_bytes} in PostgreSQL's write-ahead log"
        )
    }
}
