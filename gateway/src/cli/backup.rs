//! `gateway backup` and `gateway recovery-key`.

use std::{
    io::{self, Write},
    path::Path,
    time::Duration,
};

use gateway_console::client::Client;
use gateway_model::{
    exit,
    request::Request,
    text::{bytes, duration},
    time,
    time::millis,
    view::{BackupView, RecoveryKeyView, Status},
};
use host::exit::{Exit, ExitError};
use provision::qr;

use super::{CommonArgs, print::or_empty, progress, run::Settings};

/// Interval between progress updates during a backup.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Sets up the backup in `folder`, starts a copy if `now` is set, and prints the backup's status.
pub(super) async fn backup(common: &CommonArgs, folder: Option<&Path>, now: bool) -> Result<Exit, ExitError> {
    let mut client = common.connect().await?;
    let before: BackupView = client.ask(&Request::Backup { copy: 0, wait_ms: 0 }).await?;
    let mut copy = 0;
    if folder.is_some() || now {
        let folder = folder.map(|folder| {
            // Send an absolute path, because the gateway has a different working directory.
            let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
            let name = folder.to_str().map(str::to_owned);
            name.ok_or_else(|| exit::usage("the directory's name is not valid UTF-8; choose another name"))
        });
        copy = client.ask(&Request::BackUp { folder: folder.transpose()? }).await?;
    }
    let view = wait_for(&mut client, copy).await?;
    if let (Some(error), Some(old)) =
        (&view.trouble, before.folder.filter(|old| folder.is_some() && view.folder.as_ref() != Some(old)))
    {
        // The copy to the new directory failed, so switch back to the previous one.
        client.ask::<u64>(&Request::BackUp { folder: Some(old.clone()) }).await?;
        let stands = if before.last.is_some() {
            format!("The backup continues in {old}")
        } else {
            format!("There is still NO BACKUP: {old} has no copy either; choose another directory")
        };
        return Err(exit::failed(format!("{error}. {stands}")));
    }
    common.output(&view, &format_status(&view))?;
    Ok(if copy > 0 && view.trouble.is_some() { Exit::Failed } else { Exit::Done })
}

/// Waits until copy number `copy` has succeeded or failed, and returns the backup's status.
async fn wait_for(client: &mut Client, copy: u64) -> Result<BackupView, ExitError> {
    let wait_ms = if copy == 0 { 0 } else { millis(PROGRESS_INTERVAL) };
    loop {
        let view: BackupView = client.ask(&Request::Backup { copy, wait_ms }).await?;
        if view.copies >= copy {
            progress("");
            return Ok(view);
        }
        progress(&format_progress(&view));
    }
}

fn format_progress(view: &BackupView) -> String {
    match (&view.copying, &view.trouble) {
        (_, Some(error)) => error.clone(),
        (Some(copying), None) if copying.all > 0 => {
            format!("copying: {} of {}", bytes(copying.done), bytes(copying.all))
        }
        _ => "copying ...".into(),
    }
}

fn format_status(view: &BackupView) -> String {
    let Some(folder) = &view.folder else {
        return format!("WARNING     {}", view.worries().join("\nWARNING     "));
    };
    let last = match (&view.last, view.age_ms.map(duration)) {
        (Some(last), Some(age)) => format!("{} ({age} ago)", time::exactly(last)),
        _ => "never".into(),
    };
    let old = or_empty(view.lacks_samples_until.as_deref().map(time::exactly), |until| {
        format!(
            "\n            without the samples from before the upgrade (until {until}), which will be copied automatically"
        )
    });
    let checked = view.checked.as_deref().map(time::exactly);
    let checked = checked.unwrap_or_else(|| "not yet; the check runs nightly".into());
    let worries: String = view.worries().iter().map(|worry| format!("\nWARNING     {worry}")).collect();
    let size = or_empty(view.bytes, |size| format!(" ({})", bytes(size)));
    format!("backup in   {folder}{size}\ncopied      {last}{old}\nchecked     {checked}{worries}")
}

/// Prints the recovery key. The gateway discards its copy only after printing has succeeded.
pub(super) async fn recovery_key(common: &CommonArgs, new: bool) -> Result<(), ExitError> {
    let mut client = common.connect().await?;
    let key: RecoveryKeyView = client.ask(&Request::RecoveryKey { new }).await?;
    let text = if common.json {
        serde_json::to_string(&key).unwrap_or_default()
    } else {
        format!("{}\n\n{}", recovery_sheet(&key), start_command_note(&mut client).await)
    };
    let mut output = io::stdout().lock();
    let printed = writeln!(output, "{text}").and_then(|()| output.flush());
    printed.map_err(|error| {
        exit::failed(format!("the recovery key was not printed completely: {error}; run the command again"))
    })?;
    client.ask::<()>(&Request::ForgetRecoveryKey {}).await?;
    let before: BackupView = client.ask(&Request::Backup { copy: 0, wait_ms: 0 }).await?;
    if let Some(folder) = before.folder.filter(|_| new) {
        let copy = client.ask(&Request::BackUp { folder: None }).await?;
        if let Some(failure) = wait_for(&mut client, copy).await?.trouble {
            return Err(exit::partial(format!(
                "keep the old recovery key too: only it unlocks the backup in {folder} until the next successful copy. The copy failed: {failure}"
            )));
        }
    }
    Ok(())
}

/// Asks the user to write down the gateway's start command, because its saved flags are not in the backup.
async fn start_command_note(client: &mut Client) -> String {
    let status = client.ask::<Status>(&Request::Status {}).await.ok();
    let remembered = status.and_then(|status| {
        let mut settings = Settings::last(Path::new(&status.data_dir)).ok()??;
        // Omit `--secret-file`, because a restored gateway has a new database key.
        settings.flags.secret_file = None;
        let flags: String = settings.flags().iter().map(|flag| format!(" {}", flag.display())).collect();
        Some(format!(
            "\nUnless a service or script uses other flags, the command is:\n\n    gateway --id {}{flags}",
            status.doctor
        ))
    });
    format!(
        "Also write down the command that starts this gateway: it is not in the backup.{}",
        remembered.unwrap_or_default()
    )
}

fn recovery_sheet(key: &RecoveryKeyView) -> String {
    let words: Vec<String> =
        key.words.split(' ').enumerate().map(|(n, word)| format!("{:>4}. {word:<10}", n + 1)).collect();
    let rows: Vec<String> = words.chunks(4).map(|row| row.concat().trim_end().to_owned()).collect();
    format!(
        "RECOVERY KEY of this Vitalward gateway, as a QR code and in words:\n\n{}\n\
         Write these 12 words down NOW, or print this page. They are shown only once.\n\n{}\n\n\
         If this machine is lost, they unlock its backup on another one: gateway restore DIR\n\
         Lock the paper away, separately from the backup: together they give access to every patient's record.\n\
         Without this key no one can open the backup, not even Vitalward's developers.",
        qr::printed(&key.qr).unwrap_or_default(),
        rows.join("\n")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_sheet_has_the_key_as_words_and_qr_code() {
        let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
        let page = recovery_sheet(&RecoveryKeyView { words: words.into(), qr: words.to_uppercase() });
        assert!(page.contains("   6. sausage") && page.contains("12. yellow"), "{page}");
        let blocks: Vec<Vec<char>> = page
            .lines()
            .filter(|line| line.contains(['█', '▀']))
            .map(|line| line.chars().collect())
            .collect();
        let (width, height) = (blocks[0].len() * 4, blocks.len() * 8);
        let mut image = rqrr::PreparedImage::prepare_from_greyscale(width, height + 32, |x, y| {
            let dark = if y / 4 % 2 == 0 { ['█', '▀'] } else { ['█', '▄'] };
            let block = y.checked_sub(16).and_then(|y| blocks.get(y / 8)).map_or(' ', |row| row[x / 4]);
            if dark.contains(&block) { 0 } else { 255 }
        });
        assert_eq!(image.detect_grids()[0].decode().unwrap().1, words.to_uppercase());
    }
}
