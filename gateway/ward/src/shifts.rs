//! Alarm statistics per shift for the last seven days: how often staff were notified and how quickly they responded.
//! They help to assess alarm fatigue.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use alarms::{Alarm, Condition, EscalationStage, Priority, Step};
use gateway_model::{
    event::rfc3339,
    time::millis,
    view::{BedCallsView, CallsView, ConditionCallsView, ShiftView, ShiftsView},
};
use gateway_store::StoreError;
use host::plain::local_datetime;
use protocol::{id::PatientId, time::UnixMillis};

use crate::{history::PAGE, services::RecordService};

/// The hours at which shifts start, in local time.
const SHIFT_START_HOURS: [i8; 3] = [22, 14, 6];
const REPORT_PERIOD_MS: u64 = 7 * 86_400_000;

/// The statistics of one alarm that notified staff.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AlarmCall {
    /// The start of the shift in which staff were first notified.
    shift: UnixMillis,
    patient: Option<PatientId>,
    condition: Condition,
    is_urgent: bool,
    is_unanswered: bool,
    taken_after: Option<Duration>,
}

impl AlarmCall {
    fn of(alarm: &Alarm) -> Option<Self> {
        let calls = alarm.history.iter().filter_map(|(at, step)| match step {
            Step::Call { standing } => Some((*at, standing)),
            _ => None,
        });
        let (at, _) = calls.clone().next().filter(|_| alarm.is_called())?;
        let taken = calls.clone().find(|(_, standing)| matches!(standing, EscalationStage::Taken { .. }));
        Some(Self {
            shift: shift(at),
            patient: alarm.patient.clone(),
            condition: alarm.condition,
            is_urgent: alarm.priority == Priority::High,
            is_unanswered: alarm.is_unanswered()
                || calls.clone().any(|(_, standing)| *standing == EscalationStage::Unanswered {}),
            taken_after: taken.map(|(taken, _)| taken.since(at)),
        })
    }
}

/// Returns the start of the shift that contains `time`.
fn shift(time: UnixMillis) -> UnixMillis {
    let begin = || {
        let local = local_datetime(time)?;
        let hour = SHIFT_START_HOURS.into_iter().find(|hour| *hour <= local.hour());
        // Before 06:00, the night shift started on the previous day.
        let day = if hour.is_some() { local.date() } else { local.date().yesterday().ok()? };
        let begin = day.at(hour.unwrap_or(22), 0, 0, 0).to_zoned_datetime(local.time_zone().clone()).ok()?;
        u64::try_from(begin.timestamp().as_millisecond()).ok().map(UnixMillis)
    };
    begin().unwrap_or(time)
}

fn counted(calls: &[&AlarmCall]) -> CallsView {
    let count = |is_so: fn(&AlarmCall) -> bool| calls.iter().filter(|called| is_so(called)).count() as u64;
    let mut after: Vec<Duration> = calls.iter().filter_map(|called| called.taken_after).collect();
    after.sort_unstable();
    let median = after.get(after.len() / 2);
    CallsView {
        alarms: count(|_| true),
        urgent: count(|called| called.is_urgent),
        unanswered: count(|called| called.is_unanswered),
        taken_after_ms: median.copied().map(millis),
    }
}

impl RecordService<'_> {
    /// Returns alarm counts and response times for the last 7 days, by shift, bed and condition.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn shifts(self) -> Result<ShiftsView, StoreError> {
        self.ward.await_journal().await;
        let now = self.ward.now().wall;
        let first = shift(UnixMillis(now.0.saturating_sub(REPORT_PERIOD_MS)));
        let begin = |last: &UnixMillis| Some(shift(UnixMillis(last.0.checked_sub(1)?)));
        let mut shifts: Vec<UnixMillis> =
            std::iter::successors(Some(shift(now)), begin).take_while(|begin| *begin >= first).collect();
        let (mut calls, mut before) = (Vec::<AlarmCall>::new(), u64::MAX);
        loop {
            let page = self.ward.store.list(move |view| view.alarms_before(before, PAGE)).await?;
            calls.extend(page.iter().filter_map(|episode| AlarmCall::of(&episode.alarm)));
            // Alarms from delayed samples start long before they are raised, so use history timestamps to decide when
            // to stop paging.
            let is_last = !page.iter().flat_map(|episode| &episode.alarm.history).any(|(at, _)| *at >= first);
            let Some(last) = page.last().filter(|_| !is_last) else { break };
            before = last.alarm.number;
        }
        calls.retain(|called| called.shift >= first);
        // Omit shifts before the first journal row, when the gateway did not exist, unless earlier rows were archived.
        let began = self.ward.store.list(|view| {
            let first = view.journal_after(0, 1)?.pop().map(|first| first.time);
            Ok(if view.archived()?.n > 0 { None } else { first })
        });
        let began = began.await?.map_or(first, |began| shift(began.min(now)));
        let oldest = calls.iter().map(|called| called.shift).fold(began, Ord::min);
        shifts.retain(|begin| *begin >= oldest);
        Ok(self.counted(&shifts, &calls))
    }

    fn counted(self, shifts: &[UnixMillis], calls: &[AlarmCall]) -> ShiftsView {
        let mut names: BTreeMap<PatientId, Option<String>> =
            calls.iter().filter_map(|called| Some((called.patient.clone()?, None))).collect();
        let state = self.ward.state();
        for (patient, person) in state.directory.people() {
            // Include monitored patients who had no alarms.
            if names.contains_key(patient) || !state.devices.worn_by(patient).is_empty() {
                names.insert(patient.clone(), person.details.name.clone());
            }
        }
        drop(state);
        let bed = |(patient, name): (PatientId, _)| {
            let of_bed = calls.iter().filter(|called| called.patient.as_ref() == Some(&patient));
            let of_bed: Vec<&AlarmCall> = of_bed.collect();
            let count =
                |begin: &UnixMillis| of_bed.iter().filter(|called| called.shift == *begin).count() as u64;
            BedCallsView {
                patient: patient.to_string(),
                name,
                calls: counted(&of_bed),
                shifts: shifts.iter().map(count).collect(),
            }
        };
        let mut beds: Vec<BedCallsView> = names.into_iter().map(bed).collect();
        beds.sort_by_key(|bed| Reverse(bed.calls.alarms));
        let mut conditions = BTreeMap::<Condition, u64>::new();
        calls.iter().for_each(|called| *conditions.entry(called.condition).or_default() += 1);
        let view = |(condition, alarms)| ConditionCallsView { condition, alarms };
        let mut conditions: Vec<_> = conditions.into_iter().map(view).collect();
        conditions.sort_by_key(|called| Reverse(called.alarms));
        let of_shift = |begin: &UnixMillis| ShiftView {
            since: rfc3339(*begin),
            calls: counted(&calls.iter().filter(|called| called.shift == *begin).collect::<Vec<_>>()),
        };
        ShiftsView {
            total: counted(&calls.iter().collect::<Vec<_>>()),
            shifts: shifts.iter().map(of_shift).collect(),
            beds,
            conditions,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shifts_start_at_6_14_and_22() {
        const HOUR: u64 = 3_600_000;
        for hour in 0..72 {
            let time = UnixMillis(1_795_232_000_000 + hour * HOUR);
            let begin = shift(time);
            assert!(SHIFT_START_HOURS.contains(&local_datetime(begin).unwrap().hour()), "{hour}");
            assert!(time.since(begin) < Duration::from_secs(9 * 3_600), "{hour}");
            assert_eq!(shift(begin), begin);
        }
    }

    #[test]
    fn response_time_counts_from_first_notification() {
        let asked = |who: &str| Step::Call { standing: EscalationStage::Asked { who: who.into() } };
        let taken = Step::Call { standing: EscalationStage::Taken { by: "B".into() } };
        let unanswered = Step::Call { standing: EscalationStage::Unanswered {} };
        let text = serde_json::json!({
            "number": 1, "patient": "P001", "condition": "spo2_low", "priority": "medium", "began": 1_000, "gone": null,
            "value": null, "worst": null, "limit": null, "device": null, "told": null,
            "call": { "since": 0, "turn": 0, "last": null, "owner": null, "passed": [] },
            "history": [
                [2_000, Step::Began {}], [2_000, asked("A")], [32_000, asked("B")], [40_000, taken],
                [340_000, asked("B")], [640_000, unanswered], [650_000, taken],
            ],
        });
        let called = AlarmCall::of(&serde_json::from_value(text).unwrap()).unwrap();
        assert_eq!(called.taken_after, Some(Duration::from_secs(38)));
        let quick =
            AlarmCall { taken_after: Some(Duration::from_secs(2)), is_unanswered: false, ..called.clone() };
        let nobody = AlarmCall { taken_after: None, is_urgent: true, ..called.clone() };
        let counted = counted(&[&quick, &called, &nobody]);
        let expected = CallsView { alarms: 3, urgent: 1, unanswered: 2, taken_after_ms: Some(38_000) };
        assert_eq!(counted, expected);
    }
}
