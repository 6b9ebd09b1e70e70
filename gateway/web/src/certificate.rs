//! Issues the web interface's certificate authority (CA) and server certificates. `tls` decides when.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::Context;
use gateway_api::Api;
use gateway_model::certificate::{Certificate, Certificates};
use host::discovery;
use jiff::{Timestamp, tz::TimeZone};
use protocol::{id::DoctorId, time::UnixMillis};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P256_SHA256, SanType,
    date_time_ymd,
};
use zeroize::Zeroizing;

pub(crate) const DAY: u64 = 86_400_000;
/// Lifetime of the CA certificate.
const CA_LIFETIME: u64 = 20 * 365 * DAY;
/// Lifetime of the server certificate, which is renewed `RENEWAL_MARGIN` before it expires. Browsers reject lifetimes over about
/// 13 months.
const SERVER_LIFETIME: u64 = 390 * DAY;
const RENEWAL_MARGIN: u64 = 30 * DAY;
/// The earliest plausible time, 1 January 2026, used if the system clock is earlier.
pub(crate) const EARLIEST: u64 = 1_767_225_600_000;
/// The loopback, private and link-local networks in the CA's name constraints, which stop a stolen CA key from
/// impersonating public websites.
const PRIVATE_NETWORKS: [(IpAddr, u8); 8] = [
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(172, 16, 0, 0)), 12),
    (IpAddr::V4(Ipv4Addr::new(192, 168, 0, 0)), 16),
    (IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    (IpAddr::V6(Ipv6Addr::LOCALHOST), 128),
    (IpAddr::V6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0)), 7),
    (IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
];

fn is_private_name(name: &str) -> bool {
    match name.parse() {
        Ok(IpAddr::V4(address)) => address.is_private() || address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => {
            address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local()
        }
        Err(_) => name == "localhost" || name.ends_with(".local"),
    }
}

/// The gateway's sorted host names and addresses. Network addresses are included even while it listens on loopback, so
/// that enabling network access needs no new certificate.
pub(crate) fn subject_names(api: &Api) -> Vec<String> {
    let mut addresses = vec![IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
    // Skip public IPv6 addresses: providers may change them daily, and each change would need a new CA.
    let is_lasting = |address: &IpAddr| address.is_ipv4() || is_private_name(&address.to_string());
    addresses.extend(discovery::addresses().into_iter().filter(is_lasting));
    let listen = api.web_listener().borrow().listen;
    addresses.extend(listen.map(|listen| listen.ip()).filter(|address| !address.is_unspecified()));
    let addresses = addresses.iter().map(ToString::to_string);
    let names = api.host_names().into_iter().map(|name| name.to_ascii_lowercase());
    let mut found: Vec<String> = names.chain(addresses).chain(["localhost".into()]).collect();
    found.sort_unstable();
    found.dedup();
    found
}

/// Whether the CA's name constraints allow `name`.
pub(crate) fn permits(authority: &Certificate, name: &str) -> bool {
    is_private_name(name) || authority.names.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
}

/// Whether a server certificate is about to expire, or was issued while the clock was ahead. An unset clock shows neither.
pub(crate) const fn is_due(server: &Certificate, now: UnixMillis) -> bool {
    now.0 >= EARLIEST && (now.0 < server.since || now.0 + RENEWAL_MARGIN >= server.until)
}

/// Issues a server certificate for those of `names` that `authority` permits. Without one, it creates a CA for all of them.
pub(crate) fn issue(
    authority: Option<&Certificate>,
    doctor: &DoctorId,
    names: &[String],
    now: UnixMillis,
) -> anyhow::Result<Certificates> {
    let now = now.0.max(EARLIEST);
    let authority = match authority {
        Some(authority) => authority.clone(),
        None => {
            new_authority(doctor, names.iter().filter(|name| !is_private_name(name)).cloned().collect(), now)?
        }
    };
    let names: Vec<String> = names.iter().filter(|name| permits(&authority, name)).cloned().collect();
    let page = new_server_certificate(&authority, doctor, &names, now)?;
    Ok(Certificates { authority, page })
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

fn authority_params(doctor: &DoctorId, names: &[String]) -> CertificateParams {
    let mut params = named(&format!("Vitalward gateway {doctor}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let network = |(address, bits)| GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, bits));
    let name = |name: &String| match name.parse::<IpAddr>() {
        Ok(address) => network((address, if address.is_ipv4() { 32 } else { 128 })),
        Err(_) => GeneralSubtree::DnsName(name.clone()),
    };
    let own = ["localhost", "local"].map(|name| GeneralSubtree::DnsName(name.into()));
    let permitted = PRIVATE_NETWORKS.into_iter().map(network).chain(own).chain(names.iter().map(name));
    params.name_constraints =
        Some(NameConstraints { permitted_subtrees: permitted.collect(), excluded_subtrees: Vec::new() });
    params
}

/// Sets and returns a certificate's validity period, backdated two days to allow for clock skew.
fn set_validity(params: &mut CertificateParams, now: u64, length: u64) -> (u64, u64) {
    let date = |time: u64| {
        let time = i64::try_from(time).ok().and_then(|time| Timestamp::from_millisecond(time).ok());
        let date = time.unwrap_or_default().to_zoned_datetime(TimeZone::UTC).date();
        date_time_ymd(date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs())
    };
    let (since, until) = (now - 2 * DAY, now + length);
    (params.not_before, params.not_after) = (date(since), date(until));
    (since, until)
}

fn new_authority(doctor: &DoctorId, names: Vec<String>, now: u64) -> anyhow::Result<Certificate> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut params = authority_params(doctor, &names);
    let (since, until) = set_validity(&mut params, now, CA_LIFETIME);
    let made = params.self_signed(&key).context("cannot create the CA certificate")?;
    let (der, key) = (made.der().to_vec(), Zeroizing::new(key.serialize_der()));
    Ok(Certificate { der, key, names, since, until })
}

fn new_server_certificate(
    authority: &Certificate,
    doctor: &DoctorId,
    names: &[String],
    now: u64,
) -> anyhow::Result<Certificate> {
    let key = KeyPair::try_from(authority.key.as_slice()).context("the CA's private key is damaged")?;
    let issuer = rcgen::Issuer::new(authority_params(doctor, &authority.names), key);
    let mut params = named("Vitalward");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    for name in names {
        params.subject_alt_names.push(match name.parse() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) => SanType::DnsName(name.as_str().try_into()?),
        });
    }
    let (since, until) = set_validity(&mut params, now, SERVER_LIFETIME);
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let made = params.signed_by(&key, &issuer)?;
    let (der, key) = (made.der().to_vec(), Zeroizing::new(key.serialize_der()));
    Ok(Certificate { der, key, names: names.to_vec(), since, until })
}
