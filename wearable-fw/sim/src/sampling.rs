//! Passes a simulated patient's signals through the sensor chips and firmware, one second at a time. Samples are
//! numbered and timestamped elsewhere.

use std::mem;

use wearable_core::dsp::Readings;

use crate::{
    act::{Body, SimCommand},
    chips::{Faults, Sensed, SensorRig},
    patient::{Patient, Second},
    recording::{ACCELERATION_HZ, ReplayError},
    scenario::Scenario,
};

/// The device's measurements for one simulated second.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Seconds since the replay began, starting at 0. The readings apply to the end of this second.
    pub second: u32,
    /// The sensor data as read by the firmware.
    pub sensed: Sensed,
}

impl Step {
    /// Returns the vital signs computed by the firmware.
    #[must_use]
    pub const fn readings(&self) -> &Readings {
        &self.sensed.second.readings
    }
}

/// A simulated patient together with the wearable's sensors.
#[derive(Clone, Debug)]
pub struct Wearer {
    patient: Patient,
    bench: SensorRig,
    /// Device and network commands that fell due during warm-up and have not been executed yet.
    before: Vec<SimCommand>,
}

impl Wearer {
    /// Attaches the sensors to a patient and runs the warm-up period.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub fn new(patient: Patient) -> Result<Self, ReplayError> {
        let bench = bench(&patient)?;
        let mut wearer = Self { patient, bench, before: Vec::new() };
        wearer.warm_up();
        Ok(wearer)
    }

    fn warm_up(&mut self) {
        let mut before = Vec::new();
        for _ in 0..self.patient.unsettled() {
            for act in self.next_second().0 {
                // Keep only the last occurrence of a repeated command.
                before.retain(|earlier| *earlier != act);
                before.push(act);
            }
        }
        self.before = before;
    }

    #[must_use]
    pub const fn patient(&self) -> &Patient {
        &self.patient
    }

    /// Starts a scenario and runs its warm-up period. Signal processing restarts, but injected sensor faults remain.
    ///
    /// # Errors
    /// [`ReplayError`], in which case the current scenario continues.
    pub fn set_scenario(&mut self, scenario: Scenario) -> Result<(), ReplayError> {
        self.patient.set_scenario(scenario)?;
        self.restart()?;
        self.warm_up();
        Ok(())
    }

    /// Applies a change to the patient immediately.
    pub fn act(&mut self, body: Body) {
        self.patient.act(body);
    }

    /// Returns the injected sensor faults for modification.
    pub const fn faults(&mut self) -> &mut Faults {
        &mut self.bench.faults
    }

    /// Resets the sensors and signal processing as a reboot would. Injected sensor faults remain.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub fn restart(&mut self) -> Result<(), ReplayError> {
        let faults = self.bench.faults;
        self.bench = bench(&self.patient)?;
        self.bench.faults = faults;
        Ok(())
    }

    /// Simulates one second. Returns the scenario's due device and network commands, and the measurements.
    pub fn next_second(&mut self) -> (Vec<SimCommand>, Step) {
        let Second { acts, signals } = self.patient.next_second();
        let acts = mem::take(&mut self.before).into_iter().chain(acts).collect();
        (acts, Step { second: signals.second, sensed: self.bench.next_second(&signals) })
    }
}

fn bench(patient: &Patient) -> Result<SensorRig, ReplayError> {
    let [ecg_hz, ppg_hz] = patient.rates_hz();
    Ok(SensorRig::new(ecg_hz, ppg_hz, ACCELERATION_HZ)?)
}

#[cfg(test)]
mod tests {
    use protocol::{
        reading::{Method, Reason},
        vitals::{KnownQuantity, Quantity},
    };
    use wearable_core::sensing;

    use super::*;

    fn quantities(step: &Step) -> Vec<Quantity> {
        sensing::quantities(&step.sensed.second)
    }

    fn wearer(scenario: &str, worn: u32) -> Wearer {
        let scenario = Scenario::load(scenario).unwrap();
        Wearer::new(Patient::new(None, scenario, Some(3)).unwrap().worn_for(worn)).unwrap()
    }

    fn of(quantities: &[Quantity], known: KnownQuantity) -> Quantity {
        let found = quantities.iter().find(|quantity| quantity.code == known.code).unwrap();
        assert_eq!(found.unit, known.unit);
        found.clone()
    }

    fn value(quantities: &[Quantity], known: KnownQuantity) -> f64 {
        of(quantities, known).reading.unwrap().value.to_f64()
    }

    #[test]
    fn settled_sample_has_all_quantities_and_units() {
        let mut wearer = wearer("normal", 0);
        let seconds = (0..120).map(|_| quantities(&wearer.next_second().1));
        let is_settled = |all: &Vec<Quantity>| {
            let vital = [KnownQuantity::HEART_RATE, KnownQuantity::PULSE_RATE, KnownQuantity::SPO2];
            vital.into_iter().all(|known| of(all, known).reading.is_ok())
        };
        let all = seconds.into_iter().find(is_settled).unwrap();
        assert!(all.iter().all(Quantity::is_plausible), "{all:?}");
        assert!((36.0..38.0).contains(&value(&all, KnownQuantity::SKIN_TEMPERATURE)));
        assert!((0.9..1.1).contains(&value(&all, KnownQuantity::ACCELERATION_Z)));
        assert!((94.0..=100.0).contains(&value(&all, KnownQuantity::SPO2)));
        assert!((50_000.0..130_000.0).contains(&value(&all, KnownQuantity::RAW_PULSE)));
        let spo2 = of(&all, KnownQuantity::SPO2).reading.unwrap();
        assert_eq!((spo2.method, spo2.calibration), (Method::RATIO_OF_RATIOS, 1));
        assert!(spo2.quality > Some(0));
        let heart_rate = of(&all, KnownQuantity::HEART_RATE).reading.unwrap();
        assert_eq!((heart_rate.method, heart_rate.calibration), (Method::ECG_BEATS, 0));
        let temperature = of(&all, KnownQuantity::SKIN_TEMPERATURE).reading.unwrap();
        assert_eq!((temperature.quality, temperature.method), (None, Method::DIRECT));
    }

    #[test]
    fn warm_up_equals_running_from_the_start() {
        let mut from_start = wearer("desaturation", 0);
        let late = (0..=75).map(|_| from_start.next_second()).last();
        let mut worn = wearer("normal", 75);
        assert_eq!(worn.next_second().1.second, 75);
        worn.set_scenario(Scenario::load("desaturation").unwrap()).unwrap();
        assert_eq!(Some(worn.next_second()), late);
    }

    #[test]
    fn commands_due_during_warm_up_run_at_the_start() {
        let text = "format = \"vitalward-scenario 1\"\ntitle = \"t\"\nworn = 75\n\
                    [[timeline]]\nat = 10\ndo = \"battery 30\"\n\
                    [[timeline]]\nat = 5\nevery = 20\ndo = \"reboot\"\n\
                    [[timeline]]\nat = 75\ndo = \"slide configuration\"\n";
        let scenario = Scenario::parse("t".parse().unwrap(), text, std::path::Path::new(".")).unwrap();
        let mut wearer = Wearer::new(Patient::new(None, scenario, None).unwrap()).unwrap();
        let mut done = || wearer.next_second().0.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(done(), ["battery 30", "reboot", "slide configuration"]);
        assert_eq!(done(), [""; 0]);
    }

    #[test]
    fn missing_measurements_have_a_reason() {
        let mut wearer = wearer("finger-off", 0);
        let first = quantities(&wearer.next_second().1);
        (0..39).for_each(|_| drop(wearer.next_second()));
        let uncovered = quantities(&wearer.next_second().1);
        for known in [KnownQuantity::HEART_RATE, KnownQuantity::PULSE_RATE, KnownQuantity::SPO2] {
            assert_eq!(of(&first, known).reading, Err(Reason::SETTLING));
        }
        for known in [KnownQuantity::PULSE_RATE, KnownQuantity::SPO2, KnownQuantity::PPG_QUALITY] {
            assert_eq!(of(&uncovered, known).reading, Err(Reason::FINGER_OFF));
        }
        assert_eq!(first.len(), uncovered.len(), "unmeasured quantities must still be listed");
    }
}
