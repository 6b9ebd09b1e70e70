//! `gateway restore`: disaster recovery, which recreates a gateway from its backup.

use std::{
    fs::{self, DirBuilder},
    io::{self, BufRead, ErrorKind, IsTerminal, Read, Write},
    os::unix::fs::{DirBuilderExt, symlink},
    path::{Path, PathBuf},
};

use crypto::Secret;
use gateway_model::{
    bed::natural_sort_key,
    exit,
    text::{bytes, pluralise, shell_word},
    time,
};
use gateway_replication::backup::restore::{
    BackupSource, Restored, RestoredClient, require_empty, staging_dir,
};
use gateway_store::recovery::{InvalidRecoveryKey, RecoveryKey, WORDS};
use host::{
    datadir::{self, DataDir},
    entropy::system_rng,
    exit::{Exit, ExitError},
    signals::Signals,
};
use protocol::id::PatientId;
use tokio::task::JoinHandle;
use zeroize::Zeroizing;

use super::{line, notice, now, print::with_label, progress};
use crate::app::BackupViewer;

/// Arguments of `gateway restore`.
pub(super) struct RestoreOptions {
    pub(super) folder: PathBuf,
    pub(super) data_dir: Option<PathBuf>,
    /// A file that lists the ids of erased patients.
    pub(super) erased: Option<PathBuf>,
    pub(super) from_stdin: bool,
    pub(super) only_look: bool,
    pub(super) json: bool,
}

pub(super) async fn restore(typed: &RestoreOptions) -> Result<Exit, ExitError> {
    let found = BackupSource::at(&typed.folder)?;
    let doctor = found.doctor.as_str();
    let default = || datadir::resolve("gateway", doctor, None, true);
    let data_dir = typed.data_dir.clone().map_or_else(default, Ok)?;
    if !typed.only_look {
        // Check the destination first, so that the user does not type the recovery key in vain.
        require_empty(&data_dir)?;
    }
    let erased = typed.erased.as_deref().map(erased_ids).transpose()?.unwrap_or_default();
    let key = recovery_key(typed.from_stdin)?;
    if typed.only_look {
        return inspect_backup(&found, &key, typed.json).await;
    }
    let on_progress =
        |done: u64, all: u64| progress(&format!("restoring: {} of {}", bytes(done), bytes(all)));
    let clearing = remove_on_signal(staging_dir(&data_dir)?, io::stderr().is_terminal(), Exit::Failed)?;
    let restored = found.restore_without(&erased, &key, &data_dir, now(), on_progress).await;
    clearing.abort();
    progress("");
    let restored = restored?;
    let absent = erased.iter().map(ToString::to_string).filter(|id| !restored.erased.contains(id));
    let absent = absent.collect::<Vec<_>>().join(", ");
    if !absent.is_empty() {
        notice(format!("The backup has no record to erase for: {absent}"));
    }
    let start = match &typed.data_dir {
        None => format!("gateway --id {doctor}"),
        Some(data_dir) => format!("gateway --id {doctor} --data-dir {}", data_dir.display()),
    };
    line(&if typed.json {
        serde_json::to_string(&restored).unwrap_or_default()
    } else {
        format_instructions(&restored, &start)
    })?;
    Ok(if restored.lost_files == 0 { Exit::Done } else { Exit::InPart })
}

/// Reads a list of patient ids, one per line.
fn erased_ids(file: &Path) -> Result<Vec<PatientId>, ExitError> {
    let text =
        host::file::read_text(file, 1 << 20).map_err(|error| exit::in_file(Exit::Usage, file, error))?;
    let invalid =
        |number: usize| exit::in_file(Exit::Usage, file, format!("line {number} is not a patient id"));
    let lines = text.lines().map(str::trim).zip(1..).filter(|(id, _)| !id.is_empty());
    lines.map(|(id, number)| id.parse().map_err(|_| invalid(number))).collect()
}

/// Reads the recovery key from standard input, or prompts for it.
fn recovery_key(from_stdin: bool) -> Result<RecoveryKey, ExitError> {
    let mut typed = Zeroizing::new(Vec::new());
    if from_stdin {
        io::stdin().take(1 << 20).read_to_end(&mut typed).map_err(exit::usage)?;
        return RecoveryKey::read(&typed).map_err(exit::usage);
    }
    if !io::stdin().is_terminal() {
        return Err(exit::usage(
            "the recovery key is needed; give it on standard input with --recovery-key -",
        ));
    }
    prompt_recovery_key(io::stdin().lock(), io::stderr()).map_err(exit::usage)
}

/// Prompts for the recovery key. Mistakes are reported after each line, so a typo can be corrected without restarting
/// the restore.
fn prompt_recovery_key(
    lines: impl BufRead,
    mut screen: impl Write,
) -> Result<RecoveryKey, InvalidRecoveryKey> {
    let mut typed = Zeroizing::new(Vec::new());
    write!(screen, "Type the {WORDS} words of the recovery key, on one line or several:\n> ").ok();
    for line in lines.lines().map_while(Result::ok).map(Zeroizing::new) {
        let before = typed.len();
        typed.extend([line.as_bytes(), b" "].concat());
        match RecoveryKey::read(&typed) {
            Ok(key) => return Ok(key),
            Err(InvalidRecoveryKey::Count(count)) if count < WORDS => write!(screen, "word {}> ", count + 1),
            Err(error @ InvalidRecoveryKey::Unknown { .. }) => {
                typed.truncate(before);
                write!(screen, "{error}\nType that line again:\n> ")
            }
            Err(error) => {
                typed.clear();
                write!(screen, "{error}\nCompare them with the paper, and type all {WORDS} again:\n> ")
            }
        }
        .ok();
    }
    RecoveryKey::read(&typed)
}

/// Serves the backup read-only to other commands until interrupted. Changes neither the backup nor a running gateway.
async fn inspect_backup(found: &BackupSource, key: &RecoveryKey, json: bool) -> Result<Exit, ExitError> {
    let folder = std::env::temp_dir().join(format!("vitalward-look-{}", std::process::id()));
    fs::remove_dir_all(&folder).ok();
    // The temporary directory is shared, so fail if another user has created this path.
    DirBuilder::new().mode(0o700).create(&folder).map_err(exit::failed)?;
    remove_on_signal(folder.clone(), true, Exit::Done)?;
    let ended = async {
        let data_dir = DataDir::open(&folder)?;
        // This key exists only in memory, so files left after a power cut cannot be read or used to start a gateway.
        let own = Secret::generate(&mut system_rng());
        let store = found.open(key, &data_dir, own).await?;
        let samples = fs::canonicalize(found.folder.join("samples")).map_err(exit::failed)?;
        symlink(samples, folder.join("samples")).map_err(exit::failed)?;
        let restored = found.summarise(&store, &folder, 0).await?;
        let _shown = BackupViewer::start(data_dir, store).await.map_err(exit::failed)?;
        let message = format!(
            "The backup is open, read-only. {}\n\nLook at it from another terminal, for instance:\n\n    gateway vitals P001 --data-dir {}\n\nCtrl-C closes the backup; nothing is changed.",
            summary(&restored),
            shell_word(&folder)
        );
        if json { super::json(&restored)? } else { line(&message)? }
        std::future::pending().await
    }
    .await;
    fs::remove_dir_all(&folder).ok();
    ended
}

/// On a termination signal, deletes `folder` and exits. Runs in its own task, so that an unresponsive backup disk
/// cannot block it.
fn remove_on_signal(folder: PathBuf, with_screen: bool, exit: Exit) -> Result<JoinHandle<()>, ExitError> {
    let mut signals = Signals::listen(with_screen).map_err(exit::failed)?;
    Ok(tokio::spawn(async move {
        signals.next().await;
        // Retry, because the restore may still be creating files in the directory.
        while fs::remove_dir_all(&folder).is_err_and(|error| error.kind() == ErrorKind::DirectoryNotEmpty) {}
        std::process::exit(exit.code().into());
    }))
}

fn summary(restored: &Restored) -> String {
    let reaches = restored.reaches.as_deref().map(time::exactly);
    let of = |kind: &str| restored.let_in.iter().filter(|client| client.kind == kind).count();
    format!(
        "The backup contains the gateway of {} as it was at {}: {}, {}, {}.",
        restored.doctor,
        reaches.as_deref().unwrap_or("an unknown time"),
        pluralise(of("patient"), "patient app"),
        pluralise(of("wearable"), "wearable"),
        pluralise(restored.samples, "sample")
    )
}

fn format_instructions(restored: &Restored, start: &str) -> String {
    let mut text = format!("The gateway is restored in {}.\n{}\n", restored.data_dir, summary(restored));
    if !restored.erased.is_empty() {
        text += &format!("Erased again: {}.\n", restored.erased.join(", "));
    }
    if restored.lost_files > 0 {
        text += &format!(
            "\nDamaged in the backup: {}. Up to an hour of vitals per file is MISSING. Keep the backup; more may be recoverable.\n",
            pluralise(restored.lost_files, "file")
        );
    }
    if let Some(until) = &restored.lacks_samples_until {
        let until = time::exactly(until);
        text += &format!(
            "\nVitals from before {until}, stored by the previous version, were not in the backup yet.\n"
        );
    }
    text += &format!(
        "\nStart the gateway with the command noted with the recovery key: the backup does not include its flags.\n\
         If none was noted, and patient apps and wearables connected over the network:\n\n    {start} --lan\n\nThen:\n\n"
    );
    let steps = [
        "Point the clinic's address or host name at this machine. Clients in the backup do not need to pair again. Wearables upload their buffered data automatically; the journal reports any gaps.",
        "Inform the staff: beds may raise an alarm that some vitals are missing, for the time since the backup. It ends automatically 10 minutes after the gap is detected. The journal may also report that a batch was lost or altered. The restore causes both.",
        "Set up a backup for the restored gateway: gateway backup DIR. The same recovery key unlocks it.",
        "The configuration file is not in the backup. If the gateway had one, copy it here and start with --config FILE.",
    ];
    text += &numbered(steps.into_iter().map(String::from).chain(lost_changes("the backup")));
    let mut clients: Vec<&RestoredClient> = restored.let_in.iter().collect();
    clients.sort_by_cached_key(|&client| (natural_sort_key(&client.patient), &client.name));
    text + &clients.into_iter().map(format_client).collect::<String>()
}

/// The checklist for the changes made after `copy`, which a restore or failover loses.
pub(super) fn lost_changes(copy: &str) -> Vec<String> {
    vec![
        format!("Emergencies and announcements sent after {copy} are unknown here and cannot be cancelled, but patients still see them. Resend those that still apply, and announce which have ended: gateway alert, gateway message"),
        format!("Repeat the admissions and discharges made after {copy}. Give each patient their original id: gateway patient add \"NAME\" --patient ID"),
        format!("Clients paired after {copy} are refused and must pair again; gateway status lists them."),
        format!("Staff accounts, PINs, tokens and access revoked after {copy} work again; alarms, observations, limits, SpO2 scales, rotas, notification channels and journal rows since then are lost. Check: gateway staff, gateway channel, gateway rota, gateway token list. An audit export may show what was lost: gateway audit list FILE"),
        format!("Patients who were erased after {copy} are back: erase them again."),
        "If you use legacy devices or MQTT monitors, check their assigned patients and revoked keys: gateway keys list".into(),
        format!("Clients revoked after {copy} may log in again. To revoke one: gateway revoke PATIENT (the app), gateway revoke WEARABLE"),
    ]
}

pub(super) fn numbered(steps: impl IntoIterator<Item = String>) -> String {
    steps
        .into_iter()
        .zip(1..)
        .map(|(step, number)| with_label(&format!(" {number}. "), &step) + "\n")
        .collect()
}

fn format_client(client: &RestoredClient) -> String {
    let what = match (client.kind.as_str(), &client.name) {
        ("patient", _) => "patient app".to_owned(),
        (_, Some(name)) => format!("wearable {name}"),
        (_, None) => format!("wearable {}", client.id.chars().take(8).collect::<String>()),
    };
    let seen = client
        .last_seen
        .as_deref()
        .map(|time| format!(", last connected or disconnected {}", time::exactly(time)));
    let paired = time::exactly(&client.paired);
    format!("    {}'s {what}, paired {paired}{}\n", client.patient, seen.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_recovery_word_can_be_corrected_immediately() {
        let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
        let typed = format!(
            "{}\nlegal winner thank year\n\nwave sausige worth useful\nwave sausage worth useful\nlegal winner thank yellow\n",
            words.replace("yellow", "year")
        );
        let mut screen = Vec::new();
        assert_eq!(prompt_recovery_key(typed.as_bytes(), &mut screen), words.parse());
        let screen = String::from_utf8(screen).unwrap();
        for expected in ["type all 12 again", "word 5> ", "word 6, \"sausige\"", "word 9> "] {
            assert!(screen.contains(expected), "{expected} in {screen}");
        }
        assert_eq!(prompt_recovery_key(&b"legal\n"[..], io::sink()), Err(InvalidRecoveryKey::Count(1)));
    }
}
