//! HTTP requests to a configured server: bounded in time and size, without redirects, and through a proxy only if one is configured.

use std::{error::Error, path::Path, sync::Arc, time::Duration};

use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::{
    Client, ClientBuilder, Method, Proxy, Response, StatusCode,
    dns::{Addrs, Name, Resolve, Resolving},
    header::{CONTENT_TYPE, DATE, HeaderMap, RETRY_AFTER},
    redirect::Policy,
};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};

use super::delivery::{DELIVERY_TIMEOUT, DeliveryError, ServerUrl, ca_certificates, sanitise_response};
use crate::channel_settings::Url;

/// Maximum response size in bytes, many times the largest page of Telegram updates.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// How long an idle connection is reused. Firewalls keep one for longer.
const POOL_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Server {
    path: String,
    /// The URL for display, without its path, which may be a secret.
    pub(super) shown: String,
    client: Client,
}

pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    /// The `Retry-After` delay in seconds.
    pub(super) retry_after: Option<u64>,
    pub(super) body: Vec<u8>,
}

impl HttpResponse {
    pub(super) fn without_body(response: &Response) -> Self {
        Self { status: response.status(), retry_after: retry_after(response.headers()), body: Vec::new() }
    }

    /// Builds an error from the response status. `more` adds details or advice.
    pub(super) fn to_error(&self, more: &str) -> DeliveryError {
        let more = if self.status.is_redirection() {
            "redirects are not followed; put the final URL in the settings"
        } else {
            more
        };
        DeliveryError::new(format!("the server returned {}: {more}", self.status))
            .with_retry_after(self.retry_after)
    }
}

/// Parses `Retry-After` into seconds. A date is compared with the server's own `Date` header, so the two clocks need
/// not agree.
pub fn retry_after(headers: &HeaderMap) -> Option<u64> {
    let text = |name| headers.get(name)?.to_str().ok();
    let second = |name| Some(DateTimeParser::new().parse_timestamp(text(name)?).ok()?.as_second());
    text(RETRY_AFTER)?.parse().ok().or_else(|| (second(RETRY_AFTER)? - second(DATE)?).try_into().ok())
}

/// Resolves a name to an address that answers on this port. reqwest itself overlaps only IPv6 with IPv4 attempts.
struct ReachableAddress(u16);

impl Resolve for ReachableAddress {
    fn resolve(&self, name: Name) -> Resolving {
        let port = self.0;
        Box::pin(async move {
            let address = host::net::choose_address((name.as_str(), port)).await?;
            let addresses: Addrs = Box::new(std::iter::once(address));
            Ok(addresses)
        })
    }
}

fn client_builder(roots: RootCertStore) -> Result<ClientBuilder, String> {
    let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(Client::builder()
        .tls_backend_preconfigured(tls.with_root_certificates(roots).with_no_client_auth())
        .user_agent("vitalward")
        .redirect(Policy::none())
        .connect_timeout(DELIVERY_TIMEOUT)
        // Do not reuse connections: a firewall can silently drop an idle one, which would delay the next alarm.
        .pool_max_idle_per_host(0)
        .no_proxy())
}

/// Builds a client that reuses connections, for many requests to servers whose URLs are only known later.
///
/// # Errors
/// If `ca` cannot be read or `proxy` is invalid.
pub fn pooled_client(ca: Option<&Path>, proxy: Option<&str>) -> Result<Client, String> {
    let mut roots = RootCertStore::empty();
    // A system without CA certificates must still start. Its requests fail, which is reported.
    roots.add_parsable_certificates(
        ca_certificates(ca).or_else(|why| ca.map_or(Ok(Vec::new()), |_| Err(why)))?,
    );
    let mut client =
        client_builder(roots)?.pool_max_idle_per_host(usize::MAX).pool_idle_timeout(POOL_TIMEOUT);
    if let Some(proxy) = proxy {
        let parsed = Proxy::https(proxy).ok().filter(|_| proxy.starts_with("http://"));
        client = client.proxy(parsed.ok_or("proxy: must have the form http://HOST:PORT")?);
    }
    client.build().map_err(|error| error.to_string())
}

impl Server {
    pub(super) fn of(
        setting: &str,
        url: &str,
        ca: Option<&Path>,
        proxy: Option<&Url>,
        allow_plain: bool,
    ) -> Result<Self, String> {
        let ServerUrl { scheme, authority, path, mut port, .. } =
            ServerUrl::of(setting, url, &[("https", 443), ("http", 80)], allow_plain)?;
        let mut roots = RootCertStore::empty();
        if scheme == "https" {
            roots.add_parsable_certificates(ca_certificates(ca)?);
        }

        let mut client = client_builder(roots)?;
        if let Some(Url(proxy)) = proxy {
            port = reqwest::Url::parse(proxy).ok().and_then(|url| url.port()).unwrap_or(80);
            let proxy =
                Proxy::https(proxy).ok().filter(|_| proxy.starts_with("http://") && scheme == "https");
            client = client.proxy(
                proxy.ok_or("proxy: must have the form http://HOST:PORT, and requires an https:// server")?,
            );
        }
        let client =
            client.dns_resolver(ReachableAddress(port)).build().map_err(|error| error.to_string())?;
        Ok(Self { shown: format!("{scheme}://{authority}"), path, client })
    }

    /// Posts JSON, or sends a GET if there is no body, and waits for the response headers. `below` is appended to the
    /// configured URL path.
    pub(super) async fn send(
        &self,
        below: &str,
        headers: &[(&str, &str)],
        body: Option<Vec<u8>>,
        timeout: Duration,
    ) -> Result<Response, DeliveryError> {
        let path = if below.is_empty() { &self.path } else { self.path.trim_end_matches('/') };
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let request = self.client.request(method, format!("{}{path}{below}", self.shown));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.header(CONTENT_TYPE, "application/json").body(body.unwrap_or_default());
        request.timeout(timeout).send().await.map_err(|error| self.failure(error))
    }

    /// Like [`Self::send`], but also reads the response body.
    pub(super) async fn fetch(
        &self,
        below: &str,
        headers: &[(&str, &str)],
        body: Option<Vec<u8>>,
        timeout: Duration,
    ) -> Result<HttpResponse, DeliveryError> {
        let mut response = self.send(below, headers, body, timeout).await?;
        let mut answer = HttpResponse::without_body(&response);
        while answer.body.len() <= MAX_RESPONSE_BYTES {
            match response.chunk().await {
                Ok(Some(chunk)) => answer.body.extend(chunk),
                // Some servers end a complete body without TLS close_notify.
                Err(error) if serde_json::from_slice::<serde::de::IgnoredAny>(&answer.body).is_err() => {
                    return Err(self.failure(error));
                }
                Ok(None) | Err(_) => return Ok(answer),
            }
        }
        Err(self.no_answer("length limit exceeded"))
    }

    fn failure(&self, error: reqwest::Error) -> DeliveryError {
        if error.is_timeout() {
            return DeliveryError::timed_out(&self.shown);
        }
        // Remove the URL from the error, because it may contain a token.
        let mut cause: &dyn Error = &error.without_url();
        while let Some(source) = cause.source() {
            cause = source;
        }
        self.no_answer(&sanitise_response(&cause.to_string(), &[]))
    }

    fn no_answer(&self, cause: &str) -> DeliveryError {
        DeliveryError::new(format!(
            "no answer from {} ({cause}); check the network and the settings",
            self.shown
        ))
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpSocket, TcpStream},
        task::JoinHandle,
    };

    use super::*;

    /// Starts a server that sends `response` once and closes. Returns its URL and the head of the request.
    async fn serve(response: &'static str) -> (String, JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        (url, tokio::spawn(async move { respond(listener.accept().await.unwrap().0, response).await }))
    }

    async fn respond(mut stream: impl AsyncReadExt + AsyncWriteExt + Unpin, response: &str) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        stream.write_all(response.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        head
    }

    async fn server(response: &'static str) -> Server {
        Server::of("url", &serve(response).await.0, None, None, false).unwrap()
    }

    #[tokio::test]
    async fn unclean_end_fails_only_if_the_body_is_needed_and_incomplete() {
        let cut = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
        assert_eq!(server(cut).await.send("", &[], None, DELIVERY_TIMEOUT).await.unwrap().status(), 200);
        assert!(server(cut).await.fetch("", &[], None, DELIVERY_TIMEOUT).await.is_err());
        let complete = server("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{}").await;
        assert_eq!(complete.fetch("", &[], None, DELIVERY_TIMEOUT).await.unwrap().body, b"{}");
    }

    #[tokio::test]
    async fn second_address_is_tried_when_the_first_drops_packets() {
        // Linux drops connection attempts while a listener's queue is full.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (silent, _listener) = (socket.local_addr().unwrap(), socket.listen(0).unwrap());
        let _queued = TcpStream::connect(silent).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [silent, listener.local_addr().unwrap()];
        let chosen = tokio::time::timeout(DELIVERY_TIMEOUT, host::net::choose_address(&addresses[..])).await;
        assert_eq!(chosen.unwrap().unwrap(), addresses[1]);
    }

    /// Requests a page from a TLS server that has a trusted self-signed certificate and closes without `close_notify`.
    async fn fetch_over_tls(is_ca: rcgen::IsCa) -> Result<HttpResponse, DeliveryError> {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.is_ca = is_ca;
        let (certificate, ca) = (params.self_signed(&key).unwrap(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&ca, certificate.pem()).unwrap();
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config =
            config.with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                if let Ok(stream) = acceptor.accept(socket).await {
                    respond(stream, "HTTP/1.0 200 OK\r\n\r\n{}").await;
                }
            }
        });
        Server::of("url", &url, Some(ca.path()), None, false)
            .unwrap()
            .fetch("", &[], None, DELIVERY_TIMEOUT)
            .await
    }

    #[tokio::test]
    async fn response_without_tls_close_notify_is_accepted() {
        assert_eq!(fetch_over_tls(rcgen::IsCa::ExplicitNoCa).await.unwrap().status, 200);
    }

    #[tokio::test]
    async fn ca_certificate_used_by_the_server_is_explained() {
        let error =
            fetch_over_tls(rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained)).await.err().unwrap();
        assert!(error.why.contains("reissue it with basicConstraints=CA:FALSE"), "{error:?}");
    }

    #[tokio::test]
    async fn retry_after_can_be_a_date() {
        let busy = "HTTP/1.1 429 Busy\r\nDate: Thu, 01 Jan 2026 10:00:00 GMT\r\nRetry-After: Thu, 01 Jan 2026 10:01:30 GMT\r\n\r\n";
        assert_eq!(
            server(busy).await.fetch("", &[], None, DELIVERY_TIMEOUT).await.unwrap().retry_after,
            Some(90)
        );
    }

    #[tokio::test]
    async fn proxy_gets_a_tunnel_request_and_errors_omit_secrets() {
        let (url, served) = serve("HTTP/1.1 403 Forbidden\r\n\r\n").await;
        let (proxy, target) = (Url(url.replace("//", "//user:secret@")), url.replace("http", "https"));
        let server = Server::of("url", &target, None, Some(&proxy), false).unwrap();
        let error = server.send("/secret", &[], None, DELIVERY_TIMEOUT).await.unwrap_err();
        let head = served.await.unwrap();
        assert!(head.starts_with("CONNECT 127.0.0.1:") && head.contains("Basic dXNlcjpzZWNyZXQ="), "{head}");
        assert!(!(head + &error.why).contains("secret"));
        assert!(Server::of("url", &url, None, Some(&proxy), false).is_err());
    }
}
