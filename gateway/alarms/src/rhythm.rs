//! Alarms from a device's rhythm analysis. The device has confirmed each finding, so the first report raises the alarm.

use std::time::Duration;

use protocol::{
    id::{DeviceId, PatientId},
    reading::Reason,
    rhythm::Rhythm,
    time::{Monotonic, Now},
    vitals::{KnownQuantity, Sample},
};
use strum::IntoEnumIterator;

use super::{
    Alarms, Condition, Finding, Level, Priority, Range, Side, Sign, SignEvaluator,
    course::{MeasurementTracks, Timing},
    limits::LimitZone,
    track::{At, Delays, Reading},
    watch::Evaluated,
};

/// The part of a device's age limit that allows for a slow link.
const LINK_SLACK: Duration = Duration::from_secs(10);
/// Brief VT that keeps returning for this long, without a recovery in between, is high priority: it may be fibrillation
/// under noise.
const INCESSANT: Duration = Duration::from_secs(60);
/// After an unreadable ECG, fibrillation can read as brief VT for this long, until the device confirms it again.
const RECONFIRMATION: Duration = Duration::from_secs(10);

/// A rhythm that raises an alarm. Asystole is [`Condition::NoHeartbeat`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter)]
#[non_exhaustive]
pub enum Arrhythmia {
    /// Ventricular fibrillation or flutter.
    #[default]
    VentricularFibrillation,
    /// Ventricular tachycardia, sustained or not.
    VentricularTachycardia,
    /// The pulse has vanished while the ECG continues.
    PulseLost,
    /// A run of beats at least 10 /min below the patient's limit.
    Bradycardia,
    /// A run of beats at least 20 /min above the patient's limit.
    Tachycardia,
    /// No beat for 4 to 7 s.
    Pause,
    /// Atrial fibrillation.
    AtrialFibrillation,
}

impl Arrhythmia {
    /// The arrhythmia's JSON name and display label.
    pub(crate) const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::VentricularFibrillation => ("ventricular_fibrillation", "VENTRICULAR FIBRILLATION"),
            Self::VentricularTachycardia => ("ventricular_tachycardia", "ventricular tachycardia"),
            Self::PulseLost => ("pulse_lost", "pulse lost"),
            Self::Bradycardia => ("extreme_bradycardia", "extreme bradycardia"),
            Self::Tachycardia => ("extreme_tachycardia", "extreme tachycardia"),
            Self::Pause => ("pause", "pause in the heartbeat"),
            Self::AtrialFibrillation => ("atrial_fibrillation", "atrial fibrillation"),
        }
    }

    /// Whether a higher rate is worse.
    pub(crate) const fn is_fast(self) -> bool {
        matches!(self, Self::VentricularTachycardia | Self::Tachycardia)
    }

    /// The arrhythmia that a finding reports, and whether the finding makes it urgent.
    const fn of(rhythm: Rhythm) -> Option<(Self, bool)> {
        Some(match rhythm {
            Rhythm::VENTRICULAR_FIBRILLATION => (Self::VentricularFibrillation, true),
            Rhythm::SUSTAINED_VT => (Self::VentricularTachycardia, true),
            Rhythm::VENTRICULAR_TACHYCARDIA => (Self::VentricularTachycardia, false),
            Rhythm::PULSELESS => (Self::PulseLost, true),
            Rhythm::PULSE_LOST => (Self::PulseLost, false),
            Rhythm::BRADYCARDIA => (Self::Bradycardia, true),
            Rhythm::TACHYCARDIA => (Self::Tachycardia, false),
            Rhythm::PAUSE => (Self::Pause, false),
            Rhythm::ATRIAL_FIBRILLATION => (Self::AtrialFibrillation, false),
            _ => return None,
        })
    }

    /// Whether the arrhythmia raises an alarm at this rate, given the patient's heart-rate limits.
    fn counts(self, rate: Option<Level>, Range { low, high }: Range) -> bool {
        match self {
            Self::Bradycardia => {
                low.is_some_and(|low| rate.is_none_or(|rate| low.below(rate) >= Level::whole(10)))
            }
            Self::Tachycardia => {
                high.is_some_and(|high| rate.is_none_or(|rate| rate.below(high) >= Level::whole(20)))
            }
            _ => true,
        }
    }

    /// Whether `rhythm` can hide this arrhythmia, since a sample carries only its most serious finding.
    fn is_masked_by(self, rhythm: Rhythm) -> bool {
        match self {
            Self::Pause => false,
            // Ventricular flutter lies between VT and VF, so a device may alternate between them.
            Self::VentricularFibrillation if rhythm == Rhythm::SUSTAINED_VT => true,
            _ => {
                rhythm != Rhythm::ASYSTOLE
                    && Rhythm::ALL
                        .iter()
                        .any(|own| *own < rhythm && Self::of(*own).is_some_and(|(kind, _)| kind == self))
            }
        }
    }

    fn reading(self, rhythm: Rhythm, rate: Option<Level>, limits: Range) -> Option<Reading> {
        let Some((_, is_urgent)) =
            Self::of(rhythm).filter(|(found, _)| *found == self && self.counts(rate, limits))
        else {
            // End VF immediately: the device has already applied a delay, and a second one would hide a quick relapse.
            let is_spot = self == Self::VentricularFibrillation;
            return (!self.is_masked_by(rhythm)).then_some(Reading { is_spot, ..Reading::NORMAL });
        };
        let excess = rate.zip(limits.high).map(|(rate, high)| rate.below(high));
        let is_urgent = is_urgent || self == Self::Tachycardia && excess > Some(Level::whole(30));
        let place = if is_urgent { LimitZone::Far(Side::High) } else { LimitZone::Beyond(Side::High) };
        Some(Reading { place, value: rate, ..Reading::NORMAL })
    }

    /// Lowers atrial fibrillation to low priority, so that it is shown but does not call staff.
    fn graded(self, found: Finding) -> Finding {
        if self == Self::AtrialFibrillation { Finding { priority: Priority::Low, ..found } } else { found }
    }
}

/// The rhythm analysis of one device.
#[derive(Debug, Default)]
pub(crate) struct Analysis {
    /// Tracks when the ECG was analysed. An arrhythmia's tracks are copied from it on first detection, so a normal
    /// rhythm needs no others.
    analysed: MeasurementTracks,
    courses: Vec<(Arrhythmia, MeasurementTracks)>,
    /// Whether the electrodes have been attached to the patient at some point.
    was_attached: bool,
    last_unreadable: Option<At>,
}

impl Analysis {
    pub(crate) fn course(&mut self, kind: Arrhythmia) -> Option<&mut MeasurementTracks> {
        if self.courses.iter().all(|(known, _)| *known != kind) {
            self.courses.push((kind, self.analysed.clone()));
        }
        self.courses.iter_mut().find(|(known, _)| *known == kind).map(|(_, course)| course)
    }

    pub(crate) fn add(
        &mut self,
        (device, sample): (DeviceId, &Sample),
        rhythm: Result<Rhythm, Reason>,
        limits: Range,
        timing: Timing,
        evaluated: &mut Evaluated,
    ) {
        self.was_attached |= !matches!(rhythm, Err(Reason::NO_SIGNAL | Reason::SETTLING | Reason::LEAD_OFF));
        self.last_unreadable = rhythm.is_err().then_some(timing.at).or(self.last_unreadable);
        let may_be_fibrillation = rhythm == Ok(Rhythm::VENTRICULAR_TACHYCARDIA)
            && self.last_unreadable.is_some_and(|last| timing.at.distance(last) <= RECONFIRMATION);
        let mut rate = None;
        if let Some((kind, _)) = rhythm.ok().and_then(Arrhythmia::of) {
            self.course(kind);
            let quantity =
                sample.quantities.iter().find(|quantity| quantity.code == KnownQuantity::RHYTHM_RATE.code);
            rate = quantity.and_then(|quantity| Sign::HeartRate.value_of(quantity));
        }
        for (kind, course) in &mut self.courses {
            let was_alarm = course.live.alarm.is_some();
            let is_hidden = may_be_fibrillation && *kind == Arrhythmia::VentricularFibrillation;
            let reading =
                rhythm.ok().filter(|_| !is_hidden).and_then(|rhythm| kind.reading(rhythm, rate, limits));
            if let Some(late) = course.add(reading, timing, Delays::default()) {
                evaluated.late.push((
                    Condition::Rhythm(*kind),
                    kind.graded(late.finding(device)),
                    [late.onset, late.until],
                    None,
                ));
            }
            evaluated.has_rhythm |= was_alarm || course.live.alarm.is_some();
        }
        if !(rhythm.is_ok() && timing.is_current() && self.analysed.add_normal(LimitZone::Within, timing.at))
        {
            self.analysed.add(rhythm.ok().map(|_| Reading::NORMAL), timing, Delays::default());
        }
    }

    /// Drops the findings that raise no alarm under new heart-rate limits.
    pub(crate) fn limit(&mut self, limits: Range) {
        self.courses
            .retain(|(kind, course)| kind.counts(course.live.abnormal.and_then(|(_, rate)| rate), limits));
    }

    /// Drops the last findings if the ECG is no longer analysed.
    pub(crate) fn supersede(&mut self, now: At, limit: Duration) {
        if !self.is_running(now, limit) {
            self.courses.clear();
        }
    }

    fn is_running(&self, now: At, limit: Duration) -> bool {
        let live = &self.analysed.live;
        let has_failed = live.last.map(|(at, _)| at) != live.reported;
        self.analysed.is_measured(now, if has_failed { limit.saturating_sub(LINK_SLACK) } else { limit })
    }
}

impl SignEvaluator {
    /// Whether a device is analysing the ECG.
    #[must_use]
    pub fn is_analysed(&self, now: Monotonic) -> bool {
        self.devices.values().any(|worn| worn.analysis.is_running(now.into(), worn.limit))
    }

    /// Whether current samples show an arrhythmia. Its alarm lasts longer: while it is masked, and until a recovery is confirmed.
    #[must_use]
    pub fn is_present(&self, kind: Arrhythmia, now: Monotonic) -> bool {
        self.devices.values().any(|worn| {
            worn.analysis.courses.iter().any(|(known, course)| {
                *known == kind
                    && course.live.last.is_some_and(|(_, place)| place.beyond().is_some())
                    && course.is_measured(now.into(), worn.limit)
            })
        })
    }

    pub(crate) fn has_electrodes(&self) -> bool {
        self.devices.values().any(|worn| worn.analysis.was_attached)
    }

    /// The finding for an arrhythmia. A stale finding keeps an alarm open until a device analyses the ECG again, but
    /// raises no new one.
    fn arrhythmia(&self, kind: Arrhythmia, is_open: bool, now: Monotonic) -> Option<Finding> {
        let found = self.devices.iter().filter_map(|(device, worn)| {
            let (_, MeasurementTracks { live, .. }) =
                worn.analysis.courses.iter().find(|(known, _)| *known == kind)?;
            let ((_, priority), (at, value)) = live.alarm.zip(live.abnormal)?;
            let counts = if worn.analysis.is_running(now.into(), worn.limit) {
                is_open || live.reported == Some(at)
            } else {
                is_open && (live.awaits_device(now.into()) || !self.is_analysed(now))
            };
            counts.then(|| kind.graded(Finding { value, device: Some(*device), ..Finding::of(priority) }))
        });
        found.max_by_key(|found| found.priority)
    }
}

impl Alarms {
    /// Updates a patient's rhythm alarms.
    pub fn update_rhythms(&mut self, patient: &PatientId, watch: &SignEvaluator, now: Now) {
        for kind in Arrhythmia::iter() {
            let open = self.get(Some(patient), Condition::Rhythm(kind)).filter(|alarm| alarm.is_ongoing());
            let is_incessant = kind == Arrhythmia::VentricularTachycardia
                && open.is_some_and(|alarm| {
                    alarm.absent.is_none()
                        && alarm.returned.unwrap_or(alarm.began).elapsed(now.mono)
                            >= INCESSANT + self.sample_age
                })
                && watch.is_present(kind, now.mono);
            let found = watch.arrhythmia(kind, open.is_some(), now.mono).map(|found| {
                let priority = if is_incessant { Priority::High } else { found.priority };
                Finding { priority, since: self.upload_delay(), ..found }
            });
            self.find(Some(patient), Condition::Rhythm(kind), found, now);
        }
    }
}
