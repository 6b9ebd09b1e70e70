//! Where `gateway audit` gets the journal from: a gateway that runs, or the folder of one that does not.

use std::path::{Path, PathBuf};

use gateway_console::client::{Client, Target};
use gateway_model::{exit, request::Request, settings::DATABASE};
use gateway_store::{Store, StoreError, keyfile};
use host::{
    Clock,
    datadir::{self, DataDir},
    exit::{Exit, Stop},
};
use protocol::id::{DoctorId, GatewayId};
use serde::de::DeserializeOwned;

/// Who answers.
#[derive(Debug)]
pub enum Source {
    /// Over its control socket.
    Running(Client),
    /// Its database, and its folder, which is locked meanwhile.
    Stopped(Store, GatewayId, DataDir),
}

impl Source {
    /// The gateway that was meant and does not run; `None` if there is no such folder, or somebody has it.
    ///
    /// # Errors
    /// A [`Stop`] if its database cannot be opened.
    pub async fn stopped(
        target: &Target,
        secret_of: impl FnOnce(&Path) -> Result<Option<keyfile::Password>, Stop>,
    ) -> Result<Option<Self>, Stop> {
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

    /// Asks one thing.
    ///
    /// # Errors
    /// The gateway's.
    pub async fn ask<T: DeserializeOwned>(&mut self, request: Request) -> Result<T, Stop> {
        match self {
            Self::Running(client) => client.ask(&request).await,
            Self::Stopped(store, gateway, _) => {
                let answer = super::answer(request, store, *gateway, Clock::start().now().wall).await;
                serde_json::from_value(answer.map_err(exit::failed)?).map_err(exit::failed)
            }
        }
    }
}

/// A database says whose it is when it is opened as somebody else's.
fn any_doctor() -> Result<DoctorId, Stop> {
    "D001".parse().map_err(|_| exit::usage("say with --id whose gateway it is"))
}

fn folder_of(target: &Target) -> Option<PathBuf> {
    if target.data_dir.is_some() {
        return target.data_dir.clone();
    }
    let id = target.id.as_ref().map(ToString::to_string).or_else(only_gateway)?;
    Some(datadir::home().ok()?.join(format!("gateway-{id}")))
}

/// The id of the gateway in the home folder, if there is exactly one.
pub(crate) fn only_gateway() -> Option<String> {
    let mut ids = datadir::existing(&datadir::home().ok()?, "gateway");
    ids.pop().filter(|_| ids.is_empty())
}
