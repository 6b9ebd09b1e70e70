//! The demo script. Each step waits for its expected result, and the first failed check ends the script with an error
//! that names it.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use gateway::ward::alarms::{Condition, EscalationStage, Step};
use gateway_console::client::Client;
use gateway_model::{
    actor::Role,
    event::WardEvent,
    journal::JournalEvent,
    request::Request,
    view::{AlarmView, AlertReport, DutyView, MemberView},
};
use protocol::id::ClientId;
use tokio::sync::broadcast::{Receiver, error::RecvError};
use wearable::act::{Body, SimCommand};

use crate::{
    bed::{Bed, Plan},
    event_bus::{DemoEvent, DemoEventKind},
    phone::USER_TIMEOUT,
    ward::Ward,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::DemoScript as Story;

/// Minimum run time that includes the offline patient step.
const MIN_LENGTH_FOR_OFFLINE: Duration = Duration::from_secs(14);
/// Minimum run time that includes the cardiac arrest step; a device needs several seconds to confirm asystole.
const MIN_LENGTH_FOR_ARREST: Duration = Duration::from_secs(20);
/// The names of the demo's nurses.
pub(crate) const NURSES: [&str; 2] = ["Nurse A", "Nurse B"];
/// The nurses' PIN. The demo displays it because console actions may ask for it.
pub const PIN: &str = "2580";
/// Time reserved for shutdown at the end of the run.
const SHUTDOWN_RESERVE: Duration = Duration::from_millis(700);
/// Number of patients admitted one by one so that the user can watch them appear.
const SLOW_ADMISSIONS: usize = 3;
/// Timeout for steps that take milliseconds unless the machine is busy.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for the offline patient client to reconnect; its attempts are up to 15 s apart.
const RETURN_LIMIT: Duration = Duration::from_secs(30);
/// How long to wait before counting a broadcast's receipts while a patient is offline.
const RECEIPT_WAIT: Duration = Duration::from_millis(600);

/// Options for the demo script.
#[derive(Debug, Clone, Copy)]
pub struct DemoScript {
    pub patients: usize,
    /// Total run time. With `None`, the script runs at a slower pace and ends after its last step.
    pub length: Option<Duration>,
    /// Whether the user has [signed in](crate::phone::sign_in) as the second nurse and accepts the alarm in Telegram.
    pub phone: bool,
}

impl DemoScript {
    /// Runs the script in a started, empty ward.
    ///
    /// # Errors
    /// Returns the first failed check.
    pub async fn tell(self, ward: &mut Ward) -> anyhow::Result<()> {
        let plans = (1..=self.patients).map(Plan::usual).collect::<anyhow::Result<Vec<_>>>()?;
        if self.length.is_some() {
            ward.admit(plans).await?;
        } else {
            self.begin_shift(ward).await?;
            self.admit_slowly(ward, plans).await?;
        }
        wait_for_vitals(ward).await?;
        self.pause(2).await;
        show_broadcast(ward).await?;
        let has_time = |needs| self.length.is_none_or(|length| length >= needs);
        let ward = &*ward;
        let absence = async {
            if has_time(MIN_LENGTH_FOR_OFFLINE) {
                self.pause(4).await;
                self.show_offline_delivery(ward).await?;
            }
            anyhow::Ok(())
        };
        match self.length {
            // Run the steps in sequence so that the user can follow them.
            None => {
                absence.await?;
                self.pause(4).await;
                self.show_alarm_escalation(ward).await?;
            }
            Some(_) if self.phone || has_time(MIN_LENGTH_FOR_ARREST) => {
                let heart = async {
                    self.begin_shift(ward).await?;
                    self.show_alarm_escalation(ward).await
                };
                tokio::try_join!(absence, heart)?;
            }
            Some(_) => absence.await?,
        }
        if let Some(length) = self.length {
            tokio::time::sleep(length.saturating_sub(SHUTDOWN_RESERVE).saturating_sub(ward.age())).await;
        }
        Ok(())
    }

    /// Admits the first patients one by one and slows their alert acknowledgements, so that the user can follow both.
    async fn admit_slowly(self, ward: &mut Ward, plans: Vec<Plan>) -> anyhow::Result<()> {
        let mut plans = plans.into_iter().map(|plan| Plan { reading: plan.reading * 5, ..plan });
        for plan in plans.by_ref().take(SLOW_ADMISSIONS) {
            self.pause(1).await;
            ward.admit(vec![plan]).await?;
        }
        ward.admit(plans.collect()).await
    }

    /// Pauses so that the user can read the output. `thirds` counts steps of 333 ms in a timed run, or of 1.5 s
    /// otherwise.
    async fn pause(self, thirds: u64) {
        let third = if self.length.is_some() { 333 } else { 1_500 };
        tokio::time::sleep(Duration::from_millis(third * thirds)).await;
    }

    /// Adds each nurse and puts them on duty immediately, so that the console does not warn that no staff are on duty.
    async fn begin_shift(self, ward: &Ward) -> anyhow::Result<()> {
        let mut desk = Client::connect(ward.data_dir()).await?;
        for (name, works_here) in NURSES.into_iter().zip([false, self.phone]) {
            if !works_here {
                add_nurse(&mut desk, name).await?;
            }
            desk.request::<DutyView>(&Request::Duty { name: name.into(), on: true, patient: None }).await?;
        }
        Ok(())
    }

    /// Simulates a cardiac arrest. The first nurse escalates the alarm and the second accepts it.
    async fn show_alarm_escalation(self, ward: &Ward) -> anyhow::Result<()> {
        let bed = ward.beds().first().context("cannot demonstrate an alarm: the ward has no patients")?;
        let mut desk = Client::connect(ward.data_dir()).await?;
        let [first, second] = NURSES;
        let mut news = ward.subscribe();
        bed.wearable.orders.send(SimCommand::Body(Body::Heart(false)).into()).await?;
        let mut stands = async |wanted: &(dyn Fn(&EscalationStage) -> bool + Sync), limit| {
            let mut found = 0;
            let is_it = |what: &DemoEventKind| match what {
                DemoEventKind::Gateway(WardEvent::Happened(JournalEvent::Alarm {
                    alarm,
                    condition,
                    step,
                    ..
                })) => {
                    found = *alarm;
                    *condition == Condition::NoHeartbeat
                        && matches!(step, Step::Call { standing } if wanted(standing))
                }
                _ => false,
            };
            wait_for_event(&mut news, limit, is_it).await.map(|()| found)
        };
        let asks = |nurse| move |now: &EscalationStage| matches!(now, EscalationStage::Asked { who } if who == nurse);
        let not_asked = |nurse| format!("{nurse} was not asked to accept the alarm");
        let alarm = stands(&asks(first), STEP_TIMEOUT).await.context(not_asked(first))?;
        self.pause(3).await;
        desk.request::<AlarmView>(&Request::PassAlarm { alarm, name: Some(first.into()) }).await?;
        stands(&asks(second), STEP_TIMEOUT).await.context(not_asked(second))?;
        if !self.phone {
            self.pause(3).await;
            desk.request::<AlarmView>(&Request::TakeAlarm { alarm, name: Some(second.into()) }).await?;
        }
        let limit = if self.phone { USER_TIMEOUT } else { STEP_TIMEOUT };
        stands(&|now| matches!(now, EscalationStage::Taken { .. }), limit)
            .await
            .context("the alarm was not accepted")?;
        bed.wearable.orders.send(SimCommand::Body(Body::Heart(true)).into()).await?;
        if self.phone {
            // Let the user see the alarm's outcome, however long they took to accept it.
            self.pause(15).await;
        }
        Ok(())
    }

    async fn show_offline_delivery(self, ward: &Ward) -> anyhow::Result<()> {
        let absent = ward
            .beds()
            .get(1)
            .or_else(|| ward.beds().first())
            .context("cannot demonstrate going offline: the ward has no patients")?;
        let (patient, id) = (&absent.patient, absent.patient.id.to_string());
        let computer = ClientId::Patient(patient.id.clone());
        let mut news = ward.subscribe();
        patient.pull_cable();
        wait_for_event(&mut news, STEP_TIMEOUT, |what| {
            matches!(what, DemoEventKind::Gateway(WardEvent::Happened(JournalEvent::Disconnected { client, .. })) if client.id == computer)
        })
        .await
        .with_context(|| format!("the gateway did not notice that {id} is offline"))?;
        self.pause(2).await;

        let text = "Stay in your room: smoke on floor 2.";
        let sent = ward.broadcast(text, RECEIPT_WAIT).await?;
        let sent = ward.count(&sent.alert, RECEIPT_WAIT).await?;
        let missing: Vec<&str> = sent.missing.iter().map(|missing| missing.patient.as_str()).collect();
        ensure!(
            missing == [id.as_str()],
            "only {id} is offline, but the alert did not reach: {}",
            missing.join(", ")
        );
        self.pause(2).await;

        patient.plug_in();
        wait_for_event(&mut news, RETURN_LIMIT, |what| {
            matches!(what, DemoEventKind::Gateway(WardEvent::Happened(JournalEvent::Session { client, .. })) if client.id == computer)
        })
        .await
        .with_context(|| format!("{id} did not reconnect automatically"))?;
        let caught_up = ward.count(&sent.alert, STEP_TIMEOUT).await?;
        is_complete(&caught_up)?;
        self.pause(2).await;

        let off = ward.call_off(&sent.alert, "The smoke is gone, all is well.", STEP_TIMEOUT).await?;
        is_complete(&ward.count(&off.alert, STEP_TIMEOUT).await?)
    }
}

pub(crate) async fn add_nurse(desk: &mut Client, nurse: &str) -> anyhow::Result<()> {
    let member = Request::AddStaff {
        name: nurse.into(),
        role: Role::Nurse.to_string(),
        pin: Some(PIN.into()),
        again: false,
    };
    desk.request::<MemberView>(&member).await?;
    Ok(())
}

/// Waits until every wearable has had at least two samples acknowledged.
async fn wait_for_vitals(ward: &Ward) -> anyhow::Result<()> {
    for Bed { wearable, .. } in ward.beds() {
        let mut state = wearable.state.clone();
        let stored = state.wait_for(|state| state.acknowledged.0 >= 2);
        tokio::time::timeout(STEP_TIMEOUT, stored)
            .await
            .with_context(|| format!("the gateway acknowledged no vitals from {}", wearable.name))?
            .with_context(|| format!("{} stopped", wearable.name))?;
    }
    Ok(())
}

async fn show_broadcast(ward: &Ward) -> anyhow::Result<()> {
    let sent = ward.broadcast("SIMULATED fire drill: go to exit B.", STEP_TIMEOUT).await?;
    is_complete(&ward.count(&sent.alert, STEP_TIMEOUT).await?)
}

fn is_complete(report: &AlertReport) -> anyhow::Result<()> {
    let AlertReport { text, recipients, decrypted, acknowledged, missing, .. } = report;
    if let Some(first) = missing.first() {
        bail!(
            "the alert {text:?} has reached {decrypted} of {recipients}; missing: {} ({}){}",
            first.patient,
            first.reason,
            if missing.len() > 1 { ", and others" } else { "" }
        );
    }
    ensure!(
        acknowledged == recipients,
        "the alert {text:?} was read by {acknowledged} of {recipients} patients"
    );
    Ok(())
}

/// Waits up to `limit` for an event that matches `is_it`.
pub(crate) async fn wait_for_event(
    news: &mut Receiver<DemoEvent>,
    limit: Duration,
    mut is_it: impl FnMut(&DemoEventKind) -> bool,
) -> anyhow::Result<()> {
    let wait = async {
        loop {
            match news.recv().await {
                Ok(DemoEvent { what, .. }) if is_it(&what) => return Ok(()),
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => bail!("the ward has shut down"),
            }
        }
    };
    tokio::time::timeout(limit, wait)
        .await
        .with_context(|| format!("timed out after {} s", limit.as_secs()))?
}
