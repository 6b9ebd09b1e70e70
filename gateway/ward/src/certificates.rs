//! Device certificates: verification at login, certificate revocation, and renewal before certificate expiry.

use std::time::Duration;

use crypto::identity::{SigningKey, VerifyingKey};
use gateway_model::{actor::Actor, event::rfc3339, journal::JournalEvent, view::CertificateView};
use gateway_store::{
    StoreError,
    certificates::{IssuedCertificate, Stage},
};
use host::entropy::system_rng;
use protocol::{
    credential::LoginVerifyingKey,
    error::Fault,
    id::{ClientId, KeyId},
    time::UnixMillis,
};
use provision::{
    certificate::{Certificate, GRACE, RENEWAL, Status, requested_key},
    failure::Failure,
    message::{ProvisionCommand, ProvisionResponse, decode},
};
use rustls::CertificateError;
use tokio::time::timeout;

use crate::{
    devices::{DEVICE_REPLY_TIMEOUT, link_for_orders, name_of},
    provisioning::ProvisionError,
    services::ProvisioningService,
    state::sessions::Renewal,
};

/// Delay before retrying a certificate renewal that a connected device has not completed.
const RENEWAL_RETRY_INTERVAL: Duration = Duration::from_secs(3_600);

impl ProvisioningService<'_> {
    /// Loads the certificate authority and the revocation list. Creates the authority on the first start.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn load_authority(self) -> Result<(), ProvisionError> {
        let key = SigningKey::generate(&mut system_rng());
        self.ward.store.write(move |ledger| ledger.found_authority(&key)).await?;
        self.ward.keys().load_keys().await?;
        Ok(self.maintain_certificates().await?)
    }

    /// The number of the certificate authority that signs new certificates.
    fn newest_authority(self) -> u64 {
        self.ward.keyring().authorities.last().map_or(0, |newest| newest.n)
    }

    /// The current time minus the grace period. Certificates that were still valid then are accepted.
    fn grace_began(self) -> UnixMillis {
        UnixMillis(self.ward.now().wall.0.saturating_sub(GRACE.as_secs() * 1_000))
    }

    /// Checks the chain, expiry and revocation status of a TLS client certificate.
    ///
    /// # Errors
    /// If the certificate is not valid for this gateway.
    pub fn verify_certificate(self, der: &[u8]) -> Result<Certificate, rustls::Error> {
        let keyring = self.ward.keyring();
        let verdicts = keyring.served_authorities().map(|it| it.key.root().verify(der, self.grace_began()));
        let certificate = verdicts.reduce(Result::or).ok_or(CertificateError::UnknownIssuer)??;
        if self.ward.state().sessions.is_certificate_revoked(&certificate.serial) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(certificate)
    }

    /// Rejects the login of a provisioned client that has no valid certificate, and returns whether the client is
    /// provisioned. A computer presents its certificate in TLS (`shown`); a wearable's is looked up by its login key.
    ///
    /// # Errors
    /// See [`Fault`] for the possible causes.
    pub async fn require_certificate(
        self,
        client: &ClientId,
        login: KeyId,
        shown: Option<&Certificate>,
    ) -> Result<bool, Fault> {
        let mut own = self.certificates_of(client).await?;
        own.retain(|issued| issued.login == login);
        if own.is_empty() {
            return Ok(false);
        }
        let mut good = own.iter().filter(|issued| issued.stage != Stage::Revoked);
        let is_good = match (client, shown.filter(|shown| shown.client == *client && shown.login == login)) {
            (ClientId::Wearable(_), _) => good.any(|issued| issued.expires >= self.grace_began()),
            (ClientId::Patient(_), None) => {
                return Err(Fault::DeniedProof("a provisioned computer connected without its certificate"));
            }
            (ClientId::Patient(_), Some(shown)) => {
                match own.iter().find(|issued| issued.serial == shown.serial) {
                    Some(issued) => issued.stage != Stage::Revoked,
                    // The certificate is not in the store: it was issued after the backup that this gateway was
                    // restored from, or discarded before the device confirmed it.
                    None => {
                        good.all(|issued| issued.stage == Stage::Issued || issued.expires <= shown.expires)
                    }
                }
            }
        };
        is_good
            .then_some(true)
            .ok_or(Fault::DeniedProof("its certificate is expired or revoked; provision it again"))
    }

    /// After a provisioned client's login, marks the certificate that it presented as installed, in case its
    /// confirmation was lost, and starts a renewal if one is due.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn check_certificate(
        self,
        client: &ClientId,
        shown: Option<Certificate>,
    ) -> Result<(), ProvisionError> {
        let mut installed = self.installed(client).await?;
        if let Some(shown) = shown.filter(|shown| shown.serial != installed.serial) {
            let (serial, issuer) = (shown.serial, self.ward.keyring().issuer_of(&shown.der));
            let origin = installed.origin;
            self.ward.store.write(move |ledger| ledger.keep_certificate(&shown, issuer, &origin)).await?;
            self.install(client, serial).await?;
            installed = self.installed(client).await?;
        }
        let expires_soon = installed.expires <= self.ward.now().wall + RENEWAL;
        if expires_soon || installed.authority < self.newest_authority() {
            self.renew(client, None).await?;
        }
        Ok(())
    }

    async fn certificates_of(self, client: &ClientId) -> Result<Vec<IssuedCertificate>, StoreError> {
        let client = client.clone();
        self.ward.store.read(move |view| view.certificates_of(&client)).await
    }

    async fn installed(self, client: &ClientId) -> Result<IssuedCertificate, ProvisionError> {
        let mut own = self.certificates_of(client).await?.into_iter();
        own.find(|issued| issued.stage == Stage::Installed).ok_or(ProvisionError::NoCertificate)
    }

    /// Adds a client's revoked certificates to the in-memory revocation list.
    pub(crate) async fn load_revoked(self, client: &ClientId) {
        // If this read fails, the periodic reload updates the revocation list within a minute.
        let own = self.certificates_of(client).await.unwrap_or_default();
        let revoked = own.iter().filter(|issued| issued.stage == Stage::Revoked);
        self.ward.state().sessions.revoke_certificates(revoked.map(|issued| issued.serial));
    }

    /// Renews certificates that are due, counts those about to expire, and deletes those past the grace period.
    pub(crate) async fn maintain_certificates(self) -> Result<(), StoreError> {
        let (now, over, newest) = (self.ward.now(), self.grace_began(), self.newest_authority());
        let read = self.ward.store.read(move |view| {
            Ok((view.certificates_due(now.wall + RENEWAL, newest)?, view.revoked_certificates()?))
        });
        let (mut due, revoked) = read.await?;
        {
            let mut state = self.ward.state();
            let ending = due.iter().filter(|due| Status::at(due.expires, now.wall) != Status::Valid).count();
            state.sessions.load_certificates(revoked, ending);
            due.retain(|due| {
                let asked = state.sessions.link(&due.client).and_then(|link| link.renewal.as_ref());
                state.sessions.get(&due.client).is_some()
                    && asked.is_none_or(|asked| now.mono.since(asked.at) >= RENEWAL_RETRY_INTERVAL)
            });
        }
        for IssuedCertificate { client, .. } in due {
            if let Err(error) = self.renew(&client, None).await {
                tracing::warn!(%client, %error, "cannot renew the client's certificate");
            }
        }
        self.ward.store.write(move |ledger| ledger.forget_certificates(over)).await
    }

    async fn renew(self, client: &ClientId, by: Option<Actor>) -> Result<(), ProvisionError> {
        let is_computer = matches!(client, ClientId::Patient(_));
        let renewal = Renewal { at: self.ward.now().mono, by, awaits_request: is_computer };
        link_for_orders(&mut self.ward.state().sessions, client)?.renewal = Some(renewal);
        if is_computer {
            return self.order(client, &ProvisionCommand::Renew);
        }
        let id = client.clone();
        let enrolled =
            self.ward.store.read(move |view| view.client(&id)?.ok_or(StoreError::UnknownClient)).await?;
        let LoginVerifyingKey::Ed25519(key) = enrolled.pinned()?.login else {
            return Err(Failure::Certificate.into());
        };
        self.send_certificate(client, &key).await
    }

    /// Issues and sends a new certificate. The old one stays valid until the device has installed the new one.
    async fn send_certificate(self, client: &ClientId, key: &VerifyingKey) -> Result<(), ProvisionError> {
        let IssuedCertificate { login, origin, .. } = self.installed(client).await?;
        let keyring = self.ward.keyring();
        let authority = keyring.authorities.last().ok_or(Failure::Certificate)?;
        let next = authority.key.issue(client, login, key, self.ward.now().wall, &mut system_rng())?;
        let (issuer, der) = (authority.n, next.der.clone());
        let order = match issuer {
            0 => ProvisionCommand::Certificate(der),
            _ => ProvisionCommand::Authority(authority.key.root().der().to_vec(), der),
        };
        self.ward.store.write(move |ledger| ledger.keep_certificate(&next, issuer, &origin)).await?;
        self.order(client, &order)
    }

    async fn install(self, client: &ClientId, serial: [u8; 16]) -> Result<(), ProvisionError> {
        let by = self.ward.state().sessions.link_mut(client).take_requester();
        let (id, now) = (client.clone(), self.ward.now().wall);
        let installed = self.ward.store.write(move |ledger| {
            let Some(installed) = ledger.install_certificate(&id, Some(serial))? else { return Ok(None) };
            let renewed =
                JournalEvent::CertificateRenewed { client: id, expires: rfc3339(installed.expires), by };
            ledger.note(&renewed, now).map(|()| Some(renewed))
        });
        if let Some(renewed) = installed.await? {
            self.load_revoked(client).await;
            self.ward.publish(renewed);
        }
        Ok(())
    }

    /// Handles a client's response to a provisioning command. Ignores unsolicited responses and never ends the session.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn handle_answer(self, client: &ClientId, body: &[u8]) -> Result<(), ProvisionError> {
        match decode(body) {
            Some(ProvisionResponse::Erasing) => self.confirm_erasing(client),
            Some(ProvisionResponse::Installed(serial)) => self.install(client, serial).await?,
            Some(ProvisionResponse::SigningRequest(request)) => {
                let is_asked = self.ward.state().sessions.link_mut(client).accept_signing_request();
                if is_asked {
                    self.send_certificate(client, &requested_key(&request)?).await?;
                }
            }
            None => {}
        }
        Ok(())
    }

    /// Renews a connected device's certificate now and waits until the device has installed it.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn rotate_certificate(self, name: &str, by: &Actor) -> Result<CertificateView, ProvisionError> {
        let device = self.find_device(name).await?;
        self.installed(&device.id).await?;
        let renewed = self.ward.next_journal_event(
            |event| matches!(event, JournalEvent::CertificateRenewed { client, .. } if *client == device.id),
        );
        self.renew(&device.id, Some(by.clone())).await?;
        timeout(DEVICE_REPLY_TIMEOUT, renewed).await.map_err(|_| ProvisionError::NoAnswer)?;
        let installed = self.installed(&device.id).await?;
        Ok(CertificateView { name: name_of(&device), ..view(&installed, self.ward.now().wall) })
    }

    /// Certificates that are in use or revoked, by device.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn certificates(self) -> Result<Vec<CertificateView>, StoreError> {
        let all = self.ward.store.list(|view| view.issued_certificates()).await?;
        let mut all: Vec<_> = all.iter().rev().map(|issued| view(issued, self.ward.now().wall)).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }
}

pub(crate) fn view(issued: &IssuedCertificate, now: UnixMillis) -> CertificateView {
    let is_revoked = issued.stage == Stage::Revoked;
    CertificateView {
        name: match &issued.client {
            ClientId::Patient(patient) => patient.to_string(),
            ClientId::Wearable(_) => issued.origin.device_serial.clone(),
        },
        serial: hex::encode(issued.serial),
        status: if is_revoked { Status::Revoked } else { Status::at(issued.expires, now) },
        expires: rfc3339(issued.expires),
    }
}
