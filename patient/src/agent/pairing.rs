//! Loads the stored identity, or creates one from a pairing code. New credentials are stored before the login that
//! confirms the pairing.

use std::sync::Arc;

use host::{Backoff, datadir::DataDirError, drive, entropy::system_rng};
use protocol::{
    credential::{ClientIdentity, PinnedGateway},
    endpoint::pairing::PairingEndpoint,
    error::{Fault, Refusal},
    id::{ClientId, DoctorId, PatientId},
    incarnation::SignedIncarnation,
    pairing::code::PairingCode,
};
use provision::device::Action;

use super::{Agent, AgentCommand, AgentError, AgentEvent, Halt, LoadedClient, off_thread};
use crate::{
    link::{self, Connection},
    store::{Binding, Store, StoreError, StoreLocation},
    trust::Trust,
    wording,
};

/// Why a pairing attempt failed.
enum PairingFailure {
    /// A temporary failure unrelated to the pairing code; retry automatically.
    Again(String),
    /// The pairing code was rejected. Includes the gateway's refusal, if it sent one.
    Code(String, Option<Refusal>),
}

/// The credentials from a successful pairing, and the connection to reuse for login.
type Granted = (ClientIdentity, PinnedGateway, Connection);

/// Compares a user-entered ID with a known ID, ignoring case.
fn same(typed: &str, id: &str) -> bool {
    typed.eq_ignore_ascii_case(id)
}

/// Returns the requested doctor ID if it differs from `doctor`.
fn mismatched_doctor<'a>(wanted: Option<&'a DoctorId>, doctor: &DoctorId) -> Option<&'a DoctorId> {
    wanted.filter(|wanted| !same(wanted.as_str(), doctor.as_str()))
}

impl Agent {
    /// Loads the stored identity or pairs a new one. After pairing, also returns the connection on which to log in.
    pub(super) async fn identify(&mut self) -> Result<(LoadedClient, Option<Connection>), Halt> {
        let (place, id, pairing) = (self.place.clone(), self.config.id.clone(), self.config.code.is_some());
        let found = off_thread(move || {
            let store = place.find(id.as_ref(), pairing)?;
            let binding = store.as_ref().map(Store::binding).transpose()?.flatten();
            Ok::<_, StoreError>((store.map(Arc::new), binding))
        })
        .await;
        let (store, binding) = match found {
            // An unknown ID may be a new patient or a typo. Prompt for a pairing code and let the user decide.
            Err(StoreError::Folder { source: DataDirError::Unknown { wanted, existing }, .. })
                if self.config.asks_for_code || self.shows_code =>
            {
                let message = format!(
                    "Patient {wanted} is new on this computer, which is already set up for {}.",
                    existing.join(" and ")
                );
                return Box::pin(self.pair(None, None, Some(message))).await;
            }
            found => found?,
        };
        if let (Some(binding), Some(store)) = (&binding, &store) {
            self.check(binding, store)?;
        }
        let address = store.as_deref().and_then(Store::address).or_else(|| binding.as_ref()?.address());
        if let (Some(address), false) = (address, self.link.is_given) {
            self.link.gateway = address;
        }
        match (store, binding) {
            (Some(store), Some(binding)) if self.config.code.is_none() => {
                let now = self.clock.now().wall;
                Ok((off_thread(move || LoadedClient::open(store, binding, now)).await?, None))
            }
            (store, binding) => Box::pin(self.pair(store, binding.as_ref(), None)).await,
        }
    }

    /// Rejects a stored identity that does not match the requested patient or doctor ID.
    fn check(&self, binding: &Binding, store: &Store) -> Result<(), AgentError> {
        let folder = store.path().display();
        if let Some(id) = self.mismatched_patient(&binding.patient) {
            let message = format!(
                "The data directory {folder} belongs to {}, not to {id}. Leave --id out, or give another --data-dir.",
                binding.patient
            );
            return Err(AgentError::Another(message));
        }
        if let Some(wanted) = mismatched_doctor(self.config.doctor.as_ref(), &binding.gateway.doctor) {
            let message = format!(
                "{} on this computer is paired with {}'s gateway, not with {wanted}'s. Check --doctor_id. To \
                 add a second clinic, pass --doctor_id once for each clinic, or use a separate --data-dir.",
                binding.patient, binding.gateway.doctor
            );
            return Err(AgentError::Another(message));
        }
        Ok(())
    }

    /// Returns the requested patient ID if it differs from `patient`.
    fn mismatched_patient(&self, patient: &PatientId) -> Option<&PatientId> {
        self.config.id.as_ref().filter(|id| !same(id.as_str(), patient.as_str()))
    }

    async fn pair(
        &mut self,
        mut store: Option<Arc<Store>>,
        earlier: Option<&Binding>,
        mut why: Option<String>,
    ) -> Result<(LoadedClient, Option<Connection>), Halt> {
        let awaits_technician = self.shows_code;
        if self.config.code.is_some() || self.config.asks_for_code || awaits_technician {
            match &store {
                Some(store) => store.writable()?,
                None => {
                    let place = self.place.clone();
                    off_thread(move || place.prepare()).await?;
                }
            }
        }
        let waits = self.config.asks_for_code || awaits_technician;
        if let (None, StoreLocation::Folder(folder), true) = (&store, self.place.clone(), waits) {
            store = Some(off_thread(move || Store::open(&folder)).await?.into());
        }
        if waits || (store.is_some() && self.config.code.is_none()) {
            self.enable_provisioning(store.as_ref()).await?;
        }
        let (mut code, mut backoff) = (self.config.code.take(), Backoff::default());
        let (identity, gateway, connection) = loop {
            let given = match code.take() {
                Some(code) => code,
                None => self.ask_for_code(why.take(), waits).await?,
            };
            let tried = match Box::pin(self.pair_once(given)).await {
                // A server found by network discovery is untrusted, so its errors must not stop the client.
                Err(Halt::Error(error)) if self.uses_discovered_address() => {
                    Err(PairingFailure::Again(error.to_string()))
                }
                tried => tried?,
            };
            let may_be_elsewhere = self.uses_discovered_address()
                || matches!(
                    tried,
                    Err(PairingFailure::Again(_) | PairingFailure::Code(_, Some(Refusal::CodeUnknown)))
                );
            match tried {
                Ok(granted) => break granted,
                Err(_) if may_be_elsewhere && self.next_address().await? => code = Some(given),
                Err(PairingFailure::Again(reason)) => {
                    code = Some(given);
                    let retry = backoff.wait(&mut system_rng());
                    self.emit(AgentEvent::Waiting { reason, retry }).await;
                    self.unless_stopped(tokio::time::sleep(retry)).await?;
                }
                Err(PairingFailure::Code(reason, refusal)) => {
                    // A patient may reuse the first-time command at every start. Its code is used up, so fall back to
                    // the existing pairing.
                    let is_spent = self.config.asks_for_code && refusal == Some(Refusal::CodeUnknown);
                    if let (Some(earlier), Some(store)) = (earlier, store.take_if(|_| is_spent)) {
                        let (binding, now) = (earlier.clone(), self.clock.now().wall);
                        return Ok((
                            off_thread(move || LoadedClient::open(store, binding, now)).await?,
                            None,
                        ));
                    }
                    let reason = match earlier {
                        Some(earlier) => format!(
                            "{reason} (This computer is already paired as {}: to log in, leave --pair out.)",
                            earlier.patient
                        ),
                        None => reason,
                    };
                    self.emit_refusal(&reason, refusal).await;
                    if !self.config.asks_for_code {
                        return Err(AgentError::Code(reason).into());
                    }
                    why = Some(reason);
                }
            }
        };
        self.confirm_address();
        self.trial.give_up().await;
        self.provisioner.act(Action::Cancel).await.ok();
        let binding = self.binding_of(identity, gateway, &connection, store.as_deref(), earlier)?;
        let (place, now, held) = (self.place.clone(), self.clock.now().wall, store.take());
        let wanted = binding.gateway.doctor.clone();
        let loaded = off_thread(move || {
            let store = place.take(&binding.patient, held)?;
            if let Some(other) = store.binding()?.filter(|kept| !same(kept.gateway.doctor.as_str(), wanted.as_str())) {
                let message = format!(
                    "{} on this computer is already paired with {}'s gateway. Use a separate --data-dir for a second clinic.",
                    other.patient, other.gateway.doctor
                );
                return Err(AgentError::Another(message));
            }
            store.keep_binding(&binding)?;
            Ok(LoadedClient::open(store, binding, now)?)
        })
        .await?;
        self.emit_paired(&loaded).await;
        Ok((loaded, Some(connection)))
    }

    pub(super) async fn emit_paired(&self, loaded: &LoadedClient) {
        let binding = &loaded.binding;
        self.emit(AgentEvent::Paired {
            patient: binding.patient.clone(),
            doctor: binding.gateway.doctor.clone(),
            gateway: binding.gateway.gateway,
            folder: loaded.store.path().to_owned(),
        })
        .await;
    }

    /// Makes one pairing attempt on a new connection. The outer error stops the agent.
    async fn pair_once(&mut self, code: PairingCode) -> Result<Result<Granted, PairingFailure>, Halt> {
        self.emit(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        let settings = self.link.clone();
        let dialled = self.unless_stopped(Box::pin(link::dial(&settings, Trust::Anyone))).await?;
        let Connection { stream, secured } = match dialled {
            Ok(connection) => connection,
            Err(error) => return Ok(Err(PairingFailure::Again(wording::sentence(&error.to_string())))),
        };
        let mut rng = system_rng();
        let protocol = |fault: Fault| AgentError::Protocol(wording::sentence(&fault.to_string()));
        let candidate = patient_core::candidate(&mut rng).map_err(protocol)?;
        let endpoint = PairingEndpoint::start(candidate, code, secured.channel, self.clock.now(), &mut rng);
        let clock = self.clock;
        let outcome = match self.unless_stopped(Box::pin(drive::pair(stream, endpoint, clock))).await? {
            Ok((stream, outcome)) => outcome.map(|granted| (stream, granted.identity, granted.gateway)),
            Err(error) => return Ok(Err(PairingFailure::Again(wording::connection_lost(&error)))),
        };
        match outcome {
            Ok((stream, identity, gateway)) => match &identity.id {
                ClientId::Patient(patient) if self.mismatched_patient(patient).is_some() => {
                    let message = wording::refusal(&Refusal::CodeForAnother, self.config.id.as_ref());
                    Ok(Err(PairingFailure::Code(message, Some(Refusal::CodeForAnother))))
                }
                _ => Ok(Ok((identity, gateway, Connection { stream, secured }))),
            },
            Err(Fault::Refused(refused)) => self.refused(&refused).map(Err),
            Err(Fault::DeniedGateway) => {
                let address = &self.link.gateway;
                let message = format!(
                    "The server at {address} does not know this code. Check the address and the code."
                );
                Ok(Err(PairingFailure::Code(message, None)))
            }
            Err(fault) => Ok(Err(PairingFailure::Again(wording::sentence(&fault.to_string())))),
        }
    }

    fn refused(&self, refused: &Refusal) -> Result<PairingFailure, Halt> {
        let message = wording::refusal(refused, self.config.id.as_ref());
        match refused {
            Refusal::Version { .. }
            | Refusal::Suite
            | Refusal::NotPostQuantum
            | Refusal::Protocol
            | Refusal::OtherGateway => Err(AgentError::Protocol(message).into()),
            Refusal::Busy
            | Refusal::Storage
            | Refusal::Clock { .. }
            | Refusal::Token
            | Refusal::OldCopy { .. } => Ok(PairingFailure::Again(message)),
            Refusal::NotPaired
            | Refusal::CodeUnknown
            | Refusal::CodeWrong { .. }
            | Refusal::CodeForAnother
            | Refusal::PairedElsewhere { .. } => Ok(PairingFailure::Code(message, Some(refused.clone()))),
        }
    }

    /// Checks the pairing result against the expected patient, doctor and TLS key, and builds the credentials to store.
    fn binding_of(
        &self,
        identity: ClientIdentity,
        gateway: PinnedGateway,
        connection: &Connection,
        store: Option<&Store>,
        earlier: Option<&Binding>,
    ) -> Result<Binding, AgentError> {
        let ClientId::Patient(patient) = identity.id.clone() else {
            return Err(AgentError::Protocol(
                "The gateway paired this computer as a wearable instead of a patient app.".to_owned(),
            ));
        };
        if let Some(wanted) = mismatched_doctor(self.config.doctor.as_ref(), &gateway.doctor) {
            return Err(AgentError::Another(format!(
                "The gateway at {} belongs to {}, not to {wanted}. Nothing was stored. Check --doctor_id and the address, \
                 then ask the clinic for a new code.",
                self.link.gateway, gateway.doctor
            )));
        }
        if gateway.tls_spki != connection.secured.spki {
            return Err(AgentError::Protocol(
                "The TLS key that the gateway reported differs from the one it uses. Nothing was stored; \
                 contact the clinic."
                    .to_owned(),
            ));
        }
        if let (Some(store), Some(earlier)) = (store, earlier.filter(|earlier| earlier.patient != patient)) {
            return Err(AgentError::Another(format!(
                "The code is for {patient}, but {} belongs to {}. Nothing was stored. Give another --data-dir.",
                store.path().display(),
                earlier.patient
            )));
        }
        Ok(Binding {
            patient,
            identity: identity.into(),
            gateway,
            former: Vec::new(),
            life: SignedIncarnation::default(),
            paired: self.clock.now().wall,
            certified: None,
        })
    }

    /// Waits for a pairing code. `waits` is true if a user can enter one or a technician is expected to provision this
    /// computer.
    async fn ask_for_code(&mut self, why: Option<String>, waits: bool) -> Result<PairingCode, Halt> {
        if !waits {
            self.unless_stopped(self.trial.wait_idle()).await?;
        }
        if !waits && !self.trial.is_open() {
            let message = wording::not_paired_yet(self.config.id.as_ref(), self.config.doctor.as_ref());
            return Err(AgentError::NotPaired(message).into());
        }
        self.emit(AgentEvent::CodeWanted { why }).await;
        loop {
            let command = tokio::select! {
                command = self.commands.recv() => command,
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                () = tokio::time::sleep(self.link.patience) => {
                    self.trial.retry();
                    continue;
                }
            };
            match command {
                Some(AgentCommand::Code(code)) => return Ok(code),
                Some(AgentCommand::Stop) | None => return Err(Halt::Asked),
                Some(AgentCommand::Talk(wish)) => self.submit_conversation_action(wish).await,
                Some(
                    AgentCommand::Acknowledge(_)
                    | AgentCommand::Help(_)
                    | AgentCommand::Leave
                    | AgentCommand::Return,
                ) => {}
            }
        }
    }

    /// Runs `work` unless a stop command or new credentials arrive. Other commands have no effect before pairing.
    pub(super) async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Halt> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return Ok(done),
                passed = self.trial.passed() => return Err(Halt::Provisioned(passed)),
                command = self.commands.recv() => match command {
                    Some(AgentCommand::Stop) | None => return Err(Halt::Asked),
                    Some(AgentCommand::Talk(wish)) => self.submit_conversation_action(wish).await,
                    Some(_) => {}
                },
            }
        }
    }
}
