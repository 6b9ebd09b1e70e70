//! Authenticates the gateway in TLS, against man-in-the-middle (MITM) attacks. After pairing, only the pinned key is
//! accepted; certificate authorities are not used. During pairing any key is accepted, because the code authenticates
//! the gateway and only pairing messages are sent. In both cases the server must prove that it holds the certificate's
//! private key.

use std::{fmt, io, sync::Arc};

use protocol::handshake::Channel;
use provision::certificate::pkcs8;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, NamedGroup, OtherError,
    SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
    version::TLS13,
};
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::store::ClientCertificate;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{HandshakeInfo as Secured, is_wrong_server as is_stranger};

/// Label of the exported value that ties a login to its TLS session (RFC 9266).
const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// Which TLS server keys to accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Accept any server. The connection may be used only for pairing.
    Anyone,
    /// Certificate pinning: accept only the key whose `SubjectPublicKeyInfo` has this SHA-256 hash.
    Pinned([u8; 32]),
}

/// The server's key is not the pinned one.
#[derive(Debug, Error)]
#[error("the server's TLS key does not match the gateway's pinned key")]
struct NotPinned;

/// Builds the TLS 1.3 client configuration. It prefers X25519MLKEM768 and disables TLS tickets, which would outlive a
/// revocation.
///
/// # Errors
/// [`enum@Error`] if the crypto provider lacks TLS 1.3; the bundled provider supports it.
pub fn client_config(trust: Trust) -> Result<Arc<ClientConfig>, Error> {
    config_as(trust, None)
}

/// Builds the TLS configuration with an optional client certificate, which TLS 1.3 sends only after verifying the
/// server.
pub(crate) fn config_as(trust: Trust, own: Option<&ClientCertificate>) -> Result<Arc<ClientConfig>, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = PinVerifier { trust, provider: Arc::clone(&provider) };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match own {
        Some(ClientCertificate { configuration, key }) => builder.with_client_auth_cert(
            vec![configuration.client_certificate.clone().into()],
            pkcs8(key).into(),
        )?,
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Returns the SNI name that selects the gateway's certificate. The name is not checked against the certificate.
pub(crate) fn server_name(trust: Trust) -> io::Result<ServerName<'static>> {
    let pinned = match &trust {
        Trust::Anyone => None,
        Trust::Pinned(spki) => Some(spki),
    };
    ServerName::try_from(protocol::keys::server_name(pinned)).map_err(io::Error::other)
}

/// Whether a TLS error means that the server is not the pinned gateway.
#[must_use]
pub fn is_wrong_server(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(_))
}

/// Why the gateway rejected this computer's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejection {
    Expired,
    /// The certificate is revoked or was not issued by this gateway.
    Void,
}

impl Rejection {
    /// Extracts a certificate rejection from an I/O error. TLS 1.3 reports it on the first read after the handshake.
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        let Error::AlertReceived(alert) = error.get_ref()?.downcast_ref()? else { return None };
        match alert {
            AlertDescription::CertificateExpired => Some(Self::Expired),
            AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::UnknownCA
            | AlertDescription::DecryptError
            | AlertDescription::AccessDenied => Some(Self::Void),
            _ => None,
        }
    }
}

/// The security properties of a completed TLS handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HandshakeInfo {
    /// The TLS channel binding, which ties a login to this connection.
    pub channel: Channel,
    /// SHA-256 of the server's SubjectPublicKeyInfo.
    pub spki: [u8; 32],
    /// Whether the post-quantum key exchange X25519MLKEM768 was negotiated.
    pub post_quantum: bool,
}

impl HandshakeInfo {
    /// Reads the security properties from an established TLS connection.
    ///
    /// # Errors
    /// [`enum@Error`] if the handshake is not complete.
    pub fn of(connection: &rustls::ClientConnection) -> Result<Self, Error> {
        let exporter = connection.export_keying_material([0; 32], EXPORTER_LABEL, None)?;
        let certificate =
            connection.peer_certificates().and_then(<[_]>::first).ok_or(Error::NoCertificatesPresented)?;
        let group = connection.negotiated_key_exchange_group().map(|group| group.name());
        Ok(Self {
            channel: Channel::Tls { exporter },
            spki: spki_hash(certificate)?,
            post_quantum: group == Some(NamedGroup::X25519MLKEM768),
        })
    }
}

/// SHA-256 of a certificate's SubjectPublicKeyInfo.
fn spki_hash(certificate: &CertificateDer<'_>) -> Result<[u8; 32], Error> {
    Ok(Sha256::digest(ParsedCertificate::try_from(certificate)?.subject_public_key_info()).into())
}

struct PinVerifier {
    trust: Trust,
    provider: Arc<CryptoProvider>,
}

impl fmt::Debug for PinVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PinVerifier").field("trust", &self.trust).finish_non_exhaustive()
    }
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let found = spki_hash(end_entity)?;
        match self.trust {
            Trust::Pinned(pinned) if pinned != found => {
                Err(CertificateError::Other(OtherError(Arc::new(NotPinned))).into())
            }
            Trust::Pinned(_) | Trust::Anyone => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.3 only".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
