//! Startup, periodic work and graceful shutdown.

use std::time::Duration;

use gateway_model::{actor::Actor, event::rfc3339, journal::JournalEvent, text::superseded_warning};
use gateway_store::{clients::EnrolledClient, unrecorded::UnsavedWrites};
use host::entropy::system_rng;
use protocol::message::DisconnectReason;
use tokio::time::MissedTickBehavior;

use crate::{
    TICK, Ward,
    liveness::AlarmLoop,
    pairing::PeopleError,
    state::{State, sessions::Revoked},
};

/// How often a patient's screen receives their own vitals.
const OWN_VITALS_INTERVAL: Duration = Duration::from_secs(5);

impl Ward {
    /// Loads the ward's state at start-up, including the incarnation and the revocations that the previous run could
    /// not store. Those revocations apply from the first login, and a superseded gateway accepts no clients.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn take_over(&self, left: &UnsavedWrites) -> Result<(), PeopleError> {
        let clients =
            if left.revoked.is_empty() { Vec::new() } else { self.store.read(|view| view.clients()).await? };
        let lives = self.store.read(|view| view.lives()).await?;
        self.keys().load_keys().await?;
        self.admissions().load_people().await?;
        self.personnel().load_staff().await?;
        self.messaging().load_conversations(None).await?;
        self.legacy().load_legacy().await?;
        self.failover().count_pending_erasures().await?;
        self.failover().load_handover().await;
        self.mqtt().load_monitors().await?;
        self.hl7().load().await?;
        self.home().load().await?;
        self.broadcasts().load_paired().await;
        self.phones().load(|key| left.revoked.contains(key)).await?;
        self.broadcasts().load_outstanding().await;
        // Load device assignments first: which observations still count depends on the patient's devices.
        self.overview().paired().await?;
        self.observations().load_observations().await?;
        self.state().sessions.set_incarnations(lives);
        self.liveness().load_downtime().await;
        // Load alarms last: their owners and escalation depend on the loaded staff and patients.
        self.monitoring().load_alarms().await?;
        if let Some(since) = lives.replaced_since() {
            tracing::error!("{}", superseded_warning(&rfc3339(since)));
        }
        let at = self.now().wall;
        let mut state = self.state();
        state.broadcasts.set_lost_alerts(left.unrecorded.alerts > 0);
        for client in clients.into_iter().filter(|client| left.revoked.contains(&client.key_id)) {
            let EnrolledClient { id: client, patient, key_id: key, .. } = client;
            let is_lost = left.lost.contains(&key);
            state.sessions.revoke(Revoked { client, patient, key, by: None, at, is_lost });
        }
        Ok(())
    }

    /// Runs the ward's timers, background writes and maintenance until dropped. Never returns.
    pub async fn run(&self) {
        tokio::join!(
            self.run_timers(),
            self.run_writes(),
            self.run_journal(),
            self.audit().run_tree_upkeep(),
            self.maintenance().run_store_upkeep(),
            self.maintenance().run_scrub(),
            self.maintenance().run_damage_reports(),
            self.maintenance().run_trend_cache()
        );
    }

    /// Runs the periodic work that needs no I/O, so that a slow disk cannot delay removing a client from the broadcast
    /// group.
    async fn run_timers(&self) {
        let alarm_loop = AlarmLoop(self);
        let mut tick = tokio::time::interval(TICK);
        let mut second = tokio::time::interval(Duration::from_secs(1));
        second.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut own = tokio::time::interval(OWN_VITALS_INTERVAL);
        own.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => self.tick(),
                _ = second.tick() => {
                    self.state().change_shifts(self.now());
                    self.monitoring().check_all_in_slices().await;
                    alarm_loop.complete_pass();
                    self.keys().distribute_keys();
                }
                _ = own.tick() => self.monitoring().send_own_vitals(),
            }
        }
    }

    async fn run_writes(&self) {
        let mut tick = tokio::time::interval(TICK);
        let mut second = tokio::time::interval(Duration::from_secs(1));
        // The first tick fires immediately.
        let mut minute = tokio::time::interval(Duration::from_secs(60));
        let (mut health, mut integrity) = (self.store.health(), self.store.integrity());
        loop {
            tokio::select! {
                _ = tick.tick() => self.updates().publish_updates(self.now().mono).await,
                _ = second.tick() => {
                    self.broadcasts().write_pending().await;
                    self.phones().save().await;
                    self.grants().write_emergencies().await;
                    self.personnel().follow_rotas().await;
                    self.keys().follow_replica().await;
                    self.devices().follow_limits().await;
                    self.monitoring().save_monitoring().await.ok();
                }
                _ = minute.tick() => self.each_minute().await,
                Ok(()) = health.changed() => {
                    let health = *health.borrow_and_update();
                    tracing::warn!(?health, "storage");
                    self.publish_storage();
                }
                Ok(()) = integrity.changed() => {
                    if integrity.borrow_and_update().is_damaged() {
                        self.publish_storage();
                    }
                }
            }
        }
    }

    fn publish_storage(&self) {
        let (health, damaged) = self.storage();
        self.log_event(JournalEvent::Storage { health, damaged });
    }

    pub(crate) async fn each_minute(&self) {
        let now = self.now();
        self.broadcasts().load_paired().await;
        if let Err(error) = self.overview().paired().await {
            tracing::warn!(%error, "cannot read the device assignments");
        }
        let count = self.state().refusals.take_suppressed();
        if count > 0 {
            self.log_event(JournalEvent::MoreRefused { count });
        }
        self.home().retry().await;
        self.updates().offer_again(now.mono).await;
        if let Err(error) = self.keys().load_keys().await {
            tracing::warn!(%error, "cannot reload the gateway's keys");
        }
        if let Err(error) = self.provisioning().maintain_certificates().await {
            tracing::warn!(%error, "certificate maintenance failed");
        }
        if let Err(error) = self.store.write(move |ledger| ledger.give_up_drafts(now.wall)).await {
            tracing::warn!(%error, "cannot delete attachments that were never sent");
        }
        let closed = self.store.write(move |ledger| ledger.close_expired_offers(now.wall)).await;
        if let Err(error) = closed {
            tracing::warn!(%error, "cannot close expired pairing codes");
        }
    }

    fn tick(&self) {
        let now = self.now();
        let mut state = self.state();
        state.clocks.watch(now);
        let State { sessions, broadcasts, .. } = &mut *state;
        sessions.roster_mut().tick(now.mono, &mut system_rng());
        broadcasts.resend_due(sessions.roster(), now);
        drop(state);
        self.broadcasts().probe(now);
        self.devices().find_overdue(now.mono);
    }

    /// Ends all sessions for shutdown. Clients reconnect automatically.
    pub fn shut_down(&self, by: Option<Actor>) -> usize {
        self.log_event(JournalEvent::Stopping { by });
        self.state().sessions.stop();
        self.mqtt().publish_drops();
        self.state().sessions.roster_mut().end_all(DisconnectReason::Shutdown, |_| true)
    }
}
