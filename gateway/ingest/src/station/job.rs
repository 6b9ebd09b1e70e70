//! The state of one technician's job to provision one device: progress, allowed actions and journal events. No I/O.

use std::net::SocketAddr;

use crypto::{Secret, purpose::MacKey};
use gateway_model::{
    actor::Actor,
    errors::{ErrorCode, without_command},
    journal::{JournalEvent, Provisioning, ProvisioningStep},
    view::{JobView, ProvisioningAction},
};
use gateway_ward::provisioning::{ProvisionError, ProvisioningPlan};
use protocol::{
    id::{ClientId, KeyId, PatientId},
    time::Monotonic,
};
use provision::{
    configuration::SignedConfiguration,
    state::{Input, State, StateMachine},
    station::PairingDetails,
};
use rand_core::CryptoRng;

use super::Result;

/// The device to provision.
#[derive(Debug, Clone)]
pub struct Target {
    pub shown: PairingDetails,
    /// The device's address, or `None` to discover it on the network.
    pub address: Option<SocketAddr>,
    /// If set, only a device with this serial number is accepted.
    pub serial: Option<String>,
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) machine: StateMachine,
    pub(super) plan: ProvisioningPlan,
    pub(super) by: Actor,
    /// The time from which the job no longer accepts pairing codes.
    pub(super) until: Monotonic,
    /// Whether the job was started with a code. It then rejects other codes, which could belong to the next bed's
    /// device.
    pub(super) is_single: bool,
    /// Details of the most recent pairing code and its device.
    pub(super) last: LastAttempt,
    /// The MAC key used to hash pairing codes for the journal.
    key: Secret<MacKey>,
}

#[derive(Debug, Default)]
pub(super) struct LastAttempt {
    pub(super) target: Option<Target>,
    pub(super) attempts: u8,
    pub(super) device_id: String,
    pub(super) name: Option<String>,
    pub(super) patient: Option<PatientId>,
    pub(super) configuration: Option<SignedConfiguration>,
    /// The client id and login key granted to the device, pending its first login.
    pub(super) granted: Option<(ClientId, KeyId)>,
    pub(super) error: Option<(ErrorCode, String)>,
    pub(super) took_ms: Option<u64>,
}

impl Job {
    /// Creates an idle job.
    pub(super) fn new(plan: ProvisioningPlan, by: Actor, until: Monotonic, rng: &mut impl CryptoRng) -> Self {
        let machine = StateMachine::at_rest(plan.replaces.is_some());
        Self {
            machine,
            plan,
            by,
            until,
            is_single: false,
            last: LastAttempt::default(),
            key: Secret::generate(rng),
        }
    }

    pub(super) fn accepts_code(&self, now: Monotonic) -> bool {
        now < self.until && self.machine.allows(Input::Call)
    }

    pub(super) fn accepts_any_code(&self, now: Monotonic) -> bool {
        self.accepts_code(now) && !self.is_single
    }

    /// Returns whether the job names a patient whose device has not been provisioned yet.
    pub(super) const fn has_waiting_patient(&self) -> bool {
        self.plan.patient.is_some() && self.machine.allows(Input::Call)
    }

    /// Marks a failed job as successful because its device logged in late.
    pub(super) fn mark_provisioned(&mut self) {
        self.machine = StateMachine::at_rest(true);
        self.last.target = None;
    }

    /// Begins the first attempt for a scanned or typed pairing code.
    pub(super) fn call(&mut self, target: Target, now: Monotonic) -> Result<()> {
        let is_other = self.last.attempts > 0
            && self.last.target.as_ref().is_none_or(|last| last.shown.code != target.shown.code);
        let is_taken = if is_other { self.accepts_any_code(now) } else { self.accepts_code(now) };
        if !is_taken && !self.machine.state().is_under_way() {
            return Err(ProvisionError::NotStarted);
        }
        self.machine.take(Input::Call)?;
        let device_id = target.shown.claims.as_ref().map(|claims| claims.identity.device_id());
        self.last = LastAttempt {
            target: Some(target),
            attempts: 1,
            device_id: device_id.unwrap_or_default(),
            ..LastAttempt::default()
        };
        Ok(())
    }

    /// Advances the job's state machine. This fails only if the technician has cancelled the job.
    pub(super) fn advance(&mut self, input: Input) -> Result<()> {
        self.machine.take(input).map_err(|_| ProvisionError::Cancelled)
    }

    pub(super) fn journal_event(
        &self,
        step: ProvisioningStep,
        error: Option<&ProvisionError>,
    ) -> JournalEvent {
        let hash = |target: &Target| {
            crypto::mac(&self.key, "journal code", &[target.shown.code.to_string().as_bytes()])
        };
        JournalEvent::Provisioning(Provisioning {
            step,
            device: self.last.device_id.clone(),
            code_hash: self.last.target.as_ref().map(hash).map(hex::encode),
            configuration_hash: self.last.configuration.as_ref().map(SignedConfiguration::hash),
            error: error.map(ToString::to_string),
            by: Some(self.by.clone()),
        })
    }

    pub(super) fn view(&self, now: Monotonic, can_simulate: bool) -> JobView {
        let (machine, last, takes_code) = (self.machine, &self.last, self.accepts_code(now));
        let actions = [
            (ProvisioningAction::Start, machine.allows(Input::Start)),
            (ProvisioningAction::Scan, self.accepts_any_code(now)),
            (ProvisioningAction::Enter, self.accepts_any_code(now)),
            (ProvisioningAction::Retry, takes_code && last.target.is_some()),
            (ProvisioningAction::Cancel, machine.allows(Input::Cancel)),
            (ProvisioningAction::Simulate, can_simulate && machine.allows(Input::Start)),
        ];
        let error = last.error.as_ref().filter(|_| machine.state() == State::Error);
        JobView {
            state: machine.state(),
            patient: last.patient.as_ref().or(self.plan.patient.as_ref()).map(ToString::to_string),
            device: last.name.clone(),
            remaining_s: if takes_code { self.until.0.saturating_sub(now.0).div_ceil(1_000) } else { 0 },
            attempts: last.attempts,
            error: error.map(|(_, text)| text.clone()),
            error_code: error.map(|(code, _)| code.as_str().into()),
            error_summary: error.map(|(_, text)| without_command(text)),
            took_ms: last.took_ms,
            configuration: last.took_ms.and(last.configuration.as_ref()).map(SignedConfiguration::to_json),
            actions: actions.into_iter().filter_map(|(action, allowed)| allowed.then_some(action)).collect(),
        }
    }
}
