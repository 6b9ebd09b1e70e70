//! Installs a program as a systemd service that starts at boot (autostart) and runs as the installing user.

use std::{
    ffi::{OsStr, OsString},
    fmt::Write as _,
    fs,
    io::Write as _,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use rustix::process::{geteuid, getuid};

use crate::exit::{Exit, ExitError};

/// A directory that exists only if the machine runs systemd.
const SYSTEMD: &str = "/run/systemd/system";
/// The directory of system-wide unit files.
const UNITS: &str = "/etc/systemd/system";

/// Which systemd instance manages a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The system-wide systemd instance.
    Machine,
    /// The current user's systemd instance.
    User,
}

/// A systemd service that runs one of the programs.
#[derive(Debug, Clone)]
pub struct Service {
    /// The unit name, without `.service`.
    pub name: String,
    /// Whether this is a system or user service.
    pub scope: Scope,
}

/// The contents of a systemd unit file.
#[derive(Debug)]
pub struct Unit<'a> {
    /// The service's human-readable description.
    pub description: &'a str,
    /// The executable and its arguments.
    pub command: &'a [OsString],
    /// Additional lines for the `[Service]` section.
    pub more: &'a str,
}

/// Sandboxing directives for every service. They deny only what the programs do not need.
const HARDENED: &str = "\
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictRealtime=yes
RestrictSUIDSGID=yes
RestrictNamespaces=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
UMask=0077
";
/// Additional sandboxing that only system services support. Directories are left accessible, because backups may be
/// stored anywhere.
const HARDENED_MACHINE: &str = "\
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=full
ProtectClock=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectControlGroups=yes
ProtectProc=invisible
PrivateDevices=yes
";

impl Unit<'_> {
    /// Renders the unit file. Unless `more` sets `Restart=`, the service restarts indefinitely after failures, but not
    /// after a deliberate stop.
    #[must_use]
    pub fn text(&self, scope: Scope) -> String {
        let command: Vec<String> = self.command.iter().map(|word| quoted(word)).collect();
        let has_policy = self.more.lines().any(|line| line.starts_with("Restart="));
        let restart = if has_policy { "" } else { "Restart=on-failure\n" };
        let mut text = format!(
            "[Unit]\nDescription={}\nWants=network-online.target\nAfter=network-online.target time-set.target time-sync.target\n\
             StartLimitIntervalSec=0\n\n[Service]\nExecStart={}\n{restart}RestartSec=5\n{}{HARDENED}",
            self.description,
            command.join(" "),
            self.more,
        );
        let target = match scope {
            Scope::User => "default.target",
            Scope::Machine => {
                writeln!(text, "{HARDENED_MACHINE}User={}", getuid().as_raw()).ok();
                "multi-user.target"
            }
        };
        writeln!(text, "\n[Install]\nWantedBy={target}").ok();
        text
    }
}

/// Quotes and escapes an argument for a systemd unit file.
fn quoted(word: &OsStr) -> String {
    let word = String::from_utf8_lossy(word.as_bytes());
    let mut quoted = String::from("\"");
    for character in word.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            '%' | '$' => quoted.extend([character, character]),
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}

impl Service {
    /// Finds an installed user or system service by name.
    #[must_use]
    pub fn installed(name: &str) -> Option<Self> {
        let there = [Scope::User, Scope::Machine].map(|scope| Self { name: name.to_owned(), scope });
        there.into_iter().find(|service| service.file().is_some_and(|file| file.exists()))
    }

    /// Prepares a system service, or a user service if `user` is set.
    ///
    /// # Errors
    /// An [`ExitError`] with advice if run through sudo or if systemd is missing. `line` is the start command quoted in
    /// that advice.
    pub fn new(name: String, user: bool, line: &str) -> Result<Self, ExitError> {
        if !Path::new(SYSTEMD).exists() {
            let message = format!(
                "this machine has no systemd. Run this command at boot another way, for example with \"@reboot ..\" in crontab -e:\n  {line}"
            );
            return Err(ExitError::new(Exit::Unavailable, message).coded("no_systemd"));
        }
        let is_through_sudo =
            geteuid().is_root() && std::env::var_os("SUDO_USER").is_some_and(|who| who != "root");
        if is_through_sudo {
            let message = "run this command without sudo: the service runs as your user with your data, and you \
                are asked for your password when needed";
            return Err(ExitError::new(Exit::Usage, message));
        }
        Ok(Self { name, scope: if user { Scope::User } else { Scope::Machine } })
    }

    /// Returns the path of the unit file.
    #[must_use]
    pub fn file(&self) -> Option<PathBuf> {
        let folder = match self.scope {
            Scope::Machine => PathBuf::from(UNITS),
            Scope::User => {
                let given =
                    |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
                let config = given("XDG_CONFIG_HOME").or_else(|| Some(given("HOME")?.join(".config")))?;
                config.join("systemd/user")
            }
        };
        Some(folder.join(format!("{}.service", self.name)))
    }

    /// Whether this service uses the given data directory.
    #[must_use]
    pub fn is_of(&self, data_dir: &Path) -> bool {
        let text = self.file().and_then(|file| fs::read_to_string(file).ok());
        text.is_some_and(|text| text.contains(&quoted(data_dir.as_os_str())))
    }

    /// Writes the unit file and enables it at boot. Does not restart a running instance.
    ///
    /// # Errors
    /// An [`ExitError`] describing the step that failed.
    pub fn install(&self, unit: &Unit<'_>) -> Result<(), ExitError> {
        if let Some(other) = Self::installed(&self.name).filter(|other| other.scope != self.scope) {
            let scope_name = if other.scope == Scope::User { "a user" } else { "a system" };
            let message =
                format!("{} is already installed as {scope_name} service; uninstall it first", self.name);
            return Err(ExitError::new(Exit::Failed, message));
        }
        let is_plain = |word: &OsString| word.to_str().is_some_and(|word| !word.contains(char::is_control));
        if !unit.command.iter().all(is_plain) {
            let message = "the service's command contains unsupported characters; choose a directory without special characters";
            return Err(ExitError::new(Exit::Usage, message));
        }
        let file = self
            .file()
            .ok_or_else(|| ExitError::new(Exit::Configuration, "cannot find the home directory; set HOME"))?;
        let text = unit.text(self.scope);
        if self.scope == Scope::User {
            let written =
                file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&file, text));
            written.map_err(|error| {
                ExitError::new(Exit::Failed, format!("cannot write {}: {error}", file.display()))
            })?;
            // Without lingering, a user service would start at login and stop at logout.
            if let Err(stop) = run(Command::new("loginctl").arg("enable-linger"), "") {
                tracing::warn!("the service will start when you log in, not at boot: {stop}");
            }
        } else {
            run(as_root("tee").arg(&file).stdout(Stdio::null()), &text)?;
        }
        self.systemctl(&["daemon-reload"])?;
        self.systemctl(&["enable", &self.name])
    }

    /// Stops the service and removes its unit file.
    ///
    /// # Errors
    /// An [`ExitError`] describing the step that failed.
    pub fn uninstall(&self) -> Result<(), ExitError> {
        self.systemctl(&["disable", "--now", &self.name])?;
        let Some(file) = self.file() else { return Ok(()) };
        match self.scope {
            Scope::User => fs::remove_file(&file).map_err(|error| {
                ExitError::new(Exit::Failed, format!("cannot delete {}: {error}", file.display()))
            })?,
            Scope::Machine => run(as_root("rm").arg(&file), "")?,
        }
        self.systemctl(&["daemon-reload"])
    }

    /// Starts the service, or restarts it if it is running.
    ///
    /// # Errors
    /// An [`ExitError`] if `systemctl` fails.
    pub fn start(&self) -> Result<(), ExitError> {
        self.systemctl(&["restart", &self.name])
    }

    /// Lists the enabled system units whose names start with `begin`, whether or not they are running.
    #[must_use]
    pub fn of_machine(begin: &str) -> Vec<String> {
        let started =
            fs::read_dir(Path::new(UNITS).join("multi-user.target.wants")).into_iter().flatten().flatten();
        let names = started.filter_map(|unit| unit.file_name().into_string().ok());
        names.filter(|name| name.starts_with(begin)).collect()
    }

    /// Returns the `journalctl` command that shows the service's log.
    #[must_use]
    pub fn log(&self) -> String {
        let user = if self.scope == Scope::User { "--user " } else { "" };
        format!("journalctl {user}-u {}", self.name)
    }

    fn systemctl(&self, words: &[&str]) -> Result<(), ExitError> {
        match self.scope {
            Scope::User => run(Command::new("systemctl").arg("--user").args(words), ""),
            Scope::Machine => run(as_root("systemctl").args(words), ""),
        }
    }
}

/// Builds a command that runs as root, through sudo if necessary.
fn as_root(program: &str) -> Command {
    if geteuid().is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("sudo");
    command.arg(program);
    command
}

/// Runs a command to completion, passing `input` on its standard input.
fn run(command: &mut Command, input: &str) -> Result<(), ExitError> {
    let named = || format!("{command:?}").replace('"', "");
    let named = named();
    let failed = |why: String| ExitError::new(Exit::Failed, format!("{named}: {why}"));
    let stdin = if input.is_empty() { Stdio::inherit() } else { Stdio::piped() };
    let mut child = command.stdin(stdin).spawn().map_err(|error| failed(error.to_string()))?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(input.as_bytes()).map_err(|error| failed(error.to_string()))?;
    }
    let status = child.wait().map_err(|error| failed(error.to_string()))?;
    if status.success() { Ok(()) } else { Err(failed(format!("failed ({status})"))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_are_escaped_for_systemd() {
        for (word, expected) in [("/a b", r#""/a b""#), (r#"/100%/$x"\"#, r#""/100%%/$$x\"\\""#)] {
            assert_eq!(quoted(OsStr::new(word)), expected);
        }
    }

    #[test]
    fn unit_restarts_without_limit_but_only_on_failure() {
        let command = ["/usr/bin/gateway".into(), "--headless".into()];
        let unit = Unit { description: "x", command: &command, more: "" };
        for scope in [Scope::Machine, Scope::User] {
            let text = unit.text(scope);
            for line in [
                "StartLimitIntervalSec=0",
                "Restart=on-failure",
                r#"ExecStart="/usr/bin/gateway" "--headless""#,
            ] {
                assert!(text.lines().any(|found| found == line), "{line} is not in {text}");
            }
        }
    }
}
