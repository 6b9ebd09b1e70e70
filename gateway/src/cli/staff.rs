//! Commands for staff accounts, duty and access tokens.

use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use gateway_console::table::table;
use gateway_model::{
    actor::Role,
    event::rfc3339,
    exit,
    pin::Pin,
    request::operations as op,
    text::shell_text,
    time,
    view::{DutyView, MemberView, TokenView},
};
use host::{command_line::parse_duration, exit::ExitError};

use super::{
    CommonArgs,
    ask::{can_ask, require_confirmation},
    login::{prompt_hidden, secret},
    notice, now,
    print::{or_dash, or_empty},
};

/// Subcommands of `gateway staff`.
#[derive(Debug, Subcommand)]
pub enum StaffCommand {
    /// Add a staff member.
    Add {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// The staff member's role: nurse, doctor, technician or administrator.
        #[arg(long)]
        role: Role,
        /// Use - to read the new PIN from standard input [default: prompt, or generate one if there is no terminal].
        #[arg(long, value_name = "-", value_parser = ["-"])]
        pin: Option<String>,
        /// Confirm that this is the same person as a removed staff member of this name.
        #[arg(long)]
        again: bool,
    },
    /// List staff members and who is on duty.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Set a new PIN for a staff member (password reset).
    Pin {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// Use - to read the new PIN from standard input [default: prompt, or generate one if there is no terminal].
        #[arg(long, value_name = "-", value_parser = ["-"])]
        pin: Option<String>,
    },
    /// Remove a staff member.
    Remove {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

/// The duty state to set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    /// Go on duty now.
    On,
    /// Go off duty now.
    Off,
}

/// Subcommands of `gateway token`.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create an access token. It is shown only once.
    Create {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The token's role: nurse, doctor, technician, administrator, or scorer (POST /predict only).
        #[arg(long, value_parser = Role::of_token)]
        role: Role,
        /// How long the token is valid; at most 366d.
        #[arg(long, value_parser = parse_duration)]
        expires: Duration,
        /// A label that describes the token's purpose.
        #[arg(long)]
        label: Option<String>,
    },
    /// List the tokens that have not been revoked.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Revoke an access token.
    Revoke {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The token's number, as shown by `gateway token list`.
        number: u64,
    },
}

pub(super) async fn staff(command: StaffCommand) -> Result<(), ExitError> {
    match command {
        StaffCommand::Add { common, name, role, pin, again } => {
            // Read the caller's PIN first: it precedes the new PIN on standard input.
            common.login()?;
            let pin = new_pin(&name, pin.is_some())?;
            let request = op::AddStaff { name, role: role.to_string(), pin, again };
            let before = common.call(op::Staff {}).await?;
            let reopened = if before.iter().any(|member| member.role.is_clinical()) {
                ""
            } else {
                "\nfrom now on only clinical staff can accept alarms; any alarm accepted by a non-clinical user is open again"
            };
            let render = |member: &MemberView| {
                let mut text = format!("{} was added as {role}{}", member.name, generated_pin_note(member));
                if role.is_clinical() {
                    text += &format!(
                        "{reopened}\nto put them on duty for the ward: gateway duty {} on",
                        shell_text(&member.name)
                    );
                }
                text
            };
            common.print(request, render).await
        }
        StaffCommand::List { common } => common.print(op::Staff {}, |staff| list(staff)).await,
        StaffCommand::Pin { common, name, pin } => {
            common.login()?;
            let pin = new_pin(&name, pin.is_some())?;
            let render =
                |member: &MemberView| format!("{} has a new PIN{}", member.name, generated_pin_note(member));
            common.print(op::ChangePin { name, pin }, render).await
        }
        StaffCommand::Remove { common, name, yes } => {
            require_confirmation(
                yes,
                &format!("Remove {name} from the staff? Their PIN will stop working."),
            )?;
            let render =
                |name: &String| format!("{name} was removed from the staff; the name stays reserved");
            common.print(op::RemoveStaff { name }, render).await
        }
    }
}

/// Reads a new PIN from standard input, or prompts for it twice. `None` lets the gateway generate one.
fn new_pin(name: &str, from_stdin: bool) -> Result<Option<String>, ExitError> {
    if from_stdin {
        return secret(&format!("the new PIN of {name}")).map(|pin| Some(pin.to_string()));
    }
    if !can_ask() {
        return Ok(None);
    }
    let mut question = format!("New PIN of {name}, 4 to 12 digits (press Enter to generate one): ");
    loop {
        let typed = prompt_hidden(&question)?;
        if typed.trim().is_empty() {
            return Ok(None);
        }
        let wrong = match typed.parse::<Pin>() {
            Err(unfit) => unfit.to_string(),
            Ok(_) if *prompt_hidden("Once more: ")? == *typed => return Ok(Some(typed.to_string())),
            Ok(_) => "the PINs do not match".into(),
        };
        notice(wrong);
        question = format!("New PIN of {name}: ");
    }
}

fn generated_pin_note(member: &MemberView) -> String {
    or_empty(member.pin.as_ref(), |pin| format!("\nPIN {pin}   shown only once: give it to them privately"))
}

fn list(staff: &[MemberView]) -> String {
    if staff.is_empty() {
        return "no staff yet, so anyone who can open this gateway's console may do everything. To begin: gateway staff add \"NAME\" --role nurse"
            .into();
    }
    let rows = staff.iter().map(|member| {
        let duties = member.duties.iter().map(|duty| {
            let scope = duty.patient.as_deref().unwrap_or("the ward");
            format!("{scope} since {}", time::exactly(&duty.since))
        });
        let duties = duties.collect::<Vec<_>>().join(", ");
        [member.name.clone(), member.role.to_string(), if duties.is_empty() { "-".into() } else { duties }]
    });
    table(["NAME", "ROLE", "ON DUTY FOR"], rows)
}

pub(super) async fn duty(
    common: &CommonArgs,
    name: String,
    switch: Switch,
    patient: Option<String>,
) -> Result<(), ExitError> {
    let render = |duty: &DutyView| {
        let scope = duty.patient.as_deref().unwrap_or("the ward");
        if duty.on_duty.is_empty() {
            format!(
                "NO ONE is on duty for {scope} now. When the ward has no one on duty, a doctor or an administrator must assign the next person"
            )
        } else {
            format!("on duty for {scope}: {}", duty.on_duty.join(", "))
        }
    };
    common.print(op::Duty { name, on: switch == Switch::On, patient }, render).await
}

pub(super) async fn token(command: TokenCommand) -> Result<(), ExitError> {
    match command {
        TokenCommand::Create { common, role, expires, label } => {
            let valid_ms = u64::try_from(expires.as_millis())
                .map_err(|_| exit::usage("a token can be valid for at most 366d"))?;
            let place = match role {
                Role::Scorer => "at POST /predict as Authorization: Bearer TOKEN",
                _ => "for commands, in the environment variable VITALWARD_TOKEN",
            };
            let render = |created: &TokenView| {
                format!(
                    "{}\nThis token is shown only once. It works until {}, {place}. To revoke it: gateway token revoke {}",
                    created.token.as_deref().unwrap_or_default(),
                    time::exactly(&created.expires),
                    created.number
                )
            };
            let request = op::CreateToken { role: role.to_string(), valid_ms, label };
            common.print(request, render).await
        }
        TokenCommand::List { common } => common.print(op::Tokens {}, |tokens| format_tokens(tokens)).await,
        TokenCommand::Revoke { common, number } => {
            let render = |number: &u64| format!("token {number} is revoked");
            common.print(op::RevokeToken { number }, render).await
        }
    }
}

fn format_tokens(tokens: &[TokenView]) -> String {
    if tokens.is_empty() {
        return "no access tokens exist; to create one: gateway token create --role nurse --expires 30d"
            .into();
    }
    // Timestamps in the same RFC 3339 format can be compared as strings.
    let now = rfc3339(now());
    let rows = tokens.iter().map(|token| {
        let expired = if token.expires <= now { "EXPIRED " } else { "" };
        let until = format!("{expired}{}", time::exactly(&token.expires));
        [token.number.to_string(), token.role.to_string(), until, token.by.clone(), or_dash(&token.label)]
    });
    table(["TOKEN", "ROLE", "UNTIL", "MADE BY", "FOR"], rows)
}
