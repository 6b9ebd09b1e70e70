//! Autostart: opens the patient app at desktop login, because an ill patient cannot be expected to start it.

use std::{
    env, fs,
    io::{self, Write},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
};

use host::{
    datadir,
    exit::{Exit, ExitError, written},
};
use protocol::id::PatientId;
use serde::Serialize;

/// The file name of the entry in the desktop's autostart directory.
const ENTRY: &str = "vitalward-patient.desktop";

#[derive(Debug, Serialize)]
struct Installed<'a> {
    file: &'a Path,
}

/// Terminal emulators that accept `-e COMMAND`, in order of preference. The first is Debian's alias for the default
/// one.
const TERMINALS: [&str; 3] = ["x-terminal-emulator", "konsole", "xterm"];

/// Installs an autostart entry that opens this patient's app at desktop login.
///
/// # Errors
/// An [`ExitError`] with advice if there is no desktop, or if several patients are stored and none was chosen.
pub fn install(id: Option<&PatientId>, as_json: bool) -> Result<(), ExitError> {
    let has_desktop = ["WAYLAND_DISPLAY", "DISPLAY", "XDG_CURRENT_DESKTOP"];
    if !has_desktop.iter().any(|name| env::var_os(name).is_some_and(|value| !value.is_empty())) {
        let id = id.map_or_else(String::new, |id| format!(" --id {id}"));
        let message = format!(
            "this machine has no desktop. Enable automatic login, and put this line at the end of ~/.profile: patient{id}"
        );
        return Err(ExitError::new(Exit::Unavailable, message).coded("no_desktop"));
    }
    let kept = datadir::home().map(|home| datadir::existing(&home, "patient")).unwrap_or_default();
    if let ([_, _, ..], None) = (&*kept, id) {
        let message = format!(
            "several patients use this computer; choose one: patient install --id {}",
            kept.join(" or --id ")
        );
        return Err(ExitError::new(Exit::Usage, message));
    }
    terminal()?;
    let file = file()?;
    let program = env::current_exe().map_err(|error| failed(&error))?;
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(&file, entry(&program, id))).map_err(|error| failed(&error))?;
    print_result(
        as_json,
        &file,
        "From now on this computer opens the window with your messages when you log in. To open it now, run: patient",
    )
}

/// Removes the autostart entry.
///
/// # Errors
/// Fails if the entry cannot be located or deleted.
pub fn uninstall(as_json: bool) -> Result<(), ExitError> {
    let file = file()?;
    match fs::remove_file(&file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&error)),
        _ => print_result(
            as_json,
            &file,
            "The patient app will no longer start automatically when you log in.",
        ),
    }
}

fn print_result(as_json: bool, file: &Path, text: &str) -> Result<(), ExitError> {
    let json = || serde_json::to_string(&Installed { file }).unwrap_or_default();
    written(writeln!(io::stdout(), "{}", if as_json { json() } else { text.to_owned() }))
}

fn failed(error: &io::Error) -> ExitError {
    ExitError::new(Exit::Failed, error.to_string())
}

fn file() -> Result<PathBuf, ExitError> {
    let given = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let config = given("XDG_CONFIG_HOME").or_else(|| Some(given("HOME")?.join(".config")));
    let config = config
        .ok_or_else(|| ExitError::new(Exit::Configuration, "cannot find the home directory; set HOME"))?;
    Ok(config.join("autostart").join(ENTRY))
}

/// Finds a terminal emulator on `PATH`.
fn terminal() -> Result<PathBuf, ExitError> {
    let folders: Vec<PathBuf> = env::var_os("PATH").iter().flat_map(env::split_paths).collect();
    let mut places = TERMINALS.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    places.find(|place| place.is_file()).ok_or_else(|| {
        ExitError::new(
            Exit::Unavailable,
            "no terminal emulator was found; install one, for example: sudo apt install xterm",
        )
    })
}

/// Runs the app in a terminal window and restarts it on failure. Autostart provides no terminal, and without one alerts
/// would count as delivered although never displayed.
///
/// # Errors
/// An [`ExitError`] if no terminal emulator can be started.
pub fn open_window(id: Option<&PatientId>) -> Result<(), ExitError> {
    const AGAIN: &str = r#"until "$0" "$@"; do sleep 5; done"#;
    let program = env::current_exe().map_err(|error| failed(&error))?;
    let mut window = Command::new(terminal()?);
    window.args(["-e", "sh", "-c", AGAIN]).arg(program);
    if let Some(id) = id {
        window.args(["--id", id.as_str()]);
    }
    // `exec` returns only on failure.
    Err(failed(&window.exec()))
}

/// Builds the contents of the `.desktop` autostart file.
fn entry(program: &Path, id: Option<&PatientId>) -> String {
    // An `Exec` value needs two layers of escaping: one for the argument, and one for desktop entry strings.
    let mut quoted = String::new();
    for character in program.display().to_string().chars() {
        match character {
            '"' | '`' | '$' => quoted.extend([r"\\", &character.to_string()]),
            '\\' => quoted.push_str(r"\\\\"),
            '%' => quoted.push_str("%%"),
            _ => quoted.push(character),
        }
    }
    let id = id.map_or_else(String::new, |id| format!(" --id {id}"));
    format!(
        "[Desktop Entry]\nType=Application\nName=Messages from your clinic\nExec=\"{quoted}\" window{id}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn desktop_entry_escapes_program_path() {
        let id = "P001".parse().unwrap();
        let entry = entry(Path::new(r"/home/a b/$5\x/patient"), Some(&id));
        assert!(entry.contains(r#"Exec="/home/a b/\\$5\\\\x/patient" window --id P001"#), "{entry}");
    }
}
