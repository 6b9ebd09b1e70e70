//! The gateway's provisioning station, for device onboarding (commissioning). Each technician has one `job` at a time,
//! which `call` executes. Jobs are held in memory; only the ward's pending pairing survives a power cut.

mod call;
mod job;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, Provisioning, ProvisioningStep},
    settings::{GatewayInfo, Profile},
    view::JobView,
};
use gateway_ward::{
    Ward,
    devices::{described, name_of},
    provisioning::{ProvisionError, ProvisioningPlan},
};
use host::{entropy::system_rng, lock};
use protocol::{id::ClientId, pairing::code::PairingCode, time::Monotonic};
use provision::{
    failure::Failure,
    message::ProvisionCommand,
    state::{Input, InvalidTransition, State},
    station::PairingDetails,
    token::Scan,
};
use tokio::sync::watch;

use self::job::Job;
pub use self::job::Target;

/// Wrong pairing codes allowed per technician per minute before further codes are rejected.
pub const MAX_WRONG_CODES: usize = 10;
pub const MINUTE: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, ProvisionError>;

/// A job shared between the technician's requests and the task that executes it.
#[derive(Debug, Clone)]
struct SharedJob(watch::Sender<Job>);

impl SharedJob {
    fn change(&self, change: impl FnOnce(&mut Job) -> Result<()>) -> Result<()> {
        let mut outcome = Ok(());
        self.0.send_modify(|job| outcome = change(job));
        outcome
    }

    fn read<T>(&self, read: impl FnOnce(&Job) -> T) -> T {
        read(&self.0.borrow())
    }
}

#[derive(Debug)]
pub struct Station {
    ward: Arc<Ward>,
    facts: watch::Receiver<GatewayInfo>,
    desk: Mutex<StationState>,
}

#[derive(Debug, Default)]
struct StationState {
    /// The current job of each technician.
    jobs: BTreeMap<String, SharedJob>,
    /// Technicians whose job for a specific patient has expired. The next device they scan may be meant for that
    /// patient, so it must not default to a new bed.
    lapsed: BTreeSet<String>,
    /// Pairing codes in use or already used, with the time of first use.
    used: Vec<(PairingCode, Monotonic)>,
    /// The technician and time of each recent wrong code.
    wrong: Vec<(String, Monotonic)>,
}

impl From<Scan> for Target {
    fn from(scan: Scan) -> Self {
        let shown = PairingDetails { code: scan.code(), claims: Some(scan.claims().clone()), is_fresh: true };
        Self { shown, address: Some(scan.claims().address), serial: None }
    }
}

impl Station {
    pub fn new(ward: Arc<Ward>, facts: GatewayInfo) -> Arc<Self> {
        Self::following(ward, watch::channel(facts).1)
    }

    /// Like [`Self::new`], for a gateway whose addresses can change.
    pub fn following(ward: Arc<Ward>, facts: watch::Receiver<GatewayInfo>) -> Arc<Self> {
        Arc::new(Self { ward, facts, desk: Mutex::default() })
    }

    fn facts(&self) -> GatewayInfo {
        self.facts.borrow().clone()
    }

    /// Locks the station's state and removes expired jobs and codes.
    fn lock_state(&self) -> MutexGuard<'_, StationState> {
        let now = self.ward.now().mono;
        let mut desk = lock(&self.desk);
        desk.used.retain(|(_, since)| now.since(*since) < self.facts().code_lifetime);
        desk.wrong.retain(|(_, at)| now.since(*at) < MINUTE);
        let StationState { jobs, lapsed, .. } = &mut *desk;
        let over = jobs
            .extract_if(.., |_, job| job.read(|job| now >= job.until && !job.machine.state().is_under_way()));
        lapsed.extend(over.filter(|(_, job)| job.read(Job::has_waiting_patient)).map(|(person, _)| person));
        desk
    }

    fn job(&self, by: &Actor) -> Result<SharedJob> {
        self.lock_state().jobs.get(&by.to_string()).cloned().ok_or(ProvisionError::NotStarted)
    }

    fn view_of(&self, job: &Job) -> JobView {
        job.view(self.ward.now().mono, self.facts().profile == Some(Profile::Development))
    }

    /// Returns the state of the technician's provisioning job.
    pub fn view(&self, by: &Actor) -> JobView {
        match self.job(by) {
            Ok(job) => job.read(|job| self.view_of(job)),
            Err(_) => self.view_of(&Job::new(
                ProvisioningPlan::default(),
                by.clone(),
                Monotonic(0),
                &mut system_rng(),
            )),
        }
    }

    /// Starts a provisioning job that waits for the technician's next pairing code.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn start(&self, plan: ProvisioningPlan, by: &Actor) -> Result<JobView> {
        self.settle_failed_job(by).await?;
        let job = self.begin(plan, false, by)?;
        self.record_step(&job, ProvisioningStep::ProvisioningModeEntered, None).await?;
        Ok(self.view(by))
    }

    /// Creates a job that replaces the technician's previous one. `has_code` means that the same request supplies the
    /// code.
    fn begin(&self, plan: ProvisioningPlan, has_code: bool, by: &Actor) -> Result<SharedJob> {
        let (now, person) = (self.ward.now().mono, by.to_string());
        let mut desk = self.lock_state();
        let before = desk.jobs.get(&person).map(|job| {
            job.read(|job| (job.machine.state(), job.accepts_any_code(now).then(|| job.plan.clone())))
        });
        let has_named = desk.lapsed.contains(&person)
            || desk.jobs.get(&person).is_some_and(|job| job.read(Job::has_waiting_patient));
        let (plan, is_single) = match before {
            Some((state, _)) if state.is_under_way() => return Err(InvalidTransition(state).into()),
            // A code submitted for the same patient, or for none, continues the open job's plan. Only the network can
            // be overridden.
            Some((_, Some(open))) if has_code && (plan.patient.is_none() || plan.patient == open.patient) => {
                let is_single = plan.patient.is_some() && open.replaces.is_none();
                (ProvisioningPlan { network: plan.network.or(open.network), ..open }, is_single)
            }
            // Do not replace the open job: the technician may be about to scan a code for its patient in another
            // window.
            Some((_, Some(open))) if !has_code && plan.replaces.is_none() && plan.patient != open.patient => {
                return Err(ProvisionError::Started(open.patient));
            }
            _ if has_code && plan.patient.is_none() && has_named => {
                return Err(ProvisionError::NotStarted);
            }
            _ => (plan, has_code),
        };
        let mut job = Job::new(plan, by.clone(), now + self.facts().code_lifetime, &mut system_rng());
        job.is_single = is_single;
        job.machine.take(Input::Start)?;
        let job = SharedJob(watch::Sender::new(job));
        desk.lapsed.remove(&person);
        desk.jobs.insert(person, job.clone());
        Ok(job)
    }

    /// Withdraws the pending pairing of the technician's failed job before their next action. Returns true if the
    /// device has logged in meanwhile, in which case it stays paired.
    async fn settle_failed_job(&self, by: &Actor) -> Result<bool> {
        let Ok(job) = self.job(by) else { return Ok(false) };
        let failed = |job: &Job| job.last.granted.clone().filter(|_| job.machine.state() == State::Error);
        let Some((client, login)) = job.read(failed) else { return Ok(false) };
        self.withdraw(&job).await?;
        let has_come = self.ward.provisioning().is_paired_with(client, login).await?;
        if has_come {
            job.0.send_modify(Job::mark_provisioned);
        }
        Ok(has_come)
    }

    /// Like [`Self::start`], for an already paired device, which is asked to show a code. It stays assigned to its
    /// patient unless the plan names another.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn reprovision(
        &self,
        name: &str,
        mut plan: ProvisioningPlan,
        confirmed: bool,
        by: &Actor,
    ) -> Result<JobView> {
        let device = self.ward.provisioning().find_device(name).await?;
        let patient = plan.patient.get_or_insert_with(|| device.patient.clone());
        let is_computer = matches!(device.id, ClientId::Patient(_));
        if is_computer && *patient != device.patient {
            return Err(ProvisionError::ComputerStays);
        }
        if !confirmed {
            let pause = if is_computer {
                ""
            } else {
                " While the device tests the new keys, its vitals and alarms are delayed by up to half a minute."
            };

            let moves = if *patient == device.patient {
                ".".to_owned()
            } else {
                let (from, wears) =
                    (&device.patient, |patient| self.ward.provisioning().devices_worn(patient));
                let left = (wears(from) < 2)
                    .then(|| format!(" {from} is left WITHOUT A DEVICE and is not monitored."));
                let has = (wears(patient) > 0).then(|| {
                    format!(" {patient} already wears another device. {}.", gateway_model::text::SAME_BODY)
                });
                format!(
                    " and assigns it to {patient}.{}{}",
                    left.unwrap_or_default(),
                    has.unwrap_or_default()
                )
            };
            return Err(ProvisionError::Unconfirmed(format!(
                "This gives {} new keys{moves} Existing data stays in {}'s record. Until the new keys work, nothing changes.{pause}",
                described(&device),
                device.patient
            )));
        }
        self.settle_failed_job(by).await?;
        let job = self.begin(ProvisioningPlan { replaces: Some(device.id.clone()), ..plan }, false, by)?;
        job.0.send_modify(|job| {
            (job.last.device_id, job.last.name) = (device.id.to_string(), Some(name_of(&device)));
        });
        self.record_step(&job, ProvisioningStep::ReprovisioningStarted, None).await?;
        // If the device is unreachable, the technician puts it into provisioning mode by hand.
        self.ward.provisioning().order(&device.id, &ProvisionCommand::Show).ok();
        Ok(self.view(by))
    }

    /// Provisions a device and returns when it has logged in or the job has failed. The job continues if the caller
    /// disconnects. A `plan` starts the job in the same step, so that a technician's two windows cannot mix up their
    /// patients.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn provision(
        self: &Arc<Self>,
        target: Target,
        plan: Option<ProvisioningPlan>,
        by: &Actor,
    ) -> Result<JobView> {
        self.refuse_guessing(by)?;
        self.settle_failed_job(by).await?;
        let job = plan.map_or_else(|| self.job(by), |plan| self.begin(plan, true, by))?;
        let is_new = job.read(|job| job.is_single && job.last.attempts == 0);
        job.change(|job| job.call(target.clone(), self.ward.now().mono))?;
        let station = Arc::clone(self);
        let called = tokio::spawn(async move { Box::pin(station.run_job(&job, target, is_new)).await });
        called.await.map_err(|_| ProvisionError::Cancelled)?
    }

    /// Retries provisioning with the last pairing code.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn retry(self: &Arc<Self>, by: &Actor) -> Result<JobView> {
        if self.settle_failed_job(by).await? {
            return Ok(self.view(by));
        }
        let target = self.job(by).ok().and_then(|job| job.read(|job| job.last.target.clone()));
        self.provision(target.ok_or(ProvisionError::NothingToRetry)?, None, by).await
    }

    /// Cancels the technician's job. The device keeps its previous configuration.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn cancel(&self, by: &Actor) -> Result<JobView> {
        if self.settle_failed_job(by).await? || self.lock_state().lapsed.remove(&by.to_string()) {
            return Ok(self.view(by));
        }
        let job = self.job(by)?;
        job.change(|job| Ok(job.machine.take(Input::Cancel)?))?;
        self.lock_state().jobs.remove(&by.to_string());
        if let Some(device) = job.read(|job| job.plan.replaces.clone()) {
            // If the device misses the cancellation, its code simply expires.
            self.ward.provisioning().order(&device, &ProvisionCommand::Cancel).ok();
        }
        self.withdraw(&job).await?;
        self.record_step(&job, ProvisioningStep::ProvisioningFailed, Some(&ProvisionError::Cancelled))
            .await?;
        Ok(self.view(by))
    }

    /// Withdraws the pending pairing that this job granted.
    async fn withdraw(&self, job: &SharedJob) -> Result<()> {
        let granted = job.read(|job| {
            job.last.granted.as_ref().and(job.last.target.as_ref()).map(|target| target.shown.code)
        });
        if let Some(code) = granted {
            self.ward.provisioning().withdraw_code(code).await?;
        }
        Ok(())
    }

    /// Counts a token with an invalid device signature as a wrong code, and returns the error to show.
    pub fn forged(&self, by: &Actor) -> ProvisionError {
        if let Err(locked) = self.refuse_guessing(by) {
            return locked;
        }
        self.lock_state().wrong.push((by.to_string(), self.ward.now().mono));
        self.record_refusal(&Failure::CodeInvalid, by);
        Failure::CodeInvalid.into()
    }

    /// Journals a provisioning request that was refused before a job was created.
    pub fn record_refusal(&self, why: &impl ToString, by: &Actor) {
        let failed = Provisioning::new(ProvisioningStep::ProvisioningFailed, Some(by.clone()));
        self.ward
            .log_event(JournalEvent::Provisioning(Provisioning { error: Some(why.to_string()), ..failed }));
    }

    fn refuse_guessing(&self, by: &Actor) -> Result<()> {
        let person = by.to_string();
        let wrong = self.lock_state().wrong.iter().filter(|(who, _)| *who == person).count();
        if wrong < MAX_WRONG_CODES { Ok(()) } else { Err(ProvisionError::Locked) }
    }

    async fn record_step(
        &self,
        job: &SharedJob,
        step: ProvisioningStep,
        error: Option<&ProvisionError>,
    ) -> Result<()> {
        Ok(self.ward.commit_event(job.read(|job| job.journal_event(step, error))).await?)
    }
}
