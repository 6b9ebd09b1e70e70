//! Who works here, who is on duty, and the tokens of other programs. The disk has all of it; what is asked for often or in a hurry is
//! answered from memory.

use std::time::Duration;

use gateway_model::{
    actor::{Actor, Role},
    errors::ErrorCode,
    event::rfc3339,
    journal::{JournalEvent, StaffStep},
    person,
    person::Unfit,
    pin::Hash,
    view::{DutyView, MemberView, TokenView},
};
use gateway_store::{
    StoreError, WriteTx,
    staff::{Access, Duty, Member, key, token_name},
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

/// Longest life of a token.
const LONGEST_TOKEN: Duration = Duration::from_secs(366 * 86_400);

/// Why nothing changed in the staff.
#[derive(Debug, Error)]
pub enum StaffError {
    /// Nobody has this name.
    #[error("nobody here is called {0}; gateway staff lists who works here")]
    Unknown(String),
    /// Somebody has it.
    #[error("{0} works here already; if this is somebody else, add more to the name")]
    Here(String),
    /// Somebody had it.
    #[error(
        "{0} worked here before. If it is the same person, add --again; if not, add more to the name, which stays theirs"
    )]
    Former(String),
    /// It is what the gateway calls somebody else.
    #[error("the journal would take {0:?} for somebody else; choose another name")]
    Taken(String),
    /// There is none.
    #[error("say what people call them, for example: gateway staff add \"NAME\" --role nurse")]
    Nameless,
    /// It does not fit.
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// Nobody asks them to come to a patient.
    #[error("{name} is {role} here; on duty are nurses and doctors")]
    NotClinical {
        /// Who.
        name: String,
        /// What they are.
        role: Role,
    },
    /// There is no such patient.
    #[error(transparent)]
    People(#[from] PeopleError),
    /// There is no such token.
    #[error("there is no token {0}; gateway token list lists them")]
    NoToken(u64),
    /// A token works for a while.
    #[error("a token works for a while, at most for {}; then another one is made", Readable(LONGEST_TOKEN))]
    Life,
    /// The store failed.
    #[error("not done: {0}")]
    Store(#[from] StoreError),
}

impl StaffError {
    /// The cause in a word, for programs.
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
    /// Reads who works here, after every change: of two at once the later one stays.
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

    /// Who has this name, in any case, and works here.
    pub fn member(self, name: &str) -> Option<Member> {
        self.ward.state().directory.staff().members.get(&key(name.trim())).cloned()
    }

    /// Whether somebody answers for this patient, or for the ward.
    pub fn is_on_duty(self, name: &str, patient: Option<&PatientId>) -> bool {
        let is_so = |duty: &Duty| {
            duty.member == key(name) && (duty.patient.is_none() || duty.patient.as_ref() == patient)
        };
        self.ward.state().directory.staff().duties.iter().any(is_so)
    }

    /// What a token stands for, if it is worth something now.
    pub fn access(self, hash: &[u8; 32]) -> Option<Access> {
        let now = self.ward.now().wall;
        let state = self.ward.state();
        let tokens = &state.directory.staff().access;
        tokens.iter().find(|access| access.hash == *hash && access.expires > now).cloned()
    }

    /// Who works here, by name.
    #[must_use]
    pub fn staff(self) -> Vec<MemberView> {
        let state = self.ward.state();
        state.directory.staff().members.values().map(|member| state.directory.member_view(member)).collect()
    }

    /// Does a change and tells of it, on the disk in one piece; then memory follows.
    pub(crate) async fn change_staff<T: Send + 'static, E: IntoIterator<Item = JournalEvent>>(
        self,
        job: impl FnOnce(&WriteTx<'_>, UnixMillis) -> Result<(T, E), StaffError> + Send + 'static,
    ) -> Result<T, StaffError> {
        let now = self.ward.now().wall;
        let changed = self.ward.store.write(move |ledger| match job(ledger, now) {
            // So that nothing of it stays.
            Err(StaffError::Store(error)) => Err(error),
            Err(refusal) => Ok(Err(refusal)),
            Ok((done, events)) => {
                let events = Vec::from_iter(events);
                ledger.note_all(&events, now)?;
                Ok(Ok((done, events)))
            }
        });
        let (done, happened) = changed.await??;
        self.load_staff().await?;
        happened.into_iter().for_each(|happening| self.ward.publish(happening));
        Ok(done)
    }

    /// Somebody works here from now on; `again`: the one who had this name before.
    ///
    /// # Errors
    /// [`StaffError`].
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
        if Actor::is_taken(&name) {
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
            self.ward.with_monitor(Monitor::release_strangers);
        }
        Ok(self.ward.state().directory.member_view(&member))
    }

    /// Somebody has another PIN from now on.
    ///
    /// # Errors
    /// [`StaffError`].
    pub async fn change_pin(self, name: &str, pin: Hash, by: &Actor) -> Result<MemberView, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let changed = self.change_staff(move |ledger, _| {
            let member = Member { pin: Some(pin), ..known(ledger, &name)? };
            ledger.keep_member(&member)?;
            let who = member.name.clone();
            Ok((member, Some(JournalEvent::Staff { step: StaffStep::PinChanged {}, who, by })))
        });
        let member = changed.await?;
        Ok(self.ward.state().directory.member_view(&member))
    }

    /// Somebody does not work here any more. Their name stays theirs, for whoever reads the journal.
    ///
    /// # Errors
    /// [`StaffError`].
    pub async fn remove_member(self, name: &str, by: &Actor) -> Result<String, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let removed = self.change_staff(move |ledger, now| {
            let member = Member { pin: None, removed: Some(now), ..known(ledger, &name)? };
            ledger.keep_member(&member)?;
            ledger.end_duty(&member.name, None)?;
            ledger.end_grants_of(&key(&member.name))?;
            ledger.end_channels_of(&key(&member.name))?;
            let who = member.name.clone();
            Ok((member.name, Some(JournalEvent::Staff { step: StaffStep::Removed {}, who, by })))
        });
        let name = removed.await?;
        self.ward.with_monitor(|monitor, cx, now| monitor.release(cx, &name, now));
        Ok(name)
    }

    /// Somebody answers for a patient or for the ward from now on, or does no more: without a patient, for nobody.
    ///
    /// # Errors
    /// [`StaffError`].
    pub async fn set_duty(
        self,
        name: &str,
        on: bool,
        patient: Option<PatientId>,
        by: &Actor,
    ) -> Result<DutyView, StaffError> {
        let (called, whose, by) = (name.to_owned(), patient.clone(), by.clone());
        let set = self.change_staff(move |ledger, now| {
            let member = known(ledger, &called)?;
            if !member.role.is_clinical() {
                return Err(StaffError::NotClinical { name: member.name, role: member.role });
            }
            let has_changed = if on {
                if let Some(patient) = &whose
                    && ledger.person(patient)?.is_none_or(|person| person.discharged.is_some())
                {
                    return Err(PeopleError::NoPatient(patient.clone()).into());
                }
                ledger.begin_duty(&Duty { member: key(&member.name), patient: whose.clone(), since: now })?
            } else {
                ledger.end_duty(&member.name, whose.as_ref())?
            };
            let told = JournalEvent::Duty { who: member.name, on, patient: whose, by };
            Ok(((), has_changed.then_some(told)))
        });
        set.await?;
        if let Some(member) = self.member(name).filter(|_| !on) {
            self.ward.with_monitor(|monitor, cx, now| monitor.release(cx, &member.name, now));
        }
        let on_duty = self.ward.state().directory.on_duty(patient.as_ref());
        Ok(DutyView { patient: patient.map(|patient| patient.to_string()), on_duty })
    }

    /// The tokens of other programs, the oldest first.
    #[must_use]
    pub fn tokens(self) -> Vec<TokenView> {
        self.ward.state().directory.staff().access.iter().map(token_view).collect()
    }

    /// Whoever has the token of this hash may ask as `role` for so long.
    ///
    /// # Errors
    /// [`StaffError`].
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
            let access = Access { number: 0, hash, role, label, made: now, made_by, expires };
            let access = ledger.keep_access(access)?;
            let step = StaffStep::TokenMade { role, expires: rfc3339(expires) };
            let told = JournalEvent::Staff { step, who: token_name(&access), by };
            Ok((access, Some(told)))
        });
        Ok(token_view(&created.await?))
    }

    /// A token is worth nothing any more.
    ///
    /// # Errors
    /// [`StaffError`].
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

/// Who has this name and works here.
pub(crate) fn known(ledger: &WriteTx<'_>, name: &str) -> Result<Member, StaffError> {
    let member = ledger.member(name.trim())?.filter(|member| member.removed.is_none());
    member.ok_or_else(|| StaffError::Unknown(name.to_owned()))
}

fn token_view(access: &Access) -> TokenView {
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
