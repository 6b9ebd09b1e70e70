//! Sends notifications by SMTP. An email cannot be edited, so alarm updates are sent as replies to it.

use std::{sync::Arc, time::Duration};

use lettre::{
    Message, SmtpTransport, Transport,
    message::{Mailbox, header::ContentType},
    transport::{
        smtp,
        smtp::{
            authentication::Credentials,
            client::{Certificate, CertificateStore, Tls, TlsParameters},
        },
    },
};
use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};
use zeroize::Zeroizing;

use super::delivery::{
    DELIVERY_TIMEOUT, DeliveryError, Notification, Sent, ServerUrl, ca_certificates, sanitise_response,
    secret,
};
use crate::channel_settings::MailSettings;

/// Maximum concurrent SMTP connections, each on its own thread.
const MAX_CONNECTIONS: usize = 4;
/// Timeout for a whole email; each SMTP step has a shorter one. It is generous because a timed-out email may still
/// arrive, and each retry would duplicate it.
const SEND_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Mail {
    pub(super) shown: String,
    transport: SmtpTransport,
    from: Mailbox,
    password: Zeroizing<String>,
    threads: Arc<Semaphore>,
}

impl Mail {
    pub(super) fn of(settings: &MailSettings) -> Result<Self, String> {
        let MailSettings { server, from, user, password_file, ca, allow_plain } = settings;
        let schemes = [("smtp+starttls", 587), ("smtps", 465), ("smtp", 25)];
        let place = ServerUrl::of("server", &server.0, &schemes, *allow_plain)?;
        let parameters = || {
            // lettre uses the process-wide crypto provider. If one is already installed, it is this same provider.
            rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
            let mut tls = TlsParameters::builder(place.host.clone());
            if let Some(ca) = ca {
                let own = ca_certificates(Some(ca))?
                    .into_iter()
                    .flat_map(|der| Certificate::from_der(der.to_vec()));
                tls = own.fold(tls.certificate_store(CertificateStore::None), |tls, one| {
                    tls.add_root_certificate(one)
                });
            }
            tls.build_rustls().map_err(|error| format!("server or ca: {error}"))
        };
        let tls = match &*place.scheme {
            "smtp" => Tls::None,
            "smtps" => Tls::Wrapper(parameters()?),
            _ => Tls::Required(parameters()?),
        };
        let mut transport = SmtpTransport::builder_dangerous(&place.host)
            .port(place.port)
            .tls(tls)
            .timeout(Some(DELIVERY_TIMEOUT));
        let password = password_file.as_ref().map(|path| secret("password_file", path)).transpose()?;
        match (user, &password) {
            (Some(user), Some(password)) => {
                transport = transport.credentials(Credentials::new(user.clone(), password.to_string()));
            }
            (None, None) => {}
            _ => return Err("set both user and password_file, or neither".into()),
        }
        Ok(Self {
            shown: format!("{}://{}", place.scheme, place.authority),
            transport: transport.build(),
            from: from.parse().map_err(|_| "from: must be one email address, such as ward@clinic.example")?,
            password: password.unwrap_or_default(),
            threads: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        })
    }

    pub(super) async fn send(&self, to: &str, note: &Notification) -> Result<Sent, DeliveryError> {
        let unfit = || DeliveryError::new("invalid email address; set it again with: gateway channel add");
        let to = to.parse().map_err(|_| unfit())?;
        let mail = Message::builder().from(self.from.clone()).to(to).subject(&note.title);
        let id = |id: &str| format!("<{id}@{}>", self.from.email.domain());
        let own = Some(id(&super::notified::random_id()));
        let mail = match note.thread.as_deref().map(id) {
            Some(first) if note.replaces.is_some() => {
                mail.message_id(own).in_reply_to(first.clone()).references(first)
            }
            first => mail.message_id(first.or(own)),
        };
        let mail =
            mail.header(ContentType::TEXT_PLAIN).body(format!("{}\n", note.text)).map_err(|_| unfit())?;
        let response = self.with_server(move |server| server.send(&mail)).await?;
        let words = sanitise_response(response.first_line().unwrap_or_default(), &[&self.password]);
        Ok(Sent { message: 0, answer: format!("the mail server says {} {words}", response.code()) })
    }

    pub(super) async fn probe(&self) -> Result<String, DeliveryError> {
        match self.with_server(SmtpTransport::test_connection).await? {
            true => Ok("the mail server accepted the connection".into()),
            false => Err(DeliveryError::timed_out(&self.shown)),
        }
    }

    /// Runs `job` on a detached thread, so that a slow mail server cannot delay shutdown.
    async fn with_server<T: Send + 'static>(
        &self,
        job: impl FnOnce(&SmtpTransport) -> Result<T, smtp::Error> + Send + 'static,
    ) -> Result<T, DeliveryError> {
        let done = async {
            let place = Arc::clone(&self.threads).acquire_owned().await.ok()?;
            let ((sender, receiver), transport) = (oneshot::channel(), self.transport.clone());
            let thread = std::thread::Builder::new().name("mail".into()).spawn(move || {
                sender.send(job(&transport)).ok();
                drop(place);
            });
            thread.ok()?;
            receiver.await.ok()
        };
        let server = &self.shown;
        let result = timeout(SEND_TIMEOUT, done)
            .await
            .ok()
            .flatten()
            .ok_or_else(|| DeliveryError::timed_out(server))?;
        result.map_err(|error| {
            let error = sanitise_response(&error.to_string(), &[&self.password]);
            DeliveryError::new(format!(
                "{server}: {error}; check the network, [mail] in the configuration file, and the email address"
            ))
        })
    }
}
