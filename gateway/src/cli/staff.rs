//! Verbs about who works here: members of the staff, who is on duty, and tokens of other programs.

use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use gateway_console::table::table;
use gateway_model::{
    actor::Role,
    event::rfc3339,
    exit,
    pin::Pin,
    request::operations as op,
    time,
    view::{DutyView, MemberView, TokenView},
};
use host::{command_line::parse_duration, exit::Stop};

use super::{
    Common,
    ask::{agreed, can_ask},
    login::{secret, unseen},
    notice, now,
    print::{or_dash, or_empty},
};

/// What can be done about the staff.
#[derive(Debug, Subcommand)]
pub enum StaffVerb {
    /// Somebody works here from now on.
    Add {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// What people call them.
        name: String,
        /// nurse, doctor, technician or administrator.
        #[arg(long)]
        role: Role,
        /// With - the PIN is read from standard input; else it is asked for, or made up where nobody can be asked.
        #[arg(long, value_name = "-", value_parser = ["-"])]
        pin: Option<String>,
        /// It is the person who had this name before.
        #[arg(long)]
        again: bool,
    },
    /// List who works here, and who is on duty.
    List {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Give somebody a new PIN.
    Pin {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Whose.
        name: String,
        /// As in `staff add`.
        #[arg(long, value_name = "-", value_parser = ["-"])]
        pin: Option<String>,
    },
    /// Somebody does not work here any more.
    Remove {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Who.
        name: String,
        /// Do not ask.
        #[arg(long)]
        yes: bool,
    },
}

/// Whether somebody comes or goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    /// They are on duty from now on.
    On,
    /// They are not any more.
    Off,
}

/// What can be done about tokens.
#[derive(Debug, Subcommand)]
pub enum TokenVerb {
    /// Make a token and print it, once.
    Create {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// What it may do: what a nurse, doctor, technician or administrator may; scorer: POST /predict alone.
        #[arg(long, value_parser = Role::of_token)]
        role: Role,
        /// For how long it works, at most 366d.
        #[arg(long, value_parser = parse_duration)]
        expires: Duration,
        /// What it is for.
        #[arg(long)]
        label: Option<String>,
    },
    /// List the tokens that were not taken back.
    List {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Take a token back.
    Revoke {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Its number in the list.
        number: u64,
    },
}

pub(super) async fn staff(verb: StaffVerb) -> Result<(), Stop> {
    match verb {
        StaffVerb::Add { common, name, role, pin, again } => {
            // Their PIN comes before the new one.
            common.login()?;
            let pin = new_pin(&name, pin.is_some())?;
            let request = op::AddStaff { name, role: role.to_string(), pin, again };
            let before = common.call(op::Staff {}).await?;
            let reopened = if before.iter().any(|member| member.role.is_clinical()) {
                ""
            } else {
                "\nfrom now on the staff take the alarms; one that somebody else had taken is open again"
            };
            let said = |member: &MemberView| {
                let mut text = format!("{} works here as {role}{}", member.name, made_up(member));
                if role.is_clinical() {
                    text += &format!("{reopened}\non duty for the ward: gateway duty {:?} on", member.name);
                }
                text
            };
            common.print(request, said).await
        }
        StaffVerb::List { common } => common.print(op::Staff {}, |staff| list(staff)).await,
        StaffVerb::Pin { common, name, pin } => {
            common.login()?;
            let pin = new_pin(&name, pin.is_some())?;
            let said = |member: &MemberView| format!("{} has another PIN{}", member.name, made_up(member));
            common.print(op::ChangePin { name, pin }, said).await
        }
        StaffVerb::Remove { common, name, yes } => {
            agreed(yes, &format!("{name} does not work here any more? Their PIN opens nothing then."))?;
            let said = |name: &String| format!("{name} does not work here any more; the name stays theirs");
            common.print(op::RemoveStaff { name }, said).await
        }
    }
}

/// A PIN that somebody typed twice, or that stands on standard input; `None`: the gateway makes one up.
fn new_pin(name: &str, from_stdin: bool) -> Result<Option<String>, Stop> {
    if from_stdin {
        return secret(&format!("the new PIN of {name}")).map(|pin| Some(pin.to_string()));
    }
    if !can_ask() {
        return Ok(None);
    }
    let mut question = format!("New PIN of {name}, 4 to 12 digits (Enter alone makes one up): ");
    loop {
        let typed = unseen(&question)?;
        if typed.trim().is_empty() {
            return Ok(None);
        }
        let wrong = match typed.parse::<Pin>() {
            Err(unfit) => unfit.to_string(),
            Ok(_) if *unseen("Once more: ")? == *typed => return Ok(Some(typed.to_string())),
            Ok(_) => "these were two different ones".into(),
        };
        notice(wrong);
        question = format!("New PIN of {name}: ");
    }
}

fn made_up(member: &MemberView) -> String {
    or_empty(member.pin.as_ref(), |pin| {
        format!("\nPIN {pin}   nobody can see it again: tell it to them alone")
    })
}

fn list(staff: &[MemberView]) -> String {
    if staff.is_empty() {
        return "nobody is entered yet, and whoever can open this gateway's screen may do everything. To begin: gateway staff add \"NAME\" --role nurse"
            .into();
    }
    let rows = staff.iter().map(|member| {
        let duties = member.duties.iter().map(|duty| {
            let whose = duty.patient.as_deref().unwrap_or("the ward");
            format!("{whose} since {}", time::exactly(&duty.since))
        });
        let duties = duties.collect::<Vec<_>>().join(", ");
        [member.name.clone(), member.role.to_string(), if duties.is_empty() { "-".into() } else { duties }]
    });
    table(["NAME", "ROLE", "ON DUTY FOR"], rows)
}

pub(super) async fn duty(
    common: &Common,
    name: String,
    switch: Switch,
    patient: Option<String>,
) -> Result<(), Stop> {
    let said = |duty: &DutyView| {
        let whose = duty.patient.as_deref().unwrap_or("the ward");
        if duty.on_duty.is_empty() {
            format!(
                "NOBODY is on duty for {whose} now. For a ward without anybody, a doctor or an administrator names the next"
            )
        } else {
            format!("on duty for {whose}: {}", duty.on_duty.join(", "))
        }
    };
    common.print(op::Duty { name, on: switch == Switch::On, patient }, said).await
}

pub(super) async fn token(verb: TokenVerb) -> Result<(), Stop> {
    match verb {
        TokenVerb::Create { common, role, expires, label } => {
            let valid_ms = u64::try_from(expires.as_millis())
                .map_err(|_| exit::usage("a token works for at most 366d"))?;
            let place = match role {
                Role::Scorer => "at POST /predict as Authorization: Bearer TOKEN",
                _ => "in the environment of a verb as VITALWARD_TOKEN",
            };
            let said = |created: &TokenView| {
                format!(
                    "{}\nnobody can see it again. It works until {}, {place}. To take it back: gateway token revoke {}",
                    created.token.as_deref().unwrap_or_default(),
                    time::exactly(&created.expires),
                    created.number
                )
            };
            let request = op::CreateToken { role: role.to_string(), valid_ms, label };
            common.print(request, said).await
        }
        TokenVerb::List { common } => common.print(op::Tokens {}, |tokens| tokens_said(tokens)).await,
        TokenVerb::Revoke { common, number } => {
            let said = |number: &u64| format!("token {number} is worth nothing any more");
            common.print(op::RevokeToken { number }, said).await
        }
    }
}

fn tokens_said(tokens: &[TokenView]) -> String {
    if tokens.is_empty() {
        return "no other program has a token; to make one: gateway token create --role nurse --expires 30d"
            .into();
    }
    // Both are written in the same way, so that the later one is the greater.
    let now = rfc3339(now());
    let rows = tokens.iter().map(|token| {
        let expired = if token.expires <= now { "EXPIRED " } else { "" };
        let until = format!("{expired}{}", time::exactly(&token.expires));
        [token.number.to_string(), token.role.to_string(), until, token.by.clone(), or_dash(&token.label)]
    });
    table(["TOKEN", "ROLE", "UNTIL", "MADE BY", "FOR"], rows)
}
