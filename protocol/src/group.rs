//! The group key that encrypts broadcasts. The gateway's [`GroupOwner`] alone changes membership and encrypts; each
//! patient client has a [`GroupMember`].
//!
//! An epoch is a generation and a step. On a **join**, existing members ratchet the key one step forward themselves and
//! only the newcomer is sent a key, which cannot decrypt earlier broadcasts. On a **leave**, a random key for the next
//! generation is wrapped for each remaining member.
//!
//! Removals are always applied before the next broadcast, so a removed member cannot decrypt it. Keys are never stored:
//! the gateway creates a new generation at each start.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{fmt, time::Duration};

use crypto::{AeadKey, Prk, Secret, purpose};
use rand_core::CryptoRng;
use serde::{Deserialize, Serialize};

use crate::{
    alert::{Alert, Audience},
    codec,
    error::Fault,
    frame,
    id::{GatewayId, PatientId, SessionId},
    opcode::Opcode,
    time::Monotonic,
};

/// The maximum number of ratchet steps in one generation of the group key.
pub const MAX_STEPS: u32 = 65_536;
/// The maximum age of one generation of the group key.
pub const MAX_GENERATION_AGE: Duration = Duration::from_secs(24 * 3_600);
const OTHER_EPOCH: Fault = Fault::DeniedProof("ENC_MSG of another epoch");
const SEALED_KEY: &str = "GROUP_KEY does not open";

/// The version of a group key: its generation, and the ratchet step within that generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch {
    /// Increases with each new random group key.
    pub generation: u64,
    /// Increases each time a member joins the group.
    pub step: u32,
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.generation, self.step)
    }
}

impl Epoch {
    fn wrap_nonce(self) -> [u8; 12] {
        let mut nonce = [0; 12];
        let counted = self.generation.to_be_bytes().into_iter().chain(self.step.to_be_bytes());
        nonce.iter_mut().zip(counted).for_each(|(byte, value)| *byte = value);
        nonce
    }
}

/// Body of `GROUP_KEY`: the group key, encrypted for one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// The epoch of the wrapped key.
    pub epoch: Epoch,
    pub(crate) wrapped: Vec<u8>,
}

/// A wrapped group key and the session to send it in.
#[derive(Debug, Clone)]
pub struct Rekey {
    /// The patient who receives the key.
    pub patient: PatientId,
    /// The patient's current session.
    pub session: SessionId,
    /// The wrapped key, to send as `GROUP_KEY` before any broadcast of its epoch.
    pub key: WrappedKey,
}

/// A broadcast, encrypted once for all group members.
#[derive(Debug, Clone)]
pub struct Broadcast {
    /// New group keys to deliver before the broadcast. Empty unless a member has left or the key has expired.
    pub rekeys: Vec<Rekey>,
    /// The whole frame, ENC_MSG or PROBE, the same bytes for every member.
    pub frame: Vec<u8>,
    /// The epoch of the key that encrypted the broadcast.
    pub epoch: Epoch,
}

/// The unencrypted header that precedes the ciphertext of `ENC_MSG` and PROBE.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Header {
    epoch: Epoch,
    counter: u32,
}

/// The group key of one epoch.
#[derive(Debug)]
struct EpochKey {
    epoch: Epoch,
    key: Secret<purpose::GroupKey>,
}

impl EpochKey {
    fn step(&mut self) {
        self.epoch.step += 1;
        let Epoch { generation, step } = self.epoch;
        let context: [&[u8]; 2] = [&generation.to_be_bytes(), &step.to_be_bytes()];
        self.key = Prk::from_secret(&self.key).expand("group step", &context);
    }

    fn aead(&self) -> AeadKey {
        AeadKey::new::<purpose::GroupKey>(&Prk::from_secret(&self.key).expand("group aead", &[]))
    }
}

#[derive(Debug)]
struct Member {
    session: SessionId,
    wrap: Secret<purpose::WrapKey>,
}

/// The gateway's side of the broadcast group, which manages its members and key.
#[derive(Debug)]
pub struct GroupOwner {
    gateway: GatewayId,
    current: EpochKey,
    counter: u32,
    since: Monotonic,
    members: BTreeMap<PatientId, Member>,
    removal_pending: bool,
}

impl GroupOwner {
    /// Creates an empty group. `generation` must exceed that of every earlier run; the wall-clock time in milliseconds
    /// is suitable.
    pub fn new(
        gateway: GatewayId,
        generation: u64,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Self {
        let current = EpochKey { epoch: Epoch { generation, step: 0 }, key: Secret::generate(rng) };
        Self { gateway, current, counter: 0, since: now, members: BTreeMap::new(), removal_pending: false }
    }

    /// The current epoch of the group key.
    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.current.epoch
    }

    /// The group's members and their sessions, ordered by patient ID.
    pub fn members(&self) -> impl Iterator<Item = (&PatientId, SessionId)> {
        self.members.iter().map(|(patient, member)| (patient, member.session))
    }

    /// Adds a member, replacing the patient's earlier session, and returns the wrapped keys to send.
    ///
    /// Other members ratchet forward themselves. The replaced session could do so too, so call [`Self::remove`] first
    /// if it belonged to another computer.
    pub fn join(
        &mut self,
        patient: &PatientId,
        session: SessionId,
        wrap: Secret<purpose::WrapKey>,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Vec<Rekey> {
        self.members.insert(patient.clone(), Member { session, wrap });
        if self.is_due(now) {
            return self.rekey(now, rng);
        }
        self.current.step();
        self.counter = 0;
        self.members.get(patient).map(|member| self.wrap_for(patient, member)).into_iter().collect()
    }

    /// Removes a member if `session` is its current session. The group key changes before the next broadcast.
    pub fn remove(&mut self, patient: &PatientId, session: SessionId) -> bool {
        let is_member = self.members.get(patient).is_some_and(|member| member.session == session);
        if is_member {
            self.members.remove(patient);
            self.removal_pending = true;
        }
        is_member
    }

    /// Whether the group needs a new key, because a member left or the generation reached its step or age limit.
    #[must_use]
    pub fn is_due(&self, now: Monotonic) -> bool {
        self.removal_pending
            || self.current.epoch.step >= MAX_STEPS - 1
            || now.since(self.since) >= MAX_GENERATION_AGE
    }

    /// Generates a new group key and wraps it for every current member.
    pub fn rekey(&mut self, now: Monotonic, rng: &mut (impl CryptoRng + ?Sized)) -> Vec<Rekey> {
        let generation = self.current.epoch.generation + 1;
        self.current = EpochKey { epoch: Epoch { generation, step: 0 }, key: Secret::generate(rng) };
        self.counter = 0;
        self.since = now;
        self.removal_pending = false;
        self.members.iter().map(|(patient, member)| self.wrap_for(patient, member)).collect()
    }

    fn wrap_for(&self, patient: &PatientId, member: &Member) -> Rekey {
        let EpochKey { epoch, key } = &self.current;
        #[cfg(feature = "testkit")]
        crate::testkit::ledger::note(&member.wrap, &epoch.wrap_nonce(), "a wrapped key");
        // The wrapping key belongs to one session and an epoch is wrapped once for it, so no nonce repeats.
        let wrapped = AeadKey::new(&member.wrap)
            .seal(&epoch.wrap_nonce(), self.gateway.as_bytes(), key.expose())
            .unwrap_or_default();
        Rekey {
            patient: patient.clone(),
            session: member.session,
            key: WrappedKey { epoch: *epoch, wrapped },
        }
    }

    /// Encrypts an alert once for all members, after applying pending removals. A test broadcast is framed as PROBE.
    ///
    /// # Errors
    /// [`Fault::LocalSessionSpent`] if encryption fails, which cannot happen at any allowed length.
    pub fn seal(
        &mut self,
        alert: &Alert,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Broadcast, Fault> {
        let opcode = if alert.audience() == Audience::Drill { Opcode::Probe } else { Opcode::EncMsg };
        self.seal_as(opcode, alert, now, rng)
    }

    pub(crate) fn seal_as(
        &mut self,
        opcode: Opcode,
        alert: &Alert,
        now: Monotonic,
        rng: &mut (impl CryptoRng + ?Sized),
    ) -> Result<Broadcast, Fault> {
        let spent = self.is_due(now) || self.counter == u32::MAX;
        let rekeys = if spent { self.rekey(now, rng) } else { Vec::new() };
        let epoch = self.current.epoch;
        let header = Header { epoch, counter: self.counter };
        self.counter += 1;
        #[cfg(feature = "testkit")]
        crate::testkit::ledger::note(&self.current.key, &nonce(header), "a broadcast");
        let sealed = self
            .current
            .aead()
            .seal(&nonce(header), &additional_data(opcode, self.gateway, header), &alert.encode())
            .map_err(|_| Fault::LocalSessionSpent)?;
        let mut body = codec::encode(&header);
        body.extend_from_slice(&sealed);
        Ok(Broadcast { rekeys, frame: frame::encode(opcode, &body), epoch })
    }
}

/// A patient client's side of the broadcast group, which holds the current group key.
#[derive(Debug)]
pub struct GroupMember {
    gateway: GatewayId,
    wrap: AeadKey,
    current: Option<EpochKey>,
}

impl GroupMember {
    /// Creates a member of the gateway's group, initially without a group key.
    #[must_use]
    pub fn new(gateway: GatewayId, wrap: &Secret<purpose::WrapKey>) -> Self {
        Self { gateway, wrap: AeadKey::new(wrap), current: None }
    }

    /// The epoch of the member's current group key, if it has one.
    #[must_use]
    pub fn epoch(&self) -> Option<Epoch> {
        self.current.as_ref().map(|current| current.epoch)
    }

    /// Installs the key from a `GROUP_KEY` message and wipes the previous key.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] if decryption fails or the epoch is not newer.
    pub fn handle_key(&mut self, key: &WrappedKey) -> Result<Epoch, Fault> {
        if self.epoch().is_some_and(|epoch| key.epoch <= epoch) {
            return Err(Fault::DeniedProof("GROUP_KEY is not newer"));
        }
        let opened = self
            .wrap
            .open(&key.epoch.wrap_nonce(), self.gateway.as_bytes(), &key.wrapped)
            .map_err(|_| Fault::DeniedProof(SEALED_KEY))?;
        let bytes: [u8; 32] = opened.try_into().map_err(|_| Fault::DeniedProof(SEALED_KEY))?;
        self.current = Some(EpochKey { epoch: key.epoch, key: Secret::new(bytes) });
        Ok(key.epoch)
    }

    /// Decrypts the body of `ENC_MSG`, returning its epoch and the unverified alert bytes. The key ratchets forward to
    /// the message's step, never back.
    ///
    /// # Errors
    /// [`Fault::DeniedProof`] for another generation, an earlier step, or failed decryption.
    pub fn open(&mut self, body: &[u8]) -> Result<(Epoch, Vec<u8>), Fault> {
        self.open_if(Opcode::EncMsg, body, |plaintext| Ok(plaintext.to_vec()))
    }

    /// Like [`Self::open`], but advances the ratchet only if `believe` accepts the plaintext. Otherwise any member
    /// could forge a distant step and stop the others from decrypting genuine broadcasts.
    pub(crate) fn open_if<T>(
        &mut self,
        opcode: Opcode,
        body: &[u8],
        believe: impl FnOnce(&[u8]) -> Result<T, Fault>,
    ) -> Result<(Epoch, T), Fault> {
        let (header, sealed) =
            codec::decode_prefix::<Header>(body).map_err(|_| Fault::PeerMalformed(opcode))?;
        let current = self.current.as_ref().ok_or(OTHER_EPOCH)?;
        let reachable = header.epoch.generation == current.epoch.generation
            && (current.epoch.step..MAX_STEPS).contains(&header.epoch.step);
        if !reachable {
            return Err(OTHER_EPOCH);
        }
        // Ratchet a copy of the key and adopt it only after verification, so that a forged step has no effect.
        let mut candidate = EpochKey { epoch: current.epoch, key: current.key.duplicate() };
        while candidate.epoch.step < header.epoch.step {
            candidate.step();
        }
        let plaintext = candidate
            .aead()
            .open(&nonce(header), &additional_data(opcode, self.gateway, header), sealed)
            .map_err(|_| Fault::DeniedProof("ENC_MSG does not open"))?;
        let believed = believe(&plaintext)?;
        self.current = Some(candidate);
        Ok((header.epoch, believed))
    }
}

fn nonce(header: Header) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce.iter_mut().skip(8).zip(header.counter.to_be_bytes()).for_each(|(byte, value)| *byte = value);
    nonce
}

fn additional_data(opcode: Opcode, gateway: GatewayId, header: Header) -> Vec<u8> {
    codec::encode(&(opcode as u8, gateway, header))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use crypto::identity::SigningKey;
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;
    use crate::{
        alert::{Audience, Draft, Priority, UnverifiedAlert},
        id::AlertId,
        time::UnixMillis,
    };

    const GATEWAY: GatewayId = GatewayId::from_bytes([1; 16]);
    const NOW: Monotonic = Monotonic(0);

    struct Ward {
        owner: GroupOwner,
        members: BTreeMap<PatientId, GroupMember>,
        rng: ChaCha20Rng,
    }

    impl Ward {
        fn new() -> Self {
            let mut rng = ChaCha20Rng::seed_from_u64(1);
            Self { owner: GroupOwner::new(GATEWAY, 1, NOW, &mut rng), members: BTreeMap::new(), rng }
        }

        fn join(&mut self, name: &str) {
            let patient: PatientId = name.parse().unwrap();
            let wrap = Secret::generate(&mut self.rng);
            self.members.insert(patient.clone(), GroupMember::new(GATEWAY, &wrap));
            let rekeys = self.owner.join(&patient, session(name), wrap, NOW, &mut self.rng);
            self.deliver(&rekeys);
        }

        fn leave(&mut self, name: &str) -> GroupMember {
            let patient: PatientId = name.parse().unwrap();
            assert!(self.owner.remove(&patient, session(name)));
            self.members.remove(&patient).unwrap()
        }

        fn deliver(&mut self, rekeys: &[Rekey]) {
            for rekey in rekeys {
                if let Some(member) = self.members.get_mut(&rekey.patient) {
                    member.handle_key(&rekey.key).unwrap();
                }
            }
        }

        fn broadcast(&mut self) -> Vec<u8> {
            let sealed = self.owner.seal(&alert(), NOW, &mut self.rng).unwrap();
            self.deliver(&sealed.rekeys);
            sealed.frame[frame::HEADER_LEN..].to_vec()
        }
    }

    fn session(name: &str) -> SessionId {
        let mut id = [0; 16];
        id[..name.len()].copy_from_slice(name.as_bytes());
        SessionId::from_bytes(id)
    }

    fn key() -> SigningKey {
        SigningKey::from_secret(&Secret::new([5; 32]))
    }

    fn alert() -> Alert {
        let draft = Draft {
            id: AlertId::from_bytes([9; 16]),
            sequence: 1,
            created: UnixMillis(1),
            expires: UnixMillis(2),
            priority: Priority::High,
            audience: Audience::Ward,
            cancels: None,
            text: "evacuate".to_string(),
        };
        draft.sign(&key()).unwrap()
    }

    #[test]
    fn all_members_decrypt_the_same_broadcast() {
        let mut ward = Ward::new();
        for name in ["P1", "P2", "P3"] {
            ward.join(name);
        }
        let body = ward.broadcast();
        for member in ward.members.values_mut() {
            let (_, opened) = member.open(&body).unwrap();
            assert_eq!(
                UnverifiedAlert::decode(&opened).unwrap().verify(&key().verifying_key()).unwrap(),
                alert()
            );
        }
    }

    #[test]
    fn new_member_cannot_decrypt_earlier_broadcasts() {
        let mut ward = Ward::new();
        ward.join("P1");
        let before = ward.broadcast();
        ward.join("P2");
        let newcomer = ward.members.get_mut(&"P2".parse().unwrap()).unwrap();
        assert_eq!(newcomer.open(&before), Err(OTHER_EPOCH));
    }

    #[test]
    fn removed_member_cannot_decrypt_the_next_broadcast() {
        let mut ward = Ward::new();
        ward.join("P1");
        ward.join("P2");
        let mut leaver = ward.leave("P2");
        let after = ward.broadcast();
        assert_eq!(leaver.open(&after), Err(OTHER_EPOCH));
        ward.members.get_mut(&"P1".parse().unwrap()).unwrap().open(&after).unwrap();
    }

    #[test]
    fn nonce_is_never_reused_with_a_key() {
        let mut ward = Ward::new();
        ward.join("P1");
        let bodies = [ward.broadcast(), ward.broadcast()];
        ward.join("P2");
        let third = ward.broadcast();
        assert_ne!(bodies[0], bodies[1], "the counter advances within an epoch");
        let header = |body: &[u8]| codec::decode_prefix::<Header>(body).unwrap().0;
        assert_eq!((header(&bodies[0]).counter, header(&bodies[1]).counter), (0, 1));
        assert!(header(&third).epoch > header(&bodies[1]).epoch);
    }

    #[test]
    fn group_key_rotates_at_step_limit_and_after_a_day() {
        let mut ward = Ward::new();
        ward.join("P1");
        let generation = ward.owner.epoch().generation;
        ward.owner.current.epoch.step = MAX_STEPS - 1;
        ward.join("P2");
        assert_eq!(ward.owner.epoch(), Epoch { generation: generation + 1, step: 0 });
        let tomorrow = NOW + MAX_GENERATION_AGE;
        let sealed = ward.owner.seal(&alert(), tomorrow, &mut ward.rng).unwrap();
        assert_eq!((sealed.epoch.generation, sealed.rekeys.len()), (generation + 2, 2));
    }

    #[test]
    fn forged_step_does_not_advance_the_ratchet() {
        let mut ward = Ward::new();
        ward.join("P1");
        let good = ward.broadcast();
        let member = ward.members.get_mut(&"P1".parse().unwrap()).unwrap();
        let epoch = Epoch { step: 60_000, ..member.epoch().unwrap() };
        let mut forged = codec::encode(&Header { epoch, counter: 0 });
        forged.extend_from_slice(&[0; 40]);
        assert_eq!(member.open(&forged), Err(Fault::DeniedProof("ENC_MSG does not open")));
        member.open(&good).unwrap();
    }

    #[test]
    fn step_forged_by_member_does_not_block_later_broadcasts() {
        let mut ward = Ward::new();
        ward.join("P1");
        // Any member can ratchet forward and encrypt, but only the gateway can sign.
        let current = &ward.owner.current;
        let mut far = EpochKey { epoch: current.epoch, key: current.key.duplicate() };
        (0..100).for_each(|_| far.step());
        let header = Header { epoch: far.epoch, counter: 0 };
        let mut forged = codec::encode(&header);
        forged.extend(
            far.aead()
                .seal(&nonce(header), &additional_data(Opcode::EncMsg, GATEWAY, header), b"lies")
                .unwrap(),
        );
        let good = ward.broadcast();
        let member = ward.members.get_mut(&"P1".parse().unwrap()).unwrap();
        let believed = member.open_if(Opcode::EncMsg, &forged, |plaintext| {
            assert_eq!(plaintext, b"lies");
            Err::<(), _>(Fault::DeniedProof("lies"))
        });
        assert_eq!(believed, Err(Fault::DeniedProof("lies")));
        member.open(&good).unwrap();
    }

    #[test]
    fn older_or_repeated_group_key_is_rejected() {
        let mut ward = Ward::new();
        let wrap: Secret<purpose::WrapKey> = Secret::generate(&mut ward.rng);
        let mut member = GroupMember::new(GATEWAY, &wrap);
        let first =
            ward.owner.join(&"P1".parse().unwrap(), session("P1"), wrap, NOW, &mut ward.rng).remove(0);
        let second = ward.owner.rekey(NOW, &mut ward.rng).remove(0);
        member.handle_key(&second.key).unwrap();
        assert_eq!(member.handle_key(&first.key), Err(Fault::DeniedProof("GROUP_KEY is not newer")));
        assert_eq!(member.handle_key(&second.key), Err(Fault::DeniedProof("GROUP_KEY is not newer")));
    }
}
