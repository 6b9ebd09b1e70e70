//! The journal source for `gateway audit`: a running gateway, or the data directory of a stopped one.

use std::path::{Path, PathBuf};

use gateway_console::client::{Client, Target};
use gateway_model::{
    actor::Actor,
    exit,
    journal::{JournalEvent, ViewedData},
    request::Request,
    settings::{DATABASE, is_replica_dir},
};
use gateway_store::{Store, StoreError, keyfile};
use host::{
    Clock,
    datadir::{self, DataDir},
    exit::{Exit, ExitError},
};
use protocol::id::{DoctorId, GatewayId};
use serde::de::DeserializeOwned;

/// Where audit requests are answered.
#[derive(Debug)]
pub enum Source {
    /// A running gateway, through its control socket.
    Running(Client),
    /// A stopped gateway's database. Its data directory stays locked while this exists.
    Stopped(Store, GatewayId, DataDir),
}

impl Source {
    /// Opens the database of a stopped gateway. Returns `None` if the data directory is missing or in use.
    ///
    /// # Errors
    /// An [`ExitError`] if its database cannot be opened.
    pub async fn stopped(
        target: &Target,
        secret_of: impl FnOnce(&Path) -> Result<Option<keyfile::Password>, ExitError>,
    ) -> Result<Option<Self>, ExitError> {
        let Some(folder) = folder_of(target).filter(|folder| folder.join(DATABASE).exists()) else {
            return Ok(None);
        };
        if datadir::is_in_use(&folder) {
            return Ok(None);
        }
        let failed = |error: StoreError| exit::in_file(Exit::Failed, &folder, error);
        let data_dir = DataDir::open(&folder)?;
        let (key, database) =
            (keyfile::unlock(&data_dir, secret_of(&folder)?.as_ref())?.key, data_dir.path().join(DATABASE));
        let open = |doctor: &DoctorId| Store::open(&database, &key, doctor);
        let store = match open(&target.id.clone().map_or_else(any_doctor, Ok)?) {
            Err(StoreError::OtherDoctor(found)) if target.id.is_none() => open(&found),
            opened => opened,
        };
        let store = store.map_err(failed)?;
        let identity = store.read(|view| view.identity()).await.map_err(failed)?;
        Ok(identity.map(|identity| Self::Stopped(store, identity.keys.gateway, data_dir)))
    }

    /// Journals an export from a stopped gateway. A running gateway does this itself, and a replica's journal must
    /// remain a copy of the primary's.
    ///
    /// # Errors
    /// If the write fails.
    pub async fn log_export(&self) -> Result<(), StoreError> {
        match self {
            Self::Stopped(store, _, data_dir) if !is_replica_dir(data_dir.path()) => {
                let by = Actor::program(&format!("uid {}", rustix::process::geteuid().as_raw()));
                let event = JournalEvent::Read { patient: None, what: ViewedData::Journal, by };
                let now = Clock::start().now().wall;
                store.write(move |ledger| ledger.note(&event, now)).await
            }
            _ => Ok(()),
        }
    }

    /// Sends one audit request and returns the response.
    ///
    /// # Errors
    /// If the gateway or the database reports an error.
    pub async fn ask<T: DeserializeOwned>(&mut self, request: Request) -> Result<T, ExitError> {
        match self {
            Self::Running(client) => client.ask(&request).await,
            Self::Stopped(store, gateway, _) => {
                let answer = super::handle_request(request, store, *gateway, Clock::start().now().wall).await;
                serde_json::from_value(answer.map_err(exit::failed)?).map_err(exit::failed)
            }
        }
    }
}

/// A placeholder doctor id. Opening a database with the wrong id returns an error that contains the right one.
fn any_doctor() -> Result<DoctorId, ExitError> {
    "D001".parse().map_err(|_| exit::usage("select the gateway with --id"))
}

fn folder_of(target: &Target) -> Option<PathBuf> {
    if target.data_dir.is_some() {
        return target.data_dir.clone();
    }
    let id = target.id.as_ref().map(ToString::to_string).or_else(only_gateway)?;
    Some(datadir::home().ok()?.join(format!("gateway-{id}")))
}

/// The id of the gateway in Vitalward's home directory, if there is exactly one.
pub(crate) fn only_gateway() -> Option<String> {
    let mut ids = datadir::existing(&datadir::home().ok()?, "gateway");
    ids.pop().filter(|_| ids.is_empty())
}
