//! The patients' port speaks TLS 1.3 only, with the hybrid post-quantum group preferred, a self-signed certificate that
//! patients pin, and neither tickets nor early data: a session must not outlive a revocation. Each client is asked for its certificate, and
//! one that is shown must be good; whether a client may come without one is known only after its login.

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

/// The server's configuration. With `require_post_quantum`, clients without X25519MLKEM768 are refused.
///
/// # Errors
/// If the provider has no TLS 1.3, which ours has.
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

/// What a TLS handshake says of its client; by default, that there was none.
#[derive(Debug, Default)]
pub struct Agreed {
    /// Whether its recorded traffic stays closed to a later quantum computer.
    pub post_quantum: bool,
    /// The good certificate whose key it holds.
    pub certificate: Option<Box<Certificate>>,
    /// The name by which it asked for the gateway's (SNI).
    pub name: Option<String>,
}

/// The channel of a TLS session, and what was agreed.
///
/// # Errors
/// If the session has no keys to export.
pub fn channel<S: AsyncRead + AsyncWrite>(stream: &TlsStream<S>) -> Result<(Channel, Agreed), Error> {
    let (_, session) = stream.get_ref();
    let exporter = session.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None)?;
    let group = session.negotiated_key_exchange_group().map(|group| group.name());
    let certificate = Certificate::of_client(session).map(Box::new);
    let name = session.server_name().map(str::to_owned);
    let post_quantum = group == Some(NamedGroup::X25519MLKEM768);
    Ok((Channel::Tls { exporter }, Agreed { post_quantum, certificate, name }))
}

/// Asks the ward, so that its clock, its keys and its revocation list count from one handshake to the next.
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
