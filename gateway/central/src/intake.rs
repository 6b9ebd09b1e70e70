//! Consumes the NATS record stream. A message is acknowledged, and so removed from the stream, only after it is
//! committed.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, anyhow, ensure};
use async_nats::jetstream::{
    self, Message,
    consumer::{PullConsumer, pull},
    stream::{Config, DiscardPolicy, RetentionPolicy, Stream},
};
use futures_util::TryStreamExt;
use region::{ALL_RECORDS, MAX_MESSAGE_BYTES, Name};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    Shared, database,
    flood::{self, FloodGuard},
    settings::Settings,
    stream_timeout::{self, StreamTimeout},
    writer::{ReceivedBatch, Writer},
};

pub(crate) const PART: &str = "intake";
pub(crate) const STREAM: &str = "VITALWARD";
pub(crate) const CONSUMER: &str = "central";

/// Maximum messages per database transaction.
pub(crate) const MAX_BATCH_MESSAGES: usize = 200;
const BATCH_WINDOW: Duration = Duration::from_millis(500);
/// The client library abandons a fetch this long after its window has ended.
const FETCH_GRACE: Duration = Duration::from_secs(5);
/// Timeout for a database commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn run(shared: Arc<Shared>) -> anyhow::Result<!> {
    let (settings, replies) = (&shared.settings, &shared.stream_timeout);
    let mut nats = jetstream(settings).await?;
    // `replies` limits each request instead.
    nats.set_timeout(COMMIT_TIMEOUT);
    let stream = replies.limit(nats.get_or_create_stream(stream(settings))).await.context(
        "cannot open the stream (a majority of NATS nodes must be running; a new stream needs as many nodes as replicas, each with room for stream_megabytes)",
    )?;
    let mut writer = Writer::new(database::open(settings).await?, settings.keep).await?;
    let mut guard = FloodGuard::new(nats, replies, stream.cached_info().config.subjects.clone());
    guard.apply_suspensions(&writer.db).await?;
    let (mut consumer, mut delivered) = (recreate_consumer(&stream, replies).await?, 0);
    loop {
        shared.report_task_health(PART, None);
        let check = |message: &Message| if settings.limits_rate { guard.check(message) } else { Ok(None) };
        let (messages, flooding) = next(&consumer, replies, &mut delivered, check).await.context(
            "cannot fetch the next NATS messages; restarting from the oldest message in the stream",
        )?;
        if let Some(clinic) = flooding.as_ref().filter(|clinic| !guard.is_suspended(clinic)) {
            let events = writer.note(clinic, flood::NOTE, flood::WARNING).await?;
            events.iter().for_each(|event| shared.lines.emit(event));
        }
        // Stop a flood first, but store the batches within the limit even if that fails.
        let applied = guard.apply_suspensions(&writer.db).await;
        if !messages.is_empty() {
            store(&shared, &mut writer, messages).await?;
        }
        applied?;
        if let Some(clinic) = flooding {
            let newest = replies.limit(stream.get_last_raw_message_by_subject(&clinic.records())).await;
            guard.purge(&clinic).await?;
            // The newest batch reveals the hole, so the gateway rewinds during its suspension. Otherwise it would spend
            // its next burst on batches beyond the hole.
            if let Ok(newest) = newest {
                commit(&shared, &mut writer, &[ReceivedBatch::new(clinic, &newest.payload)]).await?;
            }
            (consumer, delivered) = (recreate_consumer(&stream, replies).await?, 0);
        }
    }
}

/// Commits the messages and then acknowledges them.
async fn store(shared: &Shared, writer: &mut Writer, messages: Vec<Message>) -> anyhow::Result<()> {
    let raw: Vec<_> = messages
        .iter()
        .map(|message| (Name::of_subject(&message.subject), message.payload.clone()))
        .collect();
    // Skip messages whose subject has no valid clinic name: no clinic account can publish to such a subject.
    let decode = |(name, payload): (Option<Name>, _)| Some(ReceivedBatch::new(name?, &Vec::from(payload)));
    let came: Vec<ReceivedBatch> =
        spawn_blocking(move || raw.into_iter().filter_map(decode).collect()).await?;
    commit(shared, writer, &came).await?;
    for message in messages {
        message.ack().await.map_err(|error| anyhow!(error))?;
    }
    Ok(())
}

async fn commit(shared: &Shared, writer: &mut Writer, batches: &[ReceivedBatch]) -> anyhow::Result<()> {
    let written = timeout(COMMIT_TIMEOUT, writer.write(batches)).await;
    let news = written.context("the PostgreSQL commit timed out (is its synchronous standby running?)")?;
    news.context("cannot write the records to PostgreSQL")?.iter().for_each(|news| shared.lines.emit(news));
    Ok(())
}

pub(crate) async fn jetstream(settings: &Settings) -> anyhow::Result<jetstream::Context> {
    let mut context = jetstream::new(settings.login.connect().await.map_err(|why| anyhow!(why))?);
    context.set_timeout(stream_timeout::SHORTEST);
    Ok(context)
}

/// Returns the stream's configuration. A full stream rejects new messages, which the gateways retain and retry.
fn stream(settings: &Settings) -> Config {
    Config {
        name: STREAM.into(),
        subjects: vec![ALL_RECORDS.into()],
        retention: RetentionPolicy::WorkQueue,
        num_replicas: settings.replicas,
        max_bytes: settings.stream_bytes,
        max_message_size: i32::try_from(MAX_MESSAGE_BYTES).unwrap_or(i32::MAX),
        discard: DiscardPolicy::New,
        ..Config::default()
    }
}

/// Recreates the JetStream consumer. The old one would withhold its unacknowledged messages, which would then appear to
/// be lost.
async fn recreate_consumer(stream: &Stream, replies: &StreamTimeout) -> anyhow::Result<PullConsumer> {
    // Ignore errors: the consumer may not exist, and the sequence check detects one that was not deleted.
    replies.limit(stream.delete_consumer(CONSUMER)).await.ok();
    let config = pull::Config {
        durable_name: Some(CONSUMER.into()),
        ack_wait: 2 * COMMIT_TIMEOUT,
        ..pull::Config::default()
    };
    replies
        .limit(stream.create_consumer(config))
        .await
        .context("cannot read the stream (a majority of NATS nodes must be running)")
}

/// Fetches the next messages in stream order, and fails if one was skipped. Stops before the first message for which
/// `check` returns a flooding clinic, and returns that clinic too.
async fn next(
    consumer: &PullConsumer,
    replies: &StreamTimeout,
    delivered: &mut u64,
    mut check: impl FnMut(&Message) -> anyhow::Result<Option<Name>>,
) -> anyhow::Result<(Vec<Message>, Option<Name>)> {
    let window = replies.current().saturating_sub(FETCH_GRACE).max(BATCH_WINDOW);
    let mut batch = consumer.batch().max_messages(MAX_BATCH_MESSAGES).expires(window).messages().await?;
    let mut messages = Vec::new();
    while let Some(message) = replies.limit(batch.try_next()).await? {
        *delivered += 1;
        let number = message.info().map_err(|error| anyhow!(error))?.consumer_sequence;
        ensure!(number == *delivered, "a message from the NATS stream was lost in delivery");
        if let Some(clinic) = check(&message)? {
            return Ok((messages, Some(clinic)));
        }
        messages.push(message);
    }
    if messages.is_empty() {
        let info = replies.limit(consumer.get_info()).await?;
        ensure!(
            info.delivered.consumer_sequence == *delivered,
            "a message from the NATS stream was lost in delivery"
        );
    }
    Ok((messages, None))
}
