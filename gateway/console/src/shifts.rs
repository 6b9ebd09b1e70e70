//! Tables of alarm statistics by shift, bed and condition.

use gateway_model::{
    text::duration,
    time,
    view::{CallsView, ShiftsView},
};
use host::{plain::local_datetime, text::truncate_to_width};

use crate::table::wide_table;

/// Width of the patient name column.
const NAME: usize = 22;
/// Maximum number of alarm conditions listed.
const NAMED: usize = 8;

/// Formats the alarm statistics as three tables that fit in 76 columns.
pub fn shifts(view: &ShiftsView) -> Vec<String> {
    let number = |count: u64| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let after = |calls: &CallsView| calls.taken_after_ms.map_or_else(|| "-".into(), duration);
    let counts =
        |calls: &CallsView| [calls.alarms, calls.urgent, calls.unanswered].map(|count| count.to_string());
    let hour = |since: &str| time::parsed(since).and_then(local_datetime).map(|local| local.hour());
    let shifts = view.shifts.iter().map(|shift| {
        let since = time::parsed(&shift.since).and_then(local_datetime);
        let since =
            since.map_or_else(|| shift.since.clone(), |since| since.strftime("%a %-d %b %H:%M").to_string());
        let [alarms, urgent, unanswered] = counts(&shift.calls);
        let a_bed = format!("{:.1}", number(shift.calls.alarms) / number(view.beds.len() as u64).max(1.0));
        [since, alarms, a_bed, urgent, unanswered, after(&shift.calls)]
    });
    let beds = view.beds.iter().map(|bed| {
        let name = bed.name.as_deref().unwrap_or(&bed.patient);
        let [alarms, urgent, unanswered] = counts(&bed.calls);
        let [early, late, night] = [6, 14, 22].map(|first| {
            let shifts = view.shifts.iter().zip(&bed.shifts);
            let counted =
                shifts.filter(|(shift, _)| hour(&shift.since) == Some(first)).map(|(_, count)| count);
            counted.sum::<u64>().to_string()
        });
        [truncate_to_width(name, NAME), alarms, early, late, night, urgent, unanswered, after(&bed.calls)]
    });
    let mut text = wide_table(["SHIFT", "ALARMS", "A BED", "URGENT", "UNANSWERED", "TAKEN AFTER"], shifts);
    if !view.beds.is_empty() {
        text += "\n";
        text += &wide_table(
            ["BED", "ALARMS", "6-14", "14-22", "22-6", "URGENT", "UNANSWERED", "TAKEN AFTER"],
            beds,
        );
    }
    if !view.conditions.is_empty() {
        let most = view.conditions.iter().take(NAMED);
        text += "\n";
        text += &wide_table(
            ["WHAT CALLED MOST", "ALARMS"],
            most.map(|called| [called.condition.said(), called.alarms.to_string()]),
        );
    }
    text.trim_end().lines().map(str::to_owned).collect()
}
