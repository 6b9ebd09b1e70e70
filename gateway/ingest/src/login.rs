//! Executes the endpoint's login, resumption and pairing steps against the ward. Each step consumes the previous state,
//! and none touches the socket.

use std::{net::IpAddr, sync::Arc};

use crypto::identity::VerifyingKey;
use gateway_store::{clients::BindingState, offers::Offer};
use gateway_ward::{ClientSession, LoginConnection, LoginGrant};
use host::{entropy::system_rng, lock};
use protocol::{
    endpoint::gateway::{Next, Work},
    error::{Fault, Refusal},
    handshake::Established,
    id::ClientId,
    message::Instruction,
    opcode::Opcode,
    time::UnixMillis,
};

use crate::{connection::TaskOutcome, context::Context};

/// The reason for a refusal, with the client's identity if known.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) fault: Fault,
    pub(crate) client: Option<ClientId>,
}

impl From<Fault> for Refused {
    fn from(fault: Fault) -> Self {
        Self { fault, client: None }
    }
}

/// A newly authenticated client and the first messages to send to it.
pub(crate) struct SessionStart {
    pub(crate) admitted: ClientSession,
    pub(crate) welcome: LoginGrant,
    /// The response frame for the client's login.
    pub(crate) frame: Vec<u8>,
    pub(crate) instruction: Option<Instruction>,
    /// A notice to the client that its session is restricted, with the reason.
    pub(crate) notice: Option<Refusal>,
}

/// Executes one handshake step. `offer` is the pairing offer whose code the client is authenticating with.
pub(crate) async fn step(
    work: Work,
    context: Arc<Context>,
    source: IpAddr,
    arrival: LoginConnection,
    offer: Option<Offer>,
) -> Result<TaskOutcome, Refused> {
    let ward = &context.ward;
    if let Some(since) = ward.failover().replaced_since() {
        return Err(superseded_refusal(&work, since).into());
    }
    match work {
        Work::Login(login) if !context.allows_suite(login.suite()) => Err(Fault::DeniedNotPostQuantum.into()),
        Work::Login(login) => {
            if lock(&context.replays).contains(&login.fingerprint()) {
                return Err(Fault::DeniedReplay.into());
            }
            let asked_for = ward.keyring().served_logins().find(|keys| login.is_for(&keys.key)).cloned();
            let (keys, ward) = (asked_for.ok_or(Fault::DeniedOtherGateway)?, Arc::clone(ward));
            let number = keys.n;
            let answer = move || login.answer(&keys.key, ward.now(), &mut system_rng());
            let answered = context.limits.full_login(answer).await;
            let (state, frame) = answered.ok_or(Fault::DeniedBusy)??;
            Ok(TaskOutcome::Answered(number, Next::Proof(state), frame))
        }
        Work::Proof(proof) => {
            let fingerprint = proof.fingerprint();
            let enrolled = ward.sessions().enrolled(proof.client(), proof.key()).await?;
            let is_new = enrolled.as_ref().is_some_and(|enrolled| enrolled.standing == BindingState::Pending);
            let (now, keys) = (ward.now(), Arc::clone(ward));
            let verify = move || {
                let pinned = match enrolled.map(|enrolled| enrolled.pinned()) {
                    Some(pinned) => Some(pinned.map_err(|_| Fault::LocalStorage)?),
                    None => {
                        // Parse a dummy Ed25519 key, so that response time does not reveal whether the client is
                        // enrolled.
                        VerifyingKey::from_bytes(&keys.identity().alerts.verifying_key().to_bytes())
                            .map_err(|_| Fault::DeniedKey)?;
                        None
                    }
                };
                proof.verify(pinned.as_ref(), now)
            };
            let verified = context.limits.full_login(verify).await;
            let (established, frame) = verified.ok_or(Fault::DeniedBusy)??;
            if !lock(&context.replays).insert(fingerprint, now.mono) {
                return Err(Fault::DeniedReplay.into());
            }
            if !is_new {
                ward.sessions().refuse_clone(&established.client, arrival.connected).await?;
            }
            Ok(admit(&context, established, LoginConnection { is_first: is_new, ..arrival }, frame).await?)
        }
        Work::Resume(resumption) => {
            let token = resumption.token_hash();
            let record = ward.sessions().token(token).await?;
            let verified = resumption.verify(record)?;
            let client = Some(verified.client().clone());
            let resumed = async {
                // Reject only the token. The client falls back to a full login, which reports the real reason.
                if !context.allows_suite(verified.suite()) {
                    return Err(Fault::DeniedToken);
                }
                let (established, frame) = verified.answer(ward.now(), &mut system_rng())?;
                admit(&context, established, LoginConnection { token: Some(token), ..arrival }, frame).await
            };
            resumed.await.map_err(|fault| Refused { fault, client })
        }
        Work::Pair(pairing) => {
            context.limits.code(source).await;
            if arrival.is_phone {
                ward.sessions().require_patient_offer(pairing.selector()).await?;
            }
            let offer = ward.sessions().spend_guess(pairing.selector()).await?;
            if offer.kind != pairing.kind() {
                return Err(Fault::DeniedCodeForAnother.into());
            }
            let (state, frame) = pairing.answer(&offer.code.password, offer.tries_left, &mut system_rng())?;
            Ok(TaskOutcome::Offered(offer, Next::Enrol(state), frame))
        }
        Work::Enrol(enrolment) => {
            let offer = offer.ok_or(Fault::DeniedCodeUnknown)?;
            let (client, keys) = ward.sessions().enrol(&enrolment, &offer, &arrival).await?;
            let frame = enrolment.grant(client, &keys, offer.network, &mut system_rng())?;
            Ok(TaskOutcome::Step(Next::Login, frame))
        }
    }
}

/// Chooses the refusal that a superseded primary sends. Older clients that would not understand it get "busy", so they
/// retry and find the current primary.
fn superseded_refusal(work: &Work, since: UnixMillis) -> Fault {
    match work {
        Work::Login(login) if login.abilities().takes(Opcode::Life) => Fault::DeniedOldCopy { since },
        // Force a full login, which reveals which messages the client supports.
        Work::Resume(_) => Fault::DeniedToken,
        _ => Fault::DeniedBusy,
    }
}

async fn admit(
    context: &Context,
    established: Established,
    arrival: LoginConnection,
    frame: Vec<u8>,
) -> Result<TaskOutcome, Fault> {
    let notice = context.ward.sessions().check_clock_of(&established, context.clock_tolerance)?;
    let (client, shown) = (established.client.clone(), arrival.certificate.as_deref().cloned());
    let is_provisioned =
        context.ward.provisioning().require_certificate(&client, established.key, shown.as_ref()).await?;
    let (admitted, welcome) = context.ward.sessions().admit(established, arrival).await?;
    if is_provisioned {
        // Check the certificate in the background so that the login does not wait for the disk.
        let ward = Arc::clone(&context.ward);
        tokio::spawn(async move {
            if let Err(error) = ward.provisioning().check_certificate(&client, shown).await {
                tracing::warn!(%client, %error, "cannot renew the client's certificate");
            }
        });
    }
    let instruction = match &admitted.client {
        ClientId::Wearable(device) => context.ward.devices().initial_settings(*device).await?,
        ClientId::Patient(_) => None,
    };
    Ok(TaskOutcome::Admitted(Box::new(SessionStart { admitted, welcome, frame, instruction, notice })))
}
