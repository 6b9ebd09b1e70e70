//! Key rotation (key rollover) for the gateway. A new key is stored alongside the old one and sent to the clients that
//! support rotation; the key list names clients that still use an old key. `keyring` selects the key for each client.

use std::sync::{Arc, PoisonError};

use crypto::identity::SigningKey;
use gateway_model::{
    actor::Actor,
    arguments::KeyName,
    event::rfc3339,
    journal::JournalEvent,
    view::{Holder, KeyState, OwnKeyView},
};
use gateway_reports::proof::Fingerprint;
use gateway_store::{
    ReadTx, StoreError,
    certificates::Stage,
    clients::{BindingState, EnrolledClient},
    keys::KeyMaterial,
    mirror::SyncState,
};
use host::entropy::system_rng;
use protocol::{
    alert::key_id,
    credential::{ClientKind, GatewayIdentity},
    id::{ClientId, KeyId},
    keys::NextKeys,
};

use crate::{
    devices::name_of,
    keyring::{Keyring, NumberedKey, seeds},
    services::KeyService,
};

/// Maximum number of clients that are sent new keys per second. Each then repeats its full login and is briefly
/// unreachable.
const KEY_UPDATES_PER_SECOND: usize = 50;

/// Returns the clients that may log in, and therefore pin gateway keys.
fn pinning_clients(view: &ReadTx<'_>) -> Result<Vec<EnrolledClient>, StoreError> {
    let mut clients = view.clients()?;
    clients.retain(|client| !client.only_sends() && !matches!(client.standing, BindingState::Revoked(_)));
    Ok(clients)
}

impl KeyService<'_> {
    /// Reloads the keyring and the clients' pins. Does nothing during a rotation, which reloads them when it finishes.
    pub(crate) async fn load_keys(self) -> Result<(), StoreError> {
        match self.ward.rotating.try_lock() {
            Ok(_alone) => self.read_keys().await,
            Err(_) => Ok(()),
        }
    }

    async fn read_keys(self) -> Result<(), StoreError> {
        let read = self.ward.store.list(|view| {
            let kept = view.own_keys()?;
            let clients = if kept.iter().any(|key| key.n > 0) { pinning_clients(view)? } else { Vec::new() };
            Ok((kept, clients, view.oldest_authority()?, view.has_withheld_keys()?))
        });
        let (kept, clients, authority, has_withheld) = read.await?;
        let mut keyring = Keyring::of(&self.ward.identity, &kept, &clients, authority)?;
        keyring.has_withheld = has_withheld;
        *self.ward.keyring.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(keyring);
        Ok(())
    }

    /// Rotates the named keys. Clients receive the new keys only after `backed_up` completes and the replica has them,
    /// because they would reject a copy of the gateway without those keys.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn rotate_own_keys<T>(
        self,
        names: &[KeyName],
        by: &Actor,
        backed_up: impl Future<Output = T>,
    ) -> Result<T, StoreError> {
        let _alone = self.ward.rotating.lock().await;
        // Rotating the alert key also rotates the login key, which is the only indication of the alert key that a
        // client trusts.
        let is_wanted = |name: &KeyName| {
            names.contains(name) || *name == KeyName::Login && names.contains(&KeyName::Alert)
        };
        let names: Vec<KeyName> = KeyName::ALL.into_iter().filter(is_wanted).collect();
        let fresh = names.iter().map(|name| Ok((*name, self.fresh_key(*name)?)));
        let fresh = fresh.collect::<Result<Vec<_>, StoreError>>()?;
        let rotated = JournalEvent::OwnKeysRotated { keys: names.clone(), by: by.clone() };
        let now = self.ward.now();
        let kept = self.ward.commit(rotated, now.wall, move |ledger| {
            for (name, key) in &fresh {
                if name.is_pinned() {
                    ledger.withhold_new_keys()?;
                }
                ledger.add_key(*name, key, now.wall)?;
                match name {
                    KeyName::Web => ledger.forget_web_certificates()?,
                    KeyName::Samples => ledger.rotate_sample_keys()?,
                    _ => {}
                }
            }
            Ok(())
        });
        kept.await?;
        let backed_up = backed_up.await;
        self.activate(self.is_replica_in_sync()).await?;
        if names.contains(&KeyName::Group) {
            self.ward.state().sessions.roster_mut().rekey(now.mono, &mut system_rng());
        }
        Ok(backed_up)
    }

    /// Whether rotated keys are unused until the replica has them.
    pub fn are_withheld(self) -> bool {
        self.ward.keyring().has_withheld
    }

    /// Puts withheld keys into use, even if the replica lacks them.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn release_withheld(self) -> Result<(), StoreError> {
        let _alone = self.ward.rotating.lock().await;
        self.activate(true).await
    }

    /// Puts withheld keys into use once the replica has caught up or has been removed.
    pub(crate) async fn follow_replica(self) {
        if self.are_withheld()
            && let Ok(_alone) = self.ward.rotating.try_lock()
            && (self.is_replica_in_sync() || self.ward.replica_view().is_none())
            && let Err(error) = self.activate(self.is_replica_in_sync()).await
        {
            tracing::warn!(%error, "cannot put the rotated keys into use; will retry");
        }
    }

    fn is_replica_in_sync(self) -> bool {
        self.ward.store.mirror().sync_state() == SyncState::Together
    }

    /// Starts to use the stored keys, including withheld ones if `release` is set. The caller holds `Ward::rotating`.
    async fn activate(self, release: bool) -> Result<(), StoreError> {
        let before = self.ward.keyring();
        if release {
            self.ward.store.write(|ledger| ledger.release_keys()).await?;
        }
        self.read_keys().await?;
        if before.has_withheld && !self.are_withheld() {
            self.ward.log_event(JournalEvent::OwnKeysActivated {});
        }
        if self.ward.keyring().authorities.len() > before.authorities.len() {
            self.ward.state().sessions.restart_renewals();
            self.ward.provisioning().maintain_certificates().await?;
        }
        Ok(())
    }

    /// Generates new key material. It is empty for keys that are generated and stored elsewhere; their row only records
    /// the rotation time.
    fn fresh_key(self, name: KeyName) -> Result<KeyMaterial, StoreError> {
        let (doctor, rng) = (&self.ward.identity.doctor, &mut system_rng());
        let secret = match name {
            KeyName::Alert | KeyName::Devices => {
                SigningKey::generate(rng).to_secret().expose().to_vec().into()
            }
            KeyName::Login => {
                let fresh = GatewayIdentity::generate(doctor.clone(), [0; 32], rng);
                seeds(&fresh.patient_login, &fresh.wearable_login)
            }
            KeyName::Tls => {
                let fresh = crate::identity::new_identity(doctor)
                    .map_err(|error| StoreError::Damaged(error.to_string()))?;
                return Ok(KeyMaterial { secret: fresh.tls_key, certificate: Some(fresh.tls_certificate) });
            }
            KeyName::Web | KeyName::Group | KeyName::Samples | KeyName::Database => {
                return Ok(KeyMaterial::default());
            }
        };
        Ok(KeyMaterial { secret, certificate: None })
    }

    /// Sends the newest keys to the next batch of connected clients that support rotation, at most once per session.
    pub(crate) fn distribute_keys(self) {
        let keyring = self.ward.keyring();
        let next = |client: &ClientId, present: &crate::keyring::TrustedKeys| {
            let is_due = present.pins.takes_keys && keyring.is_behind(client.kind(), present.pins);
            is_due.then(|| NextKeys::sign(&present.identity, &keyring.pinned(client.kind())))
        };
        self.ward.state().sessions.roster_mut().send_next_keys(KEY_UPDATES_PER_SECOND, next);
    }

    /// Lists the login, alert, TLS and certificate authority keys, newest first within each kind.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn own_keys(self) -> Result<Vec<OwnKeyView>, StoreError> {
        self.load_keys().await?;
        let read = self.ward.store.list(|view| Ok((pinning_clients(view)?, view.issued_certificates()?)));
        let (clients, mut certificates) = read.await?;
        certificates.retain(|issued| issued.stage == Stage::Installed);
        let ring = self.ward.keyring();
        let holder = |client: &EnrolledClient| Holder {
            client: name_of(client),
            kind: client.id.kind().to_string(),
            patient: client.patient.to_string(),
            takes_keys: client.pins.takes_keys,
        };
        let holders = |has: &dyn Fn(&EnrolledClient) -> bool| -> Vec<Holder> {
            clients.iter().filter(|client| has(client)).map(holder).collect()
        };
        let mut all = Vec::new();
        for login in ring.logins.iter().rev() {
            let id = login.key.patient_login.verifying_key().key_id();
            let is_served = ring.served_logins().any(|served| served.n == login.n);
            list(&mut all, KeyName::Login, login, id, is_served, holders(&|it| it.pins.login == login.n));
        }
        for alert in ring.alerts.iter().rev() {
            let key = alert.key.verifying_key();
            let goes_with = |login: &&crate::keyring::Identity| login.key.alerts.verifying_key() == key;
            let logins: Vec<u64> = ring.logins.iter().filter(goes_with).map(|login| login.n).collect();
            let is_served = ring.served_logins().any(|served| logins.contains(&served.n));
            let holders = holders(&|it| logins.contains(&it.pins.login));
            list(&mut all, KeyName::Alert, alert, key_id(&key), is_served, holders);
        }
        for tls in ring.tls.iter().rev() {
            let is_served = ring.served_tls().any(|served| served.n == tls.n);
            let holders = holders(&|it| it.id.kind() == ClientKind::Patient && it.pins.tls == tls.n);
            list(&mut all, KeyName::Tls, tls, start_of(&tls.key.spki), is_served, holders);
        }
        for authority in ring.authorities.iter().rev() {
            let is_served = ring.served_authorities().any(|served| served.n == authority.n);
            let own = certificates.iter().filter(|issued| issued.authority == authority.n);
            let own: std::collections::BTreeSet<&ClientId> = own.map(|issued| &issued.client).collect();
            let id = start_of(&crypto::sha256("authority", &[authority.key.root().der()]));
            list(&mut all, KeyName::Devices, authority, id, is_served, holders(&|it| own.contains(&it.id)));
        }
        Ok(all)
    }
}

fn start_of(hash: &[u8; 32]) -> KeyId {
    KeyId::from_bytes(hash.first_chunk().copied().unwrap_or_default())
}

/// Appends a key to the list. The first key of each kind is the current one; its clients are counted but not named.
fn list<T>(
    all: &mut Vec<OwnKeyView>,
    name: KeyName,
    key: &NumberedKey<T>,
    id: KeyId,
    is_served: bool,
    holders: Vec<Holder>,
) {
    let status = match all.last() {
        Some(newer) if newer.name == name.as_str() && is_served => KeyState::Old,
        Some(newer) if newer.name == name.as_str() => KeyState::Retired,
        _ => KeyState::Current,
    };
    all.push(OwnKeyView {
        status,
        made: key.made.map(rfc3339),
        fingerprint: Some(Fingerprint::from(id).to_string()),
        clients: Some(holders.len()),
        held_by: if status == KeyState::Current { Vec::new() } else { holders },
        ..OwnKeyView::named(name.as_str())
    });
}
