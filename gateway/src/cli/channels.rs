//! Commands that set where and when staff are notified of alarms: `channel`, `rota` (the on-call schedule) and `quiet`.

use clap::{Args, Subcommand};
use gateway_console::table::table;
use gateway_model::{
    request::{Request, operations as op},
    text::{shell_text, short},
    time,
    view::{AddedChannel, ChannelKind, ChannelTest, ChannelView, HoursKind, HoursView},
};
use gateway_store::staff::key;
use host::exit::{Exit, ExitError};
use provision::qr;

use super::{
    CommonArgs, line,
    print::{or_dash, with_label},
};

/// An ntfy topic shorter than this is easy to guess, and causes a warning.
const MIN_SAFE_TOPIC_LEN: usize = 16;

/// Arguments of `gateway channel`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ChannelArgs {
    /// The subcommand; `list` by default.
    #[command(subcommand)]
    verb: Option<ChannelCommand>,
    /// Gateway selection, login and output options.
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Subcommand)]
enum ChannelCommand {
    /// List the notification channels and their status.
    List {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Add a channel that notifies a staff member of their alarms. For Telegram, prints a sign-in code.
    Add {
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// The type of notification channel.
        kind: ChannelKind,
        /// The email address or ntfy topic. Omit the topic to generate a random one.
        address: Option<String>,
        /// Include patients' full names in notifications, instead of only room and initials.
        #[arg(long)]
        names: bool,
    },
    /// Remove a staff member's channel, for example after losing a phone.
    Remove {
        #[command(flatten)]
        common: CommonArgs,
        /// The staff member's name.
        name: String,
        /// The type of notification channel.
        kind: ChannelKind,
    },
    /// Send a test notification and show the response.
    Test {
        #[command(flatten)]
        common: CommonArgs,
        /// The channel to test: a staff member's name, a webhook's name, or a server (telegram, ntfy, mail).
        name: String,
    },
}

/// Arguments of `gateway rota` and `gateway quiet`.
#[derive(Debug, Args)]
pub struct HoursArgs {
    /// Gateway selection, login and output options.
    #[command(flatten)]
    common: CommonArgs,
    /// The staff member's name; omit it to list all staff.
    name: Option<String>,
    /// The hours in the gateway's local time, such as 22:00-06:00 or "Mon-Fri 06:00-14:00, Sat 08:00-12:00"; off clears
    /// them.
    hours: Option<String>,
}

pub(super) async fn channel(ChannelArgs { verb, common }: ChannelArgs) -> Result<Exit, ExitError> {
    match verb.unwrap_or(ChannelCommand::List { common }) {
        ChannelCommand::List { common } => common.print(op::Channels {}, |all| list(all)).await?,
        ChannelCommand::Add { common, name, kind, address, names } => {
            common.print(op::AddChannel { name, kind, address, names }, format_added).await?;
        }
        ChannelCommand::Remove { common, name, kind } => {
            let render = |channel: &String| format!("{channel} no longer receives notifications");
            common.print(op::RemoveChannel { name, kind }, render).await?;
        }
        ChannelCommand::Test { common, name } => {
            let render = |tests: &Vec<ChannelTest>| tests.iter().map(format_test).collect();
            let tests = common.print_response(&Request::TestChannel { name }, render).await?;
            if !tests.iter().all(|test| test.confirmed) {
                return Ok(Exit::Failed);
            }
        }
    }
    Ok(Exit::Done)
}

pub(super) async fn hours(
    HoursArgs { common, name, hours }: HoursArgs,
    kind: HoursKind,
) -> Result<(), ExitError> {
    list_or_set(&common, name, hours, kind).await?;
    if !common.json
        && let Ok(status) = common.call(op::Status {}).await
    {
        status.coverage.warnings().try_for_each(|warning| line(&with_label("WARNING  ", &warning)))?;
    }
    Ok(())
}

async fn list_or_set(
    common: &CommonArgs,
    name: Option<String>,
    hours: Option<String>,
    kind: HoursKind,
) -> Result<(), ExitError> {
    let Some((name, hours)) = name.clone().zip(hours) else {
        let mut all = common.call(op::Hours { kind }).await?;
        all.retain(|one| name.as_ref().is_none_or(|name| key(name.trim()) == key(&one.who)));
        return common.output(&all, timetables(&all, name.as_deref(), kind).trim_end());
    };
    let doubt = gateway_model::hours::Hours::doubt_about(&hours).filter(|_| kind == HoursKind::Rota);
    super::ask::confirm(false, &Vec::from_iter(doubt), "Set this rota?")?;
    let render = |set: &Option<HoursView>| match (set, kind) {
        (None, HoursKind::Rota) => {
            format!(
                "{name} has no rota; any current duty continues until you run: gateway duty {} off",
                shell_text(&name)
            )
        }
        (None, HoursKind::Quiet) => format!("{name} has no quiet hours"),
        (Some(HoursView { who, hours, now, .. }), HoursKind::Rota) => {
            format!("{who} is on duty {hours}{}", if *now { "; on duty now" } else { "" })
        }
        (Some(HoursView { who, hours, .. }), HoursKind::Quiet) => format!(
            "{who} has quiet hours {hours}\non duty, they still get every alarm; off duty, only alarms that no one on duty accepts"
        ),
    };
    let request = match kind {
        HoursKind::Rota => Request::Rota { name: name.clone(), hours },
        HoursKind::Quiet => Request::QuietHours { name: name.clone(), hours },
    };
    common.print_response(&request, render).await.map(drop)
}

fn list(all: &[ChannelView]) -> String {
    if all.is_empty() {
        return "alarms are only on screens. To notify phones, add [telegram], [ntfy] or [mail] to the configuration file: docs/guides/administration/notifications.md".into();
    }
    let rows = all.iter().map(|one| {
        let gets = match (&one.who, one.names) {
            (None, _) => "-",
            (_, true) => "names",
            (_, false) => "initials",
        };
        let confirmed = one.confirmed.as_deref().map_or_else(|| "-".into(), time::exactly);
        [one.channel.clone(), one.said(), confirmed, gets.into(), or_dash(&one.address)]
    });
    let worries: String =
        ChannelView::worries(all).map(|worry| format!("\n{}", with_label("WARNING  ", &worry))).collect();
    table(["CHANNEL", "STATE", "LAST CONFIRMED", "GETS", "ADDRESS"], rows).trim_end().to_owned() + &worries
}

fn format_added(AddedChannel { who, address, code, link, .. }: &AddedChannel) -> String {
    let address = address.as_deref().unwrap_or_default();
    let text = match (code, link) {
        (Some(code), Some(link)) => format!(
            "{}\nask {who} to scan this QR code with their phone, or open {link}\nor send the bot: /start {code}",
            qr::printed(link).unwrap_or_default().trim_end()
        ),
        (Some(code), None) => format!("ask {who} to send the bot: /start {code}"),
        (None, Some(link)) if address.len() < MIN_SAFE_TOPIC_LEN => format!(
            "ask {who} to subscribe in the ntfy app to {link}\nWARNING: such a short topic can be guessed; omit it to generate a random one"
        ),
        (None, Some(link)) => format!("ask {who} to subscribe in the ntfy app to {link}"),
        (None, None) => format!("{who} now gets alarm emails at {address} only"),
    };
    let once = code.as_ref().map(|_| {
        format!("\nthe code works once, within 10 minutes; anyone who sends it can answer alarms as {who}")
    });
    format!(
        "{text}{}\nthen lock the phone and test the channel: gateway channel test {}",
        once.unwrap_or_default(),
        shell_text(who)
    )
}

fn format_test(ChannelTest { channel, confirmed, answer, after_ms }: &ChannelTest) -> String {
    let how = if *confirmed { "confirmed" } else { "NOT CONFIRMED" };
    format!("{channel}: {how} after {}: {answer}\n", short(*after_ms))
}

fn timetables(all: &[HoursView], owner: Option<&str>, kind: HoursKind) -> String {
    if all.is_empty() {
        let example = if kind == HoursKind::Rota { "\"Mon-Fri 06:00-14:00\"" } else { "22:00-06:00" };
        return format!(
            "no hours are set. To set them: gateway {kind} {:?} {example}",
            owner.unwrap_or("NAME")
        );
    }
    let rows = all.iter().map(|one| {
        let set = format!("{}, by {}", time::exactly(&one.changed), one.by);
        [one.who.clone(), one.hours.clone(), if one.now { "yes" } else { "no" }.into(), set]
    });
    table(["NAME", "HOURS", "NOW", "SET"], rows)
}
