//! Why nothing passes a broker, in words that somebody can act on.

use std::io::{self, ErrorKind};

use rustls::{AlertDescription as Alert, CertificateError, Error as Tls};
use thiserror::Error;

/// Each speaks of the broker as "it".
#[derive(Debug, Error)]
pub enum Trouble {
    #[error("it cannot be reached ({0}); does it run, and are its name and port right?")]
    Unreachable(io::Error),
    #[error("it does not answer; see to the broker and the network")]
    Silent,
    #[error("it hung up; if it runs, its log says why")]
    HungUp,
    #[error(
        "it hangs up before the login; is this its port for mqtt:// or for mqtts://, and does it want a certificate?"
    )]
    NoWelcome,
    #[error("what answers there is not as expected; check the port, and mqtt:// or mqtts://")]
    NoMqtt,
    #[error("it refuses the login; mend user and password_file")]
    Login,
    #[error("it refuses this client of MQTT 3.1.1 ({0:?}); its log says why")]
    Refused(rumqttc::ConnectReturnCode),
    #[error("its certificate is signed by nobody known here; set ca to the certificate of who signed it")]
    UnknownIssuer,
    #[error(
        "its certificate is not taken ({0}); it must be valid now, no authority's own, and have the broker's name as subjectAltName"
    )]
    ItsCertificate(CertificateError),
    #[error("it wants a client certificate that it trusts; see to certificate and certificate_key")]
    OwnCertificate,
    #[error("TLS fails ({0}); allow TLS 1.2 or 1.3 at the broker")]
    Tls(Tls),
    #[error(
        "it refuses the subscription, or its quality of service; let this client read these topics with QoS 1"
    )]
    Subscription,
    /// The cause is on this side.
    #[error("{0}")]
    Local(String),
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<Tls>()) {
            Some(Tls::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            )) => Self::UnknownIssuer,
            Some(Tls::InvalidCertificate(why)) => Self::ItsCertificate(why.clone()),
            Some(Tls::AlertReceived(
                Alert::CertificateRequired
                | Alert::UnknownCA
                | Alert::BadCertificate
                | Alert::CertificateExpired
                | Alert::CertificateRevoked
                | Alert::CertificateUnknown
                | Alert::UnsupportedCertificate
                | Alert::DecryptError,
            )) => Self::OwnCertificate,
            Some(Tls::InvalidMessage(_)) => Self::NoMqtt,
            Some(other) => Self::Tls(other.clone()),
            None if error.kind() == ErrorKind::TimedOut => Self::Silent,
            None => Self::HungUp,
        }
    }
}
