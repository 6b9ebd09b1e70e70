//! Creates a gateway's first keys.

use anyhow::Context;
use gateway_store::identity::StoredIdentity;
use protocol::{credential::GatewayIdentity, id::DoctorId};
use rcgen::{CertificateParams, KeyPair, PKCS_ED25519, PublicKeyData};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// Generates all keys for a new gateway.
///
/// # Errors
/// Fails if the TLS key or certificate cannot be generated.
pub fn new_identity(doctor: &DoctorId) -> anyhow::Result<StoredIdentity> {
    let key = KeyPair::generate_for(&PKCS_ED25519).context("cannot generate the TLS key")?;
    let mut params = CertificateParams::new(vec!["vitalward.invalid".into()])?;
    params.distinguished_name.push(rcgen::DnType::CommonName, format!("Vitalward gateway {doctor}"));
    let certificate = params.self_signed(&key).context("cannot generate the TLS certificate")?;
    let tls_spki = Sha256::digest(key.subject_public_key_info()).into();
    Ok(StoredIdentity {
        keys: GatewayIdentity::generate(doctor.clone(), tls_spki, &mut host::entropy::system_rng()),
        tls_certificate: certificate.der().to_vec(),
        tls_key: Zeroizing::new(key.serialize_der()),
    })
}
