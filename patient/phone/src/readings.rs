//! The patient's own readings while they are fresh, and a trend of those that this phone has received.

use std::time::Duration;

use patient_core::{Fit, LOW_BATTERY, MAX_REPORT_AGE, VitalSign};
use protocol::{
    patient_info::OwnVitals,
    time::{Monotonic, Now, UnixMillis},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    interface::Turn,
    storage::{self, Entries, TREND},
};

const TREND_INTERVAL: Duration = Duration::from_secs(60);
const TREND_SPAN: Duration = Duration::from_secs(86_400);

#[derive(Serialize, Deserialize)]
struct Point {
    time: UnixMillis,
    simulated: bool,
    /// Each value is a whole number of tenths.
    values: Vec<(VitalSign, i32)>,
}

pub(crate) struct Readings {
    latest: Option<(OwnVitals, Monotonic)>,
    trend: Vec<Point>,
}

impl Readings {
    pub(crate) fn open(stored: &Entries, turn: &mut Turn) -> Self {
        let mut readings = Self { latest: None, trend: stored.get(TREND).unwrap_or_default() };
        readings.prune(turn.now.wall);
        turn.show(json!({"trend": readings.trend}));
        readings
    }

    pub(crate) fn update(&mut self, vitals: OwnVitals, turn: &mut Turn) {
        let time = turn.now.wall;
        #[expect(clippy::cast_possible_truncation, reason = "vital signs are far smaller than the limit")]
        let tenths = |sign: VitalSign| Some((sign, (sign.reading(&vitals)?? * 10.0).round() as i32));
        let values: Vec<_> = VitalSign::ALL.into_iter().filter_map(tenths).collect();
        self.prune(time);
        if !values.is_empty() && self.trend.last().is_none_or(|last| time.since(last.time) >= TREND_INTERVAL)
        {
            self.trend.push(Point { time, simulated: vitals.simulated, values });
            turn.store(vec![storage::put(TREND, &self.trend)]);
            turn.show(json!({"trend": self.trend}));
        }
        self.latest = Some((vitals, turn.now.mono));
    }

    /// Drops points that are too old, or in the future because the clock was set back.
    fn prune(&mut self, now: UnixMillis) {
        self.trend.retain(|point| point.time <= now && now.since(point.time) < TREND_SPAN);
    }

    pub(crate) fn lost(&mut self) {
        self.latest = None;
    }

    /// When the latest readings become stale, or `None` if there are no fresh ones.
    pub(crate) fn expiry(&self, now: Monotonic) -> Option<Monotonic> {
        self.latest.as_ref().map(|(_, received)| *received + MAX_REPORT_AGE).filter(|expiry| now < *expiry)
    }

    pub(crate) fn view(&self, now: Now) -> Option<Value> {
        let (vitals, _) = self.expiry(now.mono).and(self.latest.as_ref())?;
        let value = |sign: VitalSign| Some(json!({"sign": sign, "value": sign.reading(vitals)?}));
        Some(json!({
            "values": VitalSign::ALL.into_iter().filter_map(value).collect::<Vec<_>>(),
            "simulated": vitals.simulated,
            "insecure": vitals.quantities.iter().any(|one| one.reading.is_ok_and(|value| value.method.is_insecure())),
            "battery": vitals.battery,
            "lowBattery": vitals.battery.is_some_and(|charge| charge <= LOW_BATTERY),
            "sensorOff": matches!(Fit::of(vitals), Fit::Off | Fit::PartlyOff),
        }))
    }
}
