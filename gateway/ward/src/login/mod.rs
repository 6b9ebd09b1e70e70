//! Client login. The handshake verifies the client's identity; this module makes the store
//! and session changes that must precede the reply.

mod disconnection;
mod enrolment;

use std::{sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_model::journal::{Client, JournalEvent, Step};
use gateway_store::{
    StoreError, WriteTx,
    clients::{BindingState, EnrolledClient},
    keys::Pins,
    phones::Notifications,
    tokens::TokenRecord,
    wearers::Wearers,
};
use host::entropy::random_bytes;
use protocol::{
    alert::Priority,
    cadence::{Cadence, Settings},
    credential::GatewayIdentity,
    error::Fault,
    handshake::{
        Established,
        resume::{ResumeRecord, TOKEN_LIFETIME, token_hash},
    },
    id::{ClientId, KeyId, PatientId, SessionId},
    opcode::Opcode,
    session::Session,
    time::{Monotonic, UnixMillis},
};
use provision::certificate::Certificate;
use tokio::{
    sync::{SetOnce, mpsc},
    time::timeout,
};

pub(crate) use self::disconnection::SessionGuard;
use crate::{
    provisioning,
    services::SessionService,
    state::{
        phones::Phone,
        sessions::roster::{CloseReason, OUTBOUND_CAPACITY, Outbound, SessionHandle},
    },
};

/// Maximum time that a login waits for its commit. The client times out after 10 s.
const LOGIN_COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of unread alerts considered for resending after a full login. The limit leaves room in the client's
/// queue for the alerts that it missed.
const MAX_RESENT_ALERTS: u32 = 16;

/// Details of the connection on which a client logs in.
#[derive(Debug, Clone)]
pub struct LoginConnection {
    pub source: String,
    /// Whether TLS negotiated a post-quantum key exchange.
    pub post_quantum: bool,
    /// When the connection was accepted.
    pub connected: Monotonic,
    /// The hash of the resumption token, if the client is resuming a session.
    pub token: Option<[u8; 32]>,
    /// Whether this is the client's first login after pairing.
    pub is_first: bool,
    /// Whether the connection came through the patient portal. A pairing is valid only on its own kind of connection.
    pub is_phone: bool,
    /// The client certificate presented in the TLS handshake.
    pub certificate: Option<Box<Certificate>>,
    /// The number of the gateway login key that the client requested. `None` for a resumed session.
    pub login_key: Option<u64>,
    /// The number of the TLS certificate served to the client, and whether the client requested it by name (SNI).
    pub tls_key: Option<(u64, bool)>,
}

impl LoginConnection {
    /// Whether a login with `key` on this connection matches the pairing.
    fn is_of(&self, client: &EnrolledClient, key: KeyId) -> bool {
        client.key_id == key && client.is_phone == self.is_phone
    }

    /// Returns the gateway keys that the client has pinned, using `before` for any that this login does not reveal.
    fn pins(&self, before: Pins, takes_keys: bool) -> Pins {
        Pins {
            login: self.login_key.unwrap_or(before.login),
            tls: self.tls_key.map_or(before.tls, |(n, _)| n),
            takes_keys: takes_keys && self.tls_key.is_none_or(|(_, by_name)| by_name),
        }
    }
}

/// The state that a logged-in client's connection needs. Dropping it removes the session from the roster.
#[derive(Debug)]
pub struct ClientSession {
    pub client: ClientId,
    pub receipt_key: Option<VerifyingKey>,
    /// The gateway keys that this client has pinned.
    pub gateway: Arc<GatewayIdentity>,
    pub patient: PatientId,
    /// When the client was first paired for this patient.
    pub paired: UnixMillis,
    pub session_id: SessionId,
    pub queue: mpsc::Receiver<Box<Outbound>>,
    pub end: Arc<SetOnce<CloseReason>>,
    _seat: SessionGuard,
}

/// The session and resumption token issued to a client at login.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct LoginGrant {
    pub session: Session,
    pub token: [u8; 16],
    pub token_expires: UnixMillis,
}

impl SessionService<'_> {
    /// Returns the pairing to check a login against: the pending one if its key matches, otherwise the active one.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn enrolled(self, id: &ClientId, key: KeyId) -> Result<Option<EnrolledClient>, Fault> {
        let id = id.clone();
        let read = self.ward.store.read(move |view| {
            let pending = view.pending_client(&id)?.filter(|client| client.key_id == key);
            Ok(match pending {
                Some(pending) => Some(pending),
                None => view.client(&id)?.filter(|client| !client.only_sends()),
            })
        });
        read.await.map_err(Fault::from)
    }

    /// Looks up a valid session resumption token by its hash.
    ///
    /// # Errors
    /// [`Fault::LocalStorage`].
    pub async fn token(self, hash: [u8; 32]) -> Result<Option<ResumeRecord>, Fault> {
        let now = self.ward.now().wall;
        let record = self.ward.store.read(move |view| view.token(&hash, now)).await?;
        let record = record.filter(|token| !self.ward.state().sessions.rejects_token(&token.client));
        Ok(record.map(|token| ResumeRecord {
            client: token.client,
            suite: token.suite,
            key_id: token.key_id,
            key: token.psk,
            abilities: token.abilities,
        }))
    }

    /// Opens a session for a verified client. Call this before replying to the login.
    ///
    /// One transaction consumes the resumption token, confirms a first login and stores the next token. The client then
    /// joins the roster, and the alerts that it missed are queued.
    ///
    /// A slow or failing disk does not lock out paired clients: a full login still succeeds, but its new token is
    /// invalid. A resumption falls back to a full login, and a first login waits for the disk.
    ///
    /// # Errors
    /// [`Fault::DeniedToken`] if a resuming client's token was already used, was revoked or could not be marked as
    /// used; [`Fault::DeniedUnknown`] for a full login by a revoked client; [`Fault::DeniedOvertaken`],
    /// [`Fault::LocalStorage`].
    pub async fn admit(
        self,
        established: Established,
        arrival: LoginConnection,
    ) -> Result<(ClientSession, LoginGrant), Fault> {
        let Established { client, session, suite, wrap, resume, key, resumed, .. } = established;
        let abilities = session.peer().clone();
        // Patient sessions get post-quantum protection from TLS, and wearable sessions from their own key exchange.
        let post_quantum = arrival.post_quantum || suite.is_post_quantum();
        if self.ward.state().sessions.is_revoked(&client, key) {
            return Err(Fault::DeniedUnknown);
        }
        let now = self.ward.now();
        let token = random_bytes();
        let token_expires = now.wall + TOKEN_LIFETIME;
        let record = TokenRecord {
            client: client.clone(),
            suite,
            key_id: key,
            psk: resume,
            expires: token_expires,
            abilities,
        };
        let came = {
            let (id, session, source) = (client.clone(), session.id(), arrival.source.clone());
            move |patient| JournalEvent::Session {
                client: Client { id: id.clone(), patient },
                session,
                resumed,
                post_quantum,
                source: source.clone(),
            }
        };
        let (enrolled, first_login) =
            self.save_login(record, token, &arrival, now.wall, came.clone()).await?;
        let receipt_key = enrolled.receipt_key()?;
        let pins = arrival.pins(enrolled.pins, session.peer().takes(Opcode::Keys));
        let trusts = self.ward.keyring().trusted(pins);
        let gateway = Arc::clone(&trusts.identity);
        let phone = Phone::of(&enrolled, Notifications::default());
        let paired = enrolled.paired_at;
        let name = enrolled.name.as_ref().map(ToString::to_string);
        let patient = enrolled.patient;
        let wearers = match client {
            ClientId::Wearable(device) => {
                self.ward.store.read(move |view| view.wearers_of(device)).await.unwrap_or_default()
            }
            ClientId::Patient(_) => Wearers::default(),
        };
        let worn = wearers.since();

        let (queue, inbox) = mpsc::channel(OUTBOUND_CAPACITY);
        let end = Arc::new(SetOnce::new());
        let handle = SessionHandle {
            patient: patient.clone(),
            session: session.id(),
            since: now.wall,
            source: arrival.source,
            order: (paired, arrival.connected),
            post_quantum,
            takes_probes: session.peer().takes(Opcode::Probe),
            asked: None,
            trusts: Some(trusts),
            has_next_keys: false,
            queue,
            end: Arc::clone(&end),
        };
        let session_id = session.id();
        let seat = {
            let mut state = self.ward.state();
            if state.sessions.is_stopping() || state.sessions.incarnations().replaced_since().is_some() {
                return Err(Fault::DeniedBusy);
            }
            if let ClientId::Patient(patient) = &client {
                state.directory.set_paired(patient, true);
            }
            if first_login {
                // The replaced computer may have been stolen, so expel it before the new one joins.
                state.expel(&client);
            }
            state.sessions.open(&client, key, handle, Some(wrap), now.mono)?;
            if let Some(mut phone) = phone.filter(|_| !state.sessions.is_revoked(&client, key)) {
                phone.pins = pins;
                state.phones.pair(&patient, phone);
            }
            state.refusals.clear_unpaired(&client);
            state.sessions.link_mut(&client).takes_orders = session.peer().takes(Opcode::Provision);
            state.sessions.link_mut(&client).converses = session.peer().takes(Opcode::Consult);
            if let ClientId::Wearable(device) = client {
                let takes_clock = session.peer().takes(Opcode::Clock);
                state.devices.entry(device, now.mono).start_session(takes_clock, wearers, now.mono);
            }
            SessionGuard::new(self.ward, client.clone(), patient.clone(), session_id)
        };
        self.refuse_if_ended_meanwhile(&client, key).await?;
        if first_login {
            self.ward.provisioning().load_revoked(&client).await;
            // Pairing also admits the patient in the store, so reload the patient's record.
            self.ward.admissions().refresh(&patient).await.map_err(|_| Fault::LocalStorage)?;
            if let ClientId::Wearable(device) = client {
                self.ward.with_alarms(|state, now| {
                    // Staff may have revoked the device during the reload.
                    if state.sessions.get(&client).is_some_and(|session| session.patient == patient) {
                        state.assign_source(&patient, device, name, now);
                    }
                });
            }
        }
        self.ward.publish(came(patient.clone()));
        if let ClientId::Patient(patient) = &client {
            if !resumed {
                self.send_unread(patient).await;
            }
            self.ward.broadcasts().catch_up(patient).await?;
            self.ward.messaging().send_notice(patient).await;
            let state = self.ward.state();
            state.send_names(patient);
            state.send_help_state(patient);
        }
        let admitted = ClientSession {
            client,
            receipt_key,
            gateway,
            patient,
            paired: worn.unwrap_or(paired),
            session_id,
            queue: inbox,
            end,
            _seat: seat,
        };
        Ok((admitted, LoginGrant { session, token, token_expires }))
    }

    /// Resends unread emergency alerts after a full login. The computer may be new or restored from a backup, and so
    /// lack an alert that was delivered earlier. A client that still has the alert ignores the duplicate.
    async fn send_unread(self, patient: &PatientId) {
        let (id, now) = (patient.clone(), self.ward.now().wall);
        // If this read fails, the alert's report still lists the patient as not having read it.
        let unread = self
            .ward
            .store
            .read(move |view| view.unread(&id, now, MAX_RESENT_ALERTS))
            .await
            .unwrap_or_default();
        let state = self.ward.state();
        for alert in unread.into_iter().filter(|alert| alert.priority() == Priority::High) {
            if !state.broadcasts.pending().is_cancelled(alert.id()) {
                state.sessions.roster().direct_if_room(patient, &Arc::new(alert));
            }
        }
    }

    /// Rejects a client that was revoked or replaced between its login's commit and its entry into the roster. The
    /// revocation found no session to end, and no queued message has been sent yet.
    pub(crate) async fn refuse_if_ended_meanwhile(self, client: &ClientId, key: KeyId) -> Result<(), Fault> {
        let id = client.clone();
        // Check pending revocations before the store; in the other order, one committed in between would be missed.
        let is_revoked = self.ward.state().sessions.is_revoked(client, key);
        let stored = self.ward.store.read(move |view| view.client(&id)).await?;
        let is_paired = !is_revoked && stored.is_some_and(|stored| stored.key_id == key);
        if is_paired { Ok(()) } else { Err(Fault::DeniedUnknown) }
    }

    /// Stores a login, tolerating a slow or failing disk where possible. Returns the client and whether this is its
    /// first login.
    async fn save_login(
        self,
        record: TokenRecord,
        token: [u8; 16],
        arrival: &LoginConnection,
        now: UnixMillis,
        came: impl Fn(PatientId) -> JournalEvent + Clone + Send + 'static,
    ) -> Result<(EnrolledClient, bool), Fault> {
        let (client, key, resumes) = (record.client.clone(), record.key_id, arrival.token.is_some());
        let commit = self.commit_login(record, token, arrival.clone(), now, came.clone());
        let committed =
            if arrival.is_first { Ok(commit.await) } else { timeout(LOGIN_COMMIT_TIMEOUT, commit).await };
        match committed {
            Ok(Ok((enrolled, paired))) => {
                self.ward.state().sessions.reject_token(&client, false);
                let first_login = !paired.is_empty();
                paired.into_iter().for_each(|paired| self.ward.publish(paired));
                return Ok((enrolled, first_login));
            }
            Ok(Err(error)) if !error.is_of_the_disk() => return Err(error.into()),
            _ => {}
        }
        self.ward.state().sessions.reject_token(&client, true);
        if resumes {
            return Err(Fault::DeniedToken);
        }
        let known = self.enrolled(&client, key).await?.filter(|known| arrival.is_of(known, key));
        let known = known.ok_or(Fault::DeniedUnknown)?;
        if known.standing != BindingState::Active {
            return Err(Fault::LocalStorage);
        }
        self.ward.queue_event(came(known.patient.clone()));
        Ok((known, false))
    }

    /// Stores all of a login's changes in one transaction. A first login also confirms the pairing.
    async fn commit_login(
        self,
        record: TokenRecord,
        token: [u8; 16],
        arrival: LoginConnection,
        now: UnixMillis,
        came: impl Fn(PatientId) -> JournalEvent + Send + 'static,
    ) -> Result<(EnrolledClient, Vec<JournalEvent>), StoreError> {
        let newest = self.ward.keyring().newest.n;
        let committed = self.ward.store.write_if_awaited(move |ledger| {
            let (id, key, resumed_with) = (&record.client, record.key_id, arrival.token);
            resumed_with.map_or(Ok(()), |hash| ledger.consume_token(&hash, now))?;
            let first_login = resumed_with.is_none()
                && ledger.pending_client(id)?.is_some_and(|pending| pending.key_id == key);
            let mut paired = Vec::new();
            if first_login {
                let wearer = || ledger.client(id).map(|client| client.map(|client| client.patient));
                let before = wearer()?;
                ledger.confirm_enrolment(id, key, now)?;
                paired = provisioning::complete(ledger, id)?;
                let is_reprovisioned = !paired.is_empty() && wearer()? == before;
                if !is_reprovisioned {
                    reset_intervals(ledger, id, now)?;
                }
            }
            // The client may have been replaced or revoked while its login was being verified.
            let enrolled = ledger.client(id)?.filter(|client| arrival.is_of(client, key));
            let enrolled = enrolled.ok_or(StoreError::UnknownClient)?;
            let pins = arrival.pins(enrolled.pins, record.abilities.takes(Opcode::Keys));
            // Force a full login: only that reveals whether the client has switched to the newer gateway keys.
            if resumed_with.is_some() && pins.takes_keys && pins.login != newest {
                return Err(StoreError::TokenSpent);
            }
            if pins != enrolled.pins {
                ledger.pin(id, key, pins)?;
            }
            ledger.seen(id, Some(record.suite), now)?;
            // Allow one token per client, so that a RESUME delayed by an attacker cannot displace a newer session.
            ledger.delete_tokens(id)?;
            ledger.save_token(&token_hash(&token), &record, now)?;
            if first_login {
                paired.push(JournalEvent::Pairing {
                    step: Step::Enrolled { client: Some(id.clone()), key: Some(key), source: arrival.source },
                    kind: id.kind(),
                    patient: enrolled.patient.clone(),
                });
            }
            ledger.append_events(&paired, now)?;
            ledger.note(&came(enrolled.patient.clone()), now)?;
            Ok((enrolled, paired))
        });
        committed.await
    }
}

/// Resets a newly paired wearable's sampling and upload intervals to those of the wearable that it replaces, or to the
/// default. Intervals chosen for a previous patient, here or at another gateway, must not carry over. The device
/// receives the stored intervals after each login.
fn reset_intervals(ledger: &WriteTx<'_>, client: &ClientId, now: UnixMillis) -> Result<(), StoreError> {
    let ClientId::Wearable(device) = client else { return Ok(()) };
    let before = ledger.settings(*device)?.unwrap_or(Settings::LIVE);
    let settings = ledger.settings_of_replaced(*device)?.unwrap_or(Settings::LIVE);
    ledger.set(*device, settings)?;
    if before == Settings::LIVE && settings == Settings::LIVE {
        return Ok(());
    }
    let Cadence { sample_ms, upload_ms } = settings.cadence();
    ledger.note(&JournalEvent::Settings { device: *device, sample_ms, upload_ms, by: None }, now)
}
