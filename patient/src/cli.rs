//! Parses and validates the command line and converts it to the agent's configuration. Never prompts the user.

use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand};
use host::{
    command_line::{ClientFlags, GivenCode, parse_address},
    datadir,
    exit::{Exit, ExitError},
    file,
    invitation::Invitation,
};
use protocol::{
    id::{DoctorId, PatientId},
    pairing::code::PairingCode,
};

use crate::{
    agent::AgentConfig,
    control::Request,
    link::LinkSettings,
    store::{StoreError, StoreLocation},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::PatientCommand as Verb;

/// The default gateway address: the patient port on this machine.
pub const DEFAULT_GATEWAY: &str = "127.0.0.1:7300";

/// The command-line arguments of the patient app.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "patient",
    version,
    about = "Shows your clinic's messages and emergency alerts, and lets you write back and call for help",
    args_conflicts_with_subcommands = true,
    after_help = "On first use, the app asks for a pairing code. The clinic creates it with:\n\n    gateway pair P001\n\n\
                  Keys and messages are stored in --data-dir, or else in a patient-ID directory\n\
                  under $VITALWARD_HOME or ~/.local/share/vitalward.\n\nNot a medical device.",
    mut_arg("data_dir", |flag| flag.help("Directory in which to store keys and messages")),
    mut_arg("provision", |flag| flag.conflicts_with_all(["pair", "invite"])),
    mut_arg("create", |flag| flag.help("Add a new patient even if others are already set up on this computer"))
)]
pub struct Args {
    /// Command to run instead of showing messages
    #[command(subcommand)]
    pub verb: Option<PatientCommand>,

    /// Patient ID; optional when pairing or if only one patient uses this computer
    #[arg(long, value_name = "ID")]
    pub id: Option<PatientId>,

    /// Doctor whose gateway to connect to, optionally with its address; repeat for each clinic
    #[arg(long = "doctor_id", alias = "doctor-id", value_name = "ID[@HOST:PORT]")]
    pub doctor: Vec<DoctorAddress>,

    /// Gateway address [default: the last address used; on first use, this machine and then the local network]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    pub gateway: Option<String>,

    /// Pair using the clinic's invitation: its text, a file containing it, or just the code
    #[arg(long, value_name = "TEXT|FILE", conflicts_with_all = ["pair", "doctor"], value_parser = parse_invitation)]
    pub invite: Option<Invitation>,

    /// Pair with this code; "-" reads it from standard input
    #[arg(long, value_name = "CODE|-")]
    pub pair: Option<GivenCode>,

    /// Provisioning options, with which this computer shows a code for a technician to enter.
    #[command(flatten)]
    pub provisioning: provision::device::Flags,

    /// Data directory and output mode options.
    #[command(flatten)]
    pub flags: ClientFlags,

    /// Show messages on a page in this computer's browser, in large type
    #[arg(long, conflicts_with_all = ["headless", "plain"])]
    pub web: bool,

    /// Mark every alert and message as read on arrival (for tests and scripts; requires --headless)
    #[arg(long, requires = "headless")]
    pub acknowledge: bool,
}

/// The subcommands of the patient app.
#[derive(Debug, Clone, Subcommand)]
pub enum PatientCommand {
    /// Start the app automatically when you log in to this computer
    Install {
        /// Patient ID, if several patients use this computer
        #[arg(long, value_name = "ID")]
        id: Option<PatientId>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Open the app in a new terminal window
    Window {
        /// ID of the patient whose messages to show
        #[arg(long, value_name = "ID")]
        id: Option<PatientId>,
    },
    /// Stop starting the app automatically at login
    Uninstall {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Control the patient app that is running on this computer
    Ctl(Ctl),
    /// Show and verify the clinic's log of who read your data
    Audit(crate::audit::command::Audit),
}

/// Arguments of `patient ctl`.
#[derive(Debug, Clone, clap::Args)]
pub struct Ctl {
    #[command(subcommand)]
    pub request: Request,
    /// Patient ID, if the app is running for several patients
    #[arg(long, value_name = "ID", global = true)]
    pub id: Option<PatientId>,
    /// Data directory, if the app was started with --data-dir
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
}

/// A doctor ID with an optional gateway address: `D001` or `D001@clinic.example:7300`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DoctorAddress {
    pub id: DoctorId,
    /// The address of the doctor's gateway, if given.
    pub address: Option<String>,
}

impl std::str::FromStr for DoctorAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (id, address) = match text.split_once('@') {
            Some((id, address)) => (id, Some(parse_address(address)?)),
            None => (text, None),
        };
        Ok(Self { id: id.parse().map_err(|error| format!("{error}"))?, address })
    }
}

/// Parses an invitation given as text or as the path of a file.
fn parse_invitation(given: &str) -> Result<Invitation, String> {
    /// Maximum size of an invitation file, in bytes. A real one is a few kilobytes.
    const LONGEST: usize = 1 << 20;
    let path = Path::new(given);
    match given.parse() {
        Err(_) if path.is_file() => {
            file::read_text(path, LONGEST).map_err(|error| format!("{given}: {error}"))?.parse()
        }
        typed => typed,
    }
}

impl Args {
    /// Builds the agent configuration for the first clinic. `code` is the pairing code, if any; `in_terminal` allows
    /// prompting the user.
    ///
    /// # Errors
    /// [`ExitError`] with [`Exit::Usage`] if two addresses were given, or [`Exit::Configuration`] if no data directory can
    /// be determined.
    pub fn into_parts(
        self,
        code: Option<PairingCode>,
        in_terminal: bool,
    ) -> Result<(AgentConfig, StoreLocation, LinkSettings), ExitError> {
        let invited = self.invite.map(|invitation| (invitation.code, invitation.place));
        let code = code.or_else(|| invited.as_ref().map(|(code, _)| *code));
        let invited = invited.and_then(|(_, place)| place);
        let invited = invited.map(|(id, address)| DoctorAddress { id, address: Some(address) });
        let (doctor, doctor_address) = self
            .doctor
            .into_iter()
            .next()
            .or(invited)
            .map_or((None, None), |given| (Some(given.id), given.address));
        let gateway = match (doctor_address, self.gateway) {
            (Some(_), Some(_)) => {
                return Err(ExitError::new(
                    Exit::Usage,
                    "give the gateway's address only once: with --gateway, or after the @ in --doctor_id",
                ));
            }
            (doctor_address, gateway) => doctor_address.or(gateway),
        };
        let place = match self.flags.data_dir {
            Some(folder) => StoreLocation::Folder(folder),
            None => StoreLocation::Home {
                home: datadir::home().map_err(|error| {
                    ExitError::new(Exit::Configuration, StoreError::from(error).to_string())
                })?,
                create: self.flags.create,
            },
        };
        let config = AgentConfig {
            id: self.id,
            doctor,
            code,
            asks_for_code: in_terminal,
            acknowledges: self.acknowledge,
        };
        Ok((config, place, LinkSettings::at(gateway)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Args, clap::Error> {
        Args::try_parse_from(line.split(' '))
    }

    fn gateway_of(line: &str) -> String {
        parse(line).unwrap().into_parts(None, false).unwrap().2.gateway
    }

    #[test]
    fn documented_command_lines_parse() {
        let args =
            parse("patient --id P001 --doctor_id D001 --pair ABC-DEF-GH2 --data-dir /tmp/p --headless");
        let args = args.unwrap();
        assert_eq!(args.id.unwrap().as_str(), "P001");
        assert_eq!(args.doctor[0].id.as_str(), "D001");
        assert_eq!(args.pair, Some(GivenCode::Code("ABC-DEF-GH2".parse().unwrap())));
        assert!(args.flags.headless && !args.flags.create && !args.acknowledge);
        assert_eq!(parse("patient --doctor-id D001 --pair -").unwrap().pair, Some(GivenCode::FromStdin));
        assert!(parse("patient --doctor_id D001 --headless --acknowledge").unwrap().acknowledge);
    }

    #[test]
    fn gateway_address_comes_from_either_flag_or_default() {
        assert_eq!(gateway_of("patient --doctor_id D001 --data-dir x"), DEFAULT_GATEWAY);
        assert_eq!(gateway_of("patient --doctor_id D001@[::1]:7 --data-dir x"), "[::1]:7");
        assert_eq!(gateway_of("patient --doctor_id D001 --gateway clinic:7300 --data-dir x"), "clinic:7300");
        let twice = parse("patient --doctor_id D001@a:1 --gateway b:2 --data-dir x").unwrap();
        assert_eq!(ExitError::exit_of(&twice.into_parts(None, false).unwrap_err()), Exit::Usage);
    }

    #[test]
    fn invitation_supplies_doctor_address_and_code() {
        let folder = tempfile::tempdir().unwrap();
        let sheet = folder.path().join("sheet.html");
        std::fs::write(&sheet, "<p>D001@clinic.example:7300 ABC-DEF-GH2</p>").unwrap();
        for given in ["D001@clinic.example:7300 ABC-DEF-GH2", sheet.to_str().unwrap()] {
            let args = Args::try_parse_from(["patient", "--data-dir", "x", "--invite", given]).unwrap();
            let (config, _, link) = args.into_parts(None, false).unwrap();
            assert_eq!(
                (config.doctor.unwrap().as_str(), link.gateway.as_str()),
                ("D001", "clinic.example:7300")
            );
            assert!(config.code.is_some() && link.is_given);
        }
        let (config, _, link) = parse("patient --data-dir x").unwrap().into_parts(None, false).unwrap();
        assert_eq!(
            (config.doctor, link.is_given),
            (None, false),
            "without arguments, the stored doctor and address apply"
        );
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "patient --provision --pair ABC-DEF-GH2",
            "patient ctl provision erase",
            "patient --doctor_id",
            "patient --doctor_id a/b",
            "patient --doctor_id D001@host",
            "patient --doctor_id D001 --gateway ::1:7300",
            "patient --doctor_id D001 --gateway host:70000",
            "patient --doctor_id D001 --gateway :7300",
            "patient --doctor_id D001 --pair ABC",
            "patient --doctor_id D001 --id ../x",
            "patient --doctor_id D001 --acknowledge",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn debug_output_hides_pairing_code() {
        let args = parse("patient --doctor_id D001 --pair ABC-DEF-GH2").unwrap();
        assert!(!format!("{args:?}").contains("DEF"));
    }
}
