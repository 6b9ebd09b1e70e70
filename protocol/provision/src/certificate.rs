//! The gateway's certificate authority (CA) and its device certificates: X.509 with Ed25519 keys. A certificate names a
//! client (CN) and its login key (OU), so it is valid for one pairing only. The gateway tracks revocation separately.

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
/// Validity period of a device certificate.
pub const LIFETIME: Duration = Duration::from_secs(365 * DAY);
/// How long before expiry a connected device's certificate is renewed.
pub const RENEWAL: Duration = Duration::from_secs(60 * DAY);
/// How long before a certificate expires a warning is shown.
pub const WARNING: Duration = Duration::from_secs(30 * DAY);
/// How long after its certificate expires a device may still connect. The certificate is then renewed immediately.
pub const GRACE: Duration = Duration::from_secs(90 * DAY);
/// The earliest plausible time, 1 January 2026. All certificates are valid from this date, so a slow clock cannot lock
/// a device out.
const EARLIEST: UnixMillis = UnixMillis(1_767_225_600_000);
/// Expiry of the CA certificate, and the latest expiry of any certificate it issues: 1 January 2200.
const LATEST: UnixMillis = UnixMillis(7_258_118_400_000);

/// Validity status of a device certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The device has no certificate.
    None,
    /// The certificate is valid.
    Valid,
    /// The certificate expires within [`WARNING`].
    Expiring,
    /// The certificate expired less than [`GRACE`] ago and can still be renewed.
    Grace,
    /// The certificate's grace period has ended, so the device must be provisioned again.
    Expired,
    /// The certificate has been revoked.
    Revoked,
}

impl Status {
    /// Returns the status at `now` of a certificate that has not been revoked.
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

/// A parsed device certificate, obtainable only by issuing or verifying one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Certificate {
    /// The DER-encoded certificate.
    pub der: Vec<u8>,
    /// The certificate's serial number.
    pub serial: [u8; 16],
    /// The client that the certificate was issued to.
    pub client: ClientId,
    /// The ID of the client's login key.
    pub login: KeyId,
    /// The certified public key.
    pub key: VerifyingKey,
    /// When the certificate expires.
    pub expires: UnixMillis,
}

impl Certificate {
    /// Returns the client certificate verified by the TLS handshake, if the client presented one.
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

/// The root certificate of an [`Authority`], used to verify device certificates.
#[derive(Debug, Clone)]
pub struct Root {
    der: Vec<u8>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl Root {
    /// Creates a trust root from a DER-encoded CA certificate.
    ///
    /// # Errors
    /// [`Failure::Certificate`] if the certificate is malformed.
    pub fn new(der: Vec<u8>) -> Result<Self, Failure> {
        let mut roots = RootCertStore::empty();
        roots.add(der.as_slice().into()).map_err(bad)?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().map_err(bad)?;
        Ok(Self { der, verifier })
    }

    /// Returns the DER-encoded CA certificate.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Verifies that a client certificate was signed by this root and is valid at the time `at`.
    ///
    /// # Errors
    /// Returns the TLS verification error.
    pub fn verify(&self, der: &[u8], at: UnixMillis) -> Result<Certificate, rustls::Error> {
        let at = UnixTime::since_unix_epoch(Duration::from_millis(at.max(EARLIEST).0));
        self.verifier.verify_client_cert(&der.into(), &[], at)?;
        Certificate::read(der).ok_or_else(|| CertificateError::BadEncoding.into())
    }
}

/// The certificate authority that issues device certificates.
#[derive(Debug)]
pub struct Authority {
    root: Root,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates a gateway's CA. The same gateway ID and key always produce an identical CA certificate.
    ///
    /// # Errors
    /// [`Failure::Certificate`] if encoding fails, which is not expected for any key.
    pub fn new(gateway: GatewayId, key: &SigningKey) -> Result<Self, Failure> {
        let mut params = params(&format!("Vitalward devices {gateway}"), LATEST);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = key_pair(key)?;
        let root = Root::new(params.self_signed(&key).map_err(bad)?.der().to_vec())?;
        Ok(Self { root, issuer: Issuer::new(params, key) })
    }

    /// Returns the CA's root certificate.
    #[must_use]
    pub const fn root(&self) -> &Root {
        &self.root
    }

    /// Issues a certificate, valid for [`LIFETIME`], for a key that the client has proved it holds.
    ///
    /// # Errors
    /// [`Failure::Certificate`] if `now` is implausibly early, because the certificate would expire once the clock is
    /// corrected.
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
        // Make the serial number positive with a non-zero first byte, so that DER encodes it unchanged.
        serial[0] = serial[0] & 0x7f | 0x40;
        params.serial_number = Some(serial.to_vec().into());
        let made = params.signed_by(&Ed25519(key.to_bytes()), &self.issuer).map_err(bad)?;
        Certificate::read(made.der()).ok_or(Failure::Certificate)
    }
}

/// Creates a PKCS #10 certificate signing request for a key.
///
/// # Errors
/// See [`Authority::new`].
pub fn signing_request(key: &SigningKey) -> Result<Vec<u8>, Failure> {
    Ok(params("Vitalward device", LATEST).serialize_request(&key_pair(key)?).map_err(bad)?.der().to_vec())
}

/// Verifies a certificate signing request and returns its public key. Other fields are ignored, because the gateway
/// sets the subject and key usage.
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

/// Encodes a private key as PKCS #8 for use with TLS.
#[must_use]
pub fn pkcs8(key: &SigningKey) -> PrivatePkcs8KeyDer<'static> {
    /// The PKCS #8 prefix of an Ed25519 seed (RFC 8410, section 7).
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
