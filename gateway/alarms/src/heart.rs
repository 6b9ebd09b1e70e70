//! Detects cardiac arrest (asystole and "no pulse") in live data, combining all of a patient's devices. An ECG without
//! beats (flatline) counts as asystole if rhythm analysis confirms it, or if no device finds a pulse.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    reading::Reason,
    rhythm::Rhythm,
    time::{Monotonic, Now},
    vitals::{KnownQuantity, Sample},
};

use super::{Alarm, Alarms, Condition, Finding, Moment, Priority, SignEvaluator, track::At};

/// A device reports "no beat" after this long without one.
pub(crate) const NO_BEAT_AFTER: Duration = Duration::from_secs(4);
/// The time without a beat that raises the alarm. In recordings, slipping electrodes give "no beat" for up to 3 s.
pub(crate) const ASYSTOLE_AFTER: Duration = Duration::from_secs(7);
/// A device reports an unconfirmed heartbeat after this long. The alarm becomes high priority after `UNCONFIRMED_HIGH`.
pub(crate) const UNCONFIRMED_AFTER: Duration = Duration::from_secs(20);
const UNCONFIRMED_HIGH: Duration = Duration::from_secs(90);
/// The heart must beat for this long before the alarm ends.
const RECOVERY: Duration = Duration::from_secs(10);
/// A report that is this much older than the newest ECG cannot contradict it.
const SIMULTANEOUS: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ecg {
    Beats,
    NoBeat,
    /// The device has seen a beat, and has no rate yet.
    Settling,
    Fibrillation,
    Unusable,
}

/// The ECG and pulse findings of one sample.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Report {
    pub(crate) ecg: Option<Ecg>,
    pub(crate) rhythm: Option<Result<Rhythm, Reason>>,
    pub(crate) oximeter: Option<Result<bool, Reason>>,
    /// Whether the sample has a heart rate, a pulse rate or an SpO2 value.
    pub(crate) has_pulse: bool,
}

impl Report {
    pub(crate) fn of(sample: &Sample) -> Self {
        // A monitor sends the value 0 when it detects no beat or pulse.
        let is_positive = |known: &KnownQuantity| {
            let quantity = sample.quantities.iter().find(|quantity| quantity.code == known.code)?;
            Some(quantity.reading.map(|measured| measured.value.mantissa > 0))
        };
        let (rhythm, oximeter) = (Rhythm::of(&sample.quantities), is_positive(&KnownQuantity::SPO2));
        let (ecg, has_pulse) = match (rhythm, is_positive(&KnownQuantity::HEART_RATE)) {
            // Ignore the sample's averaged values, which lag: the device checked the pulse wave before reporting
            // asystole.
            (Some(Ok(Rhythm::ASYSTOLE)), _) => (Some(Ecg::NoBeat), false),
            (Some(Ok(Rhythm::VENTRICULAR_FIBRILLATION)), _) => (Some(Ecg::Fibrillation), false),
            (_, Some(Ok(true))) => (Some(Ecg::Beats), true),
            (_, rate) => (
                rate.map(|rate| match rate {
                    Err(Reason::NO_BEAT) if rhythm != Some(Ok(Rhythm::PAUSE)) => Ecg::NoBeat,
                    _ if matches!(rhythm, Some(Ok(_))) => Ecg::Settling,
                    Err(Reason::SETTLING) => Ecg::Settling,
                    _ => Ecg::Unusable,
                }),
                [oximeter, is_positive(&KnownQuantity::PULSE_RATE)].contains(&Some(Ok(true))),
            ),
        };
        Self { ecg, rhythm, oximeter, has_pulse }
    }

    pub(crate) fn confirms_asystole(self) -> bool {
        self.rhythm == Some(Ok(Rhythm::ASYSTOLE))
    }

    fn is_unconfirmed(self) -> bool {
        self.rhythm == Some(Err(Reason::LOW_PERFUSION))
    }

    /// Fibrillation under noise can read as brief VT, so that rate alone confirms no heartbeat.
    fn confirms_heartbeat(self) -> bool {
        self.has_pulse
            && (self.rhythm != Some(Ok(Rhythm::VENTRICULAR_TACHYCARDIA)) || self.oximeter == Some(Ok(true)))
    }

    /// Whether the sample shows asystole, "no pulse" and an unconfirmed heartbeat; `None` where it is inconclusive.
    pub(crate) fn arrests(self) -> [Option<bool>; 3] {
        let [asystole, no_pulse] = match (self.ecg, self.oximeter) {
            _ if self.has_pulse => [Some(false); 2],
            (Some(Ecg::NoBeat), _) => [Some(true), None],
            (Some(Ecg::Settling), Some(Err(Reason::LOW_PERFUSION))) if self.rhythm.is_some() => {
                [Some(false), Some(true)]
            }
            (Some(Ecg::Settling | Ecg::Fibrillation), _) => [Some(false), None],
            (_, Some(Err(Reason::LOW_PERFUSION))) => [None, Some(true)],
            _ => [None; 2],
        };
        [asystole, no_pulse, if self.has_pulse { Some(false) } else { self.is_unconfirmed().then_some(true) }]
    }
}

/// A period without beats.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asystole {
    noticed: Moment,
    /// The estimated time of the last beat. Late samples can correct it.
    since: Option<Moment>,
    /// When beats were first seen again.
    recovering: Option<Monotonic>,
    /// Whether rhythm analysis reported the asystole. If so, a heart rate alone does not end it.
    is_confirmed: bool,
}

impl Asystole {
    pub(crate) const fn noticed(noticed: Moment) -> Self {
        Self { noticed, since: None, recovering: None, is_confirmed: false }
    }

    fn duration(&self, now: Monotonic) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed(now)).max(self.noticed.elapsed(now))
    }

    /// Updates the estimated onset of asystole from a report taken `age` ago. A backlog arrives oldest first.
    fn date(&mut self, report: Report, age: Duration, now: Now) {
        let lead = if report.confirms_asystole() { ASYSTOLE_AFTER } else { NO_BEAT_AFTER };
        let earlier = self.since.filter(|since| since.elapsed(now.mono) >= age + lead);
        self.since = (!matches!(report.ecg, Some(Ecg::Beats | Ecg::Fibrillation)))
            .then(|| earlier.unwrap_or_else(|| Moment::ago(now, age + lead)));
    }
}

impl SignEvaluator {
    /// The current reports that were taken at about the time of the newest ECG, or later. Other devices cannot contradict
    /// confirmed asystole: they may count P waves, or send averages that lag behind.
    fn reports(&self, now: Monotonic) -> impl Iterator<Item = (DeviceId, Report)> {
        let current = self.devices.iter().filter_map(move |(id, worn)| {
            worn.report.filter(|(at, _)| At::from(now).since(*at) <= worn.limit).map(|report| (*id, report))
        });
        let newest = current.clone().filter_map(|(_, (at, report))| report.ecg.map(|_| at)).max();
        let newest = newest.unwrap_or_else(|| now.into());
        let reports = current
            .filter(move |(_, (at, _))| newest.since(*at) <= SIMULTANEOUS)
            .map(|(id, (_, report))| (id, report));
        let is_confirmed = reports.clone().any(|(_, report)| report.confirms_asystole());
        let was_confirmed = self.asystole.is_some_and(|asystole| asystole.is_confirmed);
        reports.filter(move |(_, report)| {
            let is_plain_rate = report.rhythm.is_none() && report.oximeter != Some(Ok(true));
            !(report.has_pulse && (is_confirmed || was_confirmed && is_plain_rate))
        })
    }

    fn shows(&self, ecg: Ecg, now: Monotonic) -> bool {
        self.reports(now).any(|(_, report)| report.ecg == Some(ecg))
    }

    fn has_pulse(&self, now: Monotonic) -> bool {
        self.reports(now).any(|(_, report)| report.has_pulse)
    }

    /// The finding for an unconfirmed heartbeat. Only a heartbeat ends its `open` alarm; an electrode that comes off does not.
    #[must_use]
    pub fn unconfirmed_heartbeat(&self, open: Option<&Alarm>, now: Monotonic) -> Option<Finding> {
        let is_reported = self.devices.values().any(|worn| {
            worn.report
                .is_some_and(|(at, report)| report.is_unconfirmed() && At::from(now).since(at) <= worn.limit)
        });
        let is_present = (is_reported || open.is_some_and(Alarm::is_ongoing))
            && !self.reports(now).any(|(_, report)| report.confirms_heartbeat());
        let is_long = open.is_some_and(|alarm| alarm.began.elapsed(now) >= UNCONFIRMED_HIGH);
        let priority = if is_long { Priority::High } else { Priority::Medium };
        is_present.then_some(Finding { since: Some(UNCONFIRMED_AFTER), ..Finding::of(priority) })
    }

    /// Treats a restored asystole as confirmed, so that a plain heart rate does not end it.
    pub fn confirm_asystole(&mut self) {
        self.asystole.iter_mut().for_each(|asystole| asystole.is_confirmed = true);
    }

    /// For how long the heart has not been beating.
    #[must_use]
    pub fn asystole(&self, now: Monotonic) -> Option<Duration> {
        self.asystole.map(|asystole| asystole.duration(now))
    }

    /// Whether the heart is beating again after asystole, but not yet for long enough to end the alarm.
    #[must_use]
    pub fn is_recovering(&self, now: Monotonic) -> bool {
        self.asystole.is_some_and(|asystole| asystole.recovering.is_some()) && self.has_pulse(now)
    }

    /// Whether asystole or fibrillation explains why values are missing.
    #[must_use]
    pub fn is_in_arrest(&self, now: Monotonic) -> bool {
        self.asystole.is_some() || self.shows(Ecg::Fibrillation, now)
    }

    /// The device that finds neither beat nor pulse while another one finds a pulse.
    #[must_use]
    pub fn contradicted_device(&self, now: Monotonic) -> Option<DeviceId> {
        let (device, _) =
            self.reports(now).find(|(_, report)| report.ecg == Some(Ecg::NoBeat) && !report.has_pulse)?;
        self.has_pulse(now).then_some(device)
    }
}

impl Alarms {
    /// Starts or ends a period of asystole, or corrects its onset. Chest compressions produce a pulse, so a pulse alone
    /// cannot end it while an ECG shows no beat.
    pub(crate) fn follow_asystole(
        &mut self,
        patient: &PatientId,
        watch: &mut SignEvaluator,
        report: Report,
        age: Duration,
        now: Now,
    ) {
        if watch.asystole.is_none() && report.ecg != Some(Ecg::NoBeat) {
            return;
        }
        let has_no_beat = watch.shows(Ecg::NoBeat, now.mono);
        let (beats, has_pulse) = (watch.shows(Ecg::Beats, now.mono), watch.has_pulse(now.mono));
        let is_new = watch.asystole.is_none();
        if is_new && (has_pulse || !has_no_beat) {
            return;
        }
        let asystole = watch.asystole.get_or_insert_with(|| Asystole::noticed(Moment::of(now)));
        asystole.is_confirmed |= report.confirms_asystole();
        if is_new
            || report.confirms_asystole()
            || report.ecg.is_some() && age > asystole.noticed.elapsed(now.mono)
        {
            asystole.date(report, age, now);
        }
        let is_alarm =
            self.get(Some(patient), Condition::NoHeartbeat).is_some_and(|alarm| alarm.gone.is_none());
        asystole.recovering =
            (beats || has_pulse && !has_no_beat).then(|| asystole.recovering.unwrap_or(now.mono));
        let was_pause = !has_no_beat && matches!(report.ecg, Some(Ecg::Settling | Ecg::Fibrillation));
        if asystole
            .recovering
            .map_or(!is_alarm && was_pause, |since| !is_alarm || now.mono.since(since) >= RECOVERY)
        {
            watch.asystole = None;
            self.find(Some(patient), Condition::NoHeartbeat, None, now);
        }
        self.check_asystole(patient, watch, now);
    }

    pub(crate) fn check_asystole(&mut self, patient: &PatientId, watch: &SignEvaluator, now: Now) {
        let ongoing = watch.asystole.filter(|asystole| asystole.recovering.is_none());
        let since = ongoing.map(|asystole| asystole.duration(now.mono));
        if since >= Some(ASYSTOLE_AFTER) {
            self.find(
                Some(patient),
                Condition::NoHeartbeat,
                Some(Finding { since, ..Finding::of(Priority::High) }),
                now,
            );
        }
    }

    /// Checks for an oximeter without a pulse while no ECG is usable. Without a current oximeter the alarm stays as it is.
    pub(crate) fn check_pulse(&mut self, patient: &PatientId, watch: &SignEvaluator, now: Now) {
        let oximeters = watch.devices.iter().filter_map(|(id, worn)| {
            let (_, reading) = worn.oximeter.filter(|(at, _)| At::from(now.mono).since(*at) <= worn.limit)?;
            Some((reading.is_ok(), reading == Err(Reason::LOW_PERFUSION), *id))
        });
        let Some((_, finds_none, device)) = oximeters.max() else { return };
        let has_ecg =
            || [Ecg::Beats, Ecg::NoBeat, Ecg::Fibrillation].into_iter().any(|ecg| watch.shows(ecg, now.mono));
        let found = (finds_none && !has_ecg()).then(|| {
            let is_secondary = watch.has_pulse(now.mono) || watch.asystole.is_some();
            Finding {
                device: Some(device),
                ..Finding::of(if is_secondary { Priority::Medium } else { Priority::High })
            }
        });
        self.find(Some(patient), Condition::NoPulse, found, now);
    }

    /// Drops the readings of a device that the patient no longer wears. Asystole continues only if another device shows
    /// it.
    pub fn remove_device(
        &mut self,
        patient: &PatientId,
        watch: &mut SignEvaluator,
        device: DeviceId,
        now: Now,
    ) {
        watch.forget(device);
        if !watch.shows(Ecg::NoBeat, now.mono) && watch.asystole.take().is_some() {
            self.find(Some(patient), Condition::NoHeartbeat, None, now);
        }
    }
}
