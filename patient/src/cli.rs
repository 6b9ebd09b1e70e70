//! The command line: what a person types, checked and turned into what the program needs. It knows no file but the
//! home folder's name and asks nobody anything.

use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand};
use host::{
    command_line::{ClientFlags, GivenCode, parse_address},
    datadir,
    exit::{Exit, Stop},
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
    store::{Place, StoreError},
};

/// The patient's port of a gateway on this machine.
pub const DEFAULT_GATEWAY: &str = "127.0.0.1:7300";

/// What a person typed.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "patient",
    version,
    about = "Shows your clinic's messages and emergencies, and lets you write back and call for help",
    args_conflicts_with_subcommands = true,
    after_help = "The first time it asks for a code, which the clinic makes with:\n\n    gateway pair P001\n\n\
                  Keys and messages are kept in --data-dir, else in $VITALWARD_HOME or\n\
                  ~/.local/share/vitalward, in patient-ID.\n\nNot a medical device.",
    mut_arg("data_dir", |flag| flag.help("Where to keep keys and messages")),
    mut_arg("provision", |flag| flag.conflicts_with_all(["pair", "invite"])),
    mut_arg("create", |flag| flag.help("Make a new identity even though others are stored here"))
)]
pub struct Args {
    /// Something else than showing messages
    #[command(subcommand)]
    pub verb: Option<Verb>,

    /// Who this is; may be left out when one identity is stored here, or when pairing
    #[arg(long, value_name = "ID")]
    pub id: Option<PatientId>,

    /// Whose gateway to log in to, and where it is if not at --gateway; once for each clinic, where there are several
    #[arg(long = "doctor_id", alias = "doctor-id", value_name = "ID[@HOST:PORT]")]
    pub doctor: Vec<DoctorAddress>,

    /// Where the gateway is [default: where it was last; at first this machine, then the local network]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    pub gateway: Option<String>,

    /// Pair with an invitation of the clinic: its text, a file with it, or the code alone
    #[arg(long, value_name = "TEXT|FILE", conflicts_with_all = ["pair", "doctor"], value_parser = parse_invitation)]
    pub invite: Option<Invitation>,

    /// Pair with this code; "-" reads it from standard input
    #[arg(long, value_name = "CODE|-")]
    pub pair: Option<GivenCode>,

    /// The other way round: this computer shows the code.
    #[command(flatten)]
    pub provisioning: provision::device::Flags,

    /// Data folder and screen.
    #[command(flatten)]
    pub flags: ClientFlags,

    /// Show messages on a page in this computer's browser, in large type
    #[arg(long, conflicts_with_all = ["headless", "plain"])]
    pub web: bool,

    /// Acknowledge every emergency and message at once, as if a person had read it (for tests and scripts; needs --headless)
    #[arg(long, requires = "headless")]
    pub acknowledge: bool,
}

/// What the program does besides showing messages.
#[derive(Debug, Clone, Subcommand)]
pub enum Verb {
    /// Have this computer open the window with the messages whenever somebody logs in
    Install {
        /// Whose messages, where there are several patients
        #[arg(long, value_name = "ID")]
        id: Option<PatientId>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Open that window now, as the desktop does
    Window {
        /// Whose messages
        #[arg(long, value_name = "ID")]
        id: Option<PatientId>,
    },
    /// Take that back
    Uninstall {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Ask the program that runs on this computer
    Ctl(Ctl),
    /// Show who read your data at the clinic, with proofs that this computer checks
    Audit(crate::audit::verb::Audit),
}

/// What a running program is asked, and which one.
#[derive(Debug, Clone, clap::Args)]
pub struct Ctl {
    #[command(subcommand)]
    pub request: Request,
    /// Whose program, where several run
    #[arg(long, value_name = "ID", global = true)]
    pub id: Option<PatientId>,
    /// Its folder, if it was started with one
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
}

/// `D001` or `D001@clinic.example:7300`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DoctorAddress {
    pub id: DoctorId,
    /// Where that doctor's gateway is, if it was said.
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

/// An invitation as it was typed, or as it stands in a file.
fn parse_invitation(given: &str) -> Result<Invitation, String> {
    /// A sheet has some kilobytes.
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
    /// What the agent of the first doctor is started with. `code` is the pairing code, read by now; `in_terminal`: a person can be asked.
    ///
    /// # Errors
    /// [`Stop`] with [`Exit::Usage`] if two addresses were given, [`Exit::Configuration`] if nothing says where data
    /// goes.
    pub fn into_parts(
        self,
        code: Option<PairingCode>,
        in_terminal: bool,
    ) -> Result<(AgentConfig, Place, LinkSettings), Stop> {
        let invited = self.invite.map(|invitation| (invitation.code, invitation.place));
        let code = code.or_else(|| invited.as_ref().map(|(code, _)| *code));
        let invited = invited.and_then(|(_, place)| place);
        let invited = invited.map(|(id, address)| DoctorAddress { id, address: Some(address) });
        let (doctor, said) = self
            .doctor
            .into_iter()
            .next()
            .or(invited)
            .map_or((None, None), |said| (Some(said.id), said.address));
        let gateway = match (said, self.gateway) {
            (Some(_), Some(_)) => {
                return Err(Stop::new(
                    Exit::Usage,
                    "give the gateway's address once: --gateway, or after the @",
                ));
            }
            (said, gateway) => said.or(gateway),
        };
        let place = match self.flags.data_dir {
            Some(folder) => Place::Folder(folder),
            None => Place::Home {
                home: datadir::home()
                    .map_err(|error| Stop::new(Exit::Configuration, StoreError::from(error).to_string()))?,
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
    fn the_documented_lines_are_understood() {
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
    fn the_gateway_is_found_in_either_place_or_on_this_machine() {
        assert_eq!(gateway_of("patient --doctor_id D001 --data-dir x"), DEFAULT_GATEWAY);
        assert_eq!(gateway_of("patient --doctor_id D001@[::1]:7 --data-dir x"), "[::1]:7");
        assert_eq!(gateway_of("patient --doctor_id D001 --gateway clinic:7300 --data-dir x"), "clinic:7300");
        let twice = parse("patient --doctor_id D001@a:1 --gateway b:2 --data-dir x").unwrap();
        assert_eq!(Stop::exit_of(&twice.into_parts(None, false).unwrap_err()), Exit::Usage);
    }

    #[test]
    fn an_invitation_says_all_that_is_needed() {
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
        assert_eq!((config.doctor, link.is_given), (None, false), "all of it is as it was last");
    }

    #[test]
    fn mistakes_are_refused() {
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
    fn a_code_is_not_shown_by_debug() {
        let args = parse("patient --doctor_id D001 --pair ABC-DEF-GH2").unwrap();
        assert!(!format!("{args:?}").contains("DEF"));
    }
}
