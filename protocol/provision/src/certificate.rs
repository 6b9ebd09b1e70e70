//! A gateway's own authority and the certificates of its devices: X.509 with Ed25519 keys. A certificate names a client (CN) and
//! its login key (OU), so it is good for one pairing and no later one. Which are revoked is the gateway's business.

use std::{fmt, sync::Arc, time::Duration};

use crypto::identity::{SigningKey, VerifyingKey};
use protocol::{
    id::{ClientId, GatewayId, KeyId},
    time::UnixMillis,
};
use rand_core::CryptoRng;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ED25519, PublicKeyData,
    SignatureAlgorithm, date_time_ymd,
};
use rustls::{
    CertificateError, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{PrivatePkcs8KeyDer, UnixTime},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

const DAY: u64 = 86_400;
/// For how long a certificate is good.
pub const LIFETIME: Duration = Duration::from_secs(365 * DAY);
/// So long before its end a device in session gets the next one.
pub const RENEWAL: Duration = Duration::from_secs(60 * DAY);
/// So long before its end people are warned.
pub const WARNING: Duration = Duration::from_secs(30 * DAY);
/// So long after its end a device that was off is still let in, and gets the next one at once.
pub const GRACE: Duration = Duration::from_secs(90 * DAY);
/// No clock that is right says an earlier time: 1 January 2026. All certificates begin then, so a clock that is behind keeps nobody out.
const EARLIEST: UnixMillis = UnixMillis(1_767_225_600_000);
/// The last moment of an authority, and so of what it signs: 1 January 2200.
const LATEST: UnixMillis = UnixMillis(7_258_118_400_000);

/// How a certificate stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// There is none.
    None,
    /// Good.
    Valid,
    /// Good for less than [`WARNING`].
    Expiring,
    /// Over for less than [`GRACE`].
    Grace,
    /// Over for longer: the device has to be provisioned again.
    Expired,
    /// Taken back.
    Revoked,
}

impl Status {
    /// Of a certificate that is not revoked.
    #[must_use]
    pub fn at(expires: UnixMillis, now: UnixMillis) -> Self {
        match () {
            () if now > expires + GRACE => Self::Expired,
            () if now > expires => Self::Grace,
            () if now + WARNING >= expires => Self::Expiring,
            () => Self::Valid,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::None => "none",
            Self::Valid => "valid",
            Self::Expiring => "expires soon",
            Self::Grace => "expired, renewed when it connects",
            Self::Expired => "expired",
            Self::Revoked => "revoked",
        })
    }
}

/// What a device's certificate says. Only issuing and verifying give one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Certificate {
    /// Itself.
    pub der: Vec<u8>,
    /// Its number.
    pub serial: [u8; 16],
    /// Whose it is.
    pub client: ClientId,
    /// With which key that client logs in.
    pub login: KeyId,
    /// The key that it certifies.
    pub key: VerifyingKey,
    /// Its last moment.
    pub expires: UnixMillis,
}

impl Certificate {
    /// The one that a TLS handshake has verified, if its client showed one.
    #[must_use]
    pub fn of_client(connection: &rustls::ServerConnection) -> Option<Self> {
        Self::read(connection.peer_certificates()?.first()?)
    }

    fn read(der: &[u8]) -> Option<Self> {
        let (_, read) = x509_parser::parse_x509_certificate(der).ok()?;
        Some(Self {
            der: der.to_vec(),
            serial: read.raw_serial().try_into().ok()?,
            client: read.subject().iter_common_name().next()?.as_str().ok()?.parse().ok()?,
            login: read.subject().iter_organizational_unit().next()?.as_str().ok()?.parse().ok()?,
            key: VerifyingKey::from_bytes(&read.public_key().subject_public_key.data).ok()?,
            expires: UnixMillis(
                u64::try_from(read.validity().not_after.timestamp()).ok()?.checked_mul(1_000)?,
            ),
        })
    }
}

/// The public half of an [`Authority`].
#[derive(Debug, Clone)]
pub struct Root {
    der: Vec<u8>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl Root {
    /// Trusts this certificate.
    ///
    /// # Errors
    /// [`Failure::Certificate`] if it is none.
    pub fn new(der: Vec<u8>) -> Result<Self, Failure> {
        let mut roots = RootCertStore::empty();
        roots.add(der.as_slice().into()).map_err(bad)?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().map_err(bad)?;
        Ok(Self { der, verifier })
    }

    /// Its certificate.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Checks that this root signed a certificate for a client, and that it was still good `at` that time.
    ///
    /// # Errors
    /// What TLS says of it.
    pub fn verify(&self, der: &[u8], at: UnixMillis) -> Result<Certificate, rustls::Error> {
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at.max(EARLIEST).0));
        self.verifier.verify_client_cert(&der.into(), &[], at)?;
        Certificate::read(der).ok_or_else(|| CertificateError::BadEncoding.into())
    }
}

/// Signs certificates.
#[derive(Debug)]
pub struct Authority {
    root: Root,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// The authority of a gateway; the same one, byte for byte, whenever it is made of this key.
    ///
    /// # Errors
    /// [`Failure::Certificate`], which no key makes it give.
    pub fn new(gateway: GatewayId, key: &SigningKey) -> Result<Self, Failure> {
        let mut params = params(&format!("Vitalward devices {gateway}"), LATEST);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = key_pair(key)?;
        let root = Root::new(params.self_signed(&key).map_err(bad)?.der().to_vec())?;
        Ok(Self { root, issuer: Issuer::new(params, key) })
    }

    /// Its public half.
    #[must_use]
    pub const fn root(&self) -> &Root {
        &self.root
    }

    /// Certifies a key that a client has proved to hold, for [`LIFETIME`].
    ///
    /// # Errors
    /// [`Failure::Certificate`] if the clock cannot be right: the certificate would be over as soon as that is mended.
    pub fn issue(
        &self,
        client: &ClientId,
        login: KeyId,
        key: &VerifyingKey,
        now: UnixMillis,
        rng: &mut impl CryptoRng,
    ) -> Result<Certificate, Failure> {
        if now < EARLIEST {
            return Err(Failure::Certificate);
        }
        let mut params = params(&client.to_string(), (now + LIFETIME).min(LATEST));
        params.distinguished_name.push(DnType::OrganizationalUnitName, login.to_string());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let mut serial = [0; 16];
        rng.fill_bytes(&mut serial);
        // Positive and of full length, so that DER writes these very bytes.
        serial[0] = serial[0] & 0x7f | 0x40;
        params.serial_number = Some(serial.to_vec().into());
        let made = params.signed_by(&Ed25519(key.to_bytes()), &self.issuer).map_err(bad)?;
        Certificate::read(made.der()).ok_or(Failure::Certificate)
    }
}

/// Asks for a certificate of a key: PKCS #10.
///
/// # Errors
/// As [`Authority::new`].
pub fn signing_request(key: &SigningKey) -> Result<Vec<u8>, Failure> {
    Ok(params("Vitalward device", LATEST).serialize_request(&key_pair(key)?).map_err(bad)?.der().to_vec())
}

/// The key that has signed such a request. Nothing else of it is used: the gateway says whose it is, and for what.
///
/// # Errors
/// [`Failure::Certificate`].
pub fn requested_key(request: &[u8]) -> Result<VerifyingKey, Failure> {
    let key = CertificateSigningRequestParams::from_der(&request.into()).map_err(bad)?.public_key;
    if *key.algorithm() != PKCS_ED25519 {
        return Err(Failure::Certificate);
    }
    VerifyingKey::from_bytes(key.der_bytes()).map_err(bad)
}

/// A private key as TLS takes it.
#[must_use]
pub fn pkcs8(key: &SigningKey) -> PrivatePkcs8KeyDer<'static> {
    /// What stands before the seed (RFC 8410, section 7).
    const HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    [HEAD, key.to_secret().expose()].concat().into()
}

fn key_pair(key: &SigningKey) -> Result<KeyPair, Failure> {
    KeyPair::from_pkcs8_der_and_sign_algo(&zeroize::Zeroizing::new(pkcs8(key)), &PKCS_ED25519).map_err(bad)
}

fn params(name: &str, until: UnixMillis) -> CertificateParams {
    let time = |time: UnixMillis| date_time_ymd(1970, 1, 1) + Duration::from_secs(time.0 / 1_000);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (time(EARLIEST), time(until));
    params
}

struct Ed25519([u8; 32]);

impl PublicKeyData for Ed25519 {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}

fn bad<E>(_: E) -> Failure {
    Failure::Certificate
}
