//! The gateway as a provisioning station: each technician has one `job` at a time, and `call` carries it out. Jobs live in
//! memory; what must outlast a power cut is the ward's pending binding.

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
    settings::{Facts, Profile},
    view::JobView,
};
use gateway_ward::{
    Ward,
    devices::{described, name_of},
    provisioning::{Plan, ProvisionError},
};
use host::{entropy::system_rng, lock};
use protocol::{id::ClientId, pairing::code::PairingCode, time::Monotonic};
use provision::{
    failure::Failure,
    message::Order,
    state::{Input, NotNow, State},
    station::Shown,
    token::Scan,
};
use tokio::sync::watch;

use self::job::Job;
pub use self::job::Target;

/// After so many wrong codes within a minute, a person's next one is not tried.
pub const WRONG_CODES: usize = 10;
pub const MINUTE: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, ProvisionError>;

/// A job, for its person and for the task that carries it out.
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
    facts: Facts,
    desk: Mutex<Desk>,
}

#[derive(Debug, Default)]
struct Desk {
    /// By person.
    jobs: BTreeMap<String, SharedJob>,
    /// Who named a patient and let the time run out: their next device must not get a new bed unasked.
    lapsed: BTreeSet<String>,
    /// Codes that are being used or were, and since when.
    used: Vec<(PairingCode, Monotonic)>,
    /// Who gave a wrong code, and when.
    wrong: Vec<(String, Monotonic)>,
}

impl From<Scan> for Target {
    fn from(scan: Scan) -> Self {
        let shown = Shown { code: scan.code(), claims: Some(scan.claims().clone()), is_fresh: true };
        Self { shown, address: Some(scan.claims().address), serial: None }
    }
}

impl Station {
    pub fn new(ward: Arc<Ward>, facts: Facts) -> Arc<Self> {
        Arc::new(Self { ward, facts, desk: Mutex::default() })
    }

    /// Without what is over.
    fn desk(&self) -> MutexGuard<'_, Desk> {
        let now = self.ward.now().mono;
        let mut desk = lock(&self.desk);
        desk.used.retain(|(_, since)| now.since(*since) < self.facts.code_lifetime);
        desk.wrong.retain(|(_, at)| now.since(*at) < MINUTE);
        let Desk { jobs, lapsed, .. } = &mut *desk;
        let over = jobs
            .extract_if(.., |_, job| job.read(|job| now >= job.until && !job.machine.state().is_under_way()));
        lapsed.extend(over.filter(|(_, job)| job.read(Job::owes_patient)).map(|(person, _)| person));
        desk
    }

    fn job(&self, by: &Actor) -> Result<SharedJob> {
        self.desk().jobs.get(&by.to_string()).cloned().ok_or(ProvisionError::NotStarted)
    }

    fn view_of(&self, job: &Job) -> JobView {
        job.view(self.ward.now().mono, self.facts.profile == Some(Profile::Development))
    }

    /// How this person's provisioning stands.
    pub fn view(&self, by: &Actor) -> JobView {
        match self.job(by) {
            Ok(job) => job.read(|job| self.view_of(job)),
            Err(_) => self.view_of(&Job::new(Plan::default(), by.clone(), Monotonic(0), &mut system_rng())),
        }
    }

    /// From now on this person's next code is taken.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn start(&self, plan: Plan, by: &Actor) -> Result<JobView> {
        self.conclude(by).await?;
        let job = self.begin(plan, false, by)?;
        self.note(&job, ProvisioningStep::ProvisioningModeEntered, None).await?;
        Ok(self.view(by))
    }

    /// In the place of this person's last job. `has_code`: its code comes in the same step.
    fn begin(&self, plan: Plan, has_code: bool, by: &Actor) -> Result<SharedJob> {
        let (now, person) = (self.ward.now().mono, by.to_string());
        let mut desk = self.desk();
        let before = desk.jobs.get(&person).map(|job| {
            job.read(|job| (job.machine.state(), job.takes_any_code(now).then(|| job.plan.clone())))
        });
        let has_named = desk.lapsed.contains(&person)
            || desk.jobs.get(&person).is_some_and(|job| job.read(Job::owes_patient));
        let (plan, is_single) = match before {
            Some((state, _)) if state.is_under_way() => return Err(NotNow(state).into()),
            // Who names the patient again, or adds a network, takes back nothing else that they began with.
            Some((_, Some(open))) if has_code && (plan.patient.is_none() || plan.patient == open.patient) => {
                let is_single = plan.patient.is_some() && open.replaces.is_none();
                (Plan { network: plan.network.or(open.network), ..open }, is_single)
            }
            // Another window of theirs may be about to scan for that one.
            Some((_, Some(open))) if !has_code && plan.replaces.is_none() && plan.patient != open.patient => {
                return Err(ProvisionError::Started(open.patient));
            }
            _ if has_code && plan.patient.is_none() && has_named => {
                return Err(ProvisionError::NotStarted);
            }
            _ => (plan, has_code),
        };
        let mut job = Job::new(plan, by.clone(), now + self.facts.code_lifetime, &mut system_rng());
        job.is_single = is_single;
        job.machine.take(Input::Start)?;
        let job = SharedJob(watch::Sender::new(job));
        desk.lapsed.remove(&person);
        desk.jobs.insert(person, job.clone());
        Ok(job)
    }

    /// A person goes on after a failure, so what was granted then is void. True: its device has come with it meanwhile, and stays.
    async fn conclude(&self, by: &Actor) -> Result<bool> {
        let Ok(job) = self.job(by) else { return Ok(false) };
        let failed = |job: &Job| job.last.granted.clone().filter(|_| job.machine.state() == State::Error);
        let Some((client, login)) = job.read(failed) else { return Ok(false) };
        self.withdraw(&job).await?;
        let has_come = self.ward.provisioning().is_paired_with(client, login).await?;
        if has_come {
            job.0.send_modify(Job::pass);
        }
        Ok(has_come)
    }

    /// [`Self::start`] for a device that is paired, which is asked to show a code. It stays its patient's, unless the plan names another.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn reprovision(
        &self,
        name: &str,
        mut plan: Plan,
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
                " While it tests them, for up to half a minute, its vitals and alarms wait."
            };

            let moves = if *patient == device.patient {
                ".".to_owned()
            } else {
                let (from, wears) =
                    (&device.patient, |patient| self.ward.provisioning().devices_worn(patient));
                let left = (wears(from) < 2)
                    .then(|| format!(" {from} is left WITHOUT A DEVICE, and is not watched."));
                let has = (wears(patient) > 0).then(|| {
                    format!(" {patient} wears another one already. {}.", gateway_model::text::SAME_BODY)
                });
                format!(" and makes it {patient}'s.{}{}", left.unwrap_or_default(), has.unwrap_or_default())
            };
            return Err(ProvisionError::Unconfirmed(format!(
                "This gives {} new keys{moves} What was recorded stays in {}'s record. Until the new keys work, nothing changes.{pause}",
                described(&device),
                device.patient
            )));
        }
        self.conclude(by).await?;
        let job = self.begin(Plan { replaces: Some(device.id.clone()), ..plan }, false, by)?;
        job.0.send_modify(|job| {
            (job.last.device_id, job.last.name) = (device.id.to_string(), Some(name_of(&device)));
        });
        self.note(&job, ProvisioningStep::ReprovisioningStarted, None).await?;
        // One that cannot be told is started by hand.
        self.ward.provisioning().order(&device.id, &Order::Show).ok();
        Ok(self.view(by))
    }

    /// Calls a device, and returns when it has logged in or that has failed; it goes on if whoever asked goes away. With a `plan` it is
    /// started in the same step, so that two windows of one person cannot swap their patients.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn provision(
        self: &Arc<Self>,
        target: Target,
        plan: Option<Plan>,
        by: &Actor,
    ) -> Result<JobView> {
        self.refuse_guessing(by)?;
        self.conclude(by).await?;
        let job = plan.map_or_else(|| self.job(by), |plan| self.begin(plan, true, by))?;
        let is_new = job.read(|job| job.is_single && job.last.attempts == 0);
        job.change(|job| job.call(target.clone(), self.ward.now().mono))?;
        let station = Arc::clone(self);
        let called = tokio::spawn(async move { Box::pin(station.carry_out(&job, target, is_new)).await });
        called.await.map_err(|_| ProvisionError::Cancelled)?
    }

    /// Tries the last code again.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn retry(self: &Arc<Self>, by: &Actor) -> Result<JobView> {
        if self.conclude(by).await? {
            return Ok(self.view(by));
        }
        let target = self.job(by).ok().and_then(|job| job.read(|job| job.last.target.clone()));
        self.provision(target.ok_or(ProvisionError::NothingToRetry)?, None, by).await
    }

    /// Gives up; a device keeps what it had.
    ///
    /// # Errors
    /// [`ProvisionError`] names the cause.
    pub async fn cancel(&self, by: &Actor) -> Result<JobView> {
        if self.conclude(by).await? || self.desk().lapsed.remove(&by.to_string()) {
            return Ok(self.view(by));
        }
        let job = self.job(by)?;
        job.change(|job| Ok(job.machine.take(Input::Cancel)?))?;
        self.desk().jobs.remove(&by.to_string());
        if let Some(device) = job.read(|job| job.plan.replaces.clone()) {
            // Untold, its code ends by itself.
            self.ward.provisioning().order(&device, &Order::Cancel).ok();
        }
        self.withdraw(&job).await?;
        self.note(&job, ProvisioningStep::ProvisioningFailed, Some(&ProvisionError::Cancelled)).await?;
        Ok(self.view(by))
    }

    /// What this job has granted is void.
    async fn withdraw(&self, job: &SharedJob) -> Result<()> {
        let granted = job.read(|job| {
            job.last.granted.as_ref().and(job.last.target.as_ref()).map(|target| target.shown.code)
        });
        if let Some(code) = granted {
            self.ward.provisioning().withdraw_code(code).await?;
        }
        Ok(())
    }

    /// Somebody gave a token that its device did not sign: what they are told.
    pub fn forged(&self, by: &Actor) -> ProvisionError {
        if let Err(locked) = self.refuse_guessing(by) {
            return locked;
        }
        self.desk().wrong.push((by.to_string(), self.ward.now().mono));
        self.note_refusal(&Failure::CodeInvalid, by);
        Failure::CodeInvalid.into()
    }

    /// Something was refused before it came to a job.
    pub fn note_refusal(&self, why: &impl ToString, by: &Actor) {
        let failed = Provisioning::new(ProvisioningStep::ProvisioningFailed, Some(by.clone()));
        self.ward
            .happened(JournalEvent::Provisioning(Provisioning { error: Some(why.to_string()), ..failed }));
    }

    fn refuse_guessing(&self, by: &Actor) -> Result<()> {
        let person = by.to_string();
        let wrong = self.desk().wrong.iter().filter(|(who, _)| *who == person).count();
        if wrong < WRONG_CODES { Ok(()) } else { Err(ProvisionError::Locked) }
    }

    async fn note(
        &self,
        job: &SharedJob,
        step: ProvisioningStep,
        error: Option<&ProvisionError>,
    ) -> Result<()> {
        Ok(self.ward.note_now(job.read(|job| job.happening(step, error))).await?)
    }
}
