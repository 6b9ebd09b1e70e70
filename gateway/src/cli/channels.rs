//! Verbs about where people are told of alarms, and when: `channel`, `rota`, `quiet`.

use clap::{Args, Subcommand};
use host::exit::{Exit, Stop};
use provision::qr;

use super::{
    Common,
    print::{behind, table},
};
use crate::{
    console::when,
    control::Request,
    sentence::short,
    ward::view::{AddedChannel, ChannelKind, ChannelTest, ChannelView, HoursKind, HoursView},
};

/// `gateway channel`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ChannelArgs {
    /// What to do.
    #[command(subcommand)]
    verb: Option<ChannelVerb>,
    /// Which gateway.
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Subcommand)]
enum ChannelVerb {
    /// List the channels, and which of them are down.
    List {
        #[command(flatten)]
        common: Common,
    },
    /// Tell somebody there of the alarms that ask them. For Telegram it makes a code.
    Add {
        #[command(flatten)]
        common: Common,
        /// A member of the staff.
        name: String,
        /// By what.
        kind: ChannelKind,
        /// The mailbox. For ntfy the topic; without it one is made up that nobody can guess.
        address: Option<String>,
        /// Send the names of patients, and not only room and initials.
        #[arg(long)]
        names: bool,
    },
    /// Tell somebody there no more, for example when the phone is lost.
    Remove {
        #[command(flatten)]
        common: Common,
        /// Whom.
        name: String,
        /// By what.
        kind: ChannelKind,
    },
    /// Send a test, and say what the other side answered.
    Test {
        #[command(flatten)]
        common: Common,
        /// A member of the staff, a webhook's name, or a server: telegram, ntfy, mail.
        name: String,
    },
}

/// `gateway rota` and `gateway quiet`.
#[derive(Debug, Args)]
pub struct HoursArgs {
    /// Which gateway.
    #[command(flatten)]
    common: Common,
    /// Whose.
    #[arg(requires = "hours")]
    name: Option<String>,
    /// Such as 22:00-06:00, or "Mon-Fri 06:00-14:00, Sat 08:00-12:00", in the gateway's local time; off: none.
    hours: Option<String>,
}

pub(super) async fn channel(ChannelArgs { verb, common }: ChannelArgs) -> Result<Exit, Stop> {
    match verb.unwrap_or(ChannelVerb::List { common }) {
        ChannelVerb::List { common } => {
            common.print(&Request::Channels {}, |all: &Vec<ChannelView>| list(all)).await?;
        }
        ChannelVerb::Add { common, name, kind, address, names } => {
            common.print(&Request::AddChannel { name, kind, address, names }, |one| added(one, kind)).await?;
        }
        ChannelVerb::Remove { common, name, kind } => {
            let said = |channel: &String| format!("{channel} is told nothing any more");
            common.print(&Request::RemoveChannel { name, kind }, said).await?;
        }
        ChannelVerb::Test { common, name } => {
            let said = |tests: &Vec<ChannelTest>| tests.iter().map(tested).collect();
            if !common.print(&Request::TestChannel { name }, said).await?.iter().all(|test| test.confirmed) {
                return Ok(Exit::Failed);
            }
        }
    }
    Ok(Exit::Done)
}

pub(super) async fn hours(HoursArgs { common, name, hours }: HoursArgs, kind: HoursKind) -> Result<(), Stop> {
    let Some((name, hours)) = name.zip(hours) else {
        let request = Request::Hours { kind };
        return common.print(&request, |all: &Vec<HoursView>| timetables(all, kind)).await.map(drop);
    };
    let said = |set: &Option<HoursView>| match (set, kind) {
        (None, HoursKind::Rota) => {
            format!("{name} has no rota; who is on duty stays so until: gateway duty {name:?} off")
        }
        (None, HoursKind::Quiet) => format!("{name} has no quiet hours"),
        (Some(HoursView { who, hours, now, .. }), HoursKind::Rota) => {
            format!("{who} is on duty {hours}{}", if *now { "; that is now" } else { "" })
        }
        (Some(HoursView { who, hours, .. }), HoursKind::Quiet) => format!(
            "{who} has quiet hours {hours}\non duty, every alarm comes all the same; off duty, an urgent one for which there is nobody else"
        ),
    };
    let request = match kind {
        HoursKind::Rota => Request::Rota { name: name.clone(), hours },
        HoursKind::Quiet => Request::QuietHours { name: name.clone(), hours },
    };
    common.print(&request, said).await.map(drop)
}

fn list(all: &[ChannelView]) -> String {
    if all.is_empty() {
        return "alarms are only on screens. For phones, add [telegram], [ntfy] or [mail] to the settings file: docs/integrations.md".into();
    }
    let rows = all.iter().map(|one| {
        let gets = match (&one.who, one.names) {
            (None, _) => "-",
            (_, true) => "names",
            (_, false) => "initials",
        };
        let confirmed = one.confirmed.as_deref().map_or_else(|| "-".into(), when::exactly);
        [
            one.channel.clone(),
            one.said(),
            confirmed,
            gets.into(),
            one.address.clone().unwrap_or_else(|| "-".into()),
        ]
    });
    let worries: String =
        ChannelView::worries(all).map(|worry| format!("\n{}", behind("WARNING  ", &worry))).collect();
    table(["CHANNEL", "STATE", "LAST CONFIRMED", "GETS", "ADDRESS"], rows).trim_end().to_owned() + &worries
}

fn added(AddedChannel { who, address, code, link, .. }: &AddedChannel, kind: ChannelKind) -> String {
    let address = address.as_deref().unwrap_or_default();
    let said = match (code, link) {
        (Some(code), Some(link)) => format!(
            "{}\n{who} scans this with the phone, or opens {link}\nor sends the bot: /start {code}",
            qr::printed(link).unwrap_or_default().trim_end()
        ),
        (Some(code), None) => format!("{who} sends the bot: /start {code}"),
        _ if kind == ChannelKind::Ntfy => format!("{who} subscribes in the ntfy app to the topic {address}"),
        _ => format!("{who} is told of alarms at {address}"),
    };
    let once = code
        .as_ref()
        .map(|_| format!("\nit works once, within 10 minutes; whoever sends it answers alarms as {who}"));
    format!("{said}{}\nthen try it: gateway channel test {who:?}", once.unwrap_or_default())
}

fn tested(ChannelTest { channel, confirmed, answer, after_ms }: &ChannelTest) -> String {
    let how = if *confirmed { "confirmed" } else { "NOT CONFIRMED" };
    format!("{channel}: {how} after {}: {answer}\n", short(*after_ms))
}

fn timetables(all: &[HoursView], kind: HoursKind) -> String {
    if all.is_empty() {
        let example = if kind == HoursKind::Rota { "\"Mon-Fri 06:00-14:00\"" } else { "22:00-06:00" };
        return format!("nobody has any. To begin: gateway {kind} \"NAME\" {example}");
    }
    let rows = all.iter().map(|one| {
        let set = format!("{}, by {}", when::exactly(&one.changed), one.by);
        [one.who.clone(), one.hours.clone(), if one.now { "yes" } else { "no" }.into(), set]
    });
    table(["NAME", "HOURS", "NOW", "SET"], rows)
}
