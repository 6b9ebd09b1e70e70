//! User management: staff members' user accounts, duties and API tokens. All are stored; frequent and urgent lookups
//! use an in-memory copy.

use std::time::Duration;

use gateway_model::{
    actor::{Actor, Role},
    errors::ErrorCode,
    event::rfc3339,
    journal::{JournalEvent, StaffStep},
    person,
    person::InvalidDetails,
    pin::Hash,
    view::{DutyView, MemberView, TokenView},
};
use gateway_store::{
    StoreError, WriteTx,
    staff::{ApiToken, Duty, Member, key, token_name},
};
use protocol::{
    id::PatientId,
    time::{Readable, UnixMillis},
};
use thiserror::Error;

use crate::{
    pairing::PeopleError,
    services::StaffService,
    state::{directory::StaffRecords, monitor::Monitor},
};

/// Maximum lifetime of an API token.
const LONGEST_TOKEN: Duration = Duration::from_secs(366 * 86_400);

/// An error from changing staff members, duties or tokens.
#[derive(Debug, Error)]
pub enum StaffError {
    /// No staff member has this name.
    #[error("there is no staff member called {0}; gateway staff lists the staff")]
    Unknown(String),
    /// A current staff member already has this name.
    #[error("{0} is already a staff member; for a different person, use a more specific name")]
    Here(String),
    /// A former staff member had this name.
    #[error(
        "{0} worked here before. If it is the same person, add --again; otherwise use a more specific name, because names are never reused"
    )]
    Former(String),
    /// The name is reserved for another kind of actor in the journal.
    #[error("the name {0:?} is reserved and would be ambiguous in the journal; choose another name")]
    Taken(String),
    /// No name was given for the staff member.
    #[error("enter the staff member's name, for example: gateway staff add \"NAME\" --role nurse")]
    Nameless,
    /// The name or label is invalid.
    #[error(transparent)]
    Unfit(#[from] InvalidDetails),
    /// The staff member's role is not clinical, so they cannot be on duty.
    #[error("{name} has the role {role}; only nurses and doctors can be on duty")]
    NotClinical {
        /// The staff member's name.
        name: String,
        /// The staff member's role.
        role: Role,
    },
    /// There is no such patient.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// There is no such token.
    #[error("there is no token {0}; gateway token list lists them")]
    NoToken(u64),
    /// The requested token lifetime is zero or too long.
    #[error(
        "a token's lifetime must be more than zero and at most {}; create a new token when it expires",
        Readable(LONGEST_TOKEN)
    )]
    Life,
    /// The store failed.
    #[error("not done: {0}")]
    Store(#[from] StoreError),
}

impl StaffError {
    /// The machine-readable error code.
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    pub(crate) const fn kind(&self) -> ErrorCode {
        match self {
            Self::Unknown(_) => ErrorCode::NoSuchStaff,
            Self::Here(_) | Self::Former(_) => ErrorCode::NameTaken,
            Self::NotClinical { .. } => ErrorCode::NotClinical,
            Self::Taken(_) | Self::Nameless | Self::Unfit(_) | Self::Life => ErrorCode::Usage,
            Self::People(error) => error.kind(),
            Self::NoToken(_) => ErrorCode::Unknown,
            Self::Store(_) => ErrorCode::Storage,
        }
    }
}

impl StaffService<'_> {
    /// Reloads the cached staff records; call this after every change. Reloads are serialised, so the later one wins.
    pub(crate) async fn load_staff(self) -> Result<(), StoreError> {
        let _alone = self.ward.refreshing.lock().await;
        let read = self.ward.store.read(|view| {
            Ok(StaffRecords {
                members: view.staff()?.into_iter().map(|member| (key(&member.name), member)).collect(),
                duties: view.duties()?,
                access: view.access()?,
                grants: view.grants()?.into_iter().collect(),
                contacts: view.contacts()?,
                timetables: view.timetables()?,
            })
        });
        let staff = read.await?;
        let mut state = self.ward.state();
        state.directory.load_staff(staff);
        state.change_shifts(self.ward.now());
        Ok(())
    }

    /// Queues a record of sign-outs or failed PIN attempts for storage. The write is retried in the background, so a
    /// failing disk never prevents a sign-in.
    pub fn save_sign_in_record(self, name: String, content: String) {
        self.ward.state().journal.push_sign_in_record(name, content);
        self.ward.events.wake_writer();
    }

    /// Finds a current staff member by name, ignoring case.
    pub fn member(self, name: &str) -> Option<Member> {
        self.ward.state().directory.staff().members.get(&key(name.trim())).cloned()
    }

    /// Whether a staff member is on duty for this patient or for the whole ward.
    pub fn is_on_duty(self, name: &str, patient: Option<&PatientId>) -> bool {
        let is_so = |duty: &Duty| {
            duty.member == key(name) && (duty.patient.is_none() || duty.patient.as_ref() == patient)
        };
        self.ward.state().directory.staff().duties.iter().any(is_so)
    }

    /// Looks up an unexpired API token by its hash.
    pub fn access(self, hash: &[u8; 32]) -> Option<ApiToken> {
        let now = self.ward.now().wall;
        let state = self.ward.state();
        let tokens = &state.directory.staff().access;
        tokens.iter().find(|access| access.hash == *hash && access.expires > now).cloned()
    }

    /// Lists the current staff, ordered by name.
    #[must_use]
    pub fn staff(self) -> Vec<MemberView> {
        let state = self.ward.state();
        state.directory.staff().members.values().map(|member| state.directory.member_view(member)).collect()
    }

    /// Commits a staff change together with its journal events, then reloads the cache and publishes the events.
    pub(crate) async fn change_staff<T: Send + 'static, E: IntoIterator<Item = JournalEvent>>(
        self,
        job: impl FnOnce(&WriteTx<'_>, UnixMillis) -> Result<(T, E), StaffError> + Send + 'static,
    ) -> Result<T, StaffError> {
        let now = self.ward.now().wall;
        let changed = self.ward.store.write(move |ledger| match job(ledger, now) {
            // Propagate store errors so that the transaction rolls back.
            Err(StaffError::Store(error)) => Err(error),
            Err(refusal) => Ok(Err(refusal)),
            Ok((done, events)) => {
                let events = Vec::from_iter(events);
                ledger.append_events(&events, now)?;
                Ok(Ok((done, events)))
            }
        });
        let (done, happened) = changed.await??;
        self.load_staff().await?;
        happened.into_iter().for_each(|event| self.ward.publish(event));
        Ok(done)
    }

    /// Adds a staff member. `again` reinstates the former member of the same name.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn add_member(
        self,
        name: &str,
        role: Role,
        pin: Hash,
        again: bool,
        by: &Actor,
    ) -> Result<MemberView, StaffError> {
        let (name, by) = (person::name(name, "name")?, by.clone());
        if name.is_empty() {
            return Err(StaffError::Nameless);
        }
        if Actor::is_reserved_name(&name) {
            return Err(StaffError::Taken(name));
        }
        let added = self.change_staff(move |ledger, now| {
            match ledger.member(&name)? {
                Some(known) if known.removed.is_none() => return Err(StaffError::Here(known.name)),
                Some(known) if !again => return Err(StaffError::Former(known.name)),
                _ => {}
            }
            let member = Member { name: name.clone(), role, pin: Some(pin), added: now, removed: None };
            ledger.keep_member(&member)?;
            Ok((member, Some(JournalEvent::Staff { step: StaffStep::Added { role }, who: name, by })))
        });
        let member = added.await?;
        if member.role.is_clinical() {
            self.ward.with_monitor(Monitor::release_non_staff_alarms);
        }
        Ok(self.ward.state().directory.member_view(&member))
    }

    /// Changes a staff member's PIN.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn change_pin(self, name: &str, pin: Hash, by: &Actor) -> Result<MemberView, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let changed = self.change_staff(move |ledger, _| {
            let member = Member { pin: Some(pin), ..require_member(ledger, &name)? };
            ledger.keep_member(&member)?;
            let who = member.name.clone();
            Ok((member, Some(JournalEvent::Staff { step: StaffStep::PinChanged {}, who, by })))
        });
        let member = changed.await?;
        Ok(self.ward.state().directory.member_view(&member))
    }

    /// Removes a staff member. The name stays reserved so that the journal remains unambiguous.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn remove_member(self, name: &str, by: &Actor) -> Result<String, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let removed = self.change_staff(move |ledger, now| {
            let member = Member { pin: None, removed: Some(now), ..require_member(ledger, &name)? };
            ledger.keep_member(&member)?;
            ledger.end_duty(&member.name, None)?;
            ledger.delete_grants_of(&key(&member.name))?;
            ledger.delete_channels_of(&key(&member.name))?;
            let who = member.name.clone();
            Ok((member.name, Some(JournalEvent::Staff { step: StaffStep::Removed {}, who, by })))
        });
        let name = removed.await?;
        self.ward.with_monitor(|monitor, cx, now| monitor.release(cx, &name, now));
        Ok(name)
    }

    /// Puts a staff member on or off duty for a patient or for the ward. Going off duty without naming a patient ends
    /// all of the member's duties.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn set_duty(
        self,
        name: &str,
        on: bool,
        patient: Option<PatientId>,
        by: &Actor,
    ) -> Result<DutyView, StaffError> {
        let (called, patient_id, by) = (name.to_owned(), patient.clone(), by.clone());
        let set = self.change_staff(move |ledger, now| {
            let member = require_member(ledger, &called)?;
            if !member.role.is_clinical() {
                return Err(StaffError::NotClinical { name: member.name, role: member.role });
            }
            let has_changed = if on {
                if let Some(patient) = &patient_id
                    && ledger.person(patient)?.is_none_or(|person| person.discharged.is_some())
                {
                    return Err(PeopleError::NoPatient(patient.clone()).into());
                }
                ledger.begin_duty(&Duty {
                    member: key(&member.name),
                    patient: patient_id.clone(),
                    since: now,
                })?
            } else {
                ledger.end_duty(&member.name, patient_id.as_ref())?
            };
            let event = JournalEvent::Duty { who: member.name, on, patient: patient_id, by };
            Ok(((), has_changed.then_some(event)))
        });
        set.await?;
        if let Some(member) = self.member(name).filter(|_| !on) {
            self.ward.with_monitor(|monitor, cx, now| monitor.release(cx, &member.name, now));
        }
        let on_duty = self.ward.state().directory.on_duty(patient.as_ref());
        Ok(DutyView { patient: patient.map(|patient| patient.to_string()), on_duty })
    }

    /// Lists the API tokens, oldest first.
    #[must_use]
    pub fn tokens(self) -> Vec<TokenView> {
        self.ward.state().directory.staff().access.iter().map(token_view).collect()
    }

    /// Registers an API token by its hash, granting `role` for the duration `valid`.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn create_token(
        self,
        hash: [u8; 32],
        role: Role,
        valid: Duration,
        label: Option<String>,
        by: &Actor,
    ) -> Result<TokenView, StaffError> {
        if valid.is_zero() || valid > LONGEST_TOKEN {
            return Err(StaffError::Life);
        }
        let label = label.map(|label| person::name(&label, "label")).transpose()?;
        let (label, by) = (label.filter(|label| !label.is_empty()), by.clone());
        let created = self.change_staff(move |ledger, now| {
            let (made_by, expires) = (by.to_string(), now + valid);
            let access = ApiToken { number: 0, hash, role, label, made: now, made_by, expires };
            let access = ledger.keep_access(access)?;
            let step = StaffStep::TokenMade { role, expires: rfc3339(expires) };
            let event = JournalEvent::Staff { step, who: token_name(&access), by };
            Ok((access, Some(event)))
        });
        Ok(token_view(&created.await?))
    }

    /// Revokes an API token.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn revoke_token(self, number: u64, by: &Actor) -> Result<u64, StaffError> {
        let by = by.clone();
        let revoked = self.change_staff(move |ledger, _| {
            let access = ledger.access()?.into_iter().find(|access| access.number == number);
            let access = access.ok_or(StaffError::NoToken(number))?;
            ledger.end_access(number)?;
            let step = StaffStep::TokenRevoked {};
            Ok((number, Some(JournalEvent::Staff { step, who: token_name(&access), by })))
        });
        revoked.await
    }
}

/// Reads a current staff member by name, or fails if there is none.
pub(crate) fn require_member(ledger: &WriteTx<'_>, name: &str) -> Result<Member, StaffError> {
    let member = ledger.member(name.trim())?.filter(|member| member.removed.is_none());
    member.ok_or_else(|| StaffError::Unknown(name.to_owned()))
}

fn token_view(access: &ApiToken) -> TokenView {
    TokenView {
        number: access.number,
        label: access.label.clone(),
        role: access.role,
        made: rfc3339(access.made),
        by: access.made_by.clone(),
        expires: rfc3339(access.expires),
        token: None,
    }
}
