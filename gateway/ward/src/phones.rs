//! Patients' phones, which are normally asleep: their signed statements, and the push messages that they are due.
//!
//! Due messages are derived from what is outstanding, such as missing receipts, so there is no queue to lose in a
//! restart.

use std::{ops::Bound, sync::Arc, time::Duration};

use gateway_model::{
    event::rfc3339,
    text::pluralise,
    view::{PhoneState, PhoneView},
};
use gateway_store::{
    StoreError,
    clients::{BindingState, EnrolledClient},
    phones::Notifications,
};
use protocol::{
    alert::{Alert, UnverifiedReceipt},
    error::Fault,
    help::HelpStage,
    id::{AlertId, ClientId, KeyId, PatientId},
    portal::{Statement, Subscription, UnverifiedStatement},
    time::{Now, UnixMillis},
};

pub use crate::state::phones::{PushOutcome, Topic};
use crate::{
    services::PhoneService,
    state::{State, broadcasts::delivery::is_emergency, context::Context, phones::Phone},
};

/// The ages of an unread emergency at which it is pushed again.
const REPEATS: [Duration; 3] = [Duration::from_secs(60), Duration::from_secs(120), Duration::from_secs(300)];
/// The local hours in which routine test notifications are sent.
const DAYTIME: std::ops::Range<i8> = 10..18;
/// The rounds of [`Topic::Help`].
const ACCEPTED: u64 = 0;
const UNANSWERED: u64 = 1;
const DAY_MS: u64 = 86_400_000;
/// Phones examined each time the ward's lock is taken.
const PHONES_PER_LOCK: usize = 200;
/// The most patients that one warning names.
const NAMED: usize = 5;

/// A push message that is due. Report the result with [`PhoneService::finish_push`].
#[derive(Debug)]
pub struct Push {
    patient: PatientId,
    round: u64,
    pub topic: Topic,
    pub subscription: Subscription,
    /// The two-letter code of the patient's language.
    pub language: [u8; 2],
    /// The alert, signed with the key that this phone trusts.
    pub alert: Option<Arc<Alert>>,
}

impl Push {
    /// Whether the message must interrupt the patient: an emergency, or an unanswered call for help.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        self.alert.as_deref().is_some_and(is_emergency)
            || (self.topic, self.round) == (Topic::Help, UNANSWERED)
    }

    /// The alert that this message cancels.
    #[must_use]
    pub fn cancels(&self) -> Option<AlertId> {
        self.alert.as_ref()?.cancels()
    }
}

/// A statement whose signature a paired phone has made.
#[derive(Debug)]
pub struct VerifiedStatement {
    pub patient: PatientId,
    pub statement: Statement,
    key: KeyId,
    receipt_key: crypto::identity::VerifyingKey,
}

impl Phone {
    /// Returns `None` unless the client is a paired phone.
    pub(crate) fn of(client: &EnrolledClient, notifications: Notifications) -> Option<Self> {
        let receipt_key = client.is_phone.then(|| client.receipt_key().ok())???;
        (client.standing == BindingState::Active)
            .then(|| Self::new(client.key_id, receipt_key, client.pins, notifications))
    }
}

impl PhoneService<'_> {
    /// Loads the paired phones, except those whose revocation could not be stored.
    pub(crate) async fn load(self, is_revoked: impl Fn(&KeyId) -> bool) -> Result<(), StoreError> {
        let (clients, mut settings) =
            self.ward.store.read(|view| Ok((view.clients()?, view.phones()?))).await?;
        let phones = &mut self.ward.state().phones;
        for client in clients.iter().filter(|client| !is_revoked(&client.key_id)) {
            if let Some(phone) = Phone::of(client, settings.remove(&client.key_id).unwrap_or_default()) {
                phones.pair(&client.patient, phone);
            }
        }
        Ok(())
    }

    /// Stores the changed settings. A failed write is retried by the next call.
    pub(crate) async fn save(self) {
        let unsaved = self.ward.state().phones.take_unsaved();
        let patients: Vec<_> = unsaved.iter().map(|(patient, ..)| patient.clone()).collect();
        if patients.is_empty() {
            return;
        }
        let saved = self.ward.store.write(move |ledger| {
            unsaved.iter().try_for_each(|(patient, key, settings)| ledger.save_phone(patient, *key, settings))
        });
        if saved.await.is_err() {
            self.ward.state().phones.mark_unsaved(patients);
        }
    }

    /// Records the portal's URL, and whether this gateway sends push messages.
    pub fn open_portal(self, url: String, can_push: bool) {
        let phones = &mut self.ward.state().phones;
        (phones.portal, phones.can_push) = (Some(url), can_push);
    }

    /// Sets or clears the warning about one part of the portal.
    pub fn report_problem(self, source: &str, problem: Option<String>) {
        let problems = &mut self.ward.state().phones.problems;
        match problem {
            Some(problem) => {
                if problems.insert(source.into(), problem.clone()).is_none() {
                    tracing::warn!("{problem}");
                }
            }
            None => drop(problems.remove(source)),
        }
    }

    /// Verifies a statement. This needs no disk access.
    ///
    /// # Errors
    /// [`Fault::DeniedUnknown`] unless the patient's paired phone signed it.
    pub fn verify(self, statement: UnverifiedStatement) -> Result<VerifiedStatement, Fault> {
        let patient = statement.patient().clone();
        let known =
            self.ward.state().phones.get(&patient).map(|phone| (phone.key, phone.receipt_key.clone()));
        // Verify in either case, so that the response time does not reveal who has a phone.
        let (key, receipt_key) = known.unzip();
        let receipt_key = receipt_key.unwrap_or_else(|| self.ward.identity.alerts.verifying_key());
        let statement = statement.verify(&receipt_key).ok();
        let (key, statement) = key.zip(statement).ok_or(Fault::DeniedUnknown)?;
        Ok(VerifiedStatement { patient, statement, key, receipt_key })
    }

    /// Applies a phone's statement.
    ///
    /// # Errors
    /// [`Fault::DeniedBusy`] on a superseded primary; [`Fault::DeniedToken`] for a subscription that its push service has
    /// ended; otherwise as [`BroadcastService::handle_receipt`].
    ///
    /// [`BroadcastService::handle_receipt`]: crate::services::BroadcastService::handle_receipt
    pub async fn handle(self, verified: VerifiedStatement) -> Result<(), Fault> {
        let VerifiedStatement { patient, statement, key, receipt_key } = verified;
        if self.ward.state().sessions.is_inactive() {
            return Err(Fault::DeniedBusy);
        }
        match statement {
            Statement::Notifications { revision, subscription, language } => {
                let report = Notifications { revision, subscription, language, proved: None };
                self.ward.state().phones.subscribe(&patient, key, report)?;
            }
            Statement::Connecting => {}
            Statement::Pushed { sent, receipt } => {
                let now = self.ward.now().wall;
                self.ward.state().phones.prove(&patient, key, sent.min(now));
                let Some(receipt) = receipt else { return Ok(()) };
                let decode =
                    || UnverifiedReceipt::decode(&receipt).map_err(|_| Fault::DeniedProof("receipt"));
                // The receipt names the alert key that the phone trusts, which may have changed since its last login.
                let mut gateways = self.ward.keyring().verifiers().into_iter();
                let gateway = gateways
                    .find(|gateway| {
                        decode().and_then(|it| it.verify(&patient, &receipt_key, gateway)).is_ok()
                    })
                    .ok_or(Fault::DeniedProof("signature of a receipt"))?;
                self.ward.broadcasts().handle_receipt(patient, receipt_key, &gateway, decode()?).await?;
            }
        }
        Ok(())
    }

    /// Returns the push messages that are due, and counts them as in flight.
    pub async fn due_pushes(self) -> Vec<Push> {
        let (mut all, mut last) = (Vec::new(), None);
        loop {
            let (keyring, now) = (self.ward.keyring(), self.ward.now());
            let mut due = Vec::new();
            last = self.ward.state().take_due_pushes(last.as_ref(), &mut due, now);
            for (mut push, pins) in due {
                let trusted = keyring.trusted(pins);
                if let Some(alert) = push.alert.as_mut().filter(|alert| alert.signer() != trusted.signer) {
                    *alert = Arc::new(alert.signed_by(&trusted.identity.alerts).into_owned());
                }
                all.push(push);
            }
            if last.is_none() {
                return all;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Whether a queued message must still be sent. A late emergency would replace its own cancellation on the phone.
    pub fn is_still_due(self, push: &Push) -> bool {
        self.ward.state().phones.get(&push.patient).is_some_and(|phone| phone.is_in_flight(push.topic))
    }

    /// Records a push service's response.
    pub fn finish_push(self, push: &Push, outcome: &PushOutcome) {
        let (to, now) = ((&push.patient, &push.subscription), self.ward.now().mono);
        self.ward.state().phones.finish_attempt(to, (push.topic, push.round), outcome, now);
    }
}

impl State {
    /// Adds the due messages of the next phones after `last`. Returns where to continue, or `None` at the end.
    fn take_due_pushes(
        &mut self,
        last: Option<&PatientId>,
        due: &mut Vec<(Push, gateway_store::keys::Pins)>,
        now: Now,
    ) -> Option<PatientId> {
        if self.sessions.is_inactive() {
            return None;
        }
        let Self { phones, broadcasts, monitor, sessions, messaging, directory, .. } = self;
        let alerts: Vec<_> = broadcasts.outstanding(now).collect();
        let is_daytime =
            host::plain::local_datetime(now.wall).is_none_or(|local| DAYTIME.contains(&local.hour()));
        let mut next = None;
        for (patient, phone) in
            phones.after(last.map_or(Bound::Unbounded, Bound::Excluded)).take(PHONES_PER_LOCK)
        {
            next = Some(patient);
            if phone.notifications().subscription.is_none() {
                continue;
            }
            let mut wanted = Vec::new();
            for tracked in alerts.iter().filter(|tracked| tracked.is_awaited_from(patient)) {
                let repeats = REPEATS
                    .iter()
                    .filter(|age| is_emergency(tracked.alert()) && **age <= tracked.age(now.mono));
                wanted.push((Topic::Alert(tracked.alert().id()), repeats.count() as u64));
            }
            wanted.extend(messaging.last_unread(patient).map(|written| (Topic::Message, written.0)));
            let (stage, _) = monitor.help_stage(patient);
            let news = [(HelpStage::COMING, ACCEPTED), (HelpStage::UNANSWERED, UNANSWERED)];
            wanted.extend(
                news.iter().find(|(known, _)| *known == stage).map(|(_, round)| (Topic::Help, *round)),
            );
            wanted
                .extend(phone.needs_test(now.wall, is_daytime).then_some((Topic::Test, now.wall.0 / DAY_MS)));
            let reminder =
                monitor.reminder(patient, now.wall).filter(|_| !directory.is_on_standby(patient, now.wall));
            wanted.extend(reminder.map(|time| (Topic::Reminder, time.0)));
            // A connected app gets its news in the session. It may be hidden, so an unread emergency is still repeated.
            let is_open = sessions.get(&ClientId::Patient(patient.clone())).is_some();
            let may_send = |topic, round| {
                !is_open
                    || matches!((topic, round), (Topic::Test | Topic::Reminder, _) | (Topic::Alert(_), 1..))
            };
            for (topic, round) in phone.take_due(wanted, may_send, now.mono) {
                let Notifications { subscription: Some(subscription), language, .. } =
                    phone.notifications().clone()
                else {
                    continue;
                };
                let alert =
                    alerts.iter().map(|tracked| tracked.alert()).find(|it| topic == Topic::Alert(it.id()));
                let push = Push {
                    patient: patient.clone(),
                    round,
                    topic,
                    subscription,
                    language,
                    alert: alert.cloned(),
                };
                due.push((push, phone.pins));
            }
        }
        next.cloned()
    }

    /// The warnings about the portal, and about phones that an emergency would not reach.
    pub(crate) fn phone_warnings(&self, now: UnixMillis) -> Vec<String> {
        let cx = self.context();
        let is_unreachable = |patient: &&PatientId| {
            cx.phone_view(patient, now).is_some_and(|phone| phone.state == PhoneState::Unreachable)
        };
        let patients: Vec<_> =
            self.phones.iter().map(|(patient, _)| patient).filter(is_unreachable).collect();
        let unreachable = (!patients.is_empty()).then(|| {
            let named: Vec<_> = patients.iter().take(NAMED).map(|patient| patient.as_str()).collect();
            let more = if patients.len() > NAMED { ", ..." } else { "" };
            let why = match (&self.phones.portal, self.phones.can_push) {
                (None, _) => "the patient portal is off",
                (_, false) => "the app is closed, and this gateway sends no notifications",
                _ => "notifications are off, are failing or have not arrived for 8 days; ask the patients to open the app",
            };
            let phones = pluralise(patients.len(), "phone");
            format!("an emergency would NOT REACH {phones} ({}{more}): {why}", named.join(", "))
        });
        self.phones.problems.values().cloned().chain(unreachable).collect()
    }
}

impl Context<'_> {
    /// How the patient's phone can be reached. `None` if the patient has not paired a phone.
    pub(crate) fn phone_view(self, patient: &PatientId, now: UnixMillis) -> Option<PhoneView> {
        let phone = self.phones.get(patient)?;
        let state = if self.sessions.roster().patient(patient).is_some() {
            PhoneState::Open
        } else if self.phones.is_reachable(phone, now) {
            PhoneState::Asleep
        } else {
            PhoneState::Unreachable
        };
        Some(PhoneView { state, notified: phone.notifications().proved.map(rfc3339) })
    }
}
