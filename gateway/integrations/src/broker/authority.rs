//! The authority of a broker, and what it signs. Keys are P-256, which small devices with TLS 1.2 know too.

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

use super::folder::{Folder, Reader};

const CERTIFICATE: &str = "certs/ca.crt";
const KEY: &str = "certs/ca.key";
const DAY: u64 = 86_400;
/// Within the 825 days that some systems take of a server.
const LIFETIME: Duration = Duration::from_secs(730 * DAY);
/// So long before its end a certificate is renewed unasked.
const SPARE: Duration = Duration::from_secs(60 * DAY);
/// Other clocks may be behind by so much.
const BEHIND: Duration = Duration::from_secs(2 * DAY);
/// The years of an authority and of its revocations: the end of either would shut all devices out at once.
const YEARS: [i32; 2] = [2020, 2120];

/// The number of a certificate.
pub(super) type Serial = u64;

/// Whom a certificate is for.
pub(super) struct Subject {
    /// Of a client: its user at the broker.
    pub(super) name: String,
    /// Only a server has any.
    pub(super) hosts: Vec<String>,
}

pub(super) struct Authority {
    name: String,
    issuer: Issuer<'static, KeyPair>,
    /// Since 1970.
    now: Duration,
}

/// The key in this file, made if there is none.
pub(super) fn key(folder: &Folder, file: &str, reader: Reader) -> anyhow::Result<KeyPair> {
    let pem = match folder.read(file)? {
        Some(pem) => pem,
        None => Zeroizing::new(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?.serialize_pem()),
    };
    folder.write(file, &pem, reader)?;
    KeyPair::from_pem(&pem).ok().with_context(|| format!("{file} is no key; put it back, or delete it"))
}

fn named(name: &str, hosts: &[String]) -> anyhow::Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

impl Authority {
    /// That of a folder, made if it has none. One that devices may trust is never replaced.
    pub(super) fn of(folder: &Folder, now: UnixMillis) -> anyhow::Result<Self> {
        let kept = folder.read(CERTIFICATE)?;
        let mend = "put it back, or delete certs/ and give every device its new files";
        ensure!(kept.is_none() || folder.path.join(KEY).exists(), "{KEY} is missing; {mend}");
        let key = key(folder, KEY, Reader::Owner)?;
        let id = hex::encode(crypto::sha256("broker authority", &[key.public_key_raw()]));
        let name = format!("Vitalward broker authority {id:.16}");
        let mut params = named(&name, &[])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        [params.not_before, params.not_after] = YEARS.map(|year| date_time_ymd(year, 1, 1));
        if kept.is_none() {
            folder.write(CERTIFICATE, &params.self_signed(&key)?.pem(), Reader::Anybody)?;
        }
        let itself = Subject { name: name.clone(), hosts: Vec::new() };
        let authority = Self { name, issuer: Issuer::new(params, key), now: Duration::from_millis(now.0) };
        ensure!(
            kept.is_none_or(|pem| authority.good_until(&pem, &itself, authority.issuer.key()).is_some()),
            "{CERTIFICATE} is not the one of {KEY}, or this machine's clock is wrong; {mend}"
        );
        Ok(authority)
    }

    /// The end of a certificate in seconds since 1970, unless another one is needed.
    pub(super) fn good_until(&self, pem: &str, subject: &Subject, key: &KeyPair) -> Option<i64> {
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
            && [self.now, self.now + SPARE].iter().all(|time| valid.contains(&time.as_secs().cast_signed()));
        is_good.then_some(valid.end)
    }

    /// A certificate in PEM, its number, and its end.
    pub(super) fn issue(&self, subject: &Subject, key: &KeyPair) -> anyhow::Result<(String, Serial, i64)> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let (serial, now) = (Serial::from_be_bytes(random_bytes()), date_time_ymd(1970, 1, 1) + self.now);
        let mut params = named(&subject.name, &subject.hosts)?;
        params.serial_number = Some(serial.into());
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![if subject.hosts.is_empty() { ClientAuth } else { ServerAuth }];
        (params.not_before, params.not_after) = (now - BEHIND, now + LIFETIME);
        Ok((params.signed_by(key, &self.issuer)?.pem(), serial, params.not_after.unix_timestamp()))
    }

    /// The list of revoked certificates in PEM.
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
