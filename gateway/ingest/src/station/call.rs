//! Runs a provisioning job in up to three attempts: find the device, connect, get the ward's approval, send the
//! configuration and wait for the login.

use std::{net::SocketAddr, time::Duration};

use gateway_model::{
    journal::{JournalEvent, ProvisioningStep as Done, Step},
    view::JobView,
};
use gateway_ward::{
    elapsed_ms,
    provisioning::{AcceptedDevice, ProvisionError},
};
use host::discovery;
use protocol::credential::ClientKind;
use provision::{
    ATTEMPTS,
    configuration::server_url,
    failure::Failure,
    state::{Input, State},
    station,
    station::AuthenticatedDevice,
};

use super::{Result, SharedJob, Station, Target};

/// Interval between the starts of two provisioning attempts.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

impl Station {
    /// Runs the job until it succeeds, fails or is cancelled. `is_new` means that its start has not been journalled
    /// yet.
    pub(super) async fn run_job(&self, job: &SharedJob, target: Target, is_new: bool) -> Result<JobView> {
        let began = self.ward.now().mono;
        let error = match self.use_code(job, &target, is_new).await {
            Ok(()) => {
                job.change(|job| {
                    (job.last.took_ms, job.last.target) =
                        (Some(elapsed_ms(self.ward.now().mono, began)), None);
                    job.advance(Input::Pass)
                })?;
                return Ok(job.read(|job| self.view_of(job)));
            }
            Err(error) => error,
        };
        let has_failed = job.read(|job| job.machine.state().is_under_way());
        // Withdraw the pending pairing, unless the device was already told to apply its new configuration: it may then
        // still log in after a power cut.
        if job.read(|job| job.machine.state() != State::Validating)
            && let Err(error) = self.withdraw(job).await
        {
            tracing::warn!(%error, "cannot withdraw the pending pairing; it remains until its offer expires");
        }
        if matches!(error, ProvisionError::Failed(Failure::CodeInvalid)) {
            let person = job.read(|job| job.by.to_string());
            self.lock_state().wrong.push((person, self.ward.now().mono));
        }
        if has_failed && self.record_step(job, Done::ProvisioningFailed, Some(&error)).await.is_err() {
            self.ward.log_event(job.read(|job| job.journal_event(Done::ProvisioningFailed, Some(&error))));
        }
        job.change(|job| {
            job.last.error = Some((error.kind(), error.to_string()));
            match (&error, &mut job.last.target) {
                // Do not offer a retry: it would use up another of the code attempts that the device allows.
                (ProvisionError::Failed(Failure::CodeExpired | Failure::CodeInvalid), target) => {
                    *target = None;
                }
                // By the time of a retry the device will show a new QR code, so mark the scan as stale. The device
                // must still have the scanned key.
                (_, Some(target)) => target.shown.is_fresh = false,
                (_, None) => {}
            }
            job.advance(Input::Fail)
        })?;
        Err(error)
    }

    /// Reserves the pairing code and runs the attempts. Only one job can use a code at a time, and a successful code
    /// cannot be reused.
    async fn use_code(&self, job: &SharedJob, target: &Target, is_new: bool) -> Result<()> {
        if is_new {
            self.record_step(job, Done::ProvisioningModeEntered, None).await?;
        }
        self.record_step(job, Done::PairingCodeGenerated, None).await?;
        let code = target.shown.code;
        {
            let mut desk = self.lock_state();
            if desk.used.iter().any(|(used, _)| *used == code) {
                return Err(Failure::CodeInvalid.into());
            }
            desk.used.push((code, self.ward.now().mono));
        }
        self.attempts(job, target)
            .await
            .inspect_err(|_| self.lock_state().used.retain(|(used, _)| *used != code))
    }

    async fn attempts(&self, job: &SharedJob, target: &Target) -> Result<()> {
        let mut wrong = Vec::new();
        let mut address = match target.address {
            Some(address) => address,
            None => {
                let asks = self.facts().mdns && discovery::is_allowed();
                let missing = if asks { ProvisionError::NotFound } else { ProvisionError::NotSought };
                self.find(target.shown.code, &wrong).await.ok_or(missing)?
            }
        };
        let mut pace = tokio::time::interval(ATTEMPT_INTERVAL);
        loop {
            pace.tick().await;
            let failure = match self.attempt(job, target, address).await {
                Err(ProvisionError::Failed(failure)) => failure,
                outcome => return outcome,
            };
            // A failed connection test is not retried here, because the device itself makes three attempts.
            let is_last = job.read(|job| job.last.attempts == ATTEMPTS || !job.machine.allows(Input::Miss));
            let is_over =
                target.shown.claims.as_ref().is_some_and(|claims| claims.expires <= self.ward.now().wall);
            match failure {
                // Report an unreachable device as an expired code, because a device stops listening at expiry.
                // Connecting was still worth trying: its clock may be wrong.
                Failure::Network if is_last && is_over => return Err(Failure::CodeExpired.into()),
                Failure::Network | Failure::Configuration | Failure::Certificate if !is_last => {}
                // Two devices' codes can share a prefix, so look for another device.
                Failure::CodeInvalid if !is_last && target.address.is_none() => {
                    wrong.push(address);
                    address = self.find(target.shown.code, &wrong).await.ok_or(failure)?;
                }
                _ => return Err(failure.into()),
            }
            job.change(|job| {
                job.last.attempts += 1;
                job.advance(Input::Miss).and_then(|()| job.advance(Input::Call))
            })?;
        }
    }

    /// Looks for a device that waits to be provisioned with this code, except at the `wrong` addresses.
    pub async fn find(
        &self,
        code: protocol::pairing::code::PairingCode,
        wrong: &[SocketAddr],
    ) -> Option<SocketAddr> {
        let is_alone = self.facts().patients.ip().is_loopback() && self.facts().wearables.ip().is_loopback();
        discovery::find_device(code.selector, wrong, is_alone || !self.facts().mdns).await
    }

    async fn attempt(&self, job: &SharedJob, target: &Target, address: SocketAddr) -> Result<()> {
        let mut changes = job.0.subscribe();
        let applicant = tokio::select! {
            biased;
            _ = changes.wait_for(|job| job.machine.state() != State::Pairing) => return Err(ProvisionError::Cancelled),
            called = station::call(address, &target.shown) => called?,
        };
        job.0.send_modify(|job| {
            job.last.device_id = applicant.identity.device_id();
            job.last.name = Some(applicant.identity.serial.to_string());
        });
        let (applicant, accepted) = match self.server_url_for(&applicant, target, address) {
            Ok(url) => {
                let plan = job.read(|job| job.plan.clone());
                self.ward.provisioning().accept(applicant, target.shown.code, plan, url).await?
            }
            Err(error) => (applicant, Err(error)),
        };
        let AcceptedDevice { client, login, patient, grant, configuration } = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                applicant.refuse().await;
                return Err(error);
            }
        };
        job.change(|job| {
            (job.last.device_id, job.last.patient) = (client.to_string(), Some(patient));
            job.last.configuration = Some(configuration.clone());
            job.last.granted = Some((client.clone(), login));
            job.advance(Input::Accept)
        })?;
        self.record_step(job, Done::PairingCodeValidated, None).await?;
        let configured = applicant.configure(&grant, configuration).await?;
        self.record_step(job, Done::ConfigurationReceived, None).await?;
        job.change(|job| job.advance(Input::Apply))?;

        let mut is_enrolled = false;
        let in_session = self.ward.next_journal_event(|event| {
            is_enrolled |= matches!(event, JournalEvent::Pairing { step: Step::Enrolled { key, .. }, .. } if *key == Some(login));
            is_enrolled && matches!(event, JournalEvent::Session { client: came, .. } if came.id == client)
        });
        let failure = tokio::select! {
            biased;
            () = in_session => return Ok(()),
            failure = configured.apply() => failure,
        };
        if failure == Failure::ConnectionTest {
            self.record_step(job, Done::ConfigurationApplied, None).await?;
            self.record_step(job, Done::ConnectionTested, Some(&failure.into())).await?;
        }
        Err(failure.into())
    }

    /// Returns the gateway URL for the device to log in to. Fails if its serial number is not the expected one or its
    /// code has expired.
    fn server_url_for(
        &self,
        applicant: &AuthenticatedDevice,
        target: &Target,
        at: SocketAddr,
    ) -> Result<String> {
        if applicant.age >= self.facts().code_lifetime {
            return Err(Failure::CodeExpired.into());
        }
        let found = applicant.identity.serial.to_string();
        if let Some(wanted) = target.serial.clone().filter(|wanted| !wanted.eq_ignore_ascii_case(&found)) {
            return Err(ProvisionError::OtherDevice { found, wanted });
        }
        let (kind, own) = (applicant.enrolment.login().kind(), applicant.own_address);
        let listen = if kind == ClientKind::Patient { self.facts().patients } else { self.facts().wearables };
        let reached = if listen.ip().is_unspecified() && (own.is_ipv4() || listen.is_ipv6()) {
            Some(SocketAddr::new(own, listen.port()))
        } else if listen.ip().is_loopback() && (at.ip().is_loopback() || at.ip() == own) {
            Some(listen)
        } else {
            discovery::reached_at(listen)
        };
        let configured = self.facts().configured_address(listen, kind == ClientKind::Patient);
        let address = configured.or_else(|| Some(reached?.to_string()));
        Ok(server_url(kind, &address.ok_or(ProvisionError::OnlyHere)?))
    }
}
