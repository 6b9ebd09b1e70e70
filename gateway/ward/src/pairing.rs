//! Pairing codes and client revocation. Each change is logged in the journal with the user who requested it.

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
    clients::{BindingState, EnrolledClient},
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

use crate::{journal::DISK_TIMEOUT, people::StayError, services::PairingService, state::sessions::Revoked};

/// Default lifetime of a pairing code.
pub const OFFER_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// Maximum lifetime of a pairing code, for printed invitations. A longer lifetime allows no additional attempts.
pub const MAX_OFFER_LIFETIME: Duration = Duration::from_secs(7 * 86_400);
/// Maximum number of samples per read. Earlier CLI releases request all their samples at once instead of paging.
pub(crate) const AT_ONCE: u32 = 5_000;
/// Number of attempts allowed per pairing code.
pub const PAIRING_TRIES: u8 = 3;

/// A request for a pairing code.
#[derive(Debug, Clone)]
pub struct Invitation {
    /// Whether to pair a patient client or a wearable.
    pub kind: ClientKind,
    /// The patient to pair the client with.
    pub patient: PatientId,
    /// Whether the new client replaces the patient's current computer.
    pub replaces: bool,
    /// The code displayed by the device, or `None` to have the gateway generate one.
    pub code: Option<PairingCode>,
    /// The Wi-Fi credentials to send to a wearable during pairing.
    pub network: Option<NetworkCredentials>,
    /// The user or program that requested the pairing.
    pub by: Actor,
    /// How long the pairing code is valid.
    pub lifetime: Duration,
}

/// An error from an operation on a patient, their record or their devices.
#[derive(Debug, Error)]
pub enum PeopleError {
    /// The patient has a computer, and the invitation does not replace it.
    #[error(
        "{patient} is paired with another computer (since {since}, {}). If it was replaced or lost, use: gateway pair --patient {patient} --replace",
        .last_seen.as_ref().map_or_else(|| "never seen".into(), |seen| format!("last seen {seen}"))
    )]
    AlreadyPaired {
        /// The patient who already has a computer.
        patient: PatientId,
        /// When the existing computer was paired, in RFC 3339 format.
        since: String,
        /// When the existing computer was last connected, in RFC 3339 format.
        last_seen: Option<String>,
    },
    /// The device's pairing code has the same prefix as another open code.
    #[error(
        "another open pairing code starts with the same three characters; generate a new code on the device"
    )]
    SelectorTaken,
    /// There is no such patient.
    #[error(
        "there is no patient {0}; `gateway patient list` lists them. To admit a patient: gateway patient add \"NAME\""
    )]
    NoPatient(PatientId),
    /// The text is not a valid patient id.
    #[error("{0:?} is not a valid patient id, such as P001; `gateway patient list` shows each patient's id")]
    Id(String),
    /// The id matches several patients whose ids differ only in case, which an earlier version allowed.
    #[error("the patient id {typed} is ambiguous: it may be {}; type the id with its exact capitalisation", .found.join(" or "))]
    Capitals {
        /// The id that the user entered.
        typed: String,
        /// The matching patient ids.
        found: Vec<String>,
    },
    /// The admission, standby or discharge is invalid.
    #[error(transparent)]
    Stay(#[from] StayError),
    /// The observation is invalid, or no score is available.
    #[error(transparent)]
    Observation(#[from] BadObservation),
    /// No paired client has this name.
    #[error("no {kind} called {name} is paired; `gateway {kind}s` lists them")]
    NoSuchClient {
        /// `patient` or `wearable`.
        kind: ClientKind,
        /// The requested client name.
        name: String,
    },
    /// The device only sends data and cannot receive commands.
    #[error("{0} only sends data and cannot receive commands; see: gateway keys list")]
    OnlySends(String),
    /// The device is already assigned to a patient.
    #[error("{0} is assigned to {1}. Unassign it first: gateway revoke --wearable {0}")]
    Worn(WearableName, PatientId),
    /// The name matches more than one wearable.
    #[error("{name} matches more than one wearable; give more of its UUID: {}", .found.join(", "))]
    Ambiguous {
        /// The requested name or UUID prefix.
        name: String,
        /// The UUIDs of the matching wearables.
        found: Vec<String>,
    },
    /// The request exceeds the maximum number of samples per read.
    #[error(
        "at most {AT_ONCE} samples can be read per request; this version's `gateway vitals` reads any number in pages"
    )]
    TooMany,
    /// The requested trend is too long or has too many points.
    #[error(
        "a trend must have at most {} points and cover at most 400 days, or 31 days with steps under 10 minutes",
        crate::trend::MAX_POINTS
    )]
    Trend,
    /// The trend is still being computed.
    #[error(
        "the trend is still being computed, which takes a few minutes; choose a shorter period or try again later"
    )]
    NotDrawn,
    /// The period for previewing alarm limits is too long.
    #[error("limits can be previewed over at most 31 days, for example --since 31d")]
    Rehearsal,
    /// The revocation is in effect but has not been stored yet.
    #[error(
        "{0} is revoked and disconnected, but this is not recorded yet because the gateway cannot write to its disk. It will be recorded when the disk recovers"
    )]
    NotRecorded(ClientId),
    /// The store failed.
    #[error("not done")]
    Store(#[from] StoreError),
}

impl PeopleError {
    /// The machine-readable error code.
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
            | Self::Stay(
                StayError::Unfit(_) | StayError::Standby | StayError::Nameless | StayError::Entry(_),
            ) => ErrorCode::Usage,
            Self::Stay(StayError::Here { .. } | StayError::SomebodyElse { .. }) => ErrorCode::IdTaken,
            Self::Stay(StayError::OtherIdentifier { .. } | StayError::NumberTaken { .. }) => {
                ErrorCode::OtherPerson
            }
            Self::Stay(StayError::Stale(_)) => ErrorCode::Stale,
            Self::Stay(StayError::Gone { .. }) => ErrorCode::Discharged,
            Self::Ambiguous { .. } | Self::Capitals { .. } => ErrorCode::Ambiguous,
            Self::TooMany => ErrorCode::TooMany,
            Self::NotRecorded(_) => ErrorCode::NotRecorded,
            Self::Store(StoreError::Erased(_)) => ErrorCode::Erased,
            Self::Store(_) => ErrorCode::Storage,
        }
    }

    /// Converts a store error, mapping an unknown client to an unknown patient.
    pub(crate) fn of_patient(error: StoreError, patient: &PatientId) -> Self {
        match error {
            StoreError::UnknownClient => Self::NoPatient(patient.clone()),
            error => error.into(),
        }
    }
}

impl PairingService<'_> {
    /// Creates a pairing offer and returns its code.
    ///
    /// # Errors
    /// Returns [`PeopleError`] if no offer was created.
    pub async fn invite(self, invitation: Invitation) -> Result<OfferView, PeopleError> {
        let Invitation { kind, patient, replaces, code, network, lifetime, by } = invitation;
        // Reload the keys, so that the new client is not given an old key that only a just-revoked client needed.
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
                    // A named patient must be readmitted first. Unnamed records from earlier versions are still
                    // readmitted by pairing.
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

    /// Lists the open pairing offers.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    pub async fn offers(self) -> Result<Vec<OfferView>, PeopleError> {
        let now = self.ward.now().wall;
        let offers = self.ward.store.list(move |view| view.open_offers(now)).await?;
        Ok(offers.iter().map(offer_view).collect())
    }

    /// Cancels an open pairing offer. Returns `false` if there is none.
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

    /// Revokes a client immediately: its session ends, and the group key changes before the next broadcast. A failed
    /// write is retried later. A wearable is identified by its name or UUID prefix.
    ///
    /// # Errors
    /// [`PeopleError::NoSuchClient`], [`PeopleError::Ambiguous`], [`PeopleError::Store`]. [`PeopleError::NotRecorded`]
    /// means that the revocation is in effect but not stored yet.
    pub async fn revoke(self, kind: ClientKind, name: &str, by: &Actor) -> Result<ClientId, PeopleError> {
        self.revoke_client(self.find(kind, name).await?, false, by).await
    }

    /// Like [`Self::revoke`], for a lost device. If the device is found, its unsent samples are not added to any
    /// patient's record. The loss of a wearable can also be reported after it was revoked.
    ///
    /// # Errors
    /// See [`PeopleError`] for the possible causes.
    pub async fn revoke_lost(
        self,
        kind: ClientKind,
        name: &str,
        by: &Actor,
    ) -> Result<ClientId, PeopleError> {
        let client = self.find_active_or_revoked(kind, name).await?;
        let is_pending =
            self.ward.state().sessions.revocations().iter().any(|revoked| revoked.key == client.key_id);
        if client.standing == BindingState::Active && !is_pending {
            return self.revoke_client(client, true, by).await;
        }
        self.write_revocations().await?;
        let step = Step::Revoked { client: Some(client.id.clone()), by: Some(by.clone()), lost: true };
        let (event, id) = (JournalEvent::Pairing { step, kind, patient: client.patient }, client.id.clone());
        let reported = self.ward.commit(event, self.ward.now().wall, move |ledger| {
            // The device may have been paired again since the lookup.
            if ledger.client(&id)?.is_some() { Err(StoreError::UnknownClient) } else { ledger.lose(&id) }
        });
        reported.await?;
        Ok(client.id)
    }

    pub(crate) async fn revoke_client(
        self,
        client: EnrolledClient,
        is_lost: bool,
        by: &Actor,
    ) -> Result<ClientId, PeopleError> {
        self.revoke_client_after(client, is_lost, by, |_| ()).await
    }

    /// Revokes a client directly after `prepare`, so that no sample arrives in between.
    pub(crate) async fn revoke_client_after(
        self,
        client: EnrolledClient,
        is_lost: bool,
        by: &Actor,
        prepare: impl FnOnce(&mut crate::state::State),
    ) -> Result<ClientId, PeopleError> {
        let EnrolledClient { id, patient, key_id: key, .. } = client;
        let now = self.ward.now();
        let revoked =
            Revoked { client: id.clone(), patient, key, by: Some(by.clone()), at: now.wall, is_lost };
        {
            let mut state = self.ward.state();
            prepare(&mut state);
            state.revoke(&revoked, now);
        }
        self.ward.publish(revoked.journal_event());
        self.ward.publish_alarms(self.ward.state());
        match tokio::time::timeout(DISK_TIMEOUT, self.write_revocation(revoked.clone())).await {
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

    /// Stores a revocation, unless the client has since been revoked or paired again with another key.
    pub(crate) async fn write_revocation(self, revoked: Revoked) -> Result<(), StoreError> {
        let written = self.ward.store.write(move |ledger| {
            let Revoked { client, key, at, .. } = &revoked;
            if ledger
                .client(client)?
                .is_none_or(|now| now.key_id != *key || now.standing != BindingState::Active)
            {
                return Ok(());
            }
            if revoked.is_lost {
                ledger.lose(client)?;
            }
            ledger.revoke(client, *at)?;
            ledger.note(&revoked.journal_event(), *at)
        });
        written.await
    }

    /// Returns the patient to whom the named client is or was last paired.
    pub async fn owner_of(self, kind: ClientKind, name: &str) -> Option<PatientId> {
        Some(self.find_active_or_revoked(kind, name).await.ok()?.patient)
    }

    pub(crate) async fn find(self, kind: ClientKind, name: &str) -> Result<EnrolledClient, PeopleError> {
        self.find_in(|state| matches!(state, BindingState::Active), kind, name).await
    }

    pub(crate) async fn find_active_or_revoked(
        self,
        kind: ClientKind,
        name: &str,
    ) -> Result<EnrolledClient, PeopleError> {
        match self.find(kind, name).await {
            Err(PeopleError::NoSuchClient { .. }) if kind == ClientKind::Wearable => {
                self.find_in(|state| matches!(state, BindingState::Revoked(_)), kind, name).await
            }
            found => found,
        }
    }

    async fn find_in(
        self,
        is_wanted: fn(&BindingState) -> bool,
        kind: ClientKind,
        name: &str,
    ) -> Result<EnrolledClient, PeopleError> {
        // Patient ids match case-insensitively.
        let typed = match kind {
            ClientKind::Patient => self.ward.admissions().resolve_id_urgently(name).await.ok(),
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
        // Use `read` instead of `list`, so that revoking a stolen computer does not wait behind a long query.
        let clients = self.ward.store.read(|view| view.clients()).await?;
        let mut found: Vec<EnrolledClient> =
            clients.into_iter().filter(|c| is_wanted(&c.standing) && fits(c)).collect();
        // Prefer an exact match, because names may differ only in case or look like a UUID prefix.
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

    /// Stores pending revocations. Call this before assigning a device, or the store may still show its previous
    /// patient.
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
