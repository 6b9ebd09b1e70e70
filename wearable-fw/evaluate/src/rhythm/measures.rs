//! The rhythm alarm metrics: their goals, their computation, and the records that fail each one.

use alarms::{Arrhythmia, Condition, Priority, Sign};
use protocol::rhythm::Rhythm;

use super::{
    bed::RaisedAlarm,
    cases::{Group, Outcome},
};
use crate::{
    goals::{
        Description,
        Goal::{self, AtLeast, AtMost},
        Metric,
    },
    report::Figure,
    score::percent,
};

/// An alarm raised before an episode counts as detecting it only if it is still active this many seconds after the
/// onset.
const STILL_RINGING: f64 = 10.0;
/// The weight of a missed true alarm in the score of the 2015 Computing in Cardiology Challenge.
const MISS_WEIGHT: usize = 5;

/// A metric of rhythm alarm performance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Measure(usize);

#[derive(Clone, Copy)]
enum Method {
    /// Percentage of episodes with a high-priority alarm within the given number of seconds.
    Within(Group, Credit, f64),
    /// Median delay to a new high-priority alarm, over the episodes that raised one.
    MedianDelay(Group),
    ChallengeScore {
        is_long: bool,
    },
    ArrestsHigh,
    FalseHigh,
    /// Number of matching alarms per hour of ECG.
    Hourly(Group, fn(&Outcome, &RaisedAlarm) -> bool),
    /// Sensitivity to atrial fibrillation, over episodes lasting at least the given number of seconds.
    AfSensitivity(f64),
    AfSpecificity,
}

/// Which high-priority cardiac alarms count as detecting an episode.
#[derive(Clone, Copy)]
pub(super) enum Credit {
    Any,
    /// Only an alarm that reached high priority after the episode began.
    New,
    Named,
}

/// Each rhythm metric's identifier, title, goal and scoring method.
#[rustfmt::skip]
const MEASURES: &[(&str, &str, Option<Goal>, Method)] = {
    use {Credit::{Any, Named, New}, Method::{Hourly, Within}};
    const ALL: Option<Goal> = Some(AtLeast(100.0));
    &[
        ("rhythm.vf_10s", "VF: high in 10 s", Some(AtLeast(90.0)), Within(Group::Vf, Any, 10.0)),
        ("rhythm.vf_30s", "VF: high in 30 s", ALL, Within(Group::Vf, Any, 30.0)),
        ("rhythm.vf_new_10s", "VF: new high alarm in 10 s", None, Within(Group::Vf, New, 10.0)),
        ("rhythm.vf_new_delay", "VF: median delay of a new alarm", None, Method::MedianDelay(Group::Vf)),
        ("rhythm.vf_named", "VF: named VF in 30 s", None, Within(Group::Vf, Named, 30.0)),
        ("rhythm.vf_ecg_10s", "VF, ECG only: high in 10 s", Some(AtLeast(90.0)), Within(Group::VfWithoutFinger, Any, 10.0)),
        ("rhythm.vf_ecg_30s", "VF, ECG only: high in 30 s", ALL, Within(Group::VfWithoutFinger, Any, 30.0)),
        ("rhythm.vf_ecg_new_10s", "VF, ECG only: new alarm in 10 s", None, Within(Group::VfWithoutFinger, New, 10.0)),
        ("rhythm.vf_played_30s", "VF, as played: high in 30 s", ALL, Within(Group::VfAsPlayed, Any, 30.0)),
        ("rhythm.vt_15s", "Sustained VT: high in 15 s", Some(AtLeast(80.0)), Within(Group::Vt, Any, 15.0)),
        ("rhythm.vt_new_15s", "Sustained VT: new alarm in 15 s", None, Within(Group::Vt, New, 15.0)),
        ("rhythm.asystole_30s", "Asystole: high in 30 s", ALL, Within(Group::Asystole, Any, 30.0)),
        ("rhythm.asystole_new_30s", "Asystole: new alarm in 30 s", None, Within(Group::Asystole, New, 30.0)),
        ("rhythm.asystole_named", "Asystole: named in 30 s", None, Within(Group::Asystole, Named, 30.0)),
        ("rhythm.synthetic_arrest", "Synthetic arrest: high in 10 s", ALL, Within(Group::SyntheticArrest, New, 10.0)),
        ("rhythm.synthetic_slow", "Synthetic rate < 30: high in 20 s", ALL, Within(Group::SyntheticSlow, New, 20.0)),
        ("rhythm.challenge_score", "Challenge: score, long records", Some(AtLeast(70.0)), Method::ChallengeScore { is_long: true }),
        ("rhythm.challenge_arrests", "Challenge: true asystole, VF high", ALL, Method::ArrestsHigh),
        ("rhythm.challenge_false_high", "Challenge: false ones high", Some(AtMost(10.0)), Method::FalseHigh),
        ("rhythm.challenge_short_score", "Challenge: score, short records", None, Method::ChallengeScore { is_long: false }),
        ("rhythm.cardiac_alarms", "MIT-BIH: all cardiac alarms", None, Hourly(Group::Ordinary, |_, raised| raised.condition.is_cardiac())),
        ("rhythm.false_alarms", "MIT-BIH: false, medium or high", Some(AtMost(0.3)), Hourly(Group::Ordinary, is_false_call)),
        ("rhythm.false_high", "MIT-BIH: false, high", Some(AtMost(0.15)), Hourly(Group::Ordinary, is_false_high)),
        ("rhythm.false_ecg", "MIT-BIH, ECG only: false calls", None, Hourly(Group::OrdinaryWithoutFinger, is_false_call)),
        ("rhythm.false_low", "MIT-BIH: false, low (AF)", None, Hourly(Group::Ordinary, is_false_low)),
        ("rhythm.respiration_alarms", "MIT-BIH: respiration alarms", Some(AtMost(0.3)), Hourly(Group::Ordinary, is_respiration)),
        ("rhythm.af_sensitivity", "AF: sensitivity by duration", Some(AtLeast(90.0)), Method::AfSensitivity(0.0)),
        ("rhythm.af_sensitivity_30s", "AF: the same, episodes from 30 s", None, Method::AfSensitivity(30.0)),
        ("rhythm.af_specificity", "AF: specificity by duration", Some(AtLeast(90.0)), Method::AfSpecificity),
    ]
};

impl Measure {
    pub(crate) const fn description(self) -> Description {
        #[expect(
            clippy::indexing_slicing,
            reason = "a `Measure` always holds a valid index into `MEASURES`, because only `rows` creates one"
        )]
        let (id, title, goal, method) = MEASURES[self.0];
        let (unit, decimals) = match method {
            Method::MedianDelay(_) => ("s", 1),
            Method::ChallengeScore { .. } => ("", 1),
            Method::Hourly(..) => ("/h", 2),
            _ => ("%", 1),
        };
        Description { id, title, unit, decimals, goal, peer: None }
    }
}

/// A metric's result and the records that failed it.
pub(super) struct Row {
    pub(super) figure: Figure,
    /// The name of each failing record, and the reason.
    pub(super) failing: Vec<(String, String)>,
}

/// One record's contribution to a metric's numerator and denominator.
struct Contribution {
    part: usize,
    whole: usize,
    failure: Option<String>,
}

impl Contribution {
    fn of_case(counts: bool, failure: Option<String>) -> Self {
        Self { part: counts.into(), whole: 1, failure }
    }
}

pub(super) fn rows(outcomes: &[Outcome]) -> Vec<Row> {
    let row = |(index, method): (usize, Method)| {
        let (mut records, mut part, mut whole, mut failing) = (0, 0, 0, Vec::new());
        for outcome in outcomes {
            let Some(share) = method.share(outcome) else { continue };
            (records, part, whole) = (records + 1, part + share.part, whole + share.whole);
            failing.extend(share.failure.map(|why| (outcome.case.name.clone(), why)));
        }
        let value = match method {
            Method::MedianDelay(group) => median_delay(outcomes, group),
            Method::Hourly(..) => (whole > 0).then(|| 3_600.0 * part as f64 / whole as f64),
            _ => percent(part, whole),
        };
        let metric = Metric::Rhythm(Measure(index));
        Row { figure: Figure { metric, records, coverage: None, value, record: None }, failing }
    };
    MEASURES.iter().map(|(.., method)| *method).enumerate().map(row).collect()
}

impl Method {
    /// Returns a record's contribution to this metric, or `None` if the metric does not apply to it.
    fn share(self, outcome: &Outcome) -> Option<Contribution> {
        let Outcome { case, log, .. } = outcome;
        let alarm = |priority| {
            let found = log.cardiac(priority).find(|(raised, _)| raised.outlasts(case.onset));
            found.map(|(raised, _)| String::from(raised.condition))
        };
        Some(match (self, case.group) {
            (Self::Within(group, credit, limit), _) if group == case.group => match delay(outcome, credit) {
                Some(delay) => {
                    Contribution::of_case(delay <= limit, (delay > limit).then(|| format!("{delay:.1} s")))
                }
                None if matches!(credit, Credit::New) && delay(outcome, Credit::Any).is_some() => {
                    Contribution::of_case(false, Some("already ringing".into()))
                }
                None => Contribution::of_case(false, Some("never".into())),
            },
            (Self::MedianDelay(group), _) if group == case.group => {
                delay(outcome, Credit::New).map(|_| Contribution::of_case(true, None))?
            }
            (Self::ChallengeScore { is_long: wanted }, Group::Challenge { is_true, is_long, .. })
                if is_long == wanted =>
            {
                match (is_true, alarm(Priority::Medium)) {
                    (true, None) => {
                        Contribution { part: 0, whole: MISS_WEIGHT, failure: Some("missed".into()) }
                    }
                    (false, Some(condition)) => Contribution::of_case(false, Some(condition)),
                    _ => Contribution::of_case(true, None),
                }
            }
            (Self::ArrestsHigh, Group::Challenge { is_true: true, is_arrest: true, is_long: true }) => {
                let is_high = alarm(Priority::High).is_some();
                Contribution::of_case(is_high, (!is_high).then(|| "never".into()))
            }
            (Self::FalseHigh, Group::Challenge { is_true: false, is_long: true, .. }) => {
                let high = alarm(Priority::High);
                Contribution::of_case(high.is_some(), high)
            }
            (Self::Hourly(group, counts), _) if group == case.group => {
                let counted = log.alarms.iter().filter(|raised| counts(outcome, raised));
                let counted: Vec<_> = counted
                    .map(|raised| format!("{} at {} s", String::from(raised.condition), raised.began_s))
                    .collect();
                let failure = (!counted.is_empty()).then(|| counted.join(", "));
                Contribution { part: counted.len(), whole: log.findings.len(), failure }
            }
            (Self::AfSensitivity(least), Group::Ordinary) => {
                af_agreement(outcome, true, |label, seconds| label == "(AFIB" && seconds >= least)?
            }
            // Exclude atrial flutter from the score, since it may be regular or irregular.
            (Self::AfSpecificity, Group::Ordinary) => {
                af_agreement(outcome, false, |label, _| label != "(AFIB" && label != "(AFL")?
            }
            _ => return None,
        })
    }
}

/// Seconds from an episode's onset to its first high-priority cardiac alarm.
pub(super) fn delay(Outcome { case, log, .. }: &Outcome, credit: Credit) -> Option<f64> {
    let counts = |(raised, at): &(&RaisedAlarm, f64)| {
        let is_new = *at > case.onset;
        let rings = is_new || raised.outlasts(case.onset + STILL_RINGING);
        *at <= case.end
            && match credit {
                Credit::Any => rings,
                Credit::New => is_new,
                Credit::Named => {
                    let vf = Condition::Rhythm(Arrhythmia::VentricularFibrillation);
                    rings
                        && raised.condition
                            == if case.group == Group::Asystole { Condition::NoHeartbeat } else { vf }
                }
            }
    };
    log.cardiac(Priority::High).filter(counts).map(|(_, at)| (at - case.onset).max(0.0)).reduce(f64::min)
}

fn median_delay(outcomes: &[Outcome], group: Group) -> Option<f64> {
    let members = outcomes.iter().filter(|outcome| outcome.case.group == group);
    let mut delays: Vec<f64> = members.filter_map(|outcome| delay(outcome, Credit::New)).collect();
    delays.sort_by(f64::total_cmp);
    Some(delays.get(delays.len() / 2)?.midpoint(*delays.get((delays.len() - 1) / 2)?))
}

/// Counts the seconds in which the device's atrial fibrillation finding equals `expected`, within the annotated
/// episodes that `counts` selects.
fn af_agreement(
    outcome: &Outcome,
    expected: bool,
    counts: impl Fn(&str, f64) -> bool,
) -> Option<Contribution> {
    let (mut part, mut whole) = (0, 0);
    for (second, finding) in (1_u32..).zip(&outcome.log.findings) {
        let (label, seconds) = outcome.reference.rhythm_at(second.into());
        if counts(label, seconds) {
            part += usize::from((*finding == Ok(Rhythm::ATRIAL_FIBRILLATION)) == expected);
            whole += 1;
        }
    }
    let failure = (part < whole).then(|| format!("{} of {whole} s", whole - part));
    (whole > 0).then_some(Contribution { part, whole, failure })
}

fn is_false(outcome: &Outcome, raised: &RaisedAlarm, priority: Priority) -> bool {
    raised.condition.is_cardiac()
        && raised
            .reached(priority)
            .is_some_and(|at| !outcome.reference.justifies(raised.condition, priority, at))
}

fn is_false_high(outcome: &Outcome, raised: &RaisedAlarm) -> bool {
    is_false(outcome, raised, Priority::High)
}

/// Whether a medium- or high-priority alarm is false, evaluated at the highest priority that it reached.
fn is_false_call(outcome: &Outcome, raised: &RaisedAlarm) -> bool {
    is_false(outcome, raised, raised.high_s.map_or(Priority::Medium, |_| Priority::High))
}

fn is_false_low(outcome: &Outcome, raised: &RaisedAlarm) -> bool {
    raised.medium_s.is_none() && is_false(outcome, raised, Priority::Low)
}

/// Whether this is a respiration alarm. These are always false, because the synthetic pulse contains no breathing.
const fn is_respiration(_: &Outcome, raised: &RaisedAlarm) -> bool {
    matches!(raised.condition, Condition::TooLow(Sign::Respiration) | Condition::TooHigh(Sign::Respiration))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rhythm::{
        bed::Log,
        cases::{Case, Source},
        reference::Reference,
    };

    /// Builds an episode from second 60 to 100, with high-priority alarms during the given intervals.
    fn outcome(group: Group, alarms: &[(f64, f64)]) -> Outcome {
        let raised = |&(from, to): &(f64, f64)| RaisedAlarm {
            number: 1,
            condition: Condition::NoHeartbeat,
            began_s: from,
            medium_s: Some(from),
            high_s: Some(from),
            ended_s: Some(to),
        };
        Outcome {
            case: Case { name: "r".into(), group, source: Source::FingerOff, onset: 60.0, end: 100.0 },
            log: Log { alarms: alarms.iter().map(raised).collect(), findings: Vec::new() },
            reference: Reference::default(),
        }
    }

    fn value(outcomes: &[Outcome], id: &str) -> Option<f64> {
        rows(outcomes).iter().find(|row| row.figure.metric.description().id == id).unwrap().figure.value
    }

    #[test]
    fn alarm_before_onset_counts_only_while_still_active() {
        let delays = |alarms: &[(f64, f64)]| {
            [Credit::Any, Credit::New, Credit::Named].map(|credit| delay(&outcome(Group::Vf, alarms), credit))
        };
        assert_eq!(delays(&[(50.0, 90.0)]), [Some(0.0), None, None]);
        assert_eq!(delays(&[(50.0, 63.0), (80.0, 90.0)]), [Some(20.0), Some(20.0), None]);
        assert_eq!(delays(&[(101.0, 110.0)]), [None; 3]);
    }

    #[test]
    fn missed_challenge_alarm_has_five_times_the_weight() {
        let case = |is_true, to| {
            outcome(Group::Challenge { is_true, is_arrest: true, is_long: true }, &[(40.0, to)])
        };
        let outcomes = [case(true, 70.0), case(true, 45.0), case(false, 70.0), case(false, 45.0)];
        assert_eq!(value(&outcomes, "rhythm.challenge_score"), Some(25.0));
        assert_eq!(value(&outcomes, "rhythm.challenge_arrests"), Some(50.0));
        assert_eq!(value(&outcomes, "rhythm.challenge_false_high"), Some(50.0));
        assert_eq!(value(&outcomes, "rhythm.challenge_short_score"), None);
    }

    #[test]
    fn ordinary_records_are_scored_by_duration() {
        let mut outcome = outcome(Group::Ordinary, &[(50.0, 60.0)]);
        (0..400).for_each(|second| outcome.reference.add(second.into(), 'N', String::new()));
        outcome.reference.add(200.5, '+', "(AFIB".into());
        outcome.reference.add(300.5, '+', "(AFL".into());
        let findings = [
            (190, Ok(Rhythm::NO_FINDING)),
            (90, Ok(Rhythm::ATRIAL_FIBRILLATION)),
            (120, Err(protocol::reading::Reason::LOW_QUALITY)),
        ];
        outcome.log.findings =
            findings.into_iter().flat_map(|(seconds, finding)| vec![finding; seconds]).collect();
        let outcomes = [outcome];
        assert_eq!(value(&outcomes, "rhythm.false_alarms"), Some(9.0));
        assert_eq!(value(&outcomes, "rhythm.af_sensitivity"), Some(80.0));
        assert_eq!(value(&outcomes, "rhythm.af_specificity"), Some(95.0));
    }
}
