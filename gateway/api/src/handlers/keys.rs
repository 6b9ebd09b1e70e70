//! API handlers for key management, including rotation: the gateway's own keys and those of MQTT monitors.

use std::time::Duration;

use gateway_model::{
    actor::Actor,
    arguments::KeyName,
    certificate::fingerprint,
    errors::{ErrorCode, usage},
    event::rfc3339,
    request::{Handle, operations as op},
    view,
    view::{KeyFile, OwnKeyView, ReplicaState, RotationView},
};
use gateway_ward::mqtt_monitors::{GRACE, KeyChange, KeyError};
use hospital::{keyfile, keyfile::Keys};
use zeroize::Zeroizing;

use super::Reply;
use crate::{Api, LONGEST_WAIT};

impl Handle<op::Keys> for Api {
    async fn handle(&self, op::Keys { device }: op::Keys, _: &Actor) -> Reply<Vec<view::KeyView>> {
        Ok(self.ward.mqtt().keys(device.as_deref()).await?)
    }
}

impl Handle<op::KeysProvision> for Api {
    async fn handle(&self, op::KeysProvision { devices }: op::KeysProvision, by: &Actor) -> Reply<KeyFile> {
        file(self.ward.mqtt().change_keys(&devices, KeyChange::Provision, by).await)
    }
}

impl Handle<op::KeysRotate> for Api {
    async fn handle(&self, op: op::KeysRotate, by: &Actor) -> Reply<KeyFile> {
        let grace = op.grace_ms.map_or(GRACE, Duration::from_millis);
        file(self.ward.mqtt().change_keys(&op.devices, KeyChange::Rotate { grace }, by).await)
    }
}

impl Handle<op::KeysRevoke> for Api {
    async fn handle(&self, op: op::KeysRevoke, by: &Actor) -> Reply<Vec<view::KeyView>> {
        let revoked = self.ward.mqtt().change_keys(&op.devices, KeyChange::Revoke, by).await?;
        let mut all = self.ward.mqtt().keys(None).await?;
        all.retain(|key| key.device.parse().is_ok_and(|name| revoked.contains_key(&name)));
        Ok(all)
    }
}

impl Handle<op::KeysImport> for Api {
    async fn handle(&self, op: op::KeysImport, by: &Actor) -> Reply<view::KeyImportView> {
        let read = keyfile::parse(&Zeroizing::new(op.keys)).map_err(KeyError::from)?;
        Ok(self.ward.mqtt().import_keys(read, by).await?)
    }
}

impl Handle<op::KeysExport> for Api {
    async fn handle(&self, op::KeysExport { devices }: op::KeysExport, by: &Actor) -> Reply<KeyFile> {
        file(self.ward.mqtt().export_keys(&devices, by).await)
    }
}

impl Handle<op::KeysAssign> for Api {
    async fn handle(&self, op: op::KeysAssign, by: &Actor) -> Reply<Vec<view::KeyView>> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.ward.mqtt().assign_device(&op.device, &patient, by).await?)
    }
}

impl Handle<op::OwnKeys> for Api {
    async fn handle(&self, _: op::OwnKeys, _: &Actor) -> Reply<Vec<OwnKeyView>> {
        let mut all = self.ward.keys().own_keys().await?;
        let read = self.ward.store().read(|view| Ok((view.backup()?, view.own_keys()?)));
        let (backup, kept) = read.await?;
        let recovery_made = backup.map(|backup| backup.key_made).filter(|made| made.0 > 0).map(rfc3339);
        let authority = self.web_listener().borrow().authority.clone();
        let noted = |name, note: &str| {
            let made = kept.iter().rfind(|key| key.name.as_str() == name).and_then(|key| key.made);
            OwnKeyView { made: made.map(rfc3339), note: Some(note.into()), ..OwnKeyView::named(name) }
        };
        all.extend([
            OwnKeyView {
                fingerprint: (!authority.is_empty()).then(|| fingerprint(&authority)),
                ..noted("web", "vouches for the pages; gateway web shows it")
            },
            noted("group", "seals broadcasts; also changes by itself"),
            noted("samples", "seal files of samples; one for each patient"),
            noted("database", self.facts.borrow().key_protection),
            OwnKeyView { made: recovery_made, ..noted("recovery", "on paper; opens the backup") },
        ]);
        Ok(all)
    }
}

impl Handle<op::RotateOwnKeys> for Api {
    async fn handle(&self, op: op::RotateOwnKeys, by: &Actor) -> Reply<RotationView> {
        let (names, without_backup) = (&op.keys, op.without_backup);
        let is_pinned = any_pinned(names)?;
        let back_up =
            async || if is_pinned && !without_backup { self.backup.update(LONGEST_WAIT).await } else { None };
        if let Some(error) = back_up().await {
            let message = format!(
                "no key was changed, because clients would reject a gateway restored from a backup without the new key. \
                 The backup is not current: {error}. Fix that, or add --without-backup"
            );
            return Err(ErrorCode::BackupFolder.error(message));
        }
        let mut not_backed_up = self.ward.keys().rotate_own_keys(names, by, back_up()).await?;
        if is_pinned && without_backup && self.backup.ask().is_ok() {
            not_backed_up = Some("--without-backup skipped the wait".into());
        }
        renew_web_authority(self, names).await;
        let withheld = is_pinned && self.ward.keys().are_withheld();
        Ok(RotationView { not_backed_up, withheld, stranded_replica: None })
    }
}

impl Handle<op::RotateCompromisedKeys> for Api {
    async fn handle(&self, op: op::RotateCompromisedKeys, by: &Actor) -> Reply<RotationView> {
        let is_pinned = any_pinned(&op.keys)?;
        self.ward.keys().rotate_own_keys(&op.keys, by, async {}).await?;
        if is_pinned {
            self.ward.keys().release_withheld().await?;
        }
        renew_web_authority(self, &op.keys).await;
        let not_backed_up = if is_pinned { self.backup.update(LONGEST_WAIT).await } else { None };
        let stranded =
            self.ward.replica_view().filter(|replica| is_pinned && replica.state != ReplicaState::InStep);
        Ok(RotationView {
            not_backed_up,
            withheld: false,
            stranded_replica: stranded.map(|replica| replica.address),
        })
    }
}

/// Validates the keys to rotate, and returns whether clients pin any of them.
fn any_pinned(names: &[KeyName]) -> Reply<bool> {
    if names.is_empty() || names.contains(&KeyName::Database) {
        return Err(usage(
            "specify only keys that can be rotated while the gateway runs; `gateway keys list` lists them",
        ));
    }
    Ok(names.iter().any(|name| name.is_pinned()))
}

/// If the web key was rotated, waits until the web server uses the new one.
async fn renew_web_authority(api: &Api, names: &[KeyName]) {
    if names.contains(&KeyName::Web) {
        api.web_listener().send_modify(|served| served.authority.clear());
        let mut served = api.web_listener().subscribe();
        let is_shown = served.wait_for(|served| served.listen.is_none() || !served.authority.is_empty());
        tokio::time::timeout(LONGEST_WAIT, is_shown).await.ok();
    }
}

/// Formats secret keys as a `device_keys.json` response.
fn file(done: Result<Keys, KeyError>) -> Reply<KeyFile> {
    Ok(serde_json::from_str(&keyfile::write(&done?)).unwrap_or_default())
}
