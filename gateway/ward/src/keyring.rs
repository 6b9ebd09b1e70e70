//! An immutable snapshot of the gateway's current and old keys, which selects the key to use for each client.
//!
//! All keys from the oldest one that any client last used are served, because a client may have accepted a later key
//! without reconnecting yet.

use std::sync::Arc;

use crypto::{
    Secret,
    identity::{SigningKey, VerifyingKey},
};
use gateway_model::arguments::KeyName;
use gateway_store::{
    StoreError,
    clients::EnrolledClient,
    keys::{OwnKey, Pins},
};
use protocol::{
    alert::key_id,
    credential::{ClientKind, GatewayIdentity, LoginKey, PinnedGateway},
    id::KeyId,
    keys::{SERVER_NAME_SUFFIX, server_name},
    time::UnixMillis,
};
use provision::certificate::Authority;
use rustls::{crypto::aws_lc_rs, pki_types::PrivatePkcs8KeyDer, sign::CertifiedKey};
use sha2::{Digest, Sha256};

/// A key with its position in the rotation sequence.
#[derive(Debug)]
pub struct NumberedKey<T> {
    pub n: u64,
    /// When the key was created, or `None` for a key created at the gateway's first start.
    pub(crate) made: Option<UnixMillis>,
    pub key: T,
}

/// The gateway's login keys and their matching alert key. The login key that a client uses shows which alert key it
/// trusts.
pub(crate) type Identity = Arc<NumberedKey<Arc<GatewayIdentity>>>;

/// A TLS certificate and key for the port that patient clients connect to.
#[derive(Debug)]
pub struct TlsKey {
    /// The SHA-256 hash of the public key, which patient clients pin.
    pub(crate) spki: [u8; 32],
    name: String,
    pub certified: Arc<CertifiedKey>,
}

/// The gateway keys that a connected client has pinned.
#[derive(Debug, Clone)]
pub(crate) struct TrustedKeys {
    pub(crate) identity: Arc<GatewayIdentity>,
    /// The id of the alert key that the client trusts.
    pub(crate) signer: KeyId,
    pub(crate) pins: Pins,
}

/// For each kind of gateway key, the number of the oldest key that a client still pins.
#[derive(Debug, Clone, Copy, Default)]
struct OldestPins {
    login: u64,
    tls: u64,
    /// The TLS key for clients that do not request a certificate by name (SNI). They cannot be distinguished during the
    /// handshake, so they all share this key.
    unnamed: u64,
    authority: u64,
}

/// All of the gateway's keys. Each list is ordered oldest first.
#[derive(Debug)]
pub struct Keyring {
    pub(crate) newest: Identity,
    pub(crate) logins: Vec<Identity>,
    pub(crate) alerts: Vec<NumberedKey<SigningKey>>,
    pub(crate) tls: Vec<NumberedKey<TlsKey>>,
    pub(crate) authorities: Vec<NumberedKey<Authority>>,
    oldest: OldestPins,
    /// Whether newer keys are waiting for the replica.
    pub(crate) has_withheld: bool,
}

fn damaged(error: impl std::fmt::Display) -> StoreError {
    StoreError::Damaged(format!("one of the gateway's stored keys is invalid: {error}"))
}

fn copy(key: &SigningKey) -> SigningKey {
    SigningKey::from_secret(&key.to_secret())
}

impl Keyring {
    /// Creates a keyring with only the gateway's original login and alert keys.
    pub(crate) fn first(identity: &Arc<GatewayIdentity>) -> Self {
        let newest = Arc::new(NumberedKey { n: 0, made: None, key: Arc::clone(identity) });
        Self {
            logins: vec![Arc::clone(&newest)],
            newest,
            alerts: vec![NumberedKey { n: 0, made: None, key: copy(&identity.alerts) }],
            tls: Vec::new(),
            authorities: Vec::new(),
            oldest: OldestPins::default(),
            has_withheld: false,
        }
    }

    /// Builds a keyring from the stored keys and the clients' pins. `authority` is the oldest certificate authority
    /// with a certificate still in use.
    pub(crate) fn of(
        first: &Arc<GatewayIdentity>,
        kept: &[OwnKey],
        clients: &[EnrolledClient],
        authority: Option<u64>,
    ) -> Result<Self, StoreError> {
        let mut ring = Self::first(first);
        for own in kept {
            let (n, made) = (own.n, own.made);
            match own.name {
                KeyName::Alert if n > 0 => ring.alerts.push(NumberedKey { n, made, key: own.signing_key()? }),
                KeyName::Login => {
                    let key = Arc::new(ring.identity_of(&own.material.secret, first.tls_spki)?);
                    ring.newest = Arc::new(NumberedKey { n, made, key });
                    ring.logins.push(Arc::clone(&ring.newest));
                }
                KeyName::Tls => ring.tls.push(NumberedKey { n, made, key: TlsKey::of(own)? }),
                KeyName::Devices => {
                    let key = Authority::new(first.gateway, &own.signing_key()?).map_err(damaged)?;
                    ring.authorities.push(NumberedKey { n, made, key });
                }
                KeyName::Alert | KeyName::Web | KeyName::Group | KeyName::Samples | KeyName::Database => {}
            }
        }
        let patients = || clients.iter().filter(|client| client.id.kind() == ClientKind::Patient);
        let unnamed = patients().filter(|client| !client.pins.takes_keys);
        ring.oldest = OldestPins {
            login: clients.iter().map(|client| client.pins.login).min().unwrap_or(u64::MAX),
            tls: patients().map(|client| client.pins.tls).min().unwrap_or(u64::MAX),
            unnamed: unnamed.map(|client| client.pins.tls).min().unwrap_or(u64::MAX),
            authority: authority.unwrap_or(u64::MAX),
        };
        Ok(ring)
    }

    /// Builds a gateway identity from two login key seeds and the newest alert key.
    fn identity_of(&self, seeds: &[u8], tls_spki: [u8; 32]) -> Result<GatewayIdentity, StoreError> {
        let (patients, wearables) =
            seeds.split_first_chunk().ok_or_else(|| damaged("the login key data is too short"))?;
        let wearables = Secret::<crypto::purpose::Ed25519Key>::new(wearables.try_into().map_err(damaged)?);
        let before = &self.newest.key;
        Ok(GatewayIdentity {
            gateway: before.gateway,
            doctor: before.doctor.clone(),
            patient_login: LoginKey::from_secret(ClientKind::Patient, *patients).map_err(damaged)?,
            wearable_login: LoginKey::Ed25519(SigningKey::from_secret(&wearables)),
            alerts: copy(self.alerts.last().map_or(&before.alerts, |newest| &newest.key)),
            tls_spki,
        })
    }

    /// The current key for signing alerts.
    pub fn alert_key(&self) -> &SigningKey {
        &self.newest.key.alerts
    }

    /// All current and past alert keys, newest first.
    pub fn alert_keys(&self) -> impl Iterator<Item = &SigningKey> {
        self.alerts.iter().rev().map(|alert| &alert.key)
    }

    /// Finds an alert key by its id.
    pub(crate) fn signer(&self, id: KeyId) -> Option<&SigningKey> {
        self.alert_keys().find(|key| key_id(&key.verifying_key()) == id)
    }

    /// The public keys of [`Self::alert_keys`].
    pub(crate) fn verifiers(&self) -> Vec<VerifyingKey> {
        self.alert_keys().map(SigningKey::verifying_key).collect()
    }

    /// The login keys that clients may still use, newest first.
    pub fn served_logins(&self) -> impl Iterator<Item = &Identity> {
        let oldest = self.oldest.login.min(self.newest.n);
        self.logins.iter().rev().filter(move |login| login.n >= oldest)
    }

    /// The TLS keys that clients may still use, newest first.
    pub(crate) fn served_tls(&self) -> impl Iterator<Item = &NumberedKey<TlsKey>> {
        served(&self.tls, self.oldest.tls)
    }

    /// The certificate authorities that are still trusted, newest first.
    pub(crate) fn served_authorities(&self) -> impl Iterator<Item = &NumberedKey<Authority>> {
        served(&self.authorities, self.oldest.authority)
    }

    /// Selects the TLS certificate for a server name (SNI). Also returns whether the name has Vitalward's own suffix.
    pub fn tls_for(&self, name: Option<&str>) -> Option<(&NumberedKey<TlsKey>, bool)> {
        let name = name.filter(|name| name.ends_with(SERVER_NAME_SUFFIX));
        let asked = self.served_tls().find(|tls| match name {
            Some(name) => tls.key.name == name,
            None => tls.n == self.oldest.unnamed,
        });
        Some((asked.or_else(|| self.tls.last())?, name.is_some()))
    }

    /// The number of the newest TLS key.
    pub fn newest_tls(&self) -> Option<u64> {
        self.tls.last().map(|tls| tls.n)
    }

    /// Returns the keys for a newly paired client to pin. `tls` is the number of the certificate used for pairing, and
    /// defaults to the newest.
    pub(crate) fn to_grant(&self, tls: Option<u64>) -> Result<(GatewayIdentity, Pins), StoreError> {
        let tls = self.tls.iter().find(|key| Some(key.n) == tls).or_else(|| self.tls.last());
        let GatewayIdentity { patient_login, wearable_login, tls_spki, .. } = &*self.newest.key;
        let identity = self
            .identity_of(&seeds(patient_login, wearable_login), tls.map_or(*tls_spki, |tls| tls.key.spki))?;
        Ok((identity, Pins { login: self.newest.n, tls: tls.map_or(0, |tls| tls.n), takes_keys: true }))
    }

    pub(crate) fn trusted(&self, pins: Pins) -> TrustedKeys {
        let login = self.logins.iter().find(|login| login.n == pins.login).unwrap_or(&self.newest);
        TrustedKeys {
            identity: Arc::clone(&login.key),
            signer: key_id(&login.key.alerts.verifying_key()),
            pins,
        }
    }

    /// Whether the gateway has newer keys than the client has pinned.
    pub(crate) fn is_behind(&self, kind: ClientKind, pins: Pins) -> bool {
        let has_older_tls = self.tls.last().is_some_and(|newest| pins.tls != newest.n);
        pins.login != self.newest.n || kind == ClientKind::Patient && has_older_tls
    }

    /// The newest gateway keys, in the form that a client of this kind pins.
    pub(crate) fn pinned(&self, kind: ClientKind) -> PinnedGateway {
        let pinned = self.newest.key.pinned(kind);
        PinnedGateway { tls_spki: self.tls.last().map_or(pinned.tls_spki, |tls| tls.key.spki), ..pinned }
    }

    /// The number of the certificate authority that signed a device's certificate.
    pub(crate) fn issuer_of(&self, certificate: &[u8]) -> u64 {
        let mut all = self.authorities.iter().rev();
        all.find(|authority| authority.key.root().verify(certificate, UnixMillis(0)).is_ok())
            .map_or(0, |it| it.n)
    }
}

/// Serialises the patient and wearable login keys for storage.
pub(crate) fn seeds(patients: &LoginKey, wearables: &LoginKey) -> zeroize::Zeroizing<Vec<u8>> {
    [&patients.to_secret().expose()[..], wearables.to_secret().expose()].concat().into()
}

fn served<T>(all: &[NumberedKey<T>], oldest: u64) -> impl Iterator<Item = &NumberedKey<T>> {
    let oldest = all.last().map_or(oldest, |newest| newest.n.min(oldest));
    all.iter().rev().filter(move |key| key.n >= oldest)
}

impl TlsKey {
    fn of(OwnKey { material, .. }: &OwnKey) -> Result<Self, StoreError> {
        let certificate = material.certificate.clone().unwrap_or_default().into();
        let secret = PrivatePkcs8KeyDer::from(material.secret.to_vec()).into();
        let certified = CertifiedKey::from_der(vec![certificate], secret, &aws_lc_rs::default_provider())
            .map_err(damaged)?;
        let spki = Sha256::digest(
            certified.key.public_key().ok_or_else(|| damaged("the TLS public key is missing"))?,
        )
        .into();
        Ok(Self { spki, name: server_name(Some(&spki)), certified: Arc::new(certified) })
    }
}
