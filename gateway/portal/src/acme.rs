//! Obtains and renews the portal's certificate by ACME (RFC 8555), with the TLS-ALPN-01 challenge (RFC 8737). The
//! account and certificate are in the database, so the backup and the replica have them.

use std::{pin::Pin, sync::Arc, time::Duration};

use anyhow::{Context, ensure};
use axum::{body::Bytes, http};
use gateway_integrations::channels::pooled_client;
use gateway_model::exit;
use gateway_ward::Ward;
use host::{exit::ExitError, lock};
use http_body_util::{BodyExt, Limited};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, HttpClient, Identifier,
    LetsEncrypt, NewAccount, NewOrder, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::{crypto::aws_lc_rs, pki_types::PrivatePkcs8KeyDer, sign::CertifiedKey};
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use crate::{settings::PortalSettings, tls::Certificates};

const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
/// The delay after a first failure. It doubles up to [`CHECK_INTERVAL`], because Let's Encrypt allows five failed
/// validations an hour.
const FIRST_RETRY: Duration = Duration::from_secs(240);
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub(crate) struct Acme {
    ward: Arc<Ward>,
    certificates: Arc<Certificates>,
    directory: String,
    client: reqwest::Client,
}

impl Acme {
    /// Installs the stored certificate, if there is one for this name from this server.
    pub(crate) async fn open(
        settings: &PortalSettings,
        ward: &Arc<Ward>,
        certificates: &Arc<Certificates>,
    ) -> Result<Self, ExitError> {
        let client = pooled_client(settings.ca.as_deref(), settings.proxy.as_deref());
        let acme = Self {
            ward: Arc::clone(ward),
            certificates: Arc::clone(certificates),
            directory: settings
                .acme_directory
                .clone()
                .unwrap_or_else(|| LetsEncrypt::Production.url().into()),
            client: client.map_err(|why| exit::configuration(format!("[portal]: {why}")))?,
        };
        if let Ok(Some(pem)) = acme.load("certificate").await {
            certificates.install(&pem).ok();
        }
        Ok(acme)
    }

    /// Orders a certificate whenever a third of the current one's lifetime remains. Never returns.
    pub(crate) async fn run(self) {
        let mut retry = FIRST_RETRY;
        loop {
            self.certificates.report(&self.ward, None);
            let is_due = self.certificates.is_ending(3, self.ward.now().wall);
            let mut renewed = Ok(());
            if is_due && self.ward.failover().replaced_since().is_none() {
                let order = timeout(ORDER_TIMEOUT, Box::pin(self.order())).await;
                renewed = order.context("the ACME server did not finish in time").flatten();
                *lock(&self.certificates.challenge) = None;
            }
            self.certificates.report(&self.ward, renewed.as_ref().err());
            sleep(if renewed.is_ok() { CHECK_INTERVAL } else { retry }).await;
            retry = if renewed.is_ok() { FIRST_RETRY } else { CHECK_INTERVAL.min(2 * retry) };
        }
    }

    async fn order(&self) -> anyhow::Result<()> {
        let (host, account) = (&self.certificates.host, self.account().await?);
        let mut order = account.new_order(&NewOrder::new(&[Identifier::Dns(host.clone())])).await?;
        let mut authorisations = order.authorizations();
        while let Some(mut authorisation) = authorisations.next().await.transpose()? {
            if authorisation.status == AuthorizationStatus::Valid {
                continue;
            }
            let challenge = authorisation.challenge(ChallengeType::TlsAlpn01);
            let mut challenge = challenge.context("the ACME server does not offer TLS-ALPN-01")?;
            let response = challenge_response(host, challenge.key_authorization().digest().as_ref())?;
            *lock(&self.certificates.challenge) = Some(Arc::new(response));
            challenge.set_ready().await?;
        }
        let policy = RetryPolicy::default().timeout(ORDER_TIMEOUT);
        let status = order.poll_ready(&policy).await?;
        ensure!(
            status == OrderStatus::Ready,
            "the ACME server could not reach the portal at port 443 of {host}"
        );
        let mut pem = Zeroizing::new(order.finalize().await?);
        *pem += &order.poll_certificate(&policy).await?;
        self.certificates.install(pem.as_bytes())?;
        self.save("certificate", pem.as_bytes()).await
    }

    async fn account(&self) -> anyhow::Result<Account> {
        let builder = Account::builder_with_http(Box::new(Http(self.client.clone())));
        if let Some(stored) = self.load("account").await? {
            return Ok(builder.from_credentials(serde_json::from_slice(&stored)?).await?);
        }
        let new = NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
        let (account, credentials) = builder.create(&new, self.directory.clone(), None).await?;
        self.save("account", &Zeroizing::new(serde_json::to_vec(&credentials)?)).await?;
        Ok(account)
    }

    async fn load(&self, kind: &str) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
        let name = format!("{kind} {}", self.directory);
        Ok(self.ward.store().read(move |view| view.portal_secret(&name)).await?)
    }

    async fn save(&self, kind: &str, content: &[u8]) -> anyhow::Result<()> {
        let (name, content) = (format!("{kind} {}", self.directory), Zeroizing::new(content.to_vec()));
        Ok(self.ward.store().write(move |ledger| ledger.save_portal_secret(&name, &content)).await?)
    }
}

fn challenge_response(host: &str, digest: &[u8]) -> anyhow::Result<CertifiedKey> {
    let (mut params, key) = (CertificateParams::new([host.to_owned()])?, KeyPair::generate()?);
    params.custom_extensions.push(CustomExtension::new_acme_identifier(digest));
    let signer = aws_lc_rs::sign::any_ecdsa_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    // `CertifiedKey::from_der` would reject the challenge's critical extension.
    Ok(CertifiedKey::new(vec![params.self_signed(&key)?.into()], signer))
}

/// Lets the ACME library use the gateway's HTTP client.
struct Http(reqwest::Client);

impl HttpClient for Http {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let client = self.0.clone();
        let response = async move {
            let (parts, body) = request.into_parts();
            let request = http::Request::from_parts(parts, body.collect().await?.to_bytes());
            let response = http::Response::from(client.execute(request.try_into()?).await?);
            Ok(response.map(|body| Limited::new(body, MAX_RESPONSE_BYTES)).into())
        };
        Box::pin(async { response.await.map_err(instant_acme::Error::Other) })
    }
}
