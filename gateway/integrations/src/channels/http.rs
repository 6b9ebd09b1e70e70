//! One request to a server of the settings, and its answer: bounded in time and size, to no other place than was named.

use std::{error::Error, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Method, Request, StatusCode,
    client::conn::http1,
    header::{CONTENT_TYPE, HOST, RETRY_AFTER, USER_AGENT},
};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::wire::{Place, Trouble, authorities, quote};

/// Longest answer, in bytes: many times a page of Telegram's longest updates.
const LONGEST: usize = 4 << 20;

type Failure = Box<dyn Error + Send + Sync>;

pub(super) struct Server {
    place: Place,
    /// Without the path, which may be a secret.
    pub(super) shown: String,
    tls: Option<TlsConnector>,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    /// In seconds.
    pub(super) retry_after: Option<u64>,
    pub(super) body: Bytes,
}

impl Answer {
    /// `more`: what else is known, or to be done.
    pub(super) fn trouble(&self, more: &str) -> Trouble {
        let more = if self.status.is_redirection() {
            "no redirect is followed; name that place in the settings"
        } else {
            more
        };
        Trouble::new(format!("it answers {}: {more}", self.status)).waiting(self.retry_after)
    }
}

impl Server {
    pub(super) fn of(setting: &str, url: &str, ca: Option<&Path>, allow_plain: bool) -> Result<Self, String> {
        let place = Place::of(setting, url, &[("https", 443), ("http", 80)], allow_plain)?;
        let tls = || {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(authorities(ca)?);
            let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
            let config = config.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
            Ok::<_, String>(TlsConnector::from(Arc::new(
                config.with_root_certificates(roots).with_no_client_auth(),
            )))
        };
        let tls = (place.scheme == "https").then(tls).transpose()?;
        Ok(Self { shown: format!("{}://{}", place.scheme, place.authority), place, tls })
    }

    /// Posts JSON, or without a body gets. `below`: what follows the path of the settings.
    pub(super) async fn ask(
        &self,
        below: &str,
        headers: &[(&str, &str)],
        body: Option<Vec<u8>>,
        patience: Duration,
    ) -> Result<Answer, Trouble> {
        let Place { host, port, authority, path, .. } = &self.place;
        let asked = Box::pin(async {
            let path = if below.is_empty() {
                path.clone()
            } else {
                format!("{}{below}", path.trim_end_matches('/'))
            };
            let request = Request::builder()
                .method(if body.is_some() { Method::POST } else { Method::GET })
                .uri(path)
                .header(HOST, authority)
                .header(USER_AGENT, "vitalward")
                .header(CONTENT_TYPE, "application/json");
            let request =
                headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
            let request = request.body(Full::from(body.unwrap_or_default()))?;
            let stream = TcpStream::connect((host.as_str(), *port)).await?;
            stream.set_nodelay(true)?;
            match &self.tls {
                Some(tls) => {
                    exchange(tls.connect(ServerName::try_from(host.clone())?, stream).await?, request).await
                }
                None => exchange(stream, request).await,
            }
        });
        timeout(patience, asked).await.map_err(|_| Trouble::silence(&self.shown))?.map_err(|error| {
            let error = quote(&error.to_string(), &[]);
            Trouble::new(format!(
                "no answer from {} ({error}); check the network and the settings",
                self.shown
            ))
        })
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<Answer, Failure> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let answer = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let body = Limited::new(body, LONGEST).collect().await?.to_bytes();
        Ok(Answer { status: head.status, retry_after, body })
    };
    // How the connection ends, the answer tells.
    let carried = async {
        connection.await.ok();
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = carried => never,
    }
}
