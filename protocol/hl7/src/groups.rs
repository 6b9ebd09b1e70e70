//! Turns a bed's observations into the quantities of samples.

use std::{cmp::Reverse, collections::BTreeMap};

use protocol::{
    reading::{Measurement, Method, Reason},
    vitals::{Code, Decimal, KnownQuantity, MAX_QUANTITIES, Quantity},
};

use crate::{Bed, Header, Mode, Observation, Time};

/// Values that were measured together. They fit into one sample, and each code occurs once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    pub time: Option<Time>,
    pub mode: Mode,
    /// Whether these are a cuff's values among continuous ones, without a time of measurement.
    pub is_undated_cuff: bool,
    pub quantities: Vec<Quantity>,
}

impl Observation {
    fn quantity(&self, code: Code) -> Quantity {
        let method = if self.mode == Mode::Arterial { Method::ARTERIAL_LINE } else { Method::MONITOR };
        let measured = self.value.map(|value| Measurement { value, quality: None, method, calibration: 0 });
        Quantity { code, unit: self.unit.clone(), reading: measured.ok_or(Reason::NO_VALUE) }
    }

    /// The code under which a value is kept without being evaluated. A vendor's private code can equal one of the
    /// gateway's, such as that of a call for help, and a monitor can have two channels with one code.
    fn unevaluated_code(&self, kept: &[Quantity]) -> Option<Code> {
        let is_free =
            |code: &Code| KnownQuantity::of(code).is_none() && kept.iter().all(|one| one.code != *code);
        let numbered = (2..=9).map(|channel| Code::local(&format!("{channel}.{}", self.code)));
        [self.code.clone()].into_iter().chain(numbered).find(is_free)
    }
}

impl Bed {
    /// The bed's values, oldest first. Of the groups with one time, the continuous vital signs come last.
    #[must_use]
    pub fn groups(&self) -> Vec<Group> {
        let mut together = BTreeMap::<_, Vec<&Observation>>::new();
        // A monitor repeats the weight that was entered at admission, which must not pass as a new measurement.
        let has_stream = self.observations.iter().any(|one| {
            (one.known.is_some() || one.unit == KnownQuantity::HEART_RATE.unit) && one.mode >= Mode::Arterial
        });
        let is_setting =
            |one: &Observation| has_stream && !one.has_own_time && one.known == Some(&KnownQuantity::WEIGHT);
        for one in &self.observations {
            let mode =
                if one.mode == Mode::Arterial || is_setting(one) { Mode::Continuous } else { one.mode };
            // A failed spot measurement leaves the previous one on display.
            if one.value.is_some() || mode == Mode::Continuous {
                together.entry((one.time, mode)).or_default().push(one);
            }
        }
        let is_streaming = together.keys().any(|(_, mode)| *mode == Mode::Continuous);
        let mut groups = Vec::new();
        for ((time, mode), mut all) in together {
            let is_undated_cuff =
                mode == Mode::Cuff && is_streaming && !all.iter().any(|one| one.has_own_time);
            // Of two temperature probes, the warmer one is nearer to the core.
            let warmth = |one: &Observation| one.value.filter(|_| one.unit == "Cel").map(Decimal::to_f64);
            all.sort_by_key(|one| (one.value.is_none(), one.rank, Reverse(warmth(one).map(f64::to_bits))));
            let (mut used, mut kept) = (Vec::<Quantity>::new(), Vec::new());
            for one in all {
                match one
                    .known
                    .filter(|known| !is_setting(one) && used.iter().all(|other| other.code != known.code))
                {
                    Some(known) => used.push(one.quantity(known.code.into())),
                    None if one.value.is_none() => {}
                    None => kept.extend(one.unevaluated_code(&kept).map(|code| one.quantity(code))),
                }
            }
            // A line without a value must not hide the cuff's pressure.
            used.retain(|one| one.reading.is_ok() || one.unit != KnownQuantity::SYSTOLIC.unit);
            used.extend(kept.drain(..kept.len().min(MAX_QUANTITIES - used.len())));
            let parts =
                kept.chunks(MAX_QUANTITIES).map(<[_]>::to_vec).chain([used]).filter(|part| !part.is_empty());
            groups.extend(parts.map(|quantities| Group { time, mode, is_undated_cuff, quantities }));
        }
        groups
    }

    /// Whether the bed has an ECG or oximeter value that is not marked as a spot measurement.
    #[must_use]
    pub fn is_monitored(&self) -> bool {
        let mut continuous = self.observations.iter().filter(|one| one.mode == Mode::Continuous);
        let signs = [KnownQuantity::HEART_RATE, KnownQuantity::PULSE_RATE, KnownQuantity::SPO2];
        continuous.any(|one| one.known.is_some_and(|known| signs.contains(known)))
    }

    /// The time of the newest continuous vital sign, which is when a live message was measured. A time well after the
    /// message's own is a mistake, and must not make the other values look old.
    #[must_use]
    pub fn latest_time(&self, header: &Header) -> Option<Time> {
        let continuous =
            self.observations.iter().filter(|one| one.known.is_some() && one.mode >= Mode::Arterial);
        let is_possible = |time: &Time| header.time.is_none_or(|sent| time.unix_ms <= sent.unix_ms + 60_000);
        continuous.filter_map(|one| one.time).filter(is_possible).max()
    }
}
