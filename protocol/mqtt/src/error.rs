//! Errors of the broker connection, with advice for the administrator.

use std::io::{self, ErrorKind};

use rustls::{AlertDescription as Alert, CertificateError, Error as Tls};
use thiserror::Error;

/// The reason why a connection to an MQTT broker failed.
#[derive(Debug, Error)]
pub enum BrokerError {
    #[error(
        "the broker cannot be reached ({0}); check that it is running and that its name and port are correct"
    )]
    Unreachable(io::Error),
    #[error("the broker does not answer; check the broker and the network")]
    Silent,
    #[error("the broker closed the connection; check that it is running, and see its log")]
    HungUp,
    #[error(
        "the broker closed the connection before the login; check whether the port uses mqtt:// or mqtts://, and whether it requires a client certificate"
    )]
    NoWelcome,
    #[error(
        "the server sent an unexpected response; check the port, and whether it uses mqtt:// or mqtts://"
    )]
    NoMqtt,
    #[error("the broker refuses the login; check user and password_file")]
    Login,
    #[error("the broker refuses this MQTT 3.1.1 client ({0:?}); see the broker's log")]
    Refused(rumqttc::ConnectReturnCode),
    #[error("the broker's certificate is not signed by a trusted CA; set ca to the broker's CA certificate")]
    UnknownIssuer,
    #[error(
        "the broker's certificate was rejected ({0}); it must be valid now, not be a CA certificate, and have the broker's name as subjectAltName"
    )]
    ItsCertificate(CertificateError),
    #[error("the broker requires a client certificate that it trusts; check certificate and certificate_key")]
    OwnCertificate,
    #[error("TLS failed ({0}); allow TLS 1.2 or 1.3 at the broker")]
    Tls(Tls),
    #[error(
        "the broker refuses the subscription or its quality of service; allow this client to read these topics with QoS 1"
    )]
    Subscription,
    /// A failure on the client's side, such as an invalid setting.
    #[error("{0}")]
    Local(String),
}

impl From<io::Error> for BrokerError {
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
