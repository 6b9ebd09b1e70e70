//! Who belongs to the ward: inviting, revoking, lists, ending sessions. What a person asked for is in the journal with who
//! asked.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    event::rfc3339,
    journal::{JournalEvent, Step},
    observation::BadObservation,
    view::OfferView,
};
use gateway_store::{
    StoreError,
    clients::{EnrolledClient, Standing},
    offers::Offer,
};
use host::entropy::system_rng;
use protocol::{
    credential::ClientKind,
    id::{ClientId, PatientId, WearableName},
    pairing::{
        code::{PairingCode, Selector},
        network::NetworkCredentials,
    },
};
use thiserror::Error;

use crate::{journal::DISK_LIMIT, people::StayError, services::PairingService, state::sessions::Revoked};

/// Life of an offer to pair.
pub const OFFER_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// That of one which is sent home on paper, at most. Its few guesses are all that it ever has.
pub const LONGEST_OFFER: Duration = Duration::from_secs(7 * 86_400);
/// Samples that are read back at once at most; released verbs ask for all that they want.
pub(crate) const AT_ONCE: u32 = 5_000;
/// Guesses of an offer.
pub const PAIRING_TRIES: u8 = 3;

/// What kind of client is invited, and whose it will be.
#[derive(Debug, Clone)]
pub struct Invitation {
    /// A patient's client, or a wearable.
    pub kind: ClientKind,
    /// The patient.
    pub patient: PatientId,
    /// Whether it takes the place of the patient's present computer.
    pub replaces: bool,
    /// The code that a device shows; `None`: this side makes one.
    pub code: Option<PairingCode>,
    /// The network that a wearable is given with its grant.
    pub network: Option<NetworkCredentials>,
    /// Who asked.
    pub by: Actor,
    /// For how long the code works.
    pub lifetime: Duration,
}

/// Why a person's wish was not carried out.
#[derive(Debug, Error)]
pub enum PeopleError {
    /// The patient has a computer, and the invitation does not replace it.
    #[error(
        "{patient} is paired with another computer (since {since}, {}). If it was replaced or lost, use: gateway pair --patient {patient} --replace",
        .last_seen.as_ref().map_or_else(|| "never seen".into(), |seen| format!("last seen {seen}"))
    )]
    AlreadyPaired {
        /// The patient.
        patient: PatientId,
        /// When that computer was paired, RFC 3339.
        since: String,
        /// When it was last connected, RFC 3339.
        last_seen: Option<String>,
    },
    /// The device's code starts like one that is open.
    #[error("another open offer starts with the same three characters; let the device show a new code")]
    SelectorTaken,
    /// There is no such patient.
    #[error(
        "there is no patient {0}; `gateway patient list` lists them, and this admits somebody: gateway patient add \"NAME\""
    )]
    NoPatient(PatientId),
    /// This is no patient's id.
    #[error("{0:?} is no patient's id, such as P001; `gateway patient list` has the id of each name")]
    Id(String),
    /// Ids of an earlier version differ by capitals alone.
    #[error("{typed} may be {}; type it with its capitals", .found.join(" or "))]
    Capitals {
        /// What was typed.
        typed: String,
        /// Ids that fit.
        found: Vec<String>,
    },
    /// A patient's stay cannot change so.
    #[error(transparent)]
    Stay(#[from] StayError),
    /// What was observed is not kept, or there is no score.
    #[error(transparent)]
    Observation(#[from] BadObservation),
    /// Nothing by that name.
    #[error("no {kind} called {name} is paired; `gateway {kind}s` lists them")]
    NoSuchClient {
        /// `patient` or `wearable`.
        kind: ClientKind,
        /// What was asked for.
        name: String,
    },
    /// It only sends.
    #[error("{0} only sends, and can be told nothing; see: gateway keys list")]
    OnlySends(String),
    /// It is somebody else's.
    #[error("{0} is {1}'s. Take it from them first: gateway revoke --wearable {0}")]
    Worn(WearableName, PatientId),
    /// More than one wearable fits.
    #[error("{name} fits more than one wearable; give more of its UUID: {}", .found.join(", "))]
    Ambiguous {
        /// What was asked for.
        name: String,
        /// UUIDs that fit.
        found: Vec<String>,
    },
    /// More samples than are read back at once.
    #[error(
        "at most {AT_ONCE} samples are read at once; the `gateway vitals` of this version takes any number, in parts"
    )]
    TooMany,
    /// It cannot be drawn.
    #[error(
        "at most 400 days are drawn, in at most {} points; of less than 10 minutes each, at most 31 days",
        crate::trend::MOST
    )]
    Trend,
    /// Not yet.
    #[error(
        "how the past went is still being made out, which takes some minutes; ask for a shorter time, or later"
    )]
    NotDrawn,
    /// It would take too long.
    #[error("at most 31 days are rehearsed, for example --since 31d")]
    Rehearsal,
    /// Done, but not on the disk.
    #[error(
        "{0} is revoked and out, but this is not recorded yet: the gateway's disk does not take it. It is recorded when the disk works"
    )]
    NotRecorded(ClientId),
    /// The store failed.
    #[error("not done")]
    Store(#[from] StoreError),
}

impl PeopleError {
    /// The cause in a word, for programs.
    pub const fn code(&self) -> &'static str {
        self.kind().as_str()
    }

    pub(crate) const fn kind(&self) -> ErrorCode {
        match self {
            Self::AlreadyPaired { .. } | Self::Worn(..) => ErrorCode::AlreadyPaired,
            Self::SelectorTaken => ErrorCode::CodeTaken,
            Self::NoPatient(_) | Self::NoSuchClient { .. } => ErrorCode::Unknown,
            Self::OnlySends(_) => ErrorCode::NotSupported,
            Self::NotDrawn => ErrorCode::NotYet,
            Self::Id(_)
            | Self::Trend
            | Self::Observation(_)
            | Self::Rehearsal
            | Self::Stay(StayError::Unfit(_) | StayError::Standby | StayError::Nameless) => ErrorCode::Usage,
            Self::Stay(StayError::Here { .. } | StayError::SomebodyElse { .. }) => ErrorCode::IdTaken,
            Self::Stay(StayError::Gone { .. }) => ErrorCode::Discharged,
            Self::Ambiguous { .. } | Self::Capitals { .. } => ErrorCode::Ambiguous,
            Self::TooMany => ErrorCode::TooMany,
            Self::NotRecorded(_) => ErrorCode::NotRecorded,
            Self::Store(StoreError::Erased(_)) => ErrorCode::Erased,
            Self::Store(_) => ErrorCode::Storage,
        }
    }

    /// A patient whom the store does not know is said to be unknown.
    pub(crate) fn of_patient(error: StoreError, patient: &PatientId) -> Self {
        match error {
            StoreError::UnknownClient => Self::NoPatient(patient.clone()),
            error => error.into(),
        }
    }
}

impl PairingService<'_> {
    /// Opens an offer to pair and shows its code.
    ///
    /// # Errors
    /// [`PeopleError`]; then no offer is open.
    pub async fn invite(self, invitation: Invitation) -> Result<OfferView, PeopleError> {
        let Invitation { kind, patient, replaces, code, network, lifetime, by } = invitation;
        // Who was revoked just now holds no old key back from who pairs next.
        self.ward.keys().load_keys().await?;
        let now = self.ward.now().wall;
        for _ in 0..8 {
            let offer = Offer {
                code: code.unwrap_or_else(|| PairingCode::generate(&mut system_rng())),
                kind,
                patient: patient.clone(),
                replaces,
                created: now,
                expires: now + lifetime,
                tries_left: PAIRING_TRIES,
                network: network.clone(),
            };
            let network = network.as_ref().map(|network| network.ssid().to_owned());
            let step = Step::Offered { by: Some(by.clone()), network };
            let offered = JournalEvent::Pairing { step, kind, patient: patient.clone() };
            let (kept, noted) = (offer.clone(), offered.clone());
            let created = self.ward.store.write(move |ledger| {
                match ledger.person(&kept.patient)? {
                    // Somebody who has only an id left with an earlier version, and comes back as with that.
                    Some(person) if person.discharged.is_some() && person.details.name.is_some() => {
                        return Ok(Err(StayError::Gone { id: kept.patient }));
                    }
                    None if kept.kind == ClientKind::Wearable => return Err(StoreError::UnknownClient),
                    _ => {}
                }
                ledger.create_offer(&kept)?;
                ledger.note(&noted, now).map(Ok)
            });
            match created.await {
                Ok(Err(gone)) => return Err(gone.into()),
                Ok(Ok(())) => {
                    self.ward.publish(offered);
                    return Ok(offer_view(&offer));
                }
                Err(StoreError::SelectorTaken) if code.is_none() => {}
                Err(StoreError::SelectorTaken) => return Err(PeopleError::SelectorTaken),
                Err(StoreError::UnknownClient) => return Err(PeopleError::NoPatient(patient)),
                Err(StoreError::AlreadyPaired { since, last_seen }) => {
                    let last_seen = last_seen.map(rfc3339);
                    return Err(PeopleError::AlreadyPaired { patient, since: rfc3339(since), last_seen });
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(PeopleError::SelectorTaken)
    }

    /// Offers that wait for a client.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn offers(self) -> Result<Vec<OfferView>, PeopleError> {
        let now = self.ward.now().wall;
        let offers = self.ward.store.list(move |view| view.open_offers(now)).await?;
        Ok(offers.iter().map(offer_view).collect())
    }

    /// Closes an open offer; false if there is none.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn cancel_offer(self, selector: Selector, by: &Actor) -> Result<bool, PeopleError> {
        let (now, step) = (self.ward.now().wall, Step::Cancelled { by: by.clone() });
        let cancelled = self.ward.commit_if_changed(now, move |ledger| {
            let closed = ledger.cancel_offer(selector, now)?;
            Ok(closed.map(|(kind, patient)| JournalEvent::Pairing { step, kind, patient }))
        });
        Ok(cancelled.await?)
    }

    /// Takes back a client's right to log in: its session ends and the group key changes before anything else is sealed. It
    /// holds at once and is committed, or written later where the disk does not take it. A wearable is named by its name or the
    /// start of its UUID.
    ///
    /// # Errors
    /// [`PeopleError::NoSuchClient`], [`PeopleError::Ambiguous`], [`PeopleError::Store`]; [`PeopleError::NotRecorded`]: it holds.
    pub async fn revoke(self, kind: ClientKind, name: &str, by: &Actor) -> Result<ClientId, PeopleError> {
        self.revoke_client(self.find(kind, name).await?, false, by).await
    }

    /// As [`Self::revoke`], of one that is lost: if it turns up, what it has not sent goes into no record.
    ///
    /// # Errors
    /// [`PeopleError`] names the cause.
    pub async fn revoke_lost(
        self,
        kind: ClientKind,
        name: &str,
        by: &Actor,
    ) -> Result<ClientId, PeopleError> {
        self.revoke_client(self.find(kind, name).await?, true, by).await
    }

    pub(crate) async fn revoke_client(
        self,
        client: EnrolledClient,
        is_lost: bool,
        by: &Actor,
    ) -> Result<ClientId, PeopleError> {
        let EnrolledClient { id, patient, key_id: key, .. } = client;
        let now = self.ward.now();
        let revoked =
            Revoked { client: id.clone(), patient, key, by: Some(by.clone()), at: now.wall, is_lost };
        self.ward.state().revoke(&revoked, now);
        self.ward.publish(revoked.happening());
        self.ward.publish_alarms(self.ward.state());
        match tokio::time::timeout(DISK_LIMIT, self.write_revocation(revoked.clone())).await {
            Ok(Ok(())) => self.ward.state().sessions.revocation_is_written(&revoked),
            Ok(Err(error)) if !error.is_of_the_disk() => {
                self.ward.state().sessions.revocation_is_written(&revoked);
                return Err(error.into());
            }
            Ok(Err(_)) | Err(_) => return Err(PeopleError::NotRecorded(id)),
        }
        self.ward.provisioning().load_revoked(&id).await;
        Ok(id)
    }

    /// Revokes what the client was when somebody asked for it: it may be paired anew since.
    pub(crate) async fn write_revocation(self, revoked: Revoked) -> Result<(), StoreError> {
        let written = self.ward.store.write(move |ledger| {
            let Revoked { client, key, at, .. } = &revoked;
            if ledger.client(client)?.is_none_or(|now| now.key_id != *key || now.standing != Standing::Active)
            {
                return Ok(());
            }
            if revoked.is_lost {
                ledger.lose(client)?;
            }
            ledger.revoke(client, *at)?;
            ledger.note(&revoked.happening(), *at)
        });
        written.await
    }

    /// Whose a client is that somebody named.
    pub async fn owner_of(self, kind: ClientKind, name: &str) -> Option<PatientId> {
        Some(self.find(kind, name).await.ok()?.patient)
    }

    pub(crate) async fn find(self, kind: ClientKind, name: &str) -> Result<EnrolledClient, PeopleError> {
        // An id is found in any case.
        let typed = match kind {
            ClientKind::Patient => self.ward.admissions().named_at_once(name).await.ok(),
            ClientKind::Wearable => None,
        };
        let fits = |client: &EnrolledClient| match &client.id {
            ClientId::Patient(patient) => kind == ClientKind::Patient && Some(patient) == typed.as_ref(),
            ClientId::Wearable(device) => {
                let named =
                    client.name.as_ref().is_some_and(|given| given.as_str().eq_ignore_ascii_case(name));
                let by_uuid = name.len() >= 4 && device.to_string().starts_with(&name.to_ascii_lowercase());
                kind == ClientKind::Wearable && (named || by_uuid)
            }
        };
        // Nobody who revokes a stolen computer waits behind a list.
        let clients = self.ward.store.read(|view| view.clients()).await?;
        let mut found: Vec<EnrolledClient> =
            clients.into_iter().filter(|c| c.standing == Standing::Active && fits(c)).collect();
        // Names may differ by capitals alone, or look like the start of a UUID.
        let is_exact =
            |client: &EnrolledClient| client.name.as_ref().is_some_and(|given| given.as_str() == name);
        if found.iter().any(is_exact) {
            found.retain(is_exact);
        }
        match found.len() {
            0 => Err(PeopleError::NoSuchClient { kind, name: name.to_owned() }),
            1 => Ok(found.remove(0)),
            _ => {
                let found = found.iter().map(|client| client.id.to_string()).collect();
                Err(PeopleError::Ambiguous { name: name.to_owned(), found })
            }
        }
    }

    /// Before one is given to somebody: the disk may not know yet that it was taken from somebody else.
    pub(crate) async fn write_revocations(self) -> Result<(), StoreError> {
        let revocations = self.ward.state().sessions.revocations();
        for revoked in revocations {
            self.write_revocation(revoked).await?;
        }
        Ok(())
    }
}

fn offer_view(offer: &Offer) -> OfferView {
    OfferView {
        code: offer.code.to_string(),
        kind: offer.kind.to_string(),
        patient: offer.patient.to_string(),
        expires: rfc3339(offer.expires),
        tries_left: offer.tries_left,
    }
}
