//! What devices have contributed to a chart. A restart rebuilds the rest from the stored observations.

use std::{collections::BTreeMap, time::Duration};

use alarms::Moment;
use gateway_model::news2::{LONGEST, Part, Scale, Signs};
use protocol::time::{Now, UnixMillis};
use serde::{Deserialize, Serialize};

use super::chart::{Chart, ChartValue};

/// How often device readings are saved while their points stay the same.
const SAVE_INTERVAL: Duration = Duration::from_mins(1);

/// The device readings that score points, with their times.
type Readings = BTreeMap<Part, (i16, UnixMillis)>;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct SavedChart {
    readings: Readings,
    /// Those that return if an observation, or a wrong-patient mark, is withdrawn.
    replaced: Readings,
    disowned: Readings,
    /// How long each observation is valid, by its time. A high score from devices shortens that.
    validity: BTreeMap<u64, Duration>,
}

impl Chart {
    /// The points of a value. Those of SpO2 on scale 2 depend on the charted oxygen.
    fn points(&self, part: Part, value: i16, scale: Scale) -> Option<u8> {
        let oxygen = self.known.get(&Part::Oxygen).map(|known| known.value);
        Signs::default().with(Part::Oxygen, oxygen).with(part, Some(value)).score(scale).points(part)
    }

    /// The state to save, unless the `saved` one is recent and has the same effect.
    pub(super) fn changes(&self, saved: &SavedChart, scale: Scale) -> Option<SavedChart> {
        let reading = |(part, known): (&Part, &ChartValue)| {
            (known.by.is_none() && self.points(*part, known.value, scale) > Some(0))
                .then_some((*part, (known.value, known.at.wall)))
        };
        let observed = self.known.values().filter(|known| known.by.is_some());
        let current = SavedChart {
            readings: self.known.iter().filter_map(reading).collect(),
            replaced: self
                .replaced
                .iter()
                .filter_map(|(part, (_, before))| reading((part, before.as_ref()?)))
                .collect(),
            disowned: self.disowned.iter().filter_map(reading).collect(),
            validity: observed.map(|known| (known.at.wall.0, known.lasts)).collect(),
        };
        let scored = |(part, (value, _)): (&Part, &(i16, _))| (*part, self.points(*part, *value, scale));
        let is_same = (&current.validity, &current.replaced, &current.disowned)
            == (&saved.validity, &saved.replaced, &saved.disowned)
            && current.readings.iter().map(scored).eq(saved.readings.iter().map(scored))
            && current
                .readings
                .values()
                .zip(saved.readings.values())
                .all(|((_, now), (_, then))| now.abs_diff(*then) < SAVE_INTERVAL);
        (!is_same).then_some(current)
    }

    /// Applies the state from before a restart. An observation stays if it is newer than a reading, or scores more.
    pub(super) fn resume(&mut self, saved: &SavedChart, scale: Scale, now: Now) {
        for known in self.observed() {
            known.lasts =
                saved.validity.get(&known.at.wall.0).map_or(known.lasts, |lasts| known.lasts.min(*lasts));
        }
        let reading = |(value, at)| ChartValue {
            value,
            at: Moment::ago(now, now.wall.since(at)),
            by: None,
            lasts: LONGEST,
        };
        self.disowned.extend(saved.disowned.iter().map(|(part, saved)| (*part, reading(*saved))));
        for (part, saved) in &saved.replaced {
            self.replaced.entry(*part).and_modify(|(_, before)| *before = Some(reading(*saved)));
        }
        // In reverse, oxygen is restored before SpO2, whose points depend on it.
        for (&part, &(value, at)) in saved.readings.iter().rev() {
            let is_replaced =
                self.replaced.get(&part).is_some_and(|(observed, _)| *observed > at + SAVE_INTERVAL);
            let observed = self.known.get(&part).and_then(|known| self.points(part, known.value, scale));
            if !is_replaced && self.points(part, value, scale) >= observed {
                self.known.insert(part, reading((value, at)));
            }
        }
    }
}
