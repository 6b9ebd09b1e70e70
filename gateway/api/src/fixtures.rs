//! Test fixtures that build an `Api` with its ward and store.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "test helpers fail by panicking")]

use std::{path::Path, sync::Arc};

use gateway_model::{limits::Limits, settings::GatewayInfo, storage::Unrecorded};
use gateway_replication::backup::Backup;
use gateway_ward::{Ward, fixtures::ward};

use crate::Api;

pub async fn api(folder: &Path) -> Api {
    api_of(ward(folder), folder).await
}

pub async fn api_of(ward: Arc<Ward>, folder: &Path) -> Api {
    let facts = GatewayInfo {
        patients: "127.0.0.1:1".parse().unwrap(),
        wearables: "127.0.0.1:2".parse().unwrap(),
        metrics: None,
        address: None,
        data_dir: folder.to_owned(),
        key_protection: "",
        left_unrecorded: Unrecorded::default(),
        is_temporary: false,
        is_only_shown: false,
        code_lifetime: provision::device::CODE_LIFETIME,
        mdns: false,
        profile: None,
    };
    let backup = Backup::open(Arc::clone(&ward), folder).await.unwrap();
    Api::new(ward, facts, Limits::new(100), backup, Arc::default())
}
