//! The gateway's end of a call, in steps that each consume the last. Between them the gateway decides and writes down.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use crypto::identity::{Signature, VerifyingKey};
use host::{entropy::system_rng, nearby};
use protocol::{
    VERSION,
    credential::LoginVerifyingKey,
    error::Refusal,
    frame::{self, HEADER_LEN},
    id::ClientId,
    opcode::Opcode,
    pairing::{
        code::PairingCode,
        responder::{Enrolment, Pairing},
    },
    time::UnixMillis,
};
use tokio::{net::TcpStream, time::timeout};

use crate::{
    certificate::requested_key,
    configuration::SignedConfiguration,
    failure::Failure,
    message::{Call, Identity, PROOF, Report, Request, Verdict, decode, encode},
    token::Claims,
    wire::{SealedWire, Wire, lost},
};

/// Longest wait for a device of the same network to pick up.
const DIAL_LIMIT: Duration = Duration::from_secs(3);
/// Longest that a device takes for all its attempts to log in.
pub const TEST_LIMIT: Duration = Duration::from_secs(45);

/// What a technician read off a device.
#[derive(Debug, Clone)]
pub struct Shown {
    /// The code.
    pub code: PairingCode,
    /// What its token says, if it was scanned: then only that key is taken.
    pub claims: Option<Claims>,
    /// Whether it was scanned just now, so that the device must still show that QR code.
    pub is_fresh: bool,
}

/// A device that knew the code and holds the keys that it brings.
#[derive(Debug)]
pub struct Applicant {
    /// Its pairing.
    pub enrolment: Enrolment,
    /// What it says of itself.
    pub identity: Identity,
    /// The key to certify: a wearable's login key, a computer's key for TLS.
    pub key: VerifyingKey,
    /// How long it has shown the code.
    pub age: Duration,
    /// Its configuration must be later than this.
    pub latest: UnixMillis,
    /// This machine's address in the device's network.
    pub own_address: IpAddr,
    wire: SealedWire,
}

/// Calls a device, and runs the pairing up to the grant.
///
/// # Errors
/// [`Failure`]; one that the device says before the code is proved is anybody's word.
pub async fn call(address: SocketAddr, shown: &Shown) -> Result<Applicant, Failure> {
    if !nearby::can_be_dialled(address.ip()) {
        return Err(Failure::Network);
    }
    let stream = timeout(DIAL_LIMIT, TcpStream::connect(address)).await.map_err(lost)?.map_err(lost)?;
    let own_address = stream.local_addr().map_err(lost)?.ip();
    let mut wire = Wire::new(stream);
    let scanned = shown.claims.as_ref().filter(|_| shown.is_fresh).map(|claims| claims.random);
    let call = Call { version: VERSION, selector: *shown.code.selector.as_bytes(), scanned };
    wire.send(&frame::encode(Opcode::Provision, &encode(&call))).await?;
    let start = wire.next().await?;
    if start.opcode != Opcode::PairStart {
        return Err(decode(&start.body).unwrap_or(Failure::Network));
    }
    let pairing = Pairing::parse_called(start.body).map_err(lost)?;
    if pairing.selector() != shown.code.selector {
        return Err(Failure::CodeInvalid);
    }
    let (pairing, reply) = pairing.answer(&shown.code.password, 0, &mut system_rng()).map_err(lost)?;
    wire.send(&reply).await?;
    let Ok(enrolment) = pairing.open(&wire.body_of(Opcode::PairEnrol).await?) else {
        // Read first: a socket that closes on unread bytes may take the last word with it.
        wire.next().await.ok();
        wire.send(&frame::encode(Opcode::Error, &encode(&Refusal::CodeUnknown))).await.ok();
        return Err(Failure::CodeInvalid);
    };
    let mut wire = SealedWire { wire, channel: enrolment.channel() };
    let Request { identity, age_ms, latest, signing_request, proof } = wire.next().await?;
    let key = requested_key(&signing_request)?;
    let holds_key = Signature::from_bytes(&proof)
        .is_ok_and(|proof| key.verify(PROOF, &[wire.channel.transcript()], &proof).is_ok());
    let is_scanned = shown
        .claims
        .as_ref()
        .is_none_or(|claims| claims.key == key.to_bytes() && claims.identity == identity);
    let is_enrolled = enrolment.wanted()
        == identity.id.as_ref().filter(|id| matches!(id, ClientId::Wearable(_)))
        && (enrolment.wanted().is_none() || *enrolment.login() == LoginVerifyingKey::Ed25519(key.clone()));
    if !(holds_key && is_scanned && is_enrolled) {
        return Err(Failure::CodeInvalid);
    }
    Ok(Applicant { enrolment, identity, key, age: Duration::from_millis(age_ms), latest, own_address, wire })
}

impl Applicant {
    /// The gateway does not take it now. Its code stays good.
    pub async fn refuse(mut self) {
        // Unheard, it costs the device an attempt.
        self.wire.send(&Verdict::Refused).await.ok();
    }

    /// Pushes the PAIR_GRANT frame and the configuration, and waits until the device has checked them.
    ///
    /// # Errors
    /// What the device found, or [`Failure::Network`].
    pub async fn configure(
        mut self,
        grant: &[u8],
        configuration: SignedConfiguration,
    ) -> Result<Configured, Failure> {
        let grant = grant.get(HEADER_LEN..).unwrap_or_default().to_vec();
        self.wire.send(&Verdict::Configure(grant, configuration)).await?;
        self.wire.next::<Report>().await?.map(|()| Configured(self.wire))
    }
}

/// A device that has found its configuration good, and has not kept it yet.
#[derive(Debug)]
pub struct Configured(SealedWire);

impl Configured {
    /// Lets the device keep and test it, and returns only if that fails: success is its login. A device that hangs up may be changing
    /// its network or starting again, and has [`TEST_LIMIT`] all the same.
    pub async fn apply(mut self) -> Failure {
        self.0.wire.patience = TEST_LIMIT;
        let reported = async {
            self.0.send(&Verdict::Apply).await?;
            self.0.next::<Report>().await.unwrap_or(Ok(()))?;
            std::future::pending::<Report>().await
        };
        timeout(TEST_LIMIT, reported).await.ok().and_then(Result::err).unwrap_or(Failure::Network)
    }
}
