//! The verb for the day on which the gateway's machine is gone.

use std::{
    fs::{self, DirBuilder},
    io::{self, BufRead, ErrorKind, IsTerminal, Read, Write},
    os::unix::fs::{DirBuilderExt, symlink},
    path::PathBuf,
};

use crypto::Secret;
use host::{
    Clock,
    datadir::{self, DataDir},
    entropy::system_rng,
    exit::{Exit, Stop},
    signals::Signals,
};
use tokio::task::JoinHandle;
use zeroize::Zeroizing;

use super::{line, progress};
use crate::{
    app::Shown,
    backup::restore::{Found, LetIn, Restored, draft_of, refuse_taken},
    recovery::{RecoveryKey, WORDS},
    sentence::{bytes, several},
    when,
};

/// What was typed.
pub(super) struct Typed {
    pub(super) folder: PathBuf,
    pub(super) data_dir: Option<PathBuf>,
    pub(super) from_stdin: bool,
    pub(super) only_look: bool,
    pub(super) json: bool,
}

pub(super) async fn restore(typed: &Typed) -> Result<Exit, Stop> {
    let found = Found::at(&typed.folder)?;
    let doctor = found.doctor.as_str();
    let default = || datadir::resolve("gateway", doctor, None, true);
    let data_dir = typed.data_dir.clone().map_or_else(default, Ok)?;
    if !typed.only_look {
        // Before somebody types twelve words.
        refuse_taken(&data_dir)?;
    }
    let key = recovery_key(typed.from_stdin)?;
    if typed.only_look {
        return look(&found, &key, typed.json).await;
    }
    let say = |done: u64, all: u64| progress(&format!("restoring: {} of {}", bytes(done), bytes(all)));
    let clearing = clear_at_the_end(draft_of(&data_dir)?, io::stderr().is_terminal(), Exit::Failed)?;
    let restored = found.restore(&key, &data_dir, Clock::start().now().wall, say).await;
    clearing.abort();
    progress("");
    let restored = restored?;
    let start = match &typed.data_dir {
        None => format!("gateway --id {doctor}"),
        Some(data_dir) => format!("gateway --id {doctor} --data-dir {}", data_dir.display()),
    };
    line(&if typed.json {
        serde_json::to_string(&restored).unwrap_or_default()
    } else {
        on_screen(&restored, &start)
    })?;
    Ok(if restored.lost_files == 0 { Exit::Done } else { Exit::InPart })
}

/// The words from standard input, or from a person.
fn recovery_key(from_stdin: bool) -> Result<RecoveryKey, Stop> {
    let refused = |error: &dyn std::fmt::Display| Stop::new(Exit::Usage, error.to_string());
    let mut typed = Zeroizing::new(Vec::new());
    if from_stdin {
        io::stdin().take(1 << 20).read_to_end(&mut typed).map_err(|error| refused(&error))?;
        return RecoveryKey::read(&typed).map_err(|error| refused(&error));
    }
    if !io::stdin().is_terminal() {
        return Err(refused(&"the recovery key is needed; give it on standard input with --recovery-key -"));
    }
    write!(io::stderr(), "Type the {WORDS} words of the recovery key, and an empty line after them:\n> ")
        .ok();
    for line in io::stdin().lock().lines() {
        let line = Zeroizing::new(line.map_err(|error| refused(&error))?);
        typed.extend([line.as_bytes(), b" "].concat());
        match RecoveryKey::read(&typed) {
            Ok(key) => return Ok(key),
            Err(error) if line.trim().is_empty() => return Err(refused(&error)),
            Err(_) => write!(io::stderr(), "> ").ok(),
        };
    }
    RecoveryKey::read(&typed).map_err(|error| refused(&error))
}

/// Opens the backup for the other verbs, until somebody ends it. Neither it nor a running gateway is changed.
async fn look(found: &Found, key: &RecoveryKey, json: bool) -> Result<Exit, Stop> {
    let failed = |error: io::Error| Stop::new(Exit::Failed, error.to_string());
    let folder = std::env::temp_dir().join(format!("vitalward-look-{}", std::process::id()));
    fs::remove_dir_all(&folder).ok();
    // Others write there, too: what somebody has put in its place is not taken.
    DirBuilder::new().mode(0o700).create(&folder).map_err(failed)?;
    clear_at_the_end(folder.clone(), true, Exit::Done)?;
    let ended = async {
        let data_dir = DataDir::open(&folder)?;
        // It is written nowhere: what a power cut leaves of the folder nobody can read, and no gateway starts on it.
        let own = Secret::generate(&mut system_rng());
        let store = found.open(key, &data_dir, own).await?;
        let samples = fs::canonicalize(found.folder.join("samples")).map_err(failed)?;
        symlink(samples, folder.join("samples")).map_err(failed)?;
        let restored = found.tell(&store, &folder, 0).await?;
        let shown = Shown::start(data_dir, store).await;
        let _shown = shown.map_err(|error| Stop::new(Exit::Failed, error.to_string()))?;
        let said = format!(
            "The backup opens. {}\n\nLook at it from another terminal, for instance:\n\n    gateway vitals P001 --data-dir {}\n\nCtrl-C ends this; nothing is changed.",
            summary(&restored),
            folder.display()
        );
        if json { super::json(&restored)? } else { line(&said)? }
        std::future::pending().await
    }
    .await;
    fs::remove_dir_all(&folder).ok();
    ended
}

/// When somebody ends the program, this folder goes first. A disk that does not answer cannot hold that up.
fn clear_at_the_end(folder: PathBuf, with_screen: bool, exit: Exit) -> Result<JoinHandle<()>, Stop> {
    let signals = Signals::listen(with_screen);
    let mut signals = signals.map_err(|error| Stop::new(Exit::Failed, error.to_string()))?;
    Ok(tokio::spawn(async move {
        signals.next().await;
        // Something may just come into it.
        while fs::remove_dir_all(&folder).is_err_and(|error| error.kind() == ErrorKind::DirectoryNotEmpty) {}
        std::process::exit(exit.code().into());
    }))
}

fn summary(restored: &Restored) -> String {
    let now = Clock::start().now().wall;
    let reaches = restored.reaches.as_deref().map(|time| when::moment_of(time, now));
    let of = |kind: &str| restored.let_in.iter().filter(|client| client.kind == kind).count();
    format!(
        "It is the gateway of {} as it was at {}: {} of patients, {}, {}.",
        restored.doctor,
        reaches.as_deref().unwrap_or("a time that is not known"),
        several(of("patient"), "computer"),
        several(of("wearable"), "wearable"),
        several(restored.samples, "sample")
    )
}

fn on_screen(restored: &Restored, start: &str) -> String {
    let now = Clock::start().now().wall;
    let mut said = format!("The gateway is restored in {}.\n{}\n", restored.data_dir, summary(restored));
    if restored.lost_files > 0 {
        said += &format!(
            "\nDamaged in the backup: {}. About as many hours of vitals are MISSING. Keep the backup; somebody may save more of it.\n",
            several(restored.lost_files, "file")
        );
    }
    if let Some(until) = &restored.lacks_samples_until {
        let until = when::moment_of(until, now);
        said +=
            &format!("\nVitals from before {until}, of the earlier version, were not in the backup yet.\n");
    }
    said += &format!(
        "\nStart it:\n\n    {start}\n\nGive it the flags that the lost one had, such as --listen and --config (no settings file is in the backup), and a backup of its own: gateway backup DIR. Nobody who is in the backup has to be paired anew. Patients who were erased after it was made are back: erase them again. What wearables still hold comes by itself, and what is missing is in the journal. If you have old devices or a hospital's, check whose each is and which keys are revoked: gateway keys list.\n"
    );
    if !restored.let_in.is_empty() {
        said += "\nWho was shut out after the backup was made is let in again. See whether all of these still belong here:\n\n";
        said += &restored.let_in.iter().map(|client| let_in(client, now)).collect::<String>();
        said += "\nIf one does not: gateway revoke P001, or gateway revoke W001\n";
    }
    said
}

fn let_in(client: &LetIn, now: protocol::time::UnixMillis) -> String {
    let what = match (client.kind.as_str(), &client.name) {
        ("patient", _) => "computer".to_owned(),
        (_, Some(name)) => format!("wearable {name}"),
        (_, None) => format!("wearable {}", client.id.chars().take(8).collect::<String>()),
    };
    let seen = client.last_seen.as_deref().map(|time| format!(", last here {}", when::moment_of(time, now)));
    let paired = when::moment_of(&client.paired, now);
    format!("    {}'s {what}, paired {paired}{}\n", client.patient, seen.unwrap_or_default())
}
