//! Encryption in transit for the patient port: TLS 1.3 only, preferring the hybrid post-quantum group, with a
//! self-signed certificate that clients pin. Tickets and early data are off so that no session outlives a revocation.
//!
//! A client certificate is requested and must be valid if presented. Whether one is required is known only after login.

use std::sync::Arc;

use gateway_ward::Ward;
use protocol::handshake::Channel;
use provision::certificate::Certificate;
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, NamedGroup, ServerConfig, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature},
    pki_types::{CertificateDer, UnixTime},
    server::{
        ClientHello, NoServerSessionStorage, ResolvesServerCert,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    version::TLS13,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::server::TlsStream;

/// Builds the TLS server configuration. With `require_post_quantum`, clients without X25519MLKEM768 are refused.
///
/// # Errors
/// Fails if the crypto provider lacks TLS 1.3; the built-in provider supports it.
pub fn server_config(ward: Arc<Ward>, require_post_quantum: bool) -> anyhow::Result<Arc<ServerConfig>> {
    let mut provider = aws_lc_rs::default_provider();
    if require_post_quantum {
        provider.kx_groups.retain(|group| group.name() == NamedGroup::X25519MLKEM768);
    }
    let verifier = Arc::new(WardVerifier { ward, algorithms: provider.signature_verification_algorithms });
    let mut config = ServerConfig::builder_with_provider(Arc::<CryptoProvider>::new(provider))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::<WardVerifier>::clone(&verifier))
        .with_cert_resolver(verifier);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(Arc::new(config))
}

/// The results of a TLS handshake. The default value represents a connection without TLS.
#[derive(Debug, Default)]
pub struct HandshakeInfo {
    /// Whether the key exchange protects recorded traffic against a future quantum computer.
    pub post_quantum: bool,
    /// The client's verified certificate, if it presented one.
    pub certificate: Option<Box<Certificate>>,
    /// The server name that the client requested (SNI).
    pub name: Option<String>,
}

/// Returns a TLS session's channel binding and handshake results.
///
/// # Errors
/// If the session has no keys to export.
pub fn channel<S: AsyncRead + AsyncWrite>(stream: &TlsStream<S>) -> Result<(Channel, HandshakeInfo), Error> {
    let (_, session) = stream.get_ref();
    let exporter = session.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None)?;
    let group = session.negotiated_key_exchange_group().map(|group| group.name());
    let certificate = Certificate::of_client(session).map(Box::new);
    let name = session.server_name().map(str::to_owned);
    let post_quantum = group == Some(NamedGroup::X25519MLKEM768);
    Ok((Channel::Tls { exporter }, HandshakeInfo { post_quantum, certificate, name }))
}

/// Selects the server certificate and verifies client certificates (mutual TLS) through the ward, so that each
/// handshake uses its current clock, keys and revocation list.
#[derive(Debug)]
struct WardVerifier {
    ward: Arc<Ward>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ResolvesServerCert for WardVerifier {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.ward.keyring().tls_for(hello.server_name()).map(|(tls, _)| Arc::clone(&tls.key.certified))
    }
}

impl ClientCertVerifier for WardVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.ward.provisioning().verify_certificate(shown).map(|_| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.3 only".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, shown, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
