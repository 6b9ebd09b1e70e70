//! Collects all metrics and limits how often they are collected.

use std::{fmt::Display, sync::Arc};

use bytes::Bytes;
use gateway_model::storage::StoreHealth;
use gateway_replication::backup::Backup;
use gateway_ward::{Ward, statistics::Statistics};
use serde_json::json;
use tokio::{
    sync::Mutex,
    task::spawn_blocking,
    time::{Instant, sleep_until},
};

use super::{
    beds, devices,
    devices::DeviceLocations,
    safeguards,
    text::{Family, Labels},
};

/// Collecting metrics may take at most 1/`SHARE` of the elapsed time, however many clients request them.
const SHARE: u32 = 4;

#[derive(Debug, Clone)]
pub(super) struct Scrape {
    pub(super) metrics: Bytes,
    pub(super) health: Bytes,
    pub(super) is_healthy: bool,
}

pub(super) struct Scraper {
    ward: Arc<Ward>,
    backup: Arc<Backup>,
    kept: Arc<Mutex<ScrapeCache>>,
}

#[derive(Debug, Default)]
struct ScrapeCache {
    places: DeviceLocations,
    /// The last scrape, its start time, and the earliest start of the next.
    last: Option<(Scrape, Instant, Instant)>,
}

impl Scraper {
    pub(super) fn new(ward: Arc<Ward>, backup: Arc<Backup>) -> Self {
        Self { ward, backup, kept: Arc::default() }
    }

    /// Returns a scrape that started after this call, shared between concurrent callers, or `None` if it panicked.
    pub(super) async fn scrape(&self) -> Option<Scrape> {
        let (asked, ward, backup) = (Instant::now(), Arc::clone(&self.ward), Arc::clone(&self.backup));
        let mut kept = Arc::clone(&self.kept).lock_owned().await;
        match kept.last.clone() {
            Some((scrape, began, _)) if began > asked => return Some(scrape),
            Some((.., next)) => sleep_until(next).await,
            None => {}
        }
        // The closure owns the lock, because it keeps running if the client disconnects.
        let work = move || {
            let began = Instant::now();
            let scrape = collect_scrape(&ward, &backup, &mut kept.places);
            kept.last = Some((scrape.clone(), began, began + began.elapsed() * SHARE));
            scrape
        };
        spawn_blocking(work).await.ok()
    }
}

fn collect_scrape(ward: &Ward, backup: &Backup, places: &mut DeviceLocations) -> Scrape {
    let mut page = Vec::new();
    devices::collect(ward, places, &mut page);
    let active = beds::collect(ward, places, &mut page);
    let census = ward.overview().statistics();
    collect(&census, &mut page);
    let warnings = safeguards::collect(&ward.notifications().channels(|_| false), &backup.view(), &mut page);
    let latencies = ward.mqtt().hospital().latencies.clone();
    let metrics: String = page.into_iter().map(|family| family.lines).chain([latencies.text()]).collect();

    let causes: Vec<_> =
        faults(&census).into_iter().filter_map(|(cause, is_so)| is_so.then_some(cause)).collect();
    let health = json!({
        "status": if causes.is_empty() { "healthy" } else { "unhealthy" },
        "causes": causes,
        "warnings": warnings,
        "mqtt_connected": !census.brokers.is_empty() && census.brokers.iter().all(|broker| broker.connected),
        "crypto_available": true,
        "active_patients": active,
    });
    Scrape { metrics: metrics.into(), health: format!("{health}\n").into(), is_healthy: causes.is_empty() }
}

/// Returns the conditions that make `/health` fail. Neither a patient's clinical condition nor messages from unknown
/// devices affect it.
fn faults(census: &Statistics) -> [(&'static str, bool); 4] {
    [
        ("broker_disconnected", census.brokers.iter().any(|broker| !broker.connected)),
        ("storage_full", census.storage == StoreHealth::Full),
        ("storage_failing", census.storage == StoreHealth::Failing),
        ("replaced", census.is_replaced),
    ]
}

fn collect(census: &Statistics, page: &mut Vec<Family>) {
    let mut fault =
        Family::new("vitalward_fault", "1 if /health is failing for the reason in the cause label.");
    for (cause, is_so) in faults(census) {
        fault.add(&Labels::new("cause", cause), u8::from(is_so));
    }
    let mut brokers =
        Family::new("vitalward_broker_connected", "1 if messages are being exchanged with the MQTT broker.");
    for broker in &census.brokers {
        let labels = Labels::new("broker", &broker.broker).and("topics", &broker.topics);
        brokers.add(&labels, u8::from(broker.connected));
    }
    page.extend([fault, brokers]);
    let mut add = |name, help, value: &dyn Display| page.push(Family::single(name, help, value));
    add(
        "vitalward_alarms_unanswered",
        "Alarms that have escalated as far as UNANSWERED.",
        &census.unanswered,
    );
    add("vitalward_samples_stored_total", "Samples stored from all devices.", &census.samples_stored);
    add("vitalward_storage_bytes", "Disk space used by the store.", &census.store_bytes);
    if let Some(in_sync) = census.second_is_in_step.map(u8::from) {
        add("vitalward_second_in_step", "1 if the replica has all acknowledged data.", &in_sync);
    }
    // An unreachable central server does not fail `/health`, because the clinic works without it.
    if let Some(central) = &census.central {
        add(
            "vitalward_central_connected",
            "1 if records are reaching the central server.",
            &u8::from(central.connected),
        );
        add(
            "vitalward_central_behind_samples",
            "Samples not yet stored on the central server.",
            &central.behind,
        );
    }
    if let Some(days) = census.days_left {
        add(
            "vitalward_storage_left_seconds",
            "Estimated time until the disk is full.",
            &days.saturating_mul(86_400),
        );
    }
}
