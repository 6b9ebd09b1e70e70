//! Alarms and alerts that the database cannot store yet are copied to reserved space, and recovered from there after a crash.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    io,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use crypto::{AeadKey, Prk, purpose::StorageKey};
use gateway_model::actor::Actor;
use gateway_store::{StoreError, alarms::Episode, unrecorded::reserved::Reserved};
use host::{datadir::DataDir, lock};
use protocol::{alert::UnverifiedAlert, id::PatientId, time::UnixMillis};
use serde::{Deserialize, Serialize};

use crate::{Ward, journal::DISK_TIMEOUT, state::broadcasts::pending::RaisedAlert};

/// Interval between updates of the recovery file.
const INTERVAL: Duration = Duration::from_millis(100);

/// The content of the recovery file, stored as JSON.
#[derive(Serialize, Deserialize)]
struct Saved<T> {
    /// The gateway's incarnation. After a restore or a failover the items belong to another database.
    life: UnixMillis,
    /// Alarms that the database stored after this version are newer than their copies here.
    version: i64,
    items: T,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Item<E> {
    Alarm(E),
    Alert {
        signed: Vec<u8>,
        recipients: BTreeSet<PatientId>,
        without: BTreeSet<PatientId>,
        by: Option<Actor>,
    },
}

/// The pending writes at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
struct Snapshot {
    alarms: Vec<Arc<Episode>>,
    alerts: Vec<RaisedAlert>,
}

impl Snapshot {
    /// Orders the items by importance, in case not all fit: the highest-numbered alarm (so that no number is reused),
    /// open alarms that notify staff, alerts, then other alarms.
    fn items(&self) -> Vec<Item<&Episode>> {
        let mut alarms: Vec<&Episode> = self.alarms.iter().map(Arc::as_ref).collect();
        let highest = alarms.pop();
        alarms
            .sort_by_key(|Episode { alarm, ended }| Reverse((ended.is_none(), alarm.priority, alarm.number)));
        let rest =
            alarms.split_off(alarms.partition_point(|one| one.ended.is_none() && one.alarm.is_called()));
        let alerts = self.alerts.iter().cloned().map(|RaisedAlert { alert, recipients, without, by }| {
            Item::Alert { signed: alert.encode(), recipients, without, by }
        });
        let first = highest.into_iter().chain(alarms).map(Item::Alarm);
        first.chain(alerts).chain(rest.into_iter().map(Item::Alarm)).collect()
    }
}

/// The preallocated recovery file and the snapshot last written to it.
#[derive(Debug, Clone)]
pub struct Pending(Arc<Mutex<(Reserved, Option<Snapshot>)>>);

impl Pending {
    /// Writes the pending alarms and alerts to the recovery file. Blocks on disk I/O.
    ///
    /// # Errors
    /// If the file cannot be accessed.
    pub fn save(&self, ward: &Ward) -> io::Result<()> {
        let (file, saved) = &mut *lock(&self.0);
        let (life, version, snapshot) = {
            let state = ward.state();
            let alarms = state.journal.alarms().cloned().collect();
            let snapshot =
                Snapshot { alarms, alerts: state.broadcasts.pending().alerts().cloned().collect() };
            (state.sessions.incarnations().own, state.journal.version().load(Ordering::SeqCst), snapshot)
        };
        if saved.take().as_ref() != Some(&snapshot) {
            let mut items = snapshot.items();
            while !items.is_empty()
                && !file.write(&serde_json::to_vec(&Saved { life, version, items: &items })?)?
            {
                items.truncate(items.len() * 3 / 4);
            }
            if items.is_empty() {
                file.clear()?;
            }
        }
        *saved = Some(snapshot);
        Ok(())
    }

    /// Keeps the recovery file up to date while the database is failing or slow. Never returns.
    pub async fn run(self, ward: Arc<Ward>) {
        let mut has_failed = false;
        loop {
            let is_clear = self.0.lock().is_ok_and(|held| held.0.is_clear());
            if !is_clear || ward.is_behind() {
                let (pending, ward) = (self.clone(), Arc::clone(&ward));
                let saved = tokio::task::spawn_blocking(move || pending.save(&ward)).await;
                let error = saved.unwrap_or_else(|error| Err(error.into())).err();
                if !std::mem::replace(&mut has_failed, error.is_some())
                    && let Some(error) = error
                {
                    tracing::error!(%error, "pending alarms could not be saved; a crash would lose them");
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

impl Ward {
    fn is_behind(&self) -> bool {
        let is_slow = self.store.longest_commit() > DISK_TIMEOUT;
        let state = self.state();
        is_slow || state.journal.is_stuck() || state.broadcasts.pending().alerts().next().is_some()
    }

    /// Stores the alarms and alerts that the previous run left in the recovery file. Call this before loading the
    /// alarms.
    ///
    /// # Errors
    /// If the reserved file or the database fails.
    pub async fn recover(&self, data_dir: &DataDir) -> anyhow::Result<Pending> {
        // Derive the file's key from the original signing key, which is in the encrypted database and survives key
        // rotation.
        let secret = Prk::extract(b"pending writes", &[self.identity.alerts.to_secret().expose()]);
        let key = AeadKey::new(&secret.expand::<StorageKey, 32>("pending writes", &[]));
        let (found, file) = Reserved::open(data_dir, key)?;
        match found.map(|found| serde_json::from_slice(&found)) {
            Some(Ok(saved)) => self.replay(saved).await?,
            Some(Err(error)) => {
                tracing::error!(%error, "cannot read the alarms that were waiting to be stored when the gateway last stopped");
            }
            None => {}
        }
        let version = self.store.read(|view| view.alarms_version()).await?;
        self.state().journal.version().store(version, Ordering::SeqCst);
        Ok(Pending(Arc::new(Mutex::new((file, None)))))
    }

    async fn replay(
        &self,
        Saved { life, version, items }: Saved<Vec<Item<Episode>>>,
    ) -> Result<(), StoreError> {
        let replayed = self.store.write(move |ledger| {
            let mut alerts = Vec::new();
            if ledger.lives()?.own != life {
                return Ok(alerts);
            }
            let keys = ledger.alert_keys()?;
            for item in items {
                match item {
                    Item::Alarm(episode) => ledger.save_alarm_copy(&episode, version)?,
                    Item::Alert { signed, recipients, without, by } => {
                        let alert = keys.iter().find_map(|key| {
                            UnverifiedAlert::decode(&signed).ok()?.verify(&key.verifying_key()).ok()
                        });
                        let Some(alert) = alert.map(Arc::new) else { continue };
                        alerts.push(RaisedAlert { alert, recipients, without, by });
                    }
                }
            }
            Ok(alerts)
        });
        for raised in replayed.await? {
            self.state().broadcasts.queue(raised);
        }
        self.broadcasts().write_pending().await;
        Ok(())
    }
}
