//! Follows the stream. A message leaves it when it is acknowledged, and that is after its commit.

use std::{convert::Infallible, sync::Arc, time::Duration};

use anyhow::{Context, anyhow, ensure};
use async_nats::jetstream::{
    self, Message,
    consumer::{PullConsumer, pull},
    stream::{Config, DiscardPolicy, RetentionPolicy, Stream},
};
use futures_util::TryStreamExt;
use region::{ALL_RECORDS, MOST_BYTES, Name};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    Shared, database,
    settings::Settings,
    writer::{Came, Writer},
};

pub(crate) const PART: &str = "intake";
pub(crate) const STREAM: &str = "VITALWARD";
pub(crate) const CONSUMER: &str = "central";

/// Messages in a transaction, and for how long they are gathered.
pub(crate) const AT_ONCE: usize = 200;
const GATHERED: Duration = Duration::from_millis(500);
/// For an answer of the stream's leader. A request that met an election is not answered at all.
const PATIENCE: Duration = Duration::from_secs(2);
/// For a commit.
const COMMIT: Duration = Duration::from_secs(60);

pub(crate) async fn run(shared: Arc<Shared>) -> anyhow::Result<Infallible> {
    let settings = &shared.settings;
    let stream = jetstream(settings).await?.get_or_create_stream(stream(settings)).await.context(
        "the stream cannot be had (most nodes of NATS must run, as many as replicas for a new one, with room for stream_megabytes)",
    )?;
    let mut writer = Writer::new(database::open(settings).await?, settings.keep).await?;
    let consumer =
        from_the_oldest(&stream).await.context("the stream cannot be read (most nodes of NATS must run)")?;
    let mut delivered = 0;
    loop {
        shared.stands(PART, None);
        let messages = next(&consumer, &mut delivered).await.context("the stream is read anew")?;
        if messages.is_empty() {
            writer.db.batch_execute("").await.context("PostgreSQL has gone")?;
            continue;
        }
        let raw: Vec<_> = messages
            .iter()
            .map(|message| (Name::of_subject(&message.subject), message.payload.clone()))
            .collect();
        // What has no name is nobody's: no account of a clinic reaches its subject.
        let decode = |(name, payload): (Option<Name>, _)| Some(Came::new(name?, &Vec::from(payload)));
        let came: Vec<Came> = spawn_blocking(move || raw.into_iter().filter_map(decode).collect()).await?;
        let written = timeout(COMMIT, writer.write(&came)).await;
        let news = written.context("PostgreSQL does not commit (does its synchronous standby run?)")?;
        news.context("PostgreSQL does not take the records")?.iter().for_each(|news| shared.lines.emit(news));
        for message in messages {
            message.ack().await.map_err(|error| anyhow!(error))?;
        }
    }
}

pub(crate) async fn jetstream(settings: &Settings) -> anyhow::Result<jetstream::Context> {
    let mut context = jetstream::new(settings.login.connect().await.map_err(|why| anyhow!(why))?);
    context.set_timeout(PATIENCE);
    Ok(context)
}

/// When it is full it refuses: the gateways keep all, and try again.
fn stream(settings: &Settings) -> Config {
    Config {
        name: STREAM.into(),
        subjects: vec![ALL_RECORDS.into()],
        retention: RetentionPolicy::WorkQueue,
        num_replicas: settings.replicas,
        max_bytes: settings.stream_bytes,
        max_message_size: i32::try_from(MOST_BYTES).unwrap_or(i32::MAX),
        discard: DiscardPolicy::New,
        ..Config::default()
    }
}

/// A new consumer. The old one would hold back what it had handed out, and what came after would look like a hole.
async fn from_the_oldest(stream: &Stream) -> anyhow::Result<PullConsumer> {
    // There may be none. If one stays, the numbers of its messages give it away.
    stream.delete_consumer(CONSUMER).await.ok();
    let config =
        pull::Config { durable_name: Some(CONSUMER.into()), ack_wait: 2 * COMMIT, ..pull::Config::default() };
    Ok(stream.create_consumer(config).await?)
}

/// The next messages, in the stream's order.
async fn next(consumer: &PullConsumer, delivered: &mut u64) -> anyhow::Result<Vec<Message>> {
    let mut batch = consumer.batch().max_messages(AT_ONCE).expires(GATHERED).messages().await?;
    let mut messages = Vec::new();
    while let Some(message) =
        timeout(PATIENCE, batch.try_next()).await.context("no answer")?.map_err(|error| anyhow!(error))?
    {
        *delivered += 1;
        let number = message.info().map_err(|error| anyhow!(error))?.consumer_sequence;
        ensure!(number == *delivered, "a message went astray");
        messages.push(message);
    }
    if messages.is_empty() {
        let info = consumer.get_info().await?;
        ensure!(info.delivered.consumer_sequence == *delivered, "a message went astray");
    }
    Ok(messages)
}
