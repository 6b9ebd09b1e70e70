//! Parses a record's reference data (ground truth), and derives rates from annotated beats and breaths.

use host::table::{Table, finite};
use wearable::recording::wfdb;

use super::{
    file::Fault,
    score::{Series, TrueBeats},
};

const MAX_ANNOTATORS: usize = 8;
/// Beat codes of the MIT-BIH annotations (PhysioNet, "Annotation codes").
pub(crate) const BEAT_CODES: &str = "NLRBAaJSVrFejnE/fQ?";
/// Window in seconds for deriving the heart rate from reference beats.
const BEATS_WINDOW: f64 = 10.0;
/// Window in seconds for deriving the respiratory rate from annotated breaths.
const BREATHS_WINDOW: f64 = 40.0;

/// A record's reference data. A field is `None` if the record's files do not provide it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Truth {
    /// The annotated ECG beats.
    pub beats: Option<TrueBeats>,
    /// Heart rate derived from the annotated beats.
    pub heart_rate: Option<Series>,
    /// Reference pulse rate in beats per minute.
    pub pulse_rate: Option<Series>,
    /// Reference respiratory rate in breaths per minute.
    pub respiration: Option<Series>,
    /// Reference saturation in percent, for a record whose PPG can measure it.
    pub spo2: Option<Series>,
    /// Reference saturation in percent, for a single-wavelength record whose PPG cannot measure it.
    pub unseen_spo2: Option<Series>,
}

pub(super) fn beats(text: &str) -> Result<Truth, Fault> {
    let (mut marks, mut last) = (Vec::new(), f64::NEG_INFINITY);
    for (line, [time, code]) in Table::parse(text)?.columns(["time_s", "symbol"])? {
        let time = finite(line, time)?;
        if time < last {
            return Err(Fault::Line { line, what: "the time is earlier than on the previous line".into() });
        }
        last = time;
        marks.push((time, code.to_owned()));
    }
    Ok(from_annotations(&marks))
}

/// Parses reference beats from WFDB annotations, whose times are sample numbers at `rate_hz`.
pub(super) fn annotated(bytes: &[u8], rate_hz: f64) -> Result<Truth, Fault> {
    let mut marks: Vec<_> = wfdb::annotations(bytes)?
        .into_iter()
        .map(|(sample, code)| (sample as f64 / rate_hz, code.to_string()))
        .collect();
    marks.sort_by(|one, other| one.0.total_cmp(&other.0));
    Ok(from_annotations(&marks))
}

/// Builds the reference beats and heart rate from annotations sorted by time.
fn from_annotations(marks: &[(f64, String)]) -> Truth {
    let (mut truth, mut flutter) = (TrueBeats::default(), None);
    for (time, code) in marks {
        let time = *time;
        match code.as_str() {
            "[" => flutter = Some(time),
            "]" => truth.excluded.extend(flutter.take().map(|from| (from, time))),
            code if code.len() == 1 && BEAT_CODES.contains(code) => truth.beats.push(time),
            _ => {}
        }
    }
    let heart_rate = rates(&truth.beats, BEATS_WINDOW, |time| {
        let half = BEATS_WINDOW / 2.0;
        !truth.excluded.iter().any(|(from, to)| time + half > *from && time - half < *to)
    });
    Truth { heart_rate: Some(heart_rate), beats: Some(truth), ..Truth::default() }
}

/// Computes the events per minute at each second, over a centred window of `window` seconds.
fn rates(events: &[f64], window: f64, counts: impl Fn(f64) -> bool) -> Series {
    let (Some(first), Some(last)) = (events.first(), events.last()) else { return Series::default() };
    let seconds = (0_u32..=1 << 20).map(f64::from);
    let whole = |time: &f64| time - window / 2.0 >= *first && time + window / 2.0 <= *last;
    let times = seconds.take_while(|time| time <= last).filter(whole).filter(|time| counts(*time));
    let rate = |time: f64| {
        let from = events.partition_point(|event| *event < time - window / 2.0);
        let to = events.partition_point(|event| *event <= time + window / 2.0);
        match events.get(from..to)? {
            [first, between @ .., last] if last > first => {
                Some((time, 60.0 * (between.len() + 1) as f64 / (last - first)))
            }
            _ => None,
        }
    };
    Series::new(times.filter_map(rate).collect()).unwrap_or_default()
}

fn column(text: &str, time: &'static str, value: &'static str) -> Result<Series, Fault> {
    let mut points = Vec::new();
    for (line, [time, value]) in Table::parse(text)?.columns([time, value])? {
        // The oximeters and the capnometer record a missing value as an empty field or NaN.
        if value.is_empty() || value.eq_ignore_ascii_case("nan") {
            continue;
        }
        let (time, value) = (finite(line, time)?, finite(line, value)?);
        if value > 0.0 {
            points.push((time, value));
        }
    }
    Series::new(points).ok_or_else(|| Fault::Header("is not sorted by time".into()))
}

pub(super) fn oximeters(text: &str) -> Result<Truth, Fault> {
    Ok(Truth {
        pulse_rate: Some(column(text, "t_s", "pr_med")?),
        respiration: Some(column(text, "t_s", "rr_co2")?),
        unseen_spo2: Some(column(text, "t_s", "spo2_med")?),
        ..Truth::default()
    })
}

/// Parses reference pulse rates given per time window, placing each at its window's midpoint.
pub(super) fn windows(text: &str) -> Result<Truth, Fault> {
    let rows = Table::parse(text)?.numbers(["t_start_s", "t_end_s", "hr_bpm"])?;
    let points = rows.into_iter().map(|[from, to, rate]| (f64::midpoint(from, to), rate));
    let series =
        Series::new(points.collect()).ok_or_else(|| Fault::Header("is not sorted by time".into()))?;
    Ok(Truth { pulse_rate: Some(series), ..Truth::default() })
}

/// Parses annotated breaths into a respiratory rate, averaged over the annotators wherever all of them provide one.
pub(super) fn breaths(text: &str) -> Result<Truth, Fault> {
    let mut annotators: Vec<(String, Vec<f64>)> = Vec::new();
    for (line, [annotator, time]) in Table::parse(text)?.columns(["annotator", "time_s"])? {
        let time = finite(line, time)?;
        if let Some((_, times)) = annotators.iter_mut().find(|(name, _)| name == annotator) {
            times.push(time);
        } else if annotators.len() < MAX_ANNOTATORS {
            annotators.push((annotator.to_owned(), vec![time]));
        } else {
            return Err(Fault::Line {
                line,
                what: format!("there are more than {MAX_ANNOTATORS} annotators"),
            });
        }
    }
    let rates: Vec<Series> = annotators
        .iter_mut()
        .map(|(_, times)| {
            times.sort_by(f64::total_cmp);
            rates(times, BREATHS_WINDOW, |_| true)
        })
        .collect();
    let points = rates.first().map(Series::points).unwrap_or_default().iter().filter_map(|(time, _)| {
        let at: Option<Vec<f64>> = rates.iter().map(|series| series.at(*time)).collect();
        at.map(|at| (*time, at.iter().sum::<f64>() / at.len() as f64))
    });
    let respiration = Series::new(points.collect()).unwrap_or_default();
    Ok(Truth { respiration: Some(respiration), ..Truth::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn points(series: Option<Series>) -> Vec<(f64, f64)> {
        series.unwrap().points().to_vec()
    }

    #[test]
    fn beat_codes_become_beats_and_flutter_is_excluded() {
        let text = "sample,time_s,symbol\n1,0.5,N\n2,1.5,V\n3,2,+\n4,2.5,[\n5,3,!\n6,4.5,]\n7,5.5,/\n";
        let truth = beats(text).unwrap().beats.unwrap();
        assert_eq!(truth.beats, [0.5, 1.5, 5.5]);
        assert_eq!(truth.excluded, [(2.5, 4.5)]);
        for hostile in ["1,2,N\n1,1,N", "1,NaN,N", "1,,N", "1,1"] {
            let fault = beats(&format!("sample,time_s,symbol\n{hostile}\n")).unwrap_err().to_string();
            assert!(fault.starts_with("line "), "{hostile}: {fault}");
        }
        assert!(beats("").is_err() && beats("sample,time_s,symbol\n").unwrap().beats.is_some());
    }

    #[test]
    fn heart_rate_is_derived_from_beats_outside_flutter() {
        let steady: Vec<f64> = (0..40).map(|beat| f64::from(beat) * 0.8).collect();
        let rate = rates(&steady, 10.0, |_| true);
        assert_eq!((rate.points()[0].0, rate.points().last().unwrap().0), (5.0, 26.0));
        assert!(rate.points().iter().all(|point| (point.1 - 75.0).abs() < 1e-9));
        let lines: String = steady.iter().map(|time| format!("{time},N\n")).collect();
        let text = format!("time_s,symbol\n{lines}31.3,[\n31.5,]\n");
        let truth = points(beats(&text).unwrap().heart_rate);
        assert_eq!(truth.last().unwrap().0, 26.0);
        assert_eq!(rates(&[], 10.0, |_| true).points(), []);
        assert_eq!(
            rates(&[1e300, 2e300], 10.0, |_| true).points(),
            [],
            "huge timestamps must not cause unbounded work"
        );
    }

    #[test]
    fn respiratory_rate_is_averaged_over_annotators() {
        let lines: String = (0..60)
            .flat_map(|breath| [(1, f64::from(breath) * 2.0), (2, f64::from(breath) * 2.5)])
            .map(|(annotator, time)| format!("{annotator},0,{time}\n"))
            .collect();
        let truth = points(breaths(&format!("annotator,sample,time_s\n{lines}")).unwrap().respiration);
        assert!(truth.iter().all(|point| (point.1 - 27.0).abs() < 1e-9), "{truth:?}");
        assert_eq!((truth[0].0, truth.last().unwrap().0), (20.0, 98.0));
        let many: String = (0..20).map(|annotator| format!("{annotator},0,1\n")).collect();
        assert!(breaths(&format!("annotator,sample,time_s\n{many}")).is_err());
    }

    #[test]
    fn oximeter_data_allows_gaps_but_not_invalid_values() {
        let head = "t_s,spo2_med,pr_med,rr_co2\n";
        let truth = oximeters(&format!("{head}0,97.5,60,\n1,,61,nan\n2,98,0,14\n")).unwrap();
        assert_eq!(points(truth.unseen_spo2), [(0.0, 97.5), (2.0, 98.0)]);
        assert_eq!(points(truth.pulse_rate), [(0.0, 60.0), (1.0, 61.0)]);
        assert_eq!(points(truth.respiration), [(2.0, 14.0)]);
        assert!(oximeters(&format!("{head}0,x,60,1\n")).unwrap_err().to_string().contains("\"x\""));
        assert!(oximeters(&format!("{head}1,97,60,9\n0,97,60,9\n")).is_err());
        assert!(oximeters("t_s,pr_med\n").unwrap_err().to_string().contains("rr_co2"));
    }

    proptest! {
        #[test]
        fn parsers_never_panic_on_arbitrary_text(
            head in "(annotator|sample|time_s|symbol|t_s|pr_med|rr_co2|spo2_med|t_start_s|t_end_s|hr_bpm|,){0,9}\n",
            rows in "([0-9eE.-]{0,5}|NaN|N|\\[|\\]|,|\n){0,60}",
        ) {
            let text = format!("{head}{rows}");
            for parse in [beats, oximeters, windows, breaths] {
                parse(&text).ok();
            }
        }
    }
}
