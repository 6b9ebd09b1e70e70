//! The handover's first page: one row per patient, sickest first.

use std::cmp::Reverse;

use alarms::{Condition, Latch};
use gateway_model::view::{AlarmView, PatientView};
use host::text::truncate_to_width;
use maud::{Markup, html};
use protocol::time::UnixMillis;

use super::{Bed, text::Translator};

/// The number of two-line rows that fit on an A4 or Letter page. A row with two alarms counts twice.
const ROWS: usize = 30;
/// The width of the text that fits into two lines of a cell.
const CELL: usize = 46;

/// Orders patients by their most urgent alarm, in which a clinical one precedes a technical one, and then by NEWS2.
fn acuity(patient: &PatientView) -> impl Ord + use<> {
    Reverse((patient.needs.iter().map(urgency).max(), patient.news2.as_ref().map(|score| score.shown)))
}

fn urgency(alarm: &AlarmView) -> impl Ord + use<> {
    // A monitor's own alarm may be a cardiac arrest.
    let is_diagnosis = matches!(alarm.condition, Condition::Rhythm(_) | Condition::DeviceAlarm);
    (
        alarm.priority,
        alarm.condition.is_arrest(),
        is_diagnosis,
        alarm.condition.is_physiological(),
        alarm.is_ongoing(),
    )
}

/// Renders the summary. `hidden` is the number of admitted patients whom the reader may not see.
pub(super) fn summary(beds: &[Bed], hidden: usize, translator: Translator, until: UnixMillis) -> Markup {
    let mut beds: Vec<&Bed> = beds.iter().collect();
    beds.sort_by_cached_key(|bed| acuity(&bed.patient));
    let mut height = 0;
    let fits = |bed: &&&Bed| {
        height += headline_alarms(&bed.patient.needs).len().max(1);
        height <= ROWS
    };
    let shown = beds.iter().take_while(fits).count();
    let more = beds.len() - shown;
    let headings = [
        "patient",
        "person.born",
        "person.room",
        "news2",
        "alarms",
        "person.resuscitation",
        "person.allergies",
    ];
    html! {
        div class="summary" {
            @if hidden > 0 { p class="urgent" { (translator.fill("handover.hidden", "{count}", hidden)) } }
            table {
                thead { tr { @for key in headings { th { (translator.t(key)) } } } }
                tbody { @for bed in beds.iter().take(shown) { (row(bed, translator, until)) } }
            }
            @if more > 0 { p class="urgent" { (translator.fill("handover.more", "{count}", more)) } }
            p { (translator.t("handover.omits")) }
        }
    }
}

/// After a single reading or an administrative change, a latched alarm's condition may persist.
fn has_ended(alarm: &AlarmView) -> bool {
    alarm.state == alarms::State::Latched && alarm.course.latch.is_none_or(|latch| latch == Latch::Late)
}

/// The key of the label for an alarm that does not describe the patient's current state.
fn caveat(alarm: &AlarmView) -> Option<&'static str> {
    match alarm.course.latch {
        Some(Latch::Correction) => Some("latch.correction"),
        Some(Latch::WrongPatient) => Some("handover.wrong_patient"),
        _ => has_ended(alarm).then_some("handover.ended"),
    }
}

/// The caveat comes first, because the cell may cut off the text's end.
fn describe(alarm: &AlarmView, translator: Translator) -> String {
    caveat(alarm).map(|key| format!("{}: ", translator.t(key))).unwrap_or_default() + &translator.alarm(alarm)
}

/// The most urgent alarm that continues, followed by an ended or mistaken one that is more urgent.
fn headline_alarms(alarms: &[AlarmView]) -> Vec<&AlarmView> {
    let is_current = |alarm: &&AlarmView| caveat(alarm).is_none();
    let continuing = alarms.iter().rev().filter(is_current).max_by_key(|alarm| urgency(alarm));
    let ended = alarms.iter().rev().max_by_key(|alarm| urgency(alarm)).filter(|alarm| !is_current(alarm));
    continuing.into_iter().chain(ended).collect()
}

fn row(Bed { patient, person, has_scale_2, .. }: &Bed, translator: Translator, until: UnixMillis) -> Markup {
    let alarms = headline_alarms(&patient.needs);
    let standby = patient.standby_until.as_ref().filter(|_| alarms.is_empty());
    let [resuscitation, allergies] = translator.clinical_facts(person).unwrap_or_default();
    html! {
        tr {
            td { bdi { b { (truncate_to_width(patient.name.as_deref().unwrap_or_default(), CELL / 2 + 6)) } } br; (patient.id) }
            td { (person.born.as_deref().unwrap_or_else(|| translator.t("not_recorded"))) br; bdi { (person.facts.hospital_number.as_deref().unwrap_or_default()) } }
            td { bdi { (truncate_to_width(patient.room.as_deref().unwrap_or_default(), CELL / 3)) } }
            td {
                (patient.news2.as_ref().map_or_else(|| "--".into(), |score| score.short()))
                @if *has_scale_2 { br; (translator.t("handover.scale")) }
            }
            td.urgent[!patient.needs.is_empty()] {
                @if let Some(standby) = standby { (truncate_to_width(&translator.with_time("away_until", standby, until), CELL)) }
                @for (line, alarm) in alarms.iter().enumerate() {
                    @if line > 0 { br; }
                    (truncate_to_width(&describe(alarm, translator), CELL))
                }
                @if patient.needs.len() > alarms.len() { " +" (patient.needs.len() - alarms.len()) }
            }
            td { (resuscitation) }
            td { bdi { (truncate_to_width(&allergies.replace('\n', "; "), CELL)) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::fixtures::alarm_fixture;

    use super::*;

    #[test]
    fn ended_or_mistaken_alarm_is_marked() {
        let translator = Translator { language: gateway_model::messages::Language::English };
        for (state, latch, start) in [
            (alarms::State::On, None, "NO HEARTBEAT"),
            (alarms::State::Latched, None, "ended: "),
            (alarms::State::Latched, Some(Latch::DeviceRemoved), "NO HEARTBEAT"),
            (alarms::State::Latched, Some(Latch::Correction), "observation withdrawn: "),
            (alarms::State::Latched, Some(Latch::WrongPatient), "WRONG PATIENT: "),
        ] {
            let mut alarm = AlarmView { state, ..alarm_fixture(Condition::NoHeartbeat, "") };
            alarm.course.latch = latch;
            assert!(describe(&alarm, translator).starts_with(start), "{state:?} {latch:?}");
        }
    }

    #[test]
    fn ended_alarm_never_hides_one_that_continues() {
        let hypoxia = Condition::TooLow(alarms::Sign::SpO2);
        let mut alarms = [Condition::NoHeartbeat, hypoxia].map(|condition| AlarmView {
            state: alarms::State::On,
            priority: alarms::Priority::High,
            ..alarm_fixture(condition, "")
        });
        let shown =
            |alarms: &[_]| Vec::from_iter(headline_alarms(alarms).iter().map(|alarm| alarm.condition));
        assert_eq!(shown(&alarms), [Condition::NoHeartbeat]);
        alarms[0].state = alarms::State::Latched;
        assert_eq!(shown(&alarms), [hypoxia, Condition::NoHeartbeat]);
        alarms[0].course.latch = Some(Latch::WrongPatient);
        assert_eq!(shown(&alarms), [hypoxia, Condition::NoHeartbeat]);
    }

    #[test]
    fn monitors_own_alarm_precedes_a_limit_alarm() {
        let [own, limit] = [Condition::DeviceAlarm, Condition::TooLow(alarms::Sign::SpO2)].map(|condition| {
            urgency(&AlarmView { priority: alarms::Priority::High, ..alarm_fixture(condition, "") })
        });
        assert!(own > limit);
    }
}
