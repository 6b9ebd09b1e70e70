//! The verbs that give the database of a stopped gateway a new key, under the same protection or another.

use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use gateway_model::{
    arguments::KeyName,
    exit,
    journal::JournalEvent,
    settings::{DATABASE, follows},
};
use gateway_store::{
    Store, WriteTx,
    keyfile::{self, Guard, Password, Protection, Token},
    keys::KeyMaterial,
};
use host::{
    datadir::{self, DataDir},
    exit::Stop,
};
use protocol::id::DoctorId;
use serde_json::json;

use super::{line, login::unseen, now, unlock};

/// A gateway that does not run.
#[derive(Debug, Clone, Args)]
pub struct Stopped {
    /// The gateway's id; not needed where only one is kept.
    #[arg(long)]
    pub id: Option<DoctorId>,
    /// The gateway's data folder.
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// A file with the passphrase, PIN or credential that opens the database now [default: it is asked for].
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

impl Stopped {
    /// The one that verbs would ask.
    pub(super) fn meant_by(common: &super::Common, secret_file: Option<PathBuf>) -> Result<Self, Stop> {
        let meant =
            Self { id: common.id.clone(), data_dir: common.data_dir.clone(), secret_file, json: common.json };
        Ok(Self { id: Some(meant.whose()?), ..meant })
    }

    /// Without an id, the only one of this user.
    fn whose(&self) -> Result<DoctorId, Stop> {
        let only = || crate::audit::source::only_gateway().filter(|_| self.data_dir.is_none())?.parse().ok();
        let id = self.id.clone().or_else(only);
        id.ok_or_else(|| exit::usage("say which gateway it is, such as --id D001"))
    }
}

/// The same, and its next secret.
#[derive(Debug, Clone, Args)]
pub struct Resealed {
    #[command(flatten)]
    gateway: Stopped,
    /// A file with the passphrase, PIN or credential from now on [default: it is asked for].
    #[arg(long, value_name = "FILE")]
    new_secret_file: Option<PathBuf>,
}

/// What protects the database key from now on.
#[derive(Debug, Clone, Subcommand)]
pub enum DatabaseKeyVerb {
    /// A passphrase, which each start asks for.
    Passphrase(Resealed),
    /// A key that never leaves a PKCS#11 token; each start asks for its PIN.
    Pkcs11 {
        /// The library of the token's maker, such as /usr/lib/softhsm/libsofthsm2.so.
        #[arg(long, value_name = "FILE", value_parser = |text: &str| std::path::absolute(text))]
        module: PathBuf,
        /// The token's label.
        #[arg(long, value_name = "LABEL")]
        token: String,
        /// The label of an AES key in it, which is made if there is none [default: vitalward-ID].
        #[arg(long, value_name = "LABEL")]
        key: Option<String>,
        /// Which gateway, and the PIN.
        #[command(flatten)]
        resealed: Resealed,
    },
    /// The systemd credential vitalward-database-key: 64 hexadecimal digits.
    Credential(Resealed),
    /// Nothing: it lies in a file beside the database.
    File(Stopped),
}

pub(super) async fn rotate_database_key(gateway: Stopped) -> Result<(), Stop> {
    rotate(gateway, || Ok(None), "Done. Only copies of the data folder from before still need the old key.")
        .await
}

pub(super) async fn protect_database_key(verb: DatabaseKeyVerb) -> Result<(), Stop> {
    let (guard, Resealed { gateway, new_secret_file }) = match verb {
        DatabaseKeyVerb::File(gateway) => {
            let done = "Done. Whoever has the data folder can read the database. Take a credential vitalward-database-key away from its service.";
            return rotate(gateway, || Ok(Some(Protection::File)), done).await;
        }
        DatabaseKeyVerb::Passphrase(resealed) => (Guard::Passphrase, resealed),
        DatabaseKeyVerb::Credential(resealed) => (Guard::Credential, resealed),
        DatabaseKeyVerb::Pkcs11 { module, token, key, resealed } => {
            let id = resealed.gateway.whose()?;
            let key = key.unwrap_or_else(|| format!("vitalward-{id}"));
            (Guard::Pkcs11(Token { module, token, key }), resealed)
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

fn new_secret(guard: &Guard, file: Option<&Path>) -> Result<Password, Stop> {
    let is_typed = file.is_none();
    let password = match (file, guard.question().filter(|_| io::stdin().is_terminal())) {
        (Some(file), _) => Password::of_file(file)?,
        (None, Some(_)) if *guard == Guard::Passphrase => Password::typed(&unseen("New passphrase: ")?),
        (None, Some(question)) => Password::typed(&unseen(&question)?),
        (None, None) => return Err(exit::usage("name a file with the new secret: --new-secret-file FILE")),
    };
    guard.accepts(&password)?;
    if is_typed && *guard == Guard::Passphrase && unseen("Once more: ")?.trim() != password.expose() {
        return Err(exit::failed("the two differ; nothing is changed, try again"));
    }
    Ok(password)
}

async fn rotate(
    gateway: Stopped,
    choose: impl FnOnce() -> Result<Option<Protection>, Stop> + Send + 'static,
    done: &str,
) -> Result<(), Stop> {
    let (id, Stopped { data_dir, secret_file, json, .. }) = (gateway.whose()?, gateway);
    let folder = datadir::resolve("gateway", id.as_str(), data_dir.as_deref(), false)?;
    if !folder.join(DATABASE).exists() {
        return Err(exit::usage(format!("there is no gateway of {id} in {}", folder.display())));
    }
    if datadir::is_in_use(&folder) {
        let said = format!("{} is in use by another running program; first: gateway stop", folder.display());
        return Err(exit::unavailable(said));
    }
    let data_dir = DataDir::open(&folder)?;

    let rotated = tokio::task::spawn_blocking(move || -> Result<_, Stop> {
        let given = unlock::given(&folder, secret_file.as_deref())?;
        // What an earlier one chose that was cut off, the journal does not have yet.
        let mut is_chosen = keyfile::is_untold(&data_dir);
        let key = keyfile::rotate(&data_dir, given.as_ref(), || {
            let chosen = choose()?;
            is_chosen |= chosen.is_some();
            if !json {
                // Who cannot read this wants the key all the same.
                line("Encrypting the database anew; nothing is lost if this is interrupted.").ok();
            }
            Ok(chosen)
        })?;
        // The journal of a second machine is the first's to write.
        let open = || Store::open(&folder.join(DATABASE), &key.key, &id).map_err(exit::failed);
        let store = (!follows(&folder)).then(open).transpose()?;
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
    keyfile::is_told(&data_dir);
    if json { super::json(&json!({ "key_protection": protection })) } else { line(done) }
}
