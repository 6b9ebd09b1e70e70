//! The gateway side of provisioning. Each step is a separate call that consumes the previous step's result, so the
//! gateway can check authorisation and record progress between steps.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use crypto::identity::{Signature, VerifyingKey};
use host::{discovery, entropy::system_rng};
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
    wire::{SealedWire, Wire, network_failure},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{AuthenticatedDevice as Applicant, PairingDetails as Shown};

/// Timeout for connecting to a device on the local network.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time for a device's connection test, including all login attempts.
pub const TEST_LIMIT: Duration = Duration::from_secs(45);

/// The pairing details that a technician scanned or typed from a device.
#[derive(Debug, Clone)]
pub struct PairingDetails {
    /// The pairing code.
    pub code: PairingCode,
    /// The QR token's claims, if it was scanned. The device must then use the key in the token.
    pub claims: Option<Claims>,
    /// Whether the QR code was just scanned, in which case the device checks that it is still current.
    pub is_fresh: bool,
}

/// A device that has proved it knows the pairing code and holds its private keys.
#[derive(Debug)]
pub struct AuthenticatedDevice {
    /// The pairing enrolment that awaits the gateway's grant.
    pub enrolment: Enrolment,
    /// The identity that the device claims.
    pub identity: Identity,
    /// The key to certify: a wearable's login key, or a computer's TLS key.
    pub key: VerifyingKey,
    /// How long the device has been showing its pairing code.
    pub age: Duration,
    /// The timestamp of the device's current configuration. A new one must be later.
    pub latest: UnixMillis,
    /// This machine's address in the device's network.
    pub own_address: IpAddr,
    wire: SealedWire,
}

/// Connects to a device and runs the pairing handshake up to the grant.
///
/// # Errors
/// [`Failure`]. A failure that the device reports before proving the code is unauthenticated.
pub async fn call(address: SocketAddr, shown: &PairingDetails) -> Result<AuthenticatedDevice, Failure> {
    if !discovery::can_be_dialled(address.ip()) {
        return Err(Failure::Network);
    }
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .map_err(network_failure)?
        .map_err(network_failure)?;
    let own_address = stream.local_addr().map_err(network_failure)?.ip();
    let mut wire = Wire::new(stream);
    let scanned = shown.claims.as_ref().filter(|_| shown.is_fresh).map(|claims| claims.random);
    let call = Call { version: VERSION, selector: *shown.code.selector.as_bytes(), scanned };
    wire.send(&frame::encode(Opcode::Provision, &encode(&call))).await?;
    let start = wire.next().await?;
    if start.opcode != Opcode::PairStart {
        return Err(decode(&start.body).unwrap_or(Failure::Network));
    }
    let pairing = Pairing::parse_called(start.body).map_err(network_failure)?;
    if pairing.selector() != shown.code.selector {
        return Err(Failure::CodeInvalid);
    }
    let (pairing, reply) =
        pairing.answer(&shown.code.password, 0, &mut system_rng()).map_err(network_failure)?;
    wire.send(&reply).await?;
    let Ok(enrolment) = pairing.open(&wire.body_of(Opcode::PairEnrol).await?) else {
        // Read the pending frame first: closing a socket with unread data resets it, which could discard the error
        // reply.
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
    Ok(AuthenticatedDevice {
        enrolment,
        identity,
        key,
        age: Duration::from_millis(age_ms),
        latest,
        own_address,
        wire,
    })
}

impl AuthenticatedDevice {
    /// Declines the device for now. Its pairing code stays valid.
    pub async fn refuse(mut self) {
        // If the refusal is lost, the device merely counts a failed attempt.
        self.wire.send(&Verdict::Refused).await.ok();
    }

    /// Sends the `PAIR_GRANT` frame and the configuration, and waits for the device to verify them.
    ///
    /// # Errors
    /// The device's verification failure, or [`Failure::Network`].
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

/// A device that has verified its new configuration but not yet stored it.
#[derive(Debug)]
pub struct Configured(SealedWire);

impl Configured {
    /// Instructs the device to store and test the configuration. Returns only on failure; the caller detects success by
    /// the device's login. A device that disconnects still gets the full [`TEST_LIMIT`], because it may be switching
    /// networks or restarting.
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
