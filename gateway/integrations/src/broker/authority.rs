//! The MQTT broker's certificate authority (CA). Keys are P-256, which small TLS 1.2 devices also support.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::entropy::random_bytes;
use protocol::time::UnixMillis;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    RevokedCertParams, date_time_ymd,
};
use rustls::{
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
    server::ParsedCertificate,
};
use zeroize::Zeroizing;

use super::folder::{BrokerDir, FileAccess};

const CERTIFICATE: &str = "certs/ca.crt";
const KEY: &str = "certs/ca.key";
const DAY: u64 = 86_400;
/// Certificate lifetime, below the 825-day limit that some systems impose on server certificates.
const LIFETIME: Duration = Duration::from_secs(730 * DAY);
/// A certificate this close to expiry is renewed by the next broker command.
const RENEWAL_MARGIN: Duration = Duration::from_secs(60 * DAY);
/// Certificates are backdated by this much to allow for slow clocks.
const BACKDATE: Duration = Duration::from_secs(2 * DAY);
/// The first and last year of validity of the CA and its revocation list (CRL). The span is long because the expiry of
/// either would lock out all devices.
const YEARS: [i32; 2] = [2020, 2120];

/// A certificate's serial number.
pub(super) type Serial = u64;

/// The identity that a certificate is issued to.
pub(super) struct Subject {
    /// The common name. For a client, this is its user name on the broker.
    pub(super) name: String,
    /// The server's host names and addresses; empty for a client.
    pub(super) hosts: Vec<String>,
}

pub(super) struct CertificateAuthority {
    name: String,
    issuer: Issuer<'static, KeyPair>,
    /// The current time since the Unix epoch.
    now: Duration,
}

/// Loads the private key in `file`, or generates one if the file is missing.
pub(super) fn key(folder: &BrokerDir, file: &str, reader: FileAccess) -> anyhow::Result<KeyPair> {
    let pem = match folder.read(file)? {
        Some(pem) => pem,
        None => Zeroizing::new(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?.serialize_pem()),
    };
    folder.write(file, &pem, reader)?;
    KeyPair::from_pem(&pem).ok().with_context(|| format!("{file} is not a valid key; restore or delete it"))
}

fn named(name: &str, hosts: &[String]) -> anyhow::Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

impl CertificateAuthority {
    /// Loads the directory's CA, or creates one. An existing CA is never replaced, because devices may trust it.
    pub(super) fn of(folder: &BrokerDir, now: UnixMillis) -> anyhow::Result<Self> {
        let kept = folder.read(CERTIFICATE)?;
        let remedy = "restore the file from a backup, or delete certs/ and give every device its new files";
        ensure!(kept.is_none() || folder.path.join(KEY).exists(), "{KEY} is missing; {remedy}");
        let key = key(folder, KEY, FileAccess::Owner)?;
        let id = hex::encode(crypto::sha256("broker authority", &[key.public_key_raw()]));
        let name = format!("Vitalward broker authority {id:.16}");
        let mut params = named(&name, &[])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        [params.not_before, params.not_after] = YEARS.map(|year| date_time_ymd(year, 1, 1));
        if kept.is_none() {
            folder.write(CERTIFICATE, &params.self_signed(&key)?.pem(), FileAccess::Anybody)?;
        }
        let itself = Subject { name: name.clone(), hosts: Vec::new() };
        let authority = Self { name, issuer: Issuer::new(params, key), now: Duration::from_millis(now.0) };
        ensure!(
            kept.is_none_or(|pem| authority.valid_until(&pem, &itself, authority.issuer.key()).is_some()),
            "{CERTIFICATE} does not match {KEY}, or this machine's clock is wrong; {remedy}"
        );
        Ok(authority)
    }

    /// Returns a certificate's expiry in Unix seconds, or `None` if it must be reissued.
    pub(super) fn valid_until(&self, pem: &str, subject: &Subject, key: &KeyPair) -> Option<i64> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
        let (_, read) = x509_parser::parse_x509_certificate(&der).ok()?;
        let parsed = ParsedCertificate::try_from(&der).ok()?;
        let is_named = |host: &String| {
            ServerName::try_from(host.as_str()).is_ok_and(|host| verify_server_name(&parsed, &host).is_ok())
        };
        let valid = read.validity().not_before.timestamp()..read.validity().not_after.timestamp();
        let is_good = read.issuer().iter_common_name().next()?.as_str().ok()? == self.name
            && *read.public_key().subject_public_key.data == *key.public_key_raw()
            && subject.hosts.iter().all(is_named)
            && [self.now, self.now + RENEWAL_MARGIN]
                .iter()
                .all(|time| valid.contains(&time.as_secs().cast_signed()));
        is_good.then_some(valid.end)
    }

    /// Issues a certificate and returns its PEM, serial number and expiry in Unix seconds.
    pub(super) fn issue(&self, subject: &Subject, key: &KeyPair) -> anyhow::Result<(String, Serial, i64)> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let (serial, now) = (Serial::from_be_bytes(random_bytes()), date_time_ymd(1970, 1, 1) + self.now);
        let mut params = named(&subject.name, &subject.hosts)?;
        params.serial_number = Some(serial.into());
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![if subject.hosts.is_empty() { ClientAuth } else { ServerAuth }];
        (params.not_before, params.not_after) = (now - BACKDATE, now + LIFETIME);
        Ok((params.signed_by(key, &self.issuer)?.pem(), serial, params.not_after.unix_timestamp()))
    }

    /// Returns the signed certificate revocation list in PEM.
    pub(super) fn revocations(&self, serials: &[Serial]) -> anyhow::Result<String> {
        let [this_update, next_update] = YEARS.map(|year| date_time_ymd(year, 1, 1));
        let revoked = |serial: &Serial| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update,
            next_update,
            crl_number: (serials.len() as u64 + 1).into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(list.signed_by(&self.issuer)?.pem()?)
    }
}
