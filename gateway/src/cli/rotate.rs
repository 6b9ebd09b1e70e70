//! Database key rotation: commands that rekey a stopped gateway's database, and optionally change how it is protected.

use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use gateway_model::{
    arguments::KeyName,
    exit,
    journal::JournalEvent,
    settings::{DATABASE, is_replica_dir},
};
use gateway_store::{
    Store, WriteTx,
    keyfile::{self, Password, Protection, SealMethod, Token},
    keys::KeyMaterial,
};
use host::{
    datadir::{self, DataDir},
    exit::ExitError,
};
use protocol::id::DoctorId;
use serde_json::json;

use super::{line, login::prompt_hidden, now, unlock};

/// Arguments that select a stopped gateway.
#[derive(Debug, Clone, Args)]
pub struct StoppedGatewayArgs {
    /// The gateway's id; optional if only one exists.
    #[arg(long)]
    pub id: Option<DoctorId>,
    /// The gateway's data directory.
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// A file with the database's current passphrase, PIN or credential [default: prompt].
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
}

impl StoppedGatewayArgs {
    /// Selects the gateway from the common command options.
    pub(super) fn from_common(
        common: &super::CommonArgs,
        secret_file: Option<PathBuf>,
    ) -> Result<Self, ExitError> {
        let meant =
            Self { id: common.id.clone(), data_dir: common.data_dir.clone(), secret_file, json: common.json };
        Ok(Self { id: Some(meant.gateway_id()?), ..meant })
    }

    /// The id from `--id`, or else that of the user's only gateway.
    fn gateway_id(&self) -> Result<DoctorId, ExitError> {
        let only = || crate::audit::source::only_gateway().filter(|_| self.data_dir.is_none())?.parse().ok();
        let id = self.id.clone().or_else(only);
        id.ok_or_else(|| exit::usage("select a gateway, for example with --id D001"))
    }
}

/// Arguments that select a stopped gateway and supply its new database secret.
#[derive(Debug, Clone, Args)]
pub struct NewSecretArgs {
    #[command(flatten)]
    gateway: StoppedGatewayArgs,
    /// A file with the new passphrase, PIN or credential [default: prompt].
    #[arg(long, value_name = "FILE")]
    new_secret_file: Option<PathBuf>,
}

/// Subcommands of `gateway database-key`, one for each way to protect the key.
#[derive(Debug, Clone, Subcommand)]
pub enum DatabaseKeyCommand {
    /// Protect the database key with a passphrase, required at every start.
    Passphrase(NewSecretArgs),
    /// Protect the database key with a PKCS#11 token, whose PIN is required at every start.
    Pkcs11 {
        /// The token's PKCS#11 library, such as /usr/lib/softhsm/libsofthsm2.so.
        #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
        module: PathBuf,
        /// The label of the PKCS#11 token.
        #[arg(long, value_name = "LABEL")]
        token: String,
        /// The label of an AES key that never leaves the token; created if missing [default: vitalward-ID].
        #[arg(long, value_name = "LABEL")]
        key: Option<String>,
        /// Selects the gateway and supplies the token's PIN.
        #[command(flatten)]
        resealed: NewSecretArgs,
    },
    /// Protect the database key with the systemd credential vitalward-database-key (64 hexadecimal digits).
    Credential(NewSecretArgs),
    /// Store the database key unprotected, in a file beside the database.
    File(StoppedGatewayArgs),
}

pub(super) async fn rotate_database_key(gateway: StoppedGatewayArgs) -> Result<(), ExitError> {
    rotate(gateway, || Ok(None), "Done. Only earlier copies of the data directory still need the old key.")
        .await
}

pub(super) async fn protect_database_key(command: DatabaseKeyCommand) -> Result<(), ExitError> {
    let (guard, NewSecretArgs { gateway, new_secret_file }) = match command {
        DatabaseKeyCommand::File(gateway) => {
            let done = "Done. Anyone with the data directory can read the database. If the service has the credential vitalward-database-key, remove it.";
            return rotate(gateway, || Ok(Some(Protection::File)), done).await;
        }
        DatabaseKeyCommand::Passphrase(resealed) => (SealMethod::Passphrase, resealed),
        DatabaseKeyCommand::Credential(resealed) => (SealMethod::Credential, resealed),
        DatabaseKeyCommand::Pkcs11 { module, token, key, resealed } => {
            let id = resealed.gateway.gateway_id()?;
            let key = key.unwrap_or_else(|| format!("vitalward-{id}"));
            (SealMethod::Pkcs11(Token { module, token, key }), resealed)
        }
    };
    guard.is_usable()?;
    let done = format!(
        "Done. Every start needs this secret now; a service gets it as the systemd credential {}, or with --secret-file. If it is lost, only the backup with its recovery key brings the records back.",
        guard.credential()
    );
    let choose = move || {
        let password = new_secret(&guard, new_secret_file.as_deref())?;
        Ok(Some(Protection::Sealed(guard, password)))
    };
    rotate(gateway, choose, &done).await
}

fn new_secret(guard: &SealMethod, file: Option<&Path>) -> Result<Password, ExitError> {
    let is_typed = file.is_none();
    let password = match (file, guard.question().filter(|_| io::stdin().is_terminal())) {
        (Some(file), _) => Password::of_file(file)?,
        (None, Some(_)) if *guard == SealMethod::Passphrase => {
            Password::typed(&prompt_hidden("New passphrase: ")?)
        }
        (None, Some(question)) => Password::typed(&prompt_hidden(&question)?),
        (None, None) => {
            return Err(exit::usage("specify a file that contains the new secret: --new-secret-file FILE"));
        }
    };
    guard.accepts(&password)?;
    if is_typed
        && *guard == SealMethod::Passphrase
        && prompt_hidden("Once more: ")?.trim() != password.expose()
    {
        return Err(exit::failed("the passphrases differ; nothing was changed, try again"));
    }
    Ok(password)
}

async fn rotate(
    gateway: StoppedGatewayArgs,
    choose: impl FnOnce() -> Result<Option<Protection>, ExitError> + Send + 'static,
    done: &str,
) -> Result<(), ExitError> {
    let (id, StoppedGatewayArgs { data_dir, secret_file, json, .. }) = (gateway.gateway_id()?, gateway);
    let folder = datadir::resolve("gateway", id.as_str(), data_dir.as_deref(), false)?;
    if !folder.join(DATABASE).exists() {
        return Err(exit::usage(format!("there is no gateway of {id} in {}", folder.display())));
    }
    if datadir::is_in_use(&folder) {
        let message =
            format!("{} is in use by another running program; stop it first: gateway stop", folder.display());
        return Err(exit::unavailable(message));
    }
    let data_dir = DataDir::open(&folder)?;

    let rotated = tokio::task::spawn_blocking(move || -> Result<_, ExitError> {
        let given = unlock::obtain_secret(&folder, secret_file.as_deref())?;
        // An interrupted earlier run may have changed the protection without journalling it.
        let mut is_chosen = keyfile::has_unjournalled_change(&data_dir);
        let key = keyfile::rotate(&data_dir, given.as_ref(), || {
            let chosen = choose()?;
            is_chosen |= chosen.is_some();
            if !json {
                // Rotate the key even if this notice cannot be printed.
                line("Encrypting the database with a new key; nothing is lost if this is interrupted.").ok();
            }
            Ok(chosen)
        })?;
        // Skip the journal entry on a replica: only the primary writes the journal.
        let open = || Store::open(&folder.join(DATABASE), &key.key, &id).map_err(exit::failed);
        let store = (!is_replica_dir(&folder)).then(open).transpose()?;
        Ok((data_dir, store, key.protection, is_chosen))
    });
    let (data_dir, store, protection, is_chosen) = rotated.await.map_err(exit::failed)??;
    let now = now();
    let note = move |ledger: &WriteTx<'_>| {
        if is_chosen {
            ledger.note(
                &JournalEvent::KeyProtected { protection: protection.into(), interrupted: false },
                now,
            )?;
        }
        ledger.add_key(KeyName::Database, &KeyMaterial::default(), now)?;
        ledger.note(&JournalEvent::KeyRotated {}, now)
    };
    if let Some(store) = store {
        store.write(note).await.map_err(exit::failed)?;
        store.close().await;
    }
    keyfile::mark_journalled(&data_dir);
    if json { super::json(&json!({ "key_protection": protection })) } else { line(done) }
}
