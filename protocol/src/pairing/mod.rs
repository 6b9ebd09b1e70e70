//! Pairing. A short code that the user copies authenticates both peers through SPAKE2. Under the resulting key, they
//! exchange and pin their long-term public keys, proving possession of each by signing the transcript. The pairing
//! takes effect only after a full login with the new keys.
//!
//! ```text
//! client                                             gateway
//!   PAIR_START: selector, PAKE message ->             (commits one used attempt)
//!                                      <- PAIR_REPLY: PAKE message
//!   PAIR_ENROL: confirmation, keys     ->             (stores the keys as pending)
//!                                      <- PAIR_GRANT: gateway's keys, patient's ID
//!   HELLO ... full login with the new keys, which activates them
//! ```
//!
//! The client confirms first, with a MAC. AES-GCM alone is not key-committing, so one crafted ciphertext could
//! otherwise test many passwords in a single attempt.

pub mod code;
pub mod initiator;
pub mod network;
pub mod responder;
pub mod sealed;

use alloc::vec::Vec;

use crypto::{AeadKey, Prk, Secret, framed, purpose, sha256};
use serde::{Deserialize, Serialize};

use self::network::NetworkCredentials;
use crate::{
    credential::ClientKind,
    handshake::Channel,
    id::{ClientId, DoctorId, GatewayId, WearableName},
};

/// The body of `PAIR_START`, the client's first pairing message.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Start {
    version: u8,
    kind: ClientKind,
    selector: [u8; 3],
    pake: Vec<u8>,
}

/// The body of `PAIR_REPLY`, which carries the gateway's PAKE message.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Reply {
    pake: Vec<u8>,
}

/// The encrypted part of `PAIR_ENROL`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Enrol {
    /// The requested ID: a wearable's own, or the patient ID that the user entered, if any.
    wanted: Option<ClientId>,
    name: Option<WearableName>,
    #[serde(rename = "login key")]
    login: Vec<u8>,
    #[serde(rename = "receipt key")]
    receipts: Option<[u8; 32]>,
}

/// The encrypted part of `PAIR_GRANT`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Grant {
    client: ClientId,
    gateway: GatewayId,
    doctor: DoctorId,
    login: Vec<u8>,
    #[serde(deserialize_with = "crate::codec::array")]
    alerts: [u8; 32],
    #[serde(deserialize_with = "crate::codec::array")]
    tls_spki: [u8; 32],
    /// The Wi-Fi credentials assigned to a wearable, if any.
    network: Option<NetworkCredentials>,
}

/// A pairing payload, signed by each signing key that it introduces to prove possession.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Signed<T> {
    content: T,
    #[serde(rename = "signature")]
    by_login: Vec<u8>,
    #[serde(rename = "second signature")]
    by_other: Option<Vec<u8>>,
}

/// The transcript hash and keys that both peers derive from the PAKE.
#[derive(Debug)]
struct PairingKeys {
    transcript: [u8; 32],
    confirm: Secret<purpose::MacKey>,
    c2g: AeadKey,
    g2c: AeadKey,
}

impl PairingKeys {
    fn derive(pake: &Secret<purpose::PakeKey>, start: &[u8], reply: &[u8], channel: &Channel) -> Self {
        let (number, exporter) = channel.binding();
        let transcript = sha256("pair th", &[start, reply, &exporter, &[number]]);
        let prk = Prk::extract(&transcript, &[pake.expose()]);
        let key = |label| -> Secret<purpose::TrafficKey> { prk.expand(label, &[&transcript]) };
        Self {
            transcript,
            confirm: prk.expand("pair confirm", &[&transcript]),
            c2g: AeadKey::new(&key("pair c2g")),
            g2c: AeadKey::new(&key("pair g2c")),
        }
    }
}

/// Builds both PAKE identities from the role, client kind and selector. The gateway's ID is bound later, by its
/// encrypted and signed grant.
fn pake_identities(kind: ClientKind, selector: &[u8; 3]) -> (Vec<u8>, Vec<u8>) {
    let kind = [kind.number()];
    (framed("pair client", &[&kind, selector]), framed("pair gateway", &[&kind, selector]))
}

#[cfg(test)]
mod tests {
    //! Tests that knowing the pairing code is not enough to enrol or grant another party's key.

    use crypto::{identity::SigningKey, pake::Pake};
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::{
        code::PairingCode,
        initiator::{AwaitPairReply, Candidate},
        responder::Pairing,
        *,
    };
    use crate::{VERSION, codec, credential::LoginKey, error::Fault, frame::HEADER_LEN, id::DeviceId};

    const KIND: ClientKind = ClientKind::Wearable;

    fn key(seed: u8) -> LoginKey {
        LoginKey::from_secret(KIND, [seed; 32]).unwrap()
    }

    fn code() -> PairingCode {
        "ABC-DEF-GH2".parse().unwrap()
    }

    fn device() -> ClientId {
        ClientId::Wearable(DeviceId::from_bytes([6; 16]))
    }

    fn seal<T: Serialize>(key: &AeadKey, keys: &PairingKeys, signed: &Signed<T>) -> Vec<u8> {
        key.seal(&[0; 12], &keys.transcript, &codec::encode(signed)).unwrap()
    }

    /// Simulates a client that knows the code, presents the public key of `brought`, and signs with `signed_with`.
    fn enrol(brought: &LoginKey, signed_with: &LoginKey) -> Result<(), Fault> {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let selector = *code().selector.as_bytes();
        let (client, gateway) = pake_identities(KIND, &selector);
        let (pake, message) = Pake::start_a(&mut rng, code().password.expose(), &client, &gateway);
        let start = codec::encode(&Start { version: VERSION, kind: KIND, selector, pake: message });
        let pairing = Pairing::parse(start.clone(), KIND, Channel::Plain)?;
        let (state, frame) = pairing.answer(&code().password, 2, &mut rng)?;
        let reply: Reply = codec::decode(&frame[HEADER_LEN..]).unwrap();
        let secret = pake.finish(&reply.pake).unwrap();
        let keys = PairingKeys::derive(&secret, &start, &frame[HEADER_LEN..], &Channel::Plain);
        let content = Enrol {
            wanted: Some(device()),
            name: None,
            login: brought.verifying_key().to_bytes(),
            receipts: None,
        };
        let parts: [&[u8]; 2] = [&keys.transcript, &codec::encode(&content)];
        let by_login = signed_with.sign("pair enrol", &parts, &mut rng);
        let sealed = seal(&keys.c2g, &keys, &Signed { content, by_login, by_other: None });
        let mut body = crypto::mac(&keys.confirm, "pair confirm c", &[&keys.transcript, &sealed]).to_vec();
        body.extend(sealed);
        state.open(&body).map(|_| ())
    }

    #[test]
    fn enrolment_requires_proof_of_key_possession() {
        assert_eq!(enrol(&key(7), &key(7)), Ok(()));
        assert_eq!(enrol(&key(7), &key(8)), Err(Fault::DeniedProof("signature of PAIR_ENROL")));
    }

    /// Simulates a gateway that knows the code and presents the keys from seeds 3 and 4, but signs with keys from the
    /// given seeds.
    fn grant(login_signer: u8, alert_signer: u8) -> Result<(), Fault> {
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        let candidate =
            Candidate { kind: KIND, wanted: Some(device()), name: None, login: key(7), receipts: None };
        let (state, start) = AwaitPairReply::start(candidate, code(), Channel::Plain, &mut rng);
        let decoded: Start = codec::decode(&start).unwrap();
        let (client, gateway) = pake_identities(KIND, code().selector.as_bytes());
        let (pake, message) = Pake::start_b(&mut rng, code().password.expose(), &client, &gateway);
        let reply = codec::encode(&Reply { pake: message });
        let keys = PairingKeys::derive(&pake.finish(&decoded.pake).unwrap(), &start, &reply, &Channel::Plain);
        let (state, _) = state.handle_reply(&reply, &mut rng)?;
        let alerts = |seed| SigningKey::from_secret(&Secret::new([seed; 32]));
        let content = Grant {
            client: device(),
            gateway: GatewayId::from_bytes([1; 16]),
            doctor: "D001".parse().unwrap(),
            login: key(3).verifying_key().to_bytes(),
            alerts: alerts(4).verifying_key().to_bytes(),
            tls_spki: [5; 32],
            network: None,
        };
        let parts: [&[u8]; 2] = [&keys.transcript, &codec::encode(&content)];
        let by_login = key(login_signer).sign("pair grant", &parts, &mut rng);
        let by_other = Some(alerts(alert_signer).sign("pair grant", &parts).to_bytes().to_vec());
        let sealed = seal(&keys.g2c, &keys, &Signed { content, by_login, by_other });
        state.handle_grant(&sealed).map(|_| ())
    }

    #[test]
    fn grant_requires_proof_of_key_possession() {
        assert_eq!(grant(3, 4), Ok(()));
        assert_eq!(grant(9, 4), Err(Fault::DeniedGateway));
        assert_eq!(grant(3, 9), Err(Fault::DeniedGateway));
    }
}
