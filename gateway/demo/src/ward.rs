//! The demo ward: starts the gateway, admits patients, sends alerts, and counts the stored samples at shutdown.

use std::{
    collections::BTreeSet, fs::Permissions, os::unix::fs::PermissionsExt, path::Path, sync::Arc,
    time::Duration,
};

use anyhow::{Context, ensure};
use gateway::{
    app::Gateway,
    config::{Config, ConfigFile, ExtraConfig},
};
use gateway_model::{
    actor::Actor,
    arguments::{DEFAULT_ALERT_LIFETIME, PAGE},
    event::WardEvent,
    journal::JournalEvent,
    view::{AlertKind, AlertReport},
};
use gateway_ward::{Ward as GatewayWard, alerts::AlertRequest};
use host::exit::ExitError;
use protocol::id::{AlertId, DoctorId, PatientId, WearableName};
use serde::Serialize;
use tempfile::TempDir;
use tokio::{
    sync::{Semaphore, broadcast, broadcast::error::RecvError},
    task::JoinSet,
};

use crate::{
    bed::{Bed, PairingContext, Plan},
    event_bus::{DemoEvent, DemoEventKind, EventBus},
    history,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::SampleCounts as Stock;

/// The doctor id of the demo's gateway.
const DOCTOR: &str = "D001";
/// Up to this many beds are admitted sequentially, so that their timings are independent. Larger groups are admitted
/// this many at a time.
const ADMISSION_CONCURRENCY: usize = 6;
/// Longest wait for the last samples to be acknowledged.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A gateway with patient clients and wearables. Dropping it stops them all without a graceful shutdown.
#[derive(Debug)]
pub struct Ward {
    gateway: Gateway,
    beds: Vec<Bed>,
    board: EventBus,
    _relay: JoinSet<()>,
    folder: TempDir,
}

/// Counts of one wearable's stored, pending, lost and duplicated samples.
#[derive(Debug, Clone, Serialize)]
pub struct SampleCounts {
    pub wearable: String,
    pub taken: u64,
    /// Samples in the gateway's database.
    pub stored: u64,
    /// Samples that the wearable keeps because the gateway has not acknowledged them.
    pub waiting: u64,
    /// Samples that neither the gateway nor the wearable has.
    pub lost: u64,
    /// Samples that are stored more than once.
    pub twice: u64,
}

impl Ward {
    /// Starts gateway D001 on free loopback ports, with its data in a new temporary directory. Events are posted to
    /// `board` immediately.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or the gateway does not start.
    pub async fn open(board: EventBus, settings: &ConfigFile) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("vitalward-demo-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
            .context("cannot create a temporary directory; set TMPDIR to a writable directory")?;
        let doctor: DoctorId = DOCTOR.parse()?;
        let mut config = Config::new(doctor, folder.path().join(format!("gateway-{DOCTOR}")));
        settings.apply(&mut config)?;
        config.is_temporary = true;
        config.listen.set_port(0);
        config.wearable_listen.set_port(0);
        let mut extra = ExtraConfig::default();
        extra.portal.listen = Some(config.listen);
        let gateway = Gateway::start_with(&config, extra, board.clock()).await?;
        board.post(DemoEventKind::Gateway(gateway.listening()));
        let by = Actor::program("the demo");
        gateway
            .ward()
            .admissions()
            .name_clinic(Some("Demo clinic".into()), Some("555 0100".into()), &by)
            .await?;
        let mut relay = JoinSet::new();
        relay.spawn(forward_events(gateway.ward().subscribe(), board.clone()));
        Ok(Self { gateway, beds: Vec::new(), board, _relay: relay, folder })
    }

    /// Starts a ward with `patients` default patients, all logged in.
    ///
    /// # Errors
    /// See [`Self::open`] and [`Self::admit`].
    pub async fn start(patients: usize) -> anyhow::Result<Self> {
        let mut ward = Self::open(EventBus::default(), &ConfigFile::default()).await?;
        let plans = (1..=patients).map(Plan::usual).collect::<anyhow::Result<Vec<_>>>()?;
        ward.admit(plans).await?;
        Ok(ward)
    }

    /// Pairs and logs in patients and their wearables, a few at a time. Beds are sorted by patient id.
    ///
    /// # Errors
    /// Names the client that failed and the cause. Others in `plans` may already be admitted.
    pub async fn admit(&mut self, plans: Vec<Plan>) -> anyhow::Result<()> {
        let door = PairingContext {
            ward: Arc::clone(self.gateway.ward()),
            facts: self.gateway.facts().clone(),
            board: self.board.clone(),
        };
        let permits = Arc::new(Semaphore::new(if plans.len() > ADMISSION_CONCURRENCY {
            ADMISSION_CONCURRENCY
        } else {
            1
        }));
        let mut admissions = JoinSet::new();
        for plan in plans {
            history::admit(self.gateway(), plan.patient.clone()).await?;
            let (door, home) = (door.clone(), self.folder.path().to_owned());
            let permit = Arc::clone(&permits).acquire_owned().await?;
            admissions.spawn(async move {
                let _permit = permit;
                Box::pin(Bed::admit(plan, door, &home)).await
            });
            while let Some(bed) = admissions.try_join_next() {
                self.beds.push(bed??);
            }
        }
        while let Some(bed) = admissions.join_next().await {
            self.beds.push(bed??);
        }
        self.beds.sort_by(|a, b| a.patient.id.cmp(&b.patient.id));
        Ok(())
    }

    /// Returns the gateway's ward, which provides all clinical operations.
    #[must_use]
    pub const fn gateway(&self) -> &Arc<GatewayWard> {
        self.gateway.ward()
    }

    /// Waits until a gateway task stops unexpectedly; see [`Gateway::failed`].
    pub fn failed(&self) -> impl Future<Output = ExitError> + Send + use<> {
        self.gateway.failed()
    }

    /// Waits until the gateway receives a stop request.
    pub fn asked_to_stop(&self) -> impl Future<Output = ()> + Send + use<> {
        self.gateway.asked_to_stop()
    }

    /// Returns the gateway's data directory, from which a console locates the control socket.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.gateway.facts().data_dir
    }

    /// Returns the admitted patients with their wearables.
    #[must_use]
    pub fn beds(&self) -> &[Bed] {
        &self.beds
    }

    /// Returns the time since the ward started.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.board.age()
    }

    /// Subscribes to the ward's future events.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<DemoEvent> {
        self.board.subscribe()
    }

    /// Sends an alert to all patients and waits up to `wait` for all of them to decrypt it.
    ///
    /// # Errors
    /// Fails if the alert cannot be sent.
    pub async fn broadcast(&self, text: &str, wait: Duration) -> anyhow::Result<AlertReport> {
        self.raise(text, None, wait).await
    }

    /// Cancels an alert.
    ///
    /// # Errors
    /// Fails if the cancellation cannot be sent.
    pub async fn call_off(&self, alert: &str, text: &str, wait: Duration) -> anyhow::Result<AlertReport> {
        self.raise(text, Some(parsed(alert)?), wait).await
    }

    async fn raise(
        &self,
        text: &str,
        cancels: Option<AlertId>,
        wait: Duration,
    ) -> anyhow::Result<AlertReport> {
        let (text, by) = (text.to_owned(), Actor::program("the demo"));
        let request = AlertRequest {
            text,
            kind: AlertKind::Emergency,
            to: None,
            expires_in: DEFAULT_ALERT_LIFETIME,
            cancels,
            by,
        };
        let id = self.gateway().broadcasts().raise_alert(request).await?;
        Ok(self.gateway().broadcasts().await_receipts(id, wait).await?)
    }

    /// Waits up to `wait` for all recipients to decrypt and acknowledge an alert, then publishes and returns its
    /// report.
    ///
    /// # Errors
    /// Fails if the gateway cannot produce the report.
    pub async fn count(&self, alert: &str, wait: Duration) -> anyhow::Result<AlertReport> {
        let id = parsed(alert)?;
        let mut events = self.gateway().subscribe();
        let complete = async {
            loop {
                let report = self.gateway().broadcasts().report(id).await?;
                if report.missing.is_empty() && report.acknowledged == report.recipients {
                    return anyhow::Ok(());
                }
                while !matches!(
                    events.recv().await,
                    Ok(WardEvent::Happened(JournalEvent::Receipt { .. }))
                        | Err(RecvError::Lagged(_) | RecvError::Closed)
                ) {}
            }
        };
        if let Ok(completed) = tokio::time::timeout(wait, complete).await {
            completed?;
        }
        let report = self.gateway().broadcasts().report(id).await?;
        self.board.post(DemoEventKind::Counted(report.clone()));
        Ok(report)
    }

    /// Shuts down the wearables, patient clients and gateway, removes the temporary directory, and returns the sample
    /// counts.
    ///
    /// # Errors
    /// Fails if a client does not stop cleanly or the directory cannot be removed.
    pub async fn stop(self) -> anyhow::Result<Vec<SampleCounts>> {
        let Self { gateway, beds, board: _board, _relay, folder } = self;
        let mut leaving = JoinSet::new();
        for Bed { patient, wearable } in beds {
            let ward = Arc::clone(gateway.ward());
            leaving.spawn(async move {
                let name = wearable.name.clone();
                let state = wearable.stop(DRAIN_TIMEOUT).await?;
                let numbers = stored_numbers(&ward, &patient.id).await?;
                let cable = patient.stop().await?;
                anyhow::Ok((stock(&name, state.taken.0, state.waiting, &numbers), cable))
            });
        }
        let (mut stocks, mut cables) = (Vec::new(), Vec::new());
        while let Some(left) = leaving.join_next().await {
            let (stock, cable) = left??;
            stocks.push(stock);
            cables.push(cable);
        }
        stocks.sort_by(|a: &SampleCounts, b| a.wearable.cmp(&b.wearable));
        gateway.stop().await;
        drop(cables);
        let path = folder.path().to_owned();
        folder.close().with_context(|| format!("cannot remove {}; remove it by hand", path.display()))?;
        ensure!(!path.exists(), "the temporary directory {} still exists; remove it by hand", path.display());
        Ok(stocks)
    }
}

/// Returns the sequence numbers of the stored samples of a patient's wearable.
async fn stored_numbers(ward: &GatewayWard, patient: &PatientId) -> anyhow::Result<Vec<u64>> {
    let (mut numbers, mut before) = (Vec::new(), None);
    loop {
        let samples = ward.records().vitals(patient, before, PAGE).await?;
        let Some(last) = samples.last() else { return Ok(numbers) };
        before = last.cursor;
        numbers.extend(
            samples.iter().filter(|sample| !history::is_source(&sample.device)).map(|sample| sample.seq),
        );
    }
}

/// Counts a wearable's lost and duplicated samples. Sequence numbers start at 1 on a new wearable.
fn stock(wearable: &WearableName, taken: u64, waiting: u64, stored: &[u64]) -> SampleCounts {
    let numbers: BTreeSet<u64> = stored.iter().copied().collect();
    let distinct = numbers.len() as u64;
    SampleCounts {
        wearable: wearable.to_string(),
        taken,
        stored: distinct,
        waiting,
        lost: (1..=taken.saturating_sub(waiting)).filter(|number| !numbers.contains(number)).count() as u64,
        twice: stored.len() as u64 - distinct,
    }
}

fn parsed(alert: &str) -> anyhow::Result<AlertId> {
    alert.parse().ok().with_context(|| format!("{alert} is not a valid alert id"))
}

async fn forward_events(mut events: broadcast::Receiver<WardEvent>, board: EventBus) {
    loop {
        match events.recv().await {
            Ok(event) => board.post(DemoEventKind::Gateway(event)),
            Err(RecvError::Lagged(missed)) => {
                tracing::warn!(missed, "the demo could not keep up and skipped some gateway events");
            }
            Err(RecvError::Closed) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_stored_pending_lost_and_duplicate_samples() {
        let name: WearableName = "W001".parse().unwrap();
        let outcome = stock(&name, 6, 1, &[5, 3, 2, 2, 1]);
        assert_eq!((outcome.stored, outcome.waiting, outcome.lost, outcome.twice), (4, 1, 1, 1));
        let good = stock(&name, 2, 0, &[2, 1]);
        assert_eq!((good.stored, good.lost, good.twice), (2, 0, 0));
    }
}
