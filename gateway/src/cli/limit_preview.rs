//! `gateway limits rehearse`: previews (backtests) alarm limits against stored vitals. Patients are processed in small
//! batches to show progress.

use alarms::Priority;
use clap::Subcommand;
use gateway_console::table::table;
use gateway_model::{
    request::Request,
    text::{duration, pluralise},
    time,
    view::{BacktestAlarmView, BacktestView, CountView, PersonView},
};
use host::exit::ExitError;
use protocol::time::Readable;

use super::{
    CommonArgs,
    alarms::{LimitArgs, priority},
    print::{name_and_id, or_empty},
    progress,
    time_args::{Moment, parse_moment},
};

/// Number of patients per request.
const BATCH_SIZE: usize = 4;
const DAY_MS: f64 = 86_400_000.0;
/// Maximum number of high-priority alarms listed per patient; `--json` lists all.
const MAX_LISTED_ALARMS: usize = 10;

/// Subcommands of `gateway limits`.
#[derive(Debug, Subcommand)]
pub enum LimitsCommand {
    /// Preview limits against stored vitals: how many alarms they would have raised, and which they would have missed.
    /// Changes nothing.
    Rehearse {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The patient id [default: all patients, with the change applied to each one's own limits].
        patient: Option<String>,
        /// The limits to preview.
        #[command(flatten)]
        limits: LimitArgs,
        /// Replay vitals from this time on: 7d (ago), 14:00, 2026-12-20; at most 31d.
        #[arg(long, value_name = "T", value_parser = parse_moment, default_value = "7d")]
        since: Moment,
    },
}

pub(super) async fn limits(
    LimitsCommand::Rehearse { common, patient, limits, since }: LimitsCommand,
) -> Result<(), ExitError> {
    let mut gateway = common.connect().await?;
    let patient_ids = match patient {
        Some(patient) => vec![patient],
        None => {
            let all: Vec<PersonView> = gateway.ask(&Request::People { all: false }).await?;
            all.into_iter().map(|person| person.id).collect()
        }
    };
    let (mut rehearsed, typed) = (Vec::<BacktestView>::new(), limit_flags(&limits));
    for patients in patient_ids.chunks(BATCH_SIZE) {
        progress(&format!(
            "previewing limits: {} of {}",
            rehearsed.len(),
            pluralise(patient_ids.len(), "patient")
        ));
        let request = Request::Rehearse {
            patients: patients.to_vec(),
            since_ms: since.at.0,
            profile: limits.profile,
            own: limits.own(),
        };
        rehearsed.append(&mut gateway.ask(&request).await?);
    }
    progress("");
    let previews: Vec<String> = rehearsed.iter().map(|view| format_preview(view, &typed)).collect();
    let text = if previews.is_empty() { "no patients are admitted".into() } else { previews.join("\n\n") };
    common.output(&rehearsed, text.trim_end())
}

/// The `gateway limits` flags that would apply these limits.
fn limit_flags(limits: &LimitArgs) -> String {
    let profile = limits.profile.map(|profile| format!(" --profile {profile}"));
    let own = limits.own().into_iter().map(|(sign, range)| {
        let range = range.map_or_else(|| "usual".into(), |range| range.to_string());
        format!(" --{} {range}", sign.label().to_ascii_lowercase())
    });
    profile.into_iter().chain(own).collect()
}

fn format_preview(view: &BacktestView, typed: &str) -> String {
    let who = name_and_id(&view.name, &view.patient);
    let length =
        time::parsed(&view.until).zip(time::parsed(&view.since)).map(|(until, since)| until.since(since));
    let length = Readable(length.unwrap_or_default());
    if view.measured_ms == 0 {
        return format!("{who}: no vitals in the last {length}");
    }
    let mut text = format!("{who}: measured for {} of the last {length}\n", duration(view.measured_ms));
    if view.alarms.is_empty() {
        return text + "no vital sign alarms, with either the current or the proposed limits";
    }
    // Divide by at least one hour, because a daily rate extrapolated from seconds of data is meaningless.
    #[expect(clippy::cast_precision_loss, reason = "a month in milliseconds fits an f64 exactly")]
    let days = (view.measured_ms as f64 / DAY_MS).max(1.0 / 24.0);
    let a_day = |count: u64| format!("{:.1}", f64::from(u32::try_from(count).unwrap_or(u32::MAX)) / days);
    let rows = view.alarms.iter().map(|CountView { sign, priority: how, before, after, missed }| {
        let [before, after] = [before, after].map(|count| format!("{count} ({})", a_day(*count)));
        [sign.label().into(), priority(*how).into(), before, after, missed.to_string()]
    });
    text += &table(["", "PRIORITY", "NOW (A DAY)", "THEN (A DAY)", "MISSED"], rows);

    for (title, list) in [("Urgent alarms missed", &view.missed), ("Urgent alarms delayed", &view.later)] {
        let urgent = list.iter().filter(|spell| spell.priority == Priority::High);
        let count = urgent.clone().count();
        if count > 0 {
            text += &format!("{title}: {count}\n");
        }
        text.extend(urgent.take(MAX_LISTED_ALARMS).map(|spell| format!("  {}\n", format_alarm(spell))));
        if count > MAX_LISTED_ALARMS {
            text += &format!("  and {} more: --json\n", count - MAX_LISTED_ALARMS);
        }
    }
    if let Some(longest) = view.later.iter().filter_map(|spell| spell.later_ms).max() {
        text +=
            &format!("{} delayed, by {} at most\n", pluralise(view.later.len(), "alarm"), duration(longest));
    }
    if !typed.is_empty() {
        text += &format!("To apply these limits: gateway limits {}{typed}", view.patient);
    }
    text.trim_end().to_owned()
}

/// Formats one alarm, such as `2026-12-20 03:12:04  SpO2 too low: 83 for 40 s`.
fn format_alarm(spell: &BacktestAlarmView) -> String {
    let worst = or_empty(spell.worst, |worst| format!(": {worst}"));
    let lasts = spell.for_ms.map_or_else(|| "until now".into(), |ms| format!("for {}", duration(ms)));
    let later = or_empty(spell.later_ms, |ms| format!(", {} later", duration(ms)));
    format!("{}  {}{worst} {lasts}{later}", time::exactly(&spell.since), spell.condition.said())
}
