//! Keys of MQTT monitors and of the gateway.

use gateway_model::{
    actor::By,
    request::{Handle, operations as op},
    view,
};
use serde_json::Value;

use super::Reply;
use crate::Api;

impl Handle<op::Keys> for Api {
    async fn handle(&self, op::Keys { device }: op::Keys, _: &By) -> Reply<Vec<view::KeyView>> {
        Ok(self.ward.mqtt().keys(device.as_deref()).await?)
    }
}

impl Handle<op::KeysProvision> for Api {
    async fn handle(&self, op::KeysProvision { devices }: op::KeysProvision, by: &By) -> Reply<Value> {
        self.provision_keys(&devices, by).await
    }
}

impl Handle<op::KeysRotate> for Api {
    async fn handle(&self, op::KeysRotate { devices, grace_ms }: op::KeysRotate, by: &By) -> Reply<Value> {
        self.rotate_keys(&devices, grace_ms, by).await
    }
}

impl Handle<op::KeysRevoke> for Api {
    async fn handle(&self, op::KeysRevoke { devices }: op::KeysRevoke, by: &By) -> Reply<Vec<view::KeyView>> {
        self.revoke_keys(&devices, by).await
    }
}

impl Handle<op::KeysImport> for Api {
    async fn handle(&self, op::KeysImport { keys }: op::KeysImport, by: &By) -> Reply<view::KeyImportView> {
        self.import_keys(keys, by).await
    }
}

impl Handle<op::KeysExport> for Api {
    async fn handle(&self, op::KeysExport { devices }: op::KeysExport, by: &By) -> Reply<Value> {
        self.export_keys(&devices, by).await
    }
}

impl Handle<op::KeysAssign> for Api {
    async fn handle(&self, op: op::KeysAssign, by: &By) -> Reply<Vec<view::KeyView>> {
        let op::KeysAssign { device, patient } = op;
        let patient = self.named(&patient).await?;
        Ok(self.ward.mqtt().assign_device(&device, &patient, by).await?)
    }
}

impl Handle<op::OwnKeys> for Api {
    async fn handle(&self, _: op::OwnKeys, _: &By) -> Reply<Vec<view::OwnKeyView>> {
        self.own_keys().await
    }
}

impl Handle<op::RotateOwnKeys> for Api {
    async fn handle(&self, op: op::RotateOwnKeys, by: &By) -> Reply<view::RotationView> {
        self.rotate_own_keys(&op.keys, op.without_backup, by).await
    }
}
