//! Keeps one clinic's flood of records from filling the stream or delaying other clinics.
//!
//! NATS has no rate limits, but it discards a message that has no subscriber at the first node. A flooding clinic is
//! therefore suspended by removing its subject from the stream. Its gateway resends the discarded records later.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, anyhow, bail};
use async_nats::jetstream::{self, Message};
use region::{ALL_RECORDS, Name, UploadRate};
use serde_json::{Value, json};
use tokio_postgres::Client;

use crate::{database, intake::STREAM, stream_timeout::StreamTimeout};

/// The kind of the operator warning. Its timestamp also starts the suspension, which therefore survives a restart.
pub(crate) const NOTE: &str = "flood";
pub(crate) const WARNING: &str = "the gateway exceeded the rate limit, so its records were paused for 10 seconds; update it, or revoke its certificate if this continues without a backlog";
/// The time that one burst takes at the permitted rate. Older gateways do not pace themselves, so their backlog arrives
/// as one burst per suspension, and a longer suspension would keep them below that rate.
const SUSPENSION: Duration = Duration::from_secs(10);
const SUSPENDED: &str = "
    SELECT to_json(clinic)::text FROM clinics
    WHERE abs(extract(epoch FROM now()) * 1000 - (notes -> $1::text ->> 0)::bigint) < $2::float8 * 1000";

/// Measures each clinic's rate and applies suspensions to the stream.
pub(crate) struct FloodGuard<'a> {
    nats: jetstream::Context,
    replies: &'a StreamTimeout,
    rates: BTreeMap<Name, UploadRate>,
    suspended: BTreeSet<Name>,
    /// The subjects that the stream currently accepts.
    subjects: Vec<String>,
}

impl<'a> FloodGuard<'a> {
    pub(crate) const fn new(
        nats: jetstream::Context,
        replies: &'a StreamTimeout,
        subjects: Vec<String>,
    ) -> Self {
        Self { nats, replies, rates: BTreeMap::new(), suspended: BTreeSet::new(), subjects }
    }

    pub(crate) fn is_suspended(&self, clinic: &Name) -> bool {
        self.suspended.contains(clinic)
    }

    /// Counts a message, and returns its sender if it is part of a flood. The rate is measured by the stream's
    /// timestamps, so the backlog after an outage is not a flood.
    pub(crate) fn check(&mut self, message: &Message) -> anyhow::Result<Option<Name>> {
        let Some(clinic) = Name::of_subject(&message.subject) else { return Ok(None) };
        let published = message.info().map_err(|error| anyhow!(error))?.published.unix_timestamp_nanos();
        let rate = self.rates.entry(clinic.clone()).or_default();
        rate.count(
            &message.payload,
            message.length.saturating_sub(message.payload.len()),
            Duration::from_nanos(published.try_into().unwrap_or_default()),
        );
        Ok((rate.is_flood() || self.is_suspended(&clinic)).then_some(clinic))
    }

    /// Makes the stream accept the records of all clinics that are not suspended.
    pub(crate) async fn apply_suspensions(&mut self, db: &Client) -> anyhow::Result<()> {
        let rows = db
            .query(SUSPENDED, &[&NOTE, &SUSPENSION.as_secs_f64()])
            .await
            .context("lost the connection to PostgreSQL")?;
        self.suspended = database::parse_json_rows(&rows)?.into_iter().collect();
        self.rates.retain(|clinic, _| !self.suspended.contains(clinic));
        let subjects = if self.suspended.is_empty() {
            vec![ALL_RECORDS.to_owned()]
        } else {
            database::clinic_names(db).await?.difference(&self.suspended).map(Name::records).collect()
        };
        if subjects != self.subjects {
            // Edit the configuration as JSON, to preserve settings that the client library does not know.
            let mut info = self.request("INFO", &json!({})).await?;
            let config = info
                .get_mut("config")
                .and_then(Value::as_object_mut)
                .context("NATS sent no stream configuration")?;
            config.insert("subjects".into(), json!(subjects));
            self.request("UPDATE", &json!(config)).await?;
            self.subjects = subjects;
        }
        Ok(())
    }

    /// Deletes a clinic's queued batches.
    pub(crate) async fn purge(&self, clinic: &Name) -> anyhow::Result<()> {
        self.request("PURGE", &json!({"filter": clinic.records()})).await.map(drop)
    }

    async fn request(&self, operation: &str, body: &Value) -> anyhow::Result<Value> {
        const FAILED: &str = "cannot suspend or resume a flooding clinic's records; retrying";
        let request = self.nats.request(format!("STREAM.{operation}.{STREAM}"), body);
        let reply: Value = self.replies.limit(request).await.context(FAILED)?;
        if let Some(error) = reply.get("error") {
            bail!("{FAILED}: {error}");
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpaced_backlog_progresses_at_the_permitted_rate() {
        for interval in [1, 10, 40].map(Duration::from_millis) {
            let (mut rate, mut now, mut stored) = (UploadRate::default(), Duration::ZERO, 0);
            while now < Duration::from_secs(600) {
                now += interval;
                rate.count(&[], 0, now);
                if rate.is_flood() {
                    (rate, now) = (UploadRate::default(), now + SUSPENSION);
                } else {
                    stored += 1;
                }
            }
            assert!((19 * 600..21 * 600).contains(&stored), "{stored} batches at {interval:?}");
        }
    }
}
