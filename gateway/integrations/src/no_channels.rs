//! Stands in for `channels` in a build without the `chat` feature, where no channel can be configured.

use std::{
    future::{Ready, pending, ready},
    sync::Arc,
};

use gateway_api::Api;
use gateway_replication::primary_watch::PrimaryWatch;
use gateway_store::StoreError;
use gateway_ward::Ward;
use host::exit::ExitError;

use crate::channel_settings::ChannelSettings;

pub(crate) struct Channels;

#[expect(clippy::unused_self, reason = "the methods mirror those of the real type")]
impl Channels {
    pub(crate) fn of(settings: &ChannelSettings) -> Result<Self, ExitError> {
        settings.refuse().map(|()| Self)
    }

    pub(crate) fn open(self, _: &Ward) -> Ready<Result<Self, StoreError>> {
        ready(Ok(self))
    }

    pub(crate) const fn announce(&self, _: &Ward) {}

    pub(crate) fn probe(&self) -> Ready<Result<(), String>> {
        ready(Ok(()))
    }

    pub(crate) async fn run(self, _: Arc<Api>, _: bool) {
        pending::<()>().await;
    }

    pub(crate) async fn watch_primary(self, _: PrimaryWatch) {
        pending::<()>().await;
    }
}
