//! Sends notifications by SMTP. An email cannot be edited, so alarm updates are sent as replies to it.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use lettre::{
    Message, SmtpTransport, Transport,
    message::{
        Mailbox,
        header::{ContentType, HeaderName, HeaderValue},
    },
    transport::{
        smtp,
        smtp::{
            authentication::Credentials,
            client::{Certificate, CertificateStore, Tls, TlsParameters},
            extension::ClientId,
        },
    },
};
use tokio::{
    sync::{Semaphore, oneshot},
    time::{Instant, timeout},
};
use zeroize::Zeroizing;

use super::{
    delivery::{
        DELIVERY_TIMEOUT, DeliveryError, FailureKind, Notification, SecretFile, Sent, ServerUrl,
        ca_certificates, sanitise_response,
    },
    throttle::{RateLimit, Throttle},
};
use crate::channel_settings::MailSettings;

/// Maximum concurrent SMTP connections, each on its own thread. Exchange Online rejects a fourth.
const MAX_CONNECTIONS: usize = 3;
/// Timeout for a whole email; each SMTP step has a shorter one. It is generous because a timed-out email may still
/// arrive, and each retry would duplicate it.
const SEND_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a rejected login also fails other emails, so that the recipients of one alarm cannot lock the account.
const SHARED_REJECTION: Duration = Duration::from_secs(2);

struct RejectedLogin {
    at: Instant,
    password: Zeroizing<String>,
    error: DeliveryError,
}

pub(super) struct Mail {
    pub(super) shown: String,
    server: ServerUrl,
    tls: Tls,
    hello_name: String,
    from: Mailbox,
    user: Option<String>,
    pub(super) password: Option<SecretFile>,
    pub(super) throttle: Mutex<Throttle>,
    threads: Arc<Semaphore>,
    /// Limits silent updates to one connection, so that alarms do not queue behind them.
    updates: Semaphore,
    /// Set if the server rejected the last login. The next connection then holds the lock, so that it is the only one.
    rejected_login: tokio::sync::Mutex<Option<RejectedLogin>>,
}

impl Mail {
    pub(super) fn of(settings: &MailSettings) -> Result<Self, String> {
        let MailSettings { server, from, user, password_file, ca, allow_plain, hello_name, .. } = settings;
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
        let password =
            password_file.as_ref().map(|path| SecretFile::open("password_file", path)).transpose()?;
        if user.is_some() != password.is_some() {
            return Err("set both user and password_file, or neither".into());
        }
        let from: Mailbox =
            from.parse().map_err(|_| "from: must be one email address, such as ward@clinic.example")?;
        if hello_name.as_deref().is_some_and(|name| rustls::pki_types::DnsName::try_from(name).is_err()) {
            return Err("hello_name: must be a host name, such as gateway.clinic.example".into());
        }
        // The default is Exchange Online's limit of 30 messages a minute.
        let limit = RateLimit {
            burst: settings.rate_burst.unwrap_or(30),
            per_minute: settings.rate_per_minute.unwrap_or(30),
            per_day: settings.rate_per_day.unwrap_or(0),
        };
        Ok(Self {
            shown: format!("{}://{}", place.scheme, place.authority),
            server: place,
            tls,
            hello_name: hello_name.clone().unwrap_or_else(|| from.email.domain().into()),
            from,
            user: user.clone(),
            password,
            throttle: Mutex::new(Throttle::new(limit)),
            threads: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            updates: Semaphore::new(1),
            rejected_login: tokio::sync::Mutex::default(),
        })
    }

    pub(super) async fn send(&self, to: &str, note: &Notification) -> Result<Sent, DeliveryError> {
        let unfit = || DeliveryError::new("invalid email address; set it again with: gateway channel add");
        let to = to.parse().map_err(|_| unfit())?;
        let mail = Message::builder().from(self.from.clone()).to(to).subject(&note.title);
        // RFC 3834: this header suppresses out-of-office replies.
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let mail = mail.raw_header(HeaderValue::new(automatic, "auto-generated".into()));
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
        let _permit = if note.rings.is_none() { self.updates.acquire().await.ok() } else { None };
        let password = self.password.as_ref().map(SecretFile::value).unwrap_or_default();
        let response = self.with_server(move |server| server.send(&mail)).await?;
        let words = sanitise_response(response.first_line().unwrap_or_default(), &[&password]);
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
        let password = self.password.as_ref().map(SecretFile::value).unwrap_or_default();
        let timed_out = || DeliveryError::timed_out(&self.shown);
        let failed = |error: String| {
            DeliveryError::new(format!(
                "{}: {}; check the network, the mail settings, and the email address",
                self.shown,
                sanitise_response(&error, &[&password])
            ))
        };
        let started = Instant::now();
        let done = async {
            let permit = Arc::clone(&self.threads).acquire_owned().await.map_err(|_| timed_out())?;
            let address = host::net::choose_address((self.server.host.as_str(), self.server.port));
            let address = timeout(DELIVERY_TIMEOUT, address).await.map_err(|_| timed_out())?;
            let transport = self.transport(address.map_err(|error| failed(error.to_string()))?, &password);
            let rejected = self.rejected_login.lock().await;
            if let Some(last) = &*rejected
                && started < last.at + SHARED_REJECTION
                && last.password == password
            {
                return Err(last.error.clone());
            }
            let exclusive = rejected.is_some().then_some(rejected);
            let (sender, receiver) = oneshot::channel();
            let thread = std::thread::Builder::new().name("mail".into()).spawn(move || {
                sender.send((job(&transport), permit)).ok();
            });
            thread.map_err(|error| failed(error.to_string()))?;
            let (result, _permit) = receiver.await.map_err(|_| timed_out())?;
            let result = result
                .map_err(|error| DeliveryError { kind: failure_kind(&error), ..failed(error.to_string()) });
            let mut rejected = match exclusive {
                Some(rejected) => rejected,
                None => self.rejected_login.lock().await,
            };
            let error = result.as_ref().err().filter(|error| error.kind == FailureKind::Login).cloned();
            *rejected =
                error.map(|error| RejectedLogin { at: Instant::now(), password: password.clone(), error });
            result
        };
        timeout(SEND_TIMEOUT, done).await.map_err(|_| timed_out())?
    }

    /// Configures a connection to one of the server's addresses. TLS still verifies the server's name.
    fn transport(&self, address: SocketAddr, password: &str) -> SmtpTransport {
        let host = match address {
            SocketAddr::V6(local) if local.scope_id() != 0 => format!("{}%{}", local.ip(), local.scope_id()),
            _ => address.ip().to_string(),
        };
        let mut transport = SmtpTransport::builder_dangerous(host)
            .port(address.port())
            .tls(self.tls.clone())
            .hello_name(ClientId::Domain(self.hello_name.clone()))
            .timeout(Some(DELIVERY_TIMEOUT));
        if let Some(user) = &self.user {
            transport = transport.credentials(Credentials::new(user.clone(), password.into()));
        }
        transport.build()
    }
}

/// Classifies an error by its reply code (RFC 5321 section 4.2, RFC 4954 section 6). Providers throttle with 421.
fn failure_kind(error: &smtp::Error) -> FailureKind {
    match error.status().map(u16::from) {
        Some(421) => FailureKind::RateLimited,
        Some(530..=539) => FailureKind::Login,
        Some(500..) => FailureKind::Rejected,
        _ => FailureKind::Transient,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::json;
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
        task::JoinSet,
    };

    use super::*;

    async fn reject_logins(listener: TcpListener, logins: Arc<AtomicUsize>) {
        while let Ok((mut socket, _)) = listener.accept().await {
            socket.write_all(b"220 localhost\r\n").await.unwrap();
            let mut lines = BufReader::new(socket).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                let reply = if line.starts_with("AUTH") {
                    logins.fetch_add(1, Ordering::Relaxed);
                    "535 wrong password\r\n"
                } else {
                    "250-localhost\r\n250 AUTH PLAIN\r\n"
                };
                lines.get_mut().write_all(reply.as_bytes()).await.ok();
            }
        }
    }

    #[test]
    fn sender_domain_may_have_an_underscore() {
        let settings = json!({"server": "smtp://127.0.0.1", "from": "ward@my_clinic.invalid"});
        Mail::of(&serde_json::from_value(settings).unwrap()).unwrap();
    }

    #[tokio::test]
    async fn recipients_of_one_alarm_share_a_rejected_login() {
        let (listener, logins) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::<AtomicUsize>::default());
        let (server, file) =
            (format!("smtp://{}", listener.local_addr().unwrap()), tempfile::NamedTempFile::new().unwrap());
        tokio::spawn(reject_logins(listener, Arc::clone(&logins)));
        std::fs::write(&file, "first").unwrap();
        let settings =
            json!({"server": server, "from": "a@ward.invalid", "user": "a", "password_file": file.path()});
        let mail = Arc::new(Mail::of(&serde_json::from_value(settings).unwrap()).unwrap());
        let logins_for_alarm = async || {
            let send = |mail: Arc<Mail>| async move {
                let note = Notification { rings: Some(alarms::Priority::High), ..Notification::default() };
                mail.send("b@ward.invalid", &note).await.unwrap_err().kind
            };
            let sending: JoinSet<_> = std::iter::repeat_n(Arc::clone(&mail), 12).map(send).collect();
            assert_eq!(sending.join_all().await, [FailureKind::Login; 12]);
            logins.swap(0, Ordering::Relaxed)
        };
        assert!((1..=MAX_CONNECTIONS).contains(&logins_for_alarm().await));
        tokio::time::pause();
        tokio::time::advance(SHARED_REJECTION).await;
        tokio::time::resume();
        assert_eq!(logins_for_alarm().await, 1);
        std::fs::write(&file, "second").unwrap();
        assert!(mail.password.as_ref().unwrap().reload().await);
        assert_eq!(logins_for_alarm().await, 1, "a new password is tried at once");
    }
}
