//! The verb for the day on which the gateway's machine is gone.

use std::{
    fs::{self, DirBuilder},
    io::{self, BufRead, ErrorKind, IsTerminal, Read, Write},
    os::unix::fs::{DirBuilderExt, symlink},
    path::PathBuf,
};

use crypto::Secret;
use gateway_model::{
    bed::pieces,
    exit,
    text::{bytes, several},
    time,
};
use gateway_replication::backup::restore::{Found, LetIn, Restored, draft_of, refuse_taken};
use gateway_store::recovery::{NoRecoveryKey, RecoveryKey, WORDS};
use host::{
    datadir::{self, DataDir},
    entropy::system_rng,
    exit::{Exit, Stop},
    signals::Signals,
};
use tokio::task::JoinHandle;
use zeroize::Zeroizing;

use super::{line, now, print::behind, progress};
use crate::app::Shown;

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
    let restored = found.restore(&key, &data_dir, now(), say).await;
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
    asked_for(io::stdin().lock(), io::stderr()).map_err(exit::usage)
}

/// Says a mistake at once, and lets it be put right: nobody should have to begin the restore anew for a letter.
fn asked_for(lines: impl BufRead, mut screen: impl Write) -> Result<RecoveryKey, NoRecoveryKey> {
    let mut typed = Zeroizing::new(Vec::new());
    write!(screen, "Type the {WORDS} words of the recovery key, on one line or several:\n> ").ok();
    for line in lines.lines().map_while(Result::ok).map(Zeroizing::new) {
        let before = typed.len();
        typed.extend([line.as_bytes(), b" "].concat());
        match RecoveryKey::read(&typed) {
            Ok(key) => return Ok(key),
            Err(NoRecoveryKey::Count(count)) if count < WORDS => write!(screen, "word {}> ", count + 1),
            Err(error @ NoRecoveryKey::Unknown { .. }) => {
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

/// Opens the backup for the other verbs, until somebody ends it. Neither it nor a running gateway is changed.
async fn look(found: &Found, key: &RecoveryKey, json: bool) -> Result<Exit, Stop> {
    let folder = std::env::temp_dir().join(format!("vitalward-look-{}", std::process::id()));
    fs::remove_dir_all(&folder).ok();
    // Others write there, too: what somebody has put in its place is not taken.
    DirBuilder::new().mode(0o700).create(&folder).map_err(exit::failed)?;
    clear_at_the_end(folder.clone(), true, Exit::Done)?;
    let ended = async {
        let data_dir = DataDir::open(&folder)?;
        // It is written nowhere: what a power cut leaves of the folder nobody can read, and no gateway starts on it.
        let own = Secret::generate(&mut system_rng());
        let store = found.open(key, &data_dir, own).await?;
        let samples = fs::canonicalize(found.folder.join("samples")).map_err(exit::failed)?;
        symlink(samples, folder.join("samples")).map_err(exit::failed)?;
        let restored = found.tell(&store, &folder, 0).await?;
        let _shown = Shown::start(data_dir, store).await.map_err(exit::failed)?;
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
    let mut signals = Signals::listen(with_screen).map_err(exit::failed)?;
    Ok(tokio::spawn(async move {
        signals.next().await;
        // Something may just come into it.
        while fs::remove_dir_all(&folder).is_err_and(|error| error.kind() == ErrorKind::DirectoryNotEmpty) {}
        std::process::exit(exit.code().into());
    }))
}

fn summary(restored: &Restored) -> String {
    let reaches = restored.reaches.as_deref().map(time::exactly);
    let of = |kind: &str| restored.let_in.iter().filter(|client| client.kind == kind).count();
    format!(
        "It is the gateway of {} as it was at {}: {}, {}, {}.",
        restored.doctor,
        reaches.as_deref().unwrap_or("a time that is not known"),
        several(of("patient"), "computer"),
        several(of("wearable"), "wearable"),
        several(restored.samples, "sample")
    )
}

fn on_screen(restored: &Restored, start: &str) -> String {
    let mut said = format!("The gateway is restored in {}.\n{}\n", restored.data_dir, summary(restored));
    if restored.lost_files > 0 {
        said += &format!(
            "\nDamaged in the backup: {}. About as many hours of vitals are MISSING. Keep the backup; somebody may save more of it.\n",
            several(restored.lost_files, "file")
        );
    }
    if let Some(until) = &restored.lacks_samples_until {
        let until = time::exactly(until);
        said +=
            &format!("\nVitals from before {until}, of the earlier version, were not in the backup yet.\n");
    }
    said += &format!(
        "\nStart it with the command that is noted beside the twelve words: the backup does not have its flags.\n\
         If none was noted, and computers and wearables came over the network:\n\n    {start} --lan\n\nThen:\n\n"
    );
    let steps = [
        "Lead the clinic's address or name to this machine. Nobody who is in the backup has to be paired anew. What wearables still hold comes by itself; the journal says what is missing.",
        "Tell the staff: beds may show \"ALARM: some vitals are missing\", for what came after the backup was made. That ends by itself, 10 minutes after the gap was found. The journal may say that a batch \"does not follow the one before: one was lost or altered\". The restore is the cause of both.",
        "Emergencies and announcements that were sent after the backup was made are not known here, and cannot be called off; patients still see them. Send again what still holds, and tell them what is over: gateway alert, gateway message",
        "Give it a backup of its own: gateway backup DIR. The same twelve words open it.",
        "If it had a settings file, bring that, too, and start with --config FILE: none is in the backup.",
        "Whoever was admitted or discharged after the backup was made must be entered again, before anybody new: ids that were given since are given anew, to other people. Give each the id that they had: gateway patient add \"NAME\" --patient ID",
        "What was paired after the backup was made is refused, and must be paired anew; gateway status names it.",
        "Staff who were removed, and PINs, tokens and access that were ended after the backup was made, work again; alarms, observations, limits and the journal since then are lost. Check: gateway staff, gateway token list; what was lost, an earlier audit export may tell: gateway audit list FILE",
        "Patients who were erased after the backup was made are back: erase them again.",
        "With old devices or a hospital's, check whose each is and which keys are revoked: gateway keys list",
    ];
    let revoked = (!restored.let_in.is_empty()).then_some(
        "What was revoked after the backup was made may log in again. If one of these must not: gateway revoke PATIENT (the computer), gateway revoke WEARABLE",
    );
    for (step, number) in steps.into_iter().chain(revoked).zip(1..) {
        said += &(behind(&format!(" {number}. "), step) + "\n");
    }
    let mut clients: Vec<&LetIn> = restored.let_in.iter().collect();
    clients.sort_by_cached_key(|&client| (pieces(&client.patient), &client.name));
    said + &clients.into_iter().map(let_in).collect::<String>()
}

fn let_in(client: &LetIn) -> String {
    let what = match (client.kind.as_str(), &client.name) {
        ("patient", _) => "computer".to_owned(),
        (_, Some(name)) => format!("wearable {name}"),
        (_, None) => format!("wearable {}", client.id.chars().take(8).collect::<String>()),
    };
    let seen = client.last_seen.as_deref().map(|time| format!(", last came or went {}", time::exactly(time)));
    let paired = time::exactly(&client.paired);
    format!("    {}'s {what}, paired {paired}{}\n", client.patient, seen.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_word_is_said_at_once_and_can_be_put_right() {
        let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
        let typed = format!(
            "{}\nlegal winner thank year\n\nwave sausige worth useful\nwave sausage worth useful\nlegal winner thank yellow\n",
            words.replace("yellow", "year")
        );
        let mut screen = Vec::new();
        assert_eq!(asked_for(typed.as_bytes(), &mut screen), words.parse());
        let screen = String::from_utf8(screen).unwrap();
        for said in ["type all 12 again", "word 5> ", "word 6, \"sausige\"", "word 9> "] {
            assert!(screen.contains(said), "{said} in {screen}");
        }
        assert_eq!(asked_for(&b"legal\n"[..], io::sink()), Err(NoRecoveryKey::Count(1)));
    }
}
