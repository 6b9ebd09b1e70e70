//! TLS keys for test servers.

use std::sync::Arc;

use rustls::{
    ServerConfig,
    crypto::{CryptoProvider, SupportedKxGroup, aws_lc_rs},
    pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use sha2::{Digest, Sha256};
use tokio_rustls::TlsAcceptor;

/// A TLS key and its self-signed certificate.
pub(crate) struct TlsIdentity {
    pub(crate) certificate: rustls::pki_types::CertificateDer<'static>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) spki: [u8; 32],
}

impl TlsIdentity {
    pub(crate) fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(vec!["gateway".to_owned()]).unwrap();
        let certificate = made.cert.der().clone();
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()).into();
        let spki = Sha256::digest(rcgen::PublicKeyData::subject_public_key_info(&made.signing_key)).into();
        Self { certificate, key, spki }
    }

    /// Builds a TLS acceptor that presents this certificate but signs with `key`, even if they do not match.
    pub(crate) fn acceptor_signing_with(&self, key: &PrivateKeyDer<'static>) -> TlsAcceptor {
        self.acceptor_with(key, aws_lc_rs::DEFAULT_KX_GROUPS)
    }

    pub(crate) fn acceptor_with(
        &self,
        key: &PrivateKeyDer<'static>,
        groups: &[&'static dyn SupportedKxGroup],
    ) -> TlsAcceptor {
        #[derive(Debug)]
        struct Always(Arc<CertifiedKey>);
        impl ResolvesServerCert for Always {
            fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
                Some(Arc::clone(&self.0))
            }
        }
        let provider =
            Arc::new(CryptoProvider { kx_groups: groups.to_vec(), ..aws_lc_rs::default_provider() });
        let signing = provider.key_provider.load_private_key(key.clone_key()).unwrap();
        let certified = CertifiedKey::new(vec![self.certificate.clone()], signing);
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Always(Arc::new(certified))));
        TlsAcceptor::from(Arc::new(config))
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.acceptor_signing_with(&self.key)
    }
}
