//! Deletes erased patients' records and expired weekly partitions. Both can be slow, so they run in a background task.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use serde_json::json;

use crate::{Shared, database};

pub(crate) const PART: &str = "keeper";
const CLEANUP_INTERVAL: Duration = Duration::from_secs(2);

/// Deletes a patient's samples. As on the gateway, their journal rows remain, but here the event details are cleared.
const ERASE: &str = "
    WITH samples AS (DELETE FROM samples WHERE (clinic, patient) = ($1, $2) RETURNING 1),
         rows AS (UPDATE journal SET happening = NULL WHERE (clinic, patient) = ($1, $2)),
         done AS (UPDATE erased SET done = true WHERE (clinic, patient) = ($1, $2))
    SELECT count(*) FROM samples";

/// Drops the oldest expired weekly partition. It must also have expired by a recently active gateway's clock, so that a
/// server clock set years ahead deletes nothing.
const DROP: &str = "
    SELECT week::text, drop_week(week)
    FROM (SELECT week FROM weeks, (SELECT max(clock) AS clock FROM pictures WHERE heard > now() - interval '1 day') AS witness
          WHERE week + 7 + make_interval(secs => $1) < ALL (ARRAY[now(), clock]) ORDER BY week LIMIT 1) AS due";

/// Deletes expired access log entries, with the same protection against a wrong clock.
const EXPIRE_ACCESS_LOG: &str = "
    DELETE FROM access_log WHERE time < (
        SELECT max(least(clock, now())) - make_interval(secs => $1) FROM pictures WHERE heard > now() - interval '1 day')";

pub(crate) async fn run(shared: Arc<Shared>) -> anyhow::Result<!> {
    let db = database::open(&shared.settings).await?;
    loop {
        for erased in db.query("SELECT clinic, patient FROM erased WHERE NOT done LIMIT 100", &[]).await? {
            let (clinic, patient): (&str, &str) = (erased.try_get(0)?, erased.try_get(1)?);
            let counted = db
                .query_one(ERASE, &[&clinic, &patient])
                .await
                .context("cannot erase a patient's records; retrying")?;
            let samples: i64 = counted.try_get(0)?;
            shared
                .lines
                .emit(&json!({"event": "erased", "clinic": clinic, "patient": patient, "samples": samples}));
        }
        let keep = shared.settings.keep.as_secs_f64();
        while let Some(week) = db
            .query_opt(DROP, &[&keep])
            .await
            .context("cannot delete an expired week of records; retrying")?
        {
            shared.lines.emit(&json!({"event": "dropped", "week": week.try_get::<_, &str>(0)?}));
        }
        db.execute(EXPIRE_ACCESS_LOG, &[&keep])
            .await
            .context("cannot delete expired access log entries; retrying")?;
        shared.report_task_health(PART, None);
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}
