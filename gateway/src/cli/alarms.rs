//! Commands to list, accept (acknowledge), escalate and silence alarms, and to set alarm limits (thresholds).

use std::{collections::BTreeMap, time::Duration};

use alarms::{
    Condition, EscalationTimes, LONGEST_SILENCE, Level, LimitRisk, Priority, Profile, RECOVERY_DELAY, Range,
    Reminders, Sign, State,
};
use clap::{Args, Subcommand};
use gateway_api::MAX_LISTED_ROWS;
use gateway_console::table::table;
use gateway_model::{
    exit,
    request::{Request, operations as op},
    text::{alarm_step, duration, pluralise, shell_text},
    time,
    time::millis,
    view::{AlarmView, EcgView, EpisodeView, LimitsView, RuleView},
};
use host::{command_line::parse_duration, exit::ExitError};
use protocol::time::Readable;
use serde::Serialize;

use super::{
    CommonArgs,
    added_flags::{self, AddedFlags},
    ask::{can_ask, confirm, require_confirmation, warn},
    json, line,
    print::{name_and_id, or_dash, or_empty, with_label},
};

/// Subcommands of `gateway alarm`.
#[derive(Debug, Subcommand)]
pub enum AlarmCommand {
    /// Accept an alarm, taking responsibility for it.
    Accept {
        /// Selects the gateway, and the staff member who accepts the alarm.
        #[command(flatten)]
        common: CommonArgs,
        /// The alarm's number, as listed by `gateway alarms`.
        alarm: u64,
    },
    /// Escalate an alarm to other staff, or hand back one that you accepted.
    Reject {
        /// Selects the gateway, and the staff member who escalates the alarm.
        #[command(flatten)]
        common: CommonArgs,
        /// The alarm's number, as listed by `gateway alarms`.
        alarm: u64,
    },
    /// Show the history of a current or past alarm.
    #[command(arg = super::added_flags::format("Print that ECG as a table with one header row, the patient and each sample's time"))]
    Show {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The alarm's number, as listed by `gateway alarms`.
        alarm: u64,
        /// Print the ECG at the alarm's onset as CSV, one sample per line.
        #[arg(long, conflicts_with = "json")]
        csv: bool,
    },
    /// Record whether an alarm was true, in its patient's record. This does not accept the alarm.
    Outcome {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The number of a current or past alarm.
        alarm: u64,
        /// What the alarm led to.
        #[arg(value_parser = ["treated", "no_action", "artefact"])]
        outcome: String,
        /// What you found and did.
        text: Option<String>,
    },
    /// Show or change the escalation times.
    #[command(arg = added_flags::duration(added_flags::REMIND_HIGH, "Remind the owner of an accepted high-priority alarm after this time; at most 1h"))]
    #[command(arg = added_flags::duration(added_flags::REMIND_MEDIUM, "Remind the owner of an accepted medium-priority alarm after this time; at most 4h"))]
    Times {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Escalate an unanswered alarm to the next person after this time.
        #[arg(long, value_parser = parse_duration)]
        next: Option<Duration>,
        /// Escalate an unanswered alarm to all staff after this time.
        #[arg(long, value_parser = parse_duration)]
        all: Option<Duration>,
        /// Mark an alarm as unanswered on all screens after this time.
        #[arg(long, value_parser = parse_duration)]
        nobody: Option<Duration>,
        /// Raise a high-priority alarm when a patient has had no monitoring for this long.
        #[arg(long, value_parser = parse_duration)]
        no_data: Option<Duration>,
        /// Raise a low-priority alarm when a patient's message is unanswered for this long; at most 7d.
        #[arg(long, value_parser = parse_duration)]
        question: Option<Duration>,
    },
    /// An unknown subcommand; the user probably meant `gateway alert`.
    #[command(external_subcommand)]
    Other(Vec<String>),
}

/// Flags that set alarm limits.
#[derive(Debug, Args)]
pub struct LimitArgs {
    /// Heart rate limits per minute, such as 50..120.
    #[arg(long, value_name = "LIMITS")]
    hr: Option<LimitValue>,
    /// Oxygen saturation limits in percent, such as 90..100.
    #[arg(long, value_name = "LIMITS")]
    spo2: Option<LimitValue>,
    /// Respiratory rate limits per minute, such as 8..25.
    #[arg(long, value_name = "LIMITS", alias = "rr")]
    resp: Option<LimitValue>,
    /// Body temperature limits in °C, such as ..38.5 for an upper limit only.
    #[arg(long, value_name = "LIMITS")]
    temp: Option<LimitValue>,
    /// Systolic blood pressure limits in mmHg.
    #[arg(long, value_name = "LIMITS")]
    sys: Option<LimitValue>,
    /// Diastolic blood pressure limits in mmHg.
    #[arg(long, value_name = "LIMITS")]
    dia: Option<LimitValue>,
    /// Mean arterial pressure limits in mmHg.
    #[arg(long, value_name = "LIMITS")]
    map: Option<LimitValue>,
    /// End-tidal carbon dioxide limits in mmHg.
    #[arg(long, value_name = "LIMITS")]
    etco2: Option<LimitValue>,
    /// Reset the limits to this profile: standard, or minute (a limit must be exceeded for a minute).
    #[arg(long)]
    pub(super) profile: Option<Profile>,
}

/// The value of a limit flag: a range, or `None` for `usual`, the profile's default.
#[derive(Debug, Clone, Copy)]
struct LimitValue(Option<Range>);

impl std::str::FromStr for LimitValue {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        if text == "usual" {
            return Ok(Self(None));
        }
        text.parse().map(Some).map(Self).map_err(|error| format!("{error}, \"usual\" restores the default"))
    }
}

impl LimitArgs {
    /// The limits given on the command line, by vital sign.
    pub(super) fn own(&self) -> BTreeMap<Sign, Option<Range>> {
        let typed = [
            (Sign::HeartRate, self.hr),
            (Sign::SpO2, self.spo2),
            (Sign::Respiration, self.resp),
            (Sign::Temperature, self.temp),
            (Sign::Systolic, self.sys),
            (Sign::Diastolic, self.dia),
            (Sign::MeanPressure, self.map),
            (Sign::EndTidalCo2, self.etco2),
        ];
        typed.into_iter().filter_map(|(sign, typed)| Some((sign, typed?.0))).collect()
    }
}

pub(super) async fn list(
    common: &CommonArgs,
    past: Option<u32>,
    patient: Option<String>,
) -> Result<(), ExitError> {
    let is_past = past.is_some() || patient.is_some();
    let limit = past.unwrap_or(MAX_LISTED_ROWS).min(MAX_LISTED_ROWS - 1) as usize;
    let render = |list: &[AlarmView]| match list.split_at_checked(limit) {
        Some((shown, [_, ..])) if is_past => {
            let table = alarms(shown, true);
            format!("{}\nOnly the last {limit} are shown; there are older alarms.", table.trim_end())
        }
        _ => alarms(list, is_past),
    };
    // Request one extra alarm to detect whether the list is truncated.
    let past = past.map(|past| past.saturating_add((!common.json).into()));
    match patient {
        None => common.print_visible(op::Alarms { past, patient }, render).await,
        Some(_) => common.print(op::Alarms { past, patient }, |list| render(list)).await,
    }
}

/// Formats alarms as a table, followed by the command to accept the first unanswered one.
fn alarms(alarms: &[AlarmView], is_past: bool) -> String {
    if alarms.is_empty() {
        return if is_past { "no past alarms" } else { "no alarm" }.into();
    }
    let rows = alarms.iter().map(|alarm| {
        let [name, room] = [&alarm.name, &alarm.room].map(|text| text.clone().unwrap_or_default());
        let subject = alarm.patient.clone().unwrap_or_else(|| "gateway".into());
        let who = if name.is_empty() { subject } else { format!("{name} ({subject})") };
        let with = alarm.with().or_else(|| alarm.owner.as_ref().map(|owner| format!("accepted by {owner}")));
        [
            alarm.alarm.to_string(),
            priority(alarm.priority).into(),
            who,
            room,
            alarm.text.clone() + alarm.term(alarms) + &alarm.whence(),
            time::exactly(&alarm.since),
            duration(alarm.for_ms),
            or_dash(&with),
        ]
    });
    let open =
        alarms.iter().find(|alarm| matches!(alarm.state, State::On | State::Latched) && alarm.call.is_some());
    let todo = open.map(|alarm| format!("\nto accept this alarm: gateway alarm accept {}\n", alarm.alarm));
    table(["ALARM", "PRIORITY", "PATIENT", "ROOM", "WHAT", "SINCE", "FOR", "WITH"], rows)
        + &todo.unwrap_or_default()
}

pub(super) const fn priority(priority: Priority) -> &'static str {
    match priority {
        Priority::High => "HIGH",
        Priority::Medium => "medium",
        Priority::Low => "low",
    }
}

pub(super) async fn alarm(command: AlarmCommand) -> Result<(), ExitError> {
    match command {
        AlarmCommand::Accept { common, alarm } => {
            let taken = respond_to_alarm(&common, |name| Request::TakeAlarm { alarm, name }).await?;
            let owner = taken.owner.clone().unwrap_or_default();
            common.output(&taken, &format!("accepted by {owner}: {}", alarm_summary(&taken)))
        }
        AlarmCommand::Reject { common, alarm } => {
            let passed = respond_to_alarm(&common, |name| Request::PassAlarm { alarm, name }).await?;
            let with = passed.with().unwrap_or_else(|| "escalated".into());
            common.output(&passed, &format!("{with}: {}", alarm_summary(&passed)))
        }
        AlarmCommand::Show { common, alarm, csv } => {
            let episode = common.call(op::Alarm { alarm }).await?;
            if common.json {
                return json(&episode);
            }
            if let Some(format) = common.added.format {
                return super::waveform::print_strip(&episode, format);
            }
            line(if csv { ecg_table(episode.ecg.as_ref())? } else { format_episode(&episode) }.trim_end())
        }
        AlarmCommand::Outcome { common, alarm, outcome, text } => {
            let outcome = serde_json::from_value(outcome.into()).map_err(exit::usage)?;
            common.print(op::AddAlarmOutcome { alarm, outcome, text }, super::record::describe_entry).await
        }
        AlarmCommand::Times { common, next, all, nobody, no_data, question } => {
            let AddedFlags { remind_high, remind_medium, .. } = common.added;
            let mut times = common.call(op::AlarmTimes { times: None }).await?;

            let mut is_new = false;
            for (kept, typed) in [
                (&mut times.next_ms, next),
                (&mut times.all_ms, all),
                (&mut times.nobody_ms, nobody),
                (&mut times.unwatched_ms, no_data),
                (&mut times.question_ms, question),
            ] {
                if let Some(typed) = typed {
                    (*kept, is_new) = (millis(typed), true);
                }
            }
            let mut reminders = common.call(op::AlarmReminders { reminders: None }).await;
            if remind_high.or(remind_medium).is_some() {
                let old = reminders?;
                let new = Reminders {
                    remind_high_ms: remind_high.map_or(old.remind_high_ms, millis),
                    remind_medium_ms: remind_medium.map_or(old.remind_medium_ms, millis),
                };
                reminders = Ok(common.call(op::AlarmReminders { reminders: Some(new) }).await?);
            }
            if is_new {
                times = common.call(op::AlarmTimes { times: Some(times) }).await?;
            }
            let times = AllTimes { times, reminders: reminders.ok() };
            common.output(&times, &format_times(&times))
        }
        AlarmCommand::Other(words) => {
            let words: Vec<_> = words.into_iter().take_while(|word| !word.starts_with("--")).collect();
            let text = words.join(" ");
            Err(exit::usage(match words.iter().find_map(|word| word.parse::<u64>().ok()) {
                _ if words.first().is_some_and(|word| word == "list") => {
                    "to list alarms, run: gateway alarms".into()
                }
                // A longer text that contains a number is more likely an emergency message.
                Some(alarm) if words.len() <= 2 => {
                    format!("a subcommand is required: gateway alarm accept | reject | show {alarm}")
                }
                _ => format!(
                    "usage: gateway alarm accept | reject | show N; gateway alarms lists the alarms. Did you mean to send {text:?} to patients? Run: gateway alert {}",
                    shell_text(&text)
                ),
            }))
        }
    }
}

/// Accepts or escalates an alarm. A staff member who was notified of the alarm needs only their name; others are
/// prompted for their PIN.
async fn respond_to_alarm(
    common: &CommonArgs,
    request: impl Fn(Option<String>) -> Request,
) -> Result<AlarmView, ExitError> {
    let Some(name) = common.who.clone() else { return common.ask(&request(None)).await };
    match common.target().connect().await?.ask(&request(Some(name))).await {
        Err(stop) if stop.code() == Some("pin_needed") => common.ask(&request(None)).await,
        done => done,
    }
}

/// Summarises an alarm in one line, such as `Patient D (P004), room 9: Asystole for 7 min`.
fn alarm_summary(alarm: &AlarmView) -> String {
    let id = alarm.patient.as_deref().unwrap_or("the gateway");
    let who = name_and_id(&alarm.name, id);
    let room = or_empty(alarm.room.as_ref(), |room| format!(", room {room}"));
    format!("{who}{room}{}: {}", alarm.telephone(), alarm.sentence(Duration::ZERO))
}

fn format_episode(EpisodeView { alarm, history, ecg }: &EpisodeView) -> String {
    let open = if alarm.state == State::Latched { "latched until accepted" } else { "still active" };
    let ended =
        alarm.ended.as_deref().map_or_else(|| open.into(), |at| format!("ended {}", time::exactly(at)));
    let mut text = format!(
        "alarm {}, {}: {}\nbegan {}, {ended}, {}",
        alarm.alarm,
        priority(alarm.priority),
        alarm_summary(alarm),
        time::exactly(&alarm.since),
        duration(alarm.for_ms)
    );
    if let Some(worst) = alarm.worst {
        text += &format!(", worst value {worst}");
    }
    for step in history {
        text += &with_label(&format!("\n  {}  ", time::exactly(&step.time)), &alarm_step(&step.step));
    }
    if let Some(EcgView { samples, rate_hz, simulated, onset_s, later, .. }) = ecg {
        let seconds = f64::from(u32::try_from(samples.len()).unwrap_or(u32::MAX)) / rate_hz;
        let simulated = if *simulated { " (SIMULATED)" } else { "" };
        let onset = onset_s.filter(|onset| *onset > 0.0);
        let before = or_empty(onset, |onset| format!(", from {onset:.0} s before the alarm"));
        let more =
            if later.is_empty() { String::new() } else { format!(" ({} more in --json)", later.len()) };
        text += &format!(
            "\nECG of {seconds:.0} s{simulated}{before}{more}: gateway alarm show {} --csv",
            alarm.alarm
        );
    }
    text
}

fn ecg_table(ecg: Option<&EcgView>) -> Result<String, ExitError> {
    let ecg = ecg.ok_or_else(|| exit::failed("no ECG was recorded for this alarm"))?;
    let simulated = if ecg.simulated { ",SIMULATED" } else { "" };
    let mut table = format!("seconds,{}{simulated}\n", ecg.unit);
    for (n, sample) in (0_u32..).zip(&ecg.samples) {
        let value = or_empty(*sample, |sample| format!("{:.4}", f64::from(sample) * ecg.scale));
        table += &format!("{:.4},{value}\n", f64::from(n) / ecg.rate_hz);
    }
    Ok(table)
}

#[derive(Serialize)]
struct AllTimes {
    #[serde(flatten)]
    times: EscalationTimes,
    /// Reminder times, or `None` from an older gateway that lacks them.
    #[serde(flatten)]
    reminders: Option<Reminders>,
}

fn format_times(AllTimes { times, reminders }: &AllTimes) -> String {
    let EscalationTimes { next_ms, all_ms, nobody_ms, unwatched_ms, question_ms } = *times;
    let computer_lost = Readable(Condition::ComputerLost.held()).to_string();
    let rows = [
        (duration(next_ms), "an unanswered alarm escalates to the next person"),
        (duration(all_ms), "an unanswered alarm escalates to all staff"),
        (duration(nobody_ms), "all screens mark the alarm as unanswered"),
        (duration(unwatched_ms), "a patient without monitoring raises a high-priority alarm"),
        (duration(unwatched_ms / 2), "a missing vital sign raises a low-priority alarm"),
        (
            duration(unwatched_ms.saturating_mul(2)),
            "a vital sign that is still missing raises a medium-priority alarm",
        ),
        (duration(question_ms), "a patient's unanswered message raises a low-priority alarm"),
        ("10 s".into(), "a lost connection to a device or the gateway is detected, at the latest"),
        (computer_lost, "an offline patient app raises a low-priority alarm"),
        (
            Readable(RECOVERY_DELAY).to_string(),
            "a value that stays well within its limits counts as recovered",
        ),
        (Readable(LONGEST_SILENCE).to_string(), "silenced alarms sound again, at the latest"),
    ];
    let rows = rows.map(|(time, what)| [time, what.to_owned()]);
    let reminders =
        reminders.iter().flat_map(|all| [(all.remind_high_ms, "high"), (all.remind_medium_ms, "medium")]);
    let reminders = reminders.map(|(ms, priority)| {
        [duration(ms), format!("an accepted {priority} alarm persists: its owner is reminded")]
    });
    table(["AFTER", "WHAT"], rows.into_iter().chain(reminders))
        + "for the delay before a limit alarm, see: gateway limits PATIENT"
}

pub(super) async fn silence(common: &CommonArgs, time: Duration) -> Result<(), ExitError> {
    let render = |ms: &u64| match ms {
        0 => "alarms sound again".into(),
        ms => format!("alarms are silenced for {}, unless a new urgent alarm begins", duration(*ms)),
    };
    common.print(op::Silence { time_ms: millis(time) }, render).await
}

pub(super) async fn limits(common: &CommonArgs, patient: String, typed: &LimitArgs) -> Result<(), ExitError> {
    let (profile, own) = (typed.profile, typed.own());
    if profile.is_some() || !own.is_empty() {
        let preview = Request::PreviewLimits { patient: patient.clone(), profile, own: own.clone() };
        // Ignore a failed preview: an older gateway does not support it, and any other error recurs when the limits
        // are set.
        if let Ok(LimitsView { mut limits, .. }) = common.ask(&preview).await {
            limits.retain(|sign, _| profile.is_some() || own.contains_key(sign));
            let risks: Vec<String> = limits.iter().filter_map(risk).collect();
            confirm(common.added.yes, &risks, &format!("Set these limits for {patient}?"))?;
        }
    }
    let own = Some(own).filter(|own| !own.is_empty());
    common.print(op::Limits { patient, profile, own }, format_limits).await
}

fn risk((sign, rule): (&Sign, &RuleView)) -> Option<String> {
    let why = match rule.risk? {
        LimitRisk::Off => "this vital sign would never raise an alarm",
        LimitRisk::AlarmsWhenHealthy => "even a healthy adult's value raises an alarm",
        _ => "a value that is dangerous for most adults raises no alarm, or no urgent one",
    };
    Some(format!("{} {}: {why}", sign.label(), rule.range))
}

/// Offers to set the SpO2 alarm limits to 88 to 92 %, matching NEWS2 scale 2, unless the patient already has custom
/// SpO2 limits.
pub(super) async fn offer_scale_2_limits(common: &CommonArgs, patient: String) -> Result<(), ExitError> {
    let request = |own| op::Limits { patient: patient.clone(), profile: None, own };
    let current = common.call(request(None)).await;
    if current.is_ok_and(|view| view.limits.get(&Sign::SpO2).is_some_and(|rule| rule.own)) {
        return Ok(());
    }
    let range = Range { low: Some(Level::of(88.0)), high: Some(Level::of(92.0)) };
    let question = format!(
        "Set the SpO2 alarm limits to {range} too? Higher values will raise an alarm, even on room air."
    );
    if can_ask() && !common.json && require_confirmation(false, &question).is_ok() {
        return common.print(request(Some([(Sign::SpO2, Some(range))].into())), format_limits).await;
    }
    warn(&format!(
        "the SpO2 alarm limits are unchanged. To match scale 2: gateway limits {patient} --spo2 {range}"
    ));
    Ok(())
}

fn format_limits(view: &LimitsView) -> String {
    let rows = view.limits.iter().map(|(sign, rule)| {
        let RuleView { range, own, held_ms, held_barely_ms, far, held_far_ms, .. } = rule;
        let far = far.map_or_else(|| "-".into(), |far| format!("{far} for {}", duration(*held_far_ms)));
        let marks = [own.then_some("own"), rule.risk.map(|_| "RISKY")];
        let own = marks.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let held = match (*held_ms, *held_barely_ms) {
            (0, _) => "-".into(),
            (held, barely) if barely > held => format!("{} (barely: {})", duration(held), duration(barely)),
            (held, _) => duration(held),
        };
        [sign.label().into(), range.to_string(), held, far, own]
    });
    let count = view.limits.values().filter(|rule| rule.own).count();
    let own = if count > 0 {
        format!(", {} of the patient's own", pluralise(count, "limit"))
    } else {
        String::new()
    };
    table(["", "NO ALARM", "BEYOND FOR", "URGENT BEYOND", ""], rows)
        + &format!("rules: {}{own}", view.profile)
}

#[cfg(test)]
mod tests {
    use alarms::Limits;

    use super::*;

    #[test]
    fn limits_are_shown_with_their_delays() {
        let limits = Limits { own: [(Sign::HeartRate, "45..".parse().unwrap())].into(), ..Limits::default() };
        let text = format_limits(&LimitsView::new(&limits));
        let heart = text.lines().find(|line| line.starts_with("HR")).unwrap();
        assert_eq!(
            heart.split_whitespace().collect::<Vec<_>>().join(" "),
            "HR 45.. 10 s (barely: 60 s) 35.. for 5.0 s own RISKY"
        );
        assert!(text.ends_with("rules: standard, 1 limit of the patient's own"), "{text}");
    }
}
