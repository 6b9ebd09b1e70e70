//! The printable shift report for a shift handover (handoff).

mod summary;
mod text;

use std::{collections::BTreeMap, ops::Range, time::Duration};

use alarms::{Condition, Step};
use gateway_model::{
    messages::Language,
    time,
    view::{
        AlarmView, AlertReport, Downtime, EpisodeView, LimitsView, ObservedView, PatientView, PersonView,
        RecordEntryView, StepView, TrendView,
    },
};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use protocol::time::{Readable, UnixMillis};

use self::text::Translator;
use crate::chart;

/// Size of a patient's trend chart in pixels.
const SIZE: (u32, u32) = (900, 360);
/// Minimum time without measurements that the handover lists as a gap.
const GAP: Duration = Duration::from_secs(600);

/// Translates a trend's data source labels into `language`.
pub fn translated(mut trend: TrendView, language: Language) -> TrendView {
    for origin in trend.signs.iter_mut().filter_map(|sign| sign.origin.as_mut()) {
        *origin = Translator { language }.origin(origin);
    }
    trend
}

/// One patient's data for the handover report.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct Bed {
    pub patient: PatientView,
    pub person: PersonView,
    /// Whether SpO2 scale 2 is ordered.
    pub has_scale_2: bool,
    /// The clinical notes of the period, newest first.
    pub notes: Vec<RecordEntryView>,
    pub limits: Option<LimitsView>,
    /// Manual observations, newest first, or the error from loading them.
    pub observed: Result<Vec<ObservedView>, String>,
    /// Whether the list of observations may have been truncated.
    pub is_observed_cut: bool,
    /// Start of the reporting period for this patient.
    pub since: UnixMillis,
    /// The vital sign trend, or the error from loading it.
    pub trend: Result<TrendView, String>,
    pub alarms: Vec<EpisodeView>,
    pub unread: Vec<String>,
}

/// A patient who was discharged during the shift.
#[expect(missing_debug_implementations, reason = "this type's content must not be logged")]
pub struct DischargedPatient {
    pub person: PersonView,
    pub alarms: Vec<EpisodeView>,
    /// Whether the patient's last sample was simulated.
    pub is_simulated: bool,
}

/// The period that a handover covers.
#[derive(Debug)]
pub struct Shift {
    pub period: Range<UnixMillis>,
    /// The unmonitored periods, or the error from loading them.
    pub downtime: Result<Vec<Downtime>, String>,
    /// The number of admitted patients whom the reader may not see.
    pub hidden: usize,
}

/// How a printable page includes its stylesheet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// The page links to the stylesheet served by the gateway.
    Linked,
    /// The stylesheet is embedded, for a standalone file.
    Within,
}

/// The stylesheet that printed pages share with the web interface.
#[derive(Debug, rust_embed::Embed)]
#[folder = "files"]
pub struct SharedFiles;

impl Style {
    /// The `head` element of a printable page.
    pub(crate) fn head(self, title: &str) -> Markup {
        self.head_with("paper.css", title)
    }

    pub(crate) fn head_with(self, stylesheet: &str, title: &str) -> Markup {
        let css = SharedFiles::get(stylesheet).map(|file| String::from_utf8_lossy(&file.data).into_owned());
        html! {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (title) }
                @if self == Self::Linked { link rel="stylesheet" href={ "/files/" (stylesheet) }; }
                @else { style { (PreEscaped(css.unwrap_or_default())) } }
            }
        }
    }
}

/// Renders the handover as HTML. Emergencies are listed only if a patient in `beds` has not confirmed them.
pub fn write(
    mut beds: Vec<Bed>,
    left: &[DischargedPatient],
    emergencies: &[AlertReport],
    clinic: &str,
    Shift { period: shift, downtime, hidden }: Shift,
    language: Language,
    style: Style,
) -> String {
    beds.sort_by_cached_key(|bed| {
        (room_order(&bed.patient), gateway_model::bed::natural_sort_key(&bed.patient.id))
    });
    let (translator, until) = (Translator { language }, shift.end);
    let time = [shift.start, until].map(|end| time::exactly(&gateway_model::event::rfc3339(end))).join(" – ");
    let is_simulated = beds.iter().flat_map(|bed| &bed.patient.readings).any(|reading| reading.simulated)
        || left.iter().any(|left| left.is_simulated);
    let page = html! {
        (DOCTYPE)
        html lang=(translator.language.code()) {
            (style.head(&format!("{} - {clinic}", translator.t("handover"))))
            body {
                main {
                    h1 { (translator.t("handover")) ", " (clinic) }
                    p { (time) @if is_simulated { " · SIMULATED" } " · " (translator.t("not_medical")) }
                    @if let Err(error) = &downtime { p class="urgent" { (error) } }
                    @for period in downtime.iter().flatten() {
                        @let text = translator.with_time("handover.downtime", &period.until, until);
                        p class="urgent" { (text.replace("{from}", &translator.moment(&period.from, until))) }
                    }
                    (summary::summary(&beds, hidden, translator, until))
                    @for report in emergencies { (emergency(report, &beds, translator, until)) }
                    @for bed in &beds { (section(bed, translator, until)) }
                    @if !left.is_empty() {
                        section {
                            h2 { (translator.t("handover.left")) }
                            @for DischargedPatient { person, alarms, .. } in left {
                                p { (translator.patient_label(person)) ": " (translator.moment(person.discharged.as_deref().unwrap_or_default(), until)) }
                                (table(alarms, "handover.dismissed", translator, until))
                            }
                        }
                    }
                }
            }
        }
    };
    page.into_string()
}

/// Sort key that orders patients numerically by room, so that 9 comes before 10.
fn room_order(patient: &PatientView) -> (bool, u32, String, String) {
    let room = patient.room.clone().unwrap_or_default();
    let digits: String =
        room.chars().skip_while(|c| !c.is_ascii_digit()).take_while(char::is_ascii_digit).collect();
    (room.is_empty(), digits.parse().unwrap_or_default(), room, patient.name.clone().unwrap_or_default())
}

fn section(bed: &Bed, translator: Translator, until: UnixMillis) -> Markup {
    let Bed {
        patient,
        person,
        has_scale_2,
        notes,
        limits,
        observed,
        is_observed_cut,
        since,
        trend,
        alarms,
        unread,
    } = bed;
    let now = gateway_model::bed::Bed::new(patient, Duration::ZERO);
    let views: Vec<AlarmView> = alarms.iter().map(|episode| episode.alarm.clone()).collect();
    let limits = limits.iter().flat_map(|limits| translator.limits(limits)).collect::<Vec<_>>().join("; ");
    // NEWS2 has its own line, so its alarm is listed with the others only if it is latched.
    let is_score =
        |need: &AlarmView| need.condition == Condition::Score && need.state != alarms::State::Latched;
    let drawn = match trend {
        Ok(trend) if trend.signs.is_empty() => html! { p { (translator.t("nothing_measured")) } },
        Ok(trend) => {
            let drawn = chart::draw(trend, &views, trend.since_ms..until.0, SIZE, true, translator.language);
            let gaps = gaps(trend, *since, until);
            html! {
                @if trend.damaged { p class="urgent" { (translator.t("chart.damaged")) } }
                (PreEscaped(drawn.unwrap_or_default()))
                @if !gaps.is_empty() { p { (translator.t("gaps")) ": " (gaps.join(", ")) } }
            }
        }
        Err(error) => html! { p class="urgent" { (error) } },
    };
    html! {
        section {
            h2 { (translator.patient_label(person)) }
            @if let Some([resuscitation, allergies]) = translator.clinical_facts(person) {
                p { (translator.t("person.resuscitation")) ": " b { (resuscitation) } " · " (translator.t("person.allergies")) ": " b { bdi { (allergies) } } }
            }
            @if *has_scale_2 { p { (translator.t("handover.scale.ordered")) } }
            @if let (None, Some(phone)) = (&patient.room, &person.phone) { p { (translator.t("person.phone")) " " (phone) } }
            @if now.wants_name() { p { (translator.t("nameless")) } }
            @if let Some(origin) = now.origin() {
                p { (translator.t(if now.has_mqtt_monitor() { "device" } else { "old.device" })) ": " (translator.origin(origin)) ". " @if now.has_only_temperature() { (translator.t("only_temperature")) } }
            }
            @if let Some(numbers) = translator.numbers(&now, until) { p { (numbers) } }
            @for note in translator.monitoring(&now, until) { p { (note) } }
            @if let Some(score) = &patient.news2 {
                p.urgent[patient.needs.iter().any(is_score)] { (translator.score(score, until)) }
            }
            @for need in patient.needs.iter().filter(|need| !is_score(need)) {
                p class="urgent" { (translator.open_alarm(need, until)) }
            }
            @if let Some(since) = &patient.question_since { p class="urgent" { (translator.with_time("question.since", since, until)) } }
            @if let Some(score) = now.anomaly() { p { (translator.t("anomaly")) " " (score) ". " (translator.t("anomaly.about")) } }
            @if let Some(back) = &patient.standby_until { p { (translator.with_time("away_until", back, until)) } }
            @if !limits.is_empty() { p { (translator.t("limits.changed")) ": " (limits) } }
            @if let Some(notes) = &person.notes { p { (translator.t("notes")) ": " (notes) } }
            @for note in notes { p { (translator.moment(&note.time, until)) ", " bdi { (note.by) } ": " bdi { (note.content) } } }
            @match observed {
                Ok(observed) => {
                    (observations(observed, translator, until))
                    @if *is_observed_cut { p { (translator.fill("list.cut", "{count}", observed.len())) } }
                },
                Err(error) => p class="urgent" { (translator.t("observed")) ": " (error) },
            }
            (drawn)
            (table(alarms, "handover.standby", translator, until))
            @if let Some(since) = &patient.last_unread { p { (translator.with_time("unread.last", since, until)) } }
            @for text in unread { p { (translator.t("not_read")) ": " (text) } }
        }
    }
}

/// Renders an emergency broadcast with the patients who have not confirmed it, in bed order. Empty if all have.
fn emergency(report: &AlertReport, beds: &[Bed], translator: Translator, until: UnixMillis) -> Markup {
    let awaited: BTreeMap<&str, &str> = report.awaited(until).collect();
    let describe = |Bed { patient, person, .. }: &Bed| {
        let reason = awaited.get(patient.id.as_str())?;
        let unread = report.unread.iter().find(|missing| missing.patient == patient.id);
        let why = match unread.and_then(|missing| missing.cause.as_ref()) {
            Some(cause) => translator.unread_reason(&cause.code, cause.since.as_deref(), until),
            None => translator.unread_reason(reason, None, until),
        };
        let phone = person.phone.as_ref().map(|phone| format!("; {} {phone}", translator.t("person.phone")));
        let who = translator.patient_label(person);
        Some(format!("{who}: {why}{}", phone.unwrap_or_default()))
    };
    let missing: Vec<String> = beds.iter().filter_map(describe).collect();
    html! {
        @if !missing.is_empty() {
            section {
                h2 { @if report.cancels.is_none() { (translator.t("emergency")) " " } (translator.moment(&report.created, until)) ": " (report.text) }
                p class="urgent" { (translator.t("handover.unconfirmed")) }
                ul { @for describe in &missing { li { (describe) } } }
            }
        }
    }
}

/// Renders the table of manual observations, if there are any.
fn observations(observed: &[ObservedView], translator: Translator, until: UnixMillis) -> Markup {
    html! {
        @if !observed.is_empty() {
            table {
                thead { tr { th { (translator.t("observed")) } th { "NEWS2" } th { (translator.t("what")) } th { (translator.t("who")) } } }
                tbody { @for observation @ ObservedView { time, entered, total, by, withdrawn_by, earlier_stay, .. } in observed { tr {
                    td { @if *earlier_stay { b { (translator.t("entry.earlier")) } ": " } (translator.moment(time, until)) @if let Some(entered) = entered { " (" (translator.with_time("observed.entered", entered, until)) ")" } }
                    @if let Some(name) = withdrawn_by {
                        td { "--" }
                        td { s { (translator.observation(observation)) } " " b { (translator.fill("observed.withdrawn", "{name}", name)) } }
                    } @else {
                        td { (total.map_or_else(|| translator.t("risk.incomplete").to_owned(), |total| total.to_string())) }
                        td { (translator.observation(observation)) }
                    }
                    td { (by) }
                } } }
            }
        }
    }
}

/// Renders the table of alarms and who accepted them, if there are any. `dismissed` is the translation key for alarms
/// that were dismissed.
fn table(alarms: &[EpisodeView], dismissed: &str, translator: Translator, until: UnixMillis) -> Markup {
    let is_dismissal = |step: &StepView| matches!(step.step, Step::Dismissed {});
    html! {
        @if !alarms.is_empty() {
            table {
                thead { tr { th { (translator.t("since")) } th { (translator.t("alarms")) } th { (translator.t("lasted")) } th { (translator.t("who")) } } }
                tbody { @for episode in alarms { tr {
                    td { (translator.moment(&episode.alarm.since, until)) }
                    td { (translator.alarm(&episode.alarm)) (translator.worst(&episode.alarm)) }
                    td { (translator.lasted(&episode.alarm)) @if episode.history.iter().any(is_dismissal) { ", " (translator.t(dismissed)) } }
                    td { (accepted_by(episode, translator).unwrap_or_else(|| translator.t("nobody").to_owned())) }
                } } }
            }
        }
    }
}

/// Describes who first accepted an alarm and how quickly, and who accepted it later.
fn accepted_by(episode: &EpisodeView, translator: Translator) -> Option<String> {
    let (names, after) = episode.accepted_by()?;
    let (first, later) = names.split_first()?;
    let first = format!("{first}, {}", translator.fill("taken_after", "{time}", Readable(after)));
    let later = later.iter().map(|name| translator.fill("taken_then", "{name}", name));
    // If the alarm was accepted but now has no owner, it has sounded again, so list it as accepted by nobody since.
    let open = episode
        .alarm
        .owner
        .is_none()
        .then(|| translator.fill("taken_then", "{name}", translator.t("nobody")));
    Some([first].into_iter().chain(later).chain(open).collect::<Vec<_>>().join("; "))
}

/// Lists the long periods without any measurement.
fn gaps(trend: &TrendView, since: UnixMillis, until: UnixMillis) -> Vec<String> {
    let count = trend.signs.iter().map(|sign| sign.points.len()).max().unwrap_or_default();
    let is_measured =
        |at: usize| trend.signs.iter().any(|sign| sign.points.get(at).is_some_and(Option::is_some));
    let measured: Vec<u64> = (0..count)
        .filter(|at| is_measured(*at))
        .map(|at| trend.since_ms + at as u64 * trend.step_ms)
        .collect();
    let begins = [since.0].into_iter().chain(measured.iter().map(|at| since.0.max(at + trend.step_ms)));
    let pairs = begins.zip(measured.iter().copied().chain([until.0]));
    let long = pairs.filter(|(from, to)| Duration::from_millis(to.saturating_sub(*from)) >= GAP);
    long.map(|(from, to)| format!("{} – {}", time::clock(UnixMillis(from)), time::clock(UnixMillis(to))))
        .collect()
}
