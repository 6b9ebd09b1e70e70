//! The intervals that a wearable is sent. Firmware reports values beyond the default limits at once, but does not know
//! a patient's own limits or observations. Where those matter, the wearable is kept live and its stored settings wait.

use alarms::{Limits, Profile, Range, Sign};
use gateway_model::news2::{Scale, Signs};
use gateway_store::StoreError;
use protocol::{
    cadence::Settings,
    id::{DeviceId, PatientId},
    message::Instruction,
    time::UnixMillis,
};

use crate::{State, Ward, device::Device};

/// Firmware sends at once from 4 NEWS2 points of its own. With this many from observations, a lower device score
/// reaches the alarm threshold of 5.
const HIDDEN_POINTS: u8 = 2;

/// A shorter delay is within that of the alarms themselves.
const NOTABLE_DELAY_MS: u64 = 5_000;

/// Whether a value can be beyond these limits while it is within the defaults of every profile.
fn is_narrower_than_default(limits: &Limits) -> bool {
    let is_narrower = |(sign, own): (&Sign, &Range)| {
        let defaults = [Profile::Standard, Profile::Minute].map(|profile| {
            Limits { profile, ..Limits::default() }.rule(*sign).map(|rule| rule.range).unwrap_or_default()
        });
        own.low.is_some_and(|own| defaults.iter().filter_map(|range| range.low).all(|low| own > low))
            || own
                .high
                .filter(|high| *sign != Sign::SpO2 || high.to_f64() < 100.0)
                .is_some_and(|own| defaults.iter().filter_map(|range| range.high).all(|high| own < high))
    };
    limits.own.iter().any(is_narrower)
}

impl State {
    /// Whether this patient's limits, NEWS2 or alarms require live data from the wearable.
    pub(crate) fn needs_live(&self, patient: &PatientId, device: DeviceId) -> bool {
        let observed = self
            .charts
            .get(patient)
            .map(|chart| chart.score_at(Signs::default(), Scale::One, UnixMillis(u64::MAX)).points);
        let is_unwell = || {
            self.watching
                .alarms
                .of(patient)
                .any(|alarm| alarm.condition.is_physiological() && alarm.is_called() && alarm.is_ongoing())
        };
        (observed >= Some(HIDDEN_POINTS)
            || self.devices.get(&device).is_some_and(Device::may_delay_alarms) && is_unwell()
            || self.people.get(patient).is_some_and(|person| is_narrower_than_default(&person.limits)))
            && !self.only_sends(device)
    }

    /// The longest time for which one of a patient's wearables may hold an abnormal value, in milliseconds.
    pub(crate) fn alarm_delay_ms(&self, patient: &PatientId) -> Option<u64> {
        let worn = self.worn_by(patient).iter().filter(|worn| !self.only_sends(worn.device));
        let devices =
            worn.filter_map(|worn| self.devices.get(&worn.device)).filter(|device| device.may_delay_alarms());
        let delay = devices
            .filter(|device| device.firmware().is_some())
            .map(|device| device.cadence().age_by_design())
            .max()?;
        delay.as_millis().try_into().ok().filter(|ms| *ms > NOTABLE_DELAY_MS)
    }

    fn worn_devices(&self) -> impl Iterator<Item = (&PatientId, DeviceId)> {
        self.watching
            .worn
            .iter()
            .flat_map(|(patient, worn)| worn.iter().map(move |worn| (patient, worn.device)))
    }
}

impl Ward {
    /// The settings that the caller must send to a wearable now, given the stored ones.
    pub(crate) fn effective_settings(&self, device: DeviceId, stored: Option<Settings>) -> Option<Settings> {
        let mut state = self.state();
        let kept_live =
            state.worn_devices().any(|(patient, id)| id == device && state.needs_live(patient, id));
        if let Some(device) = state.devices.get_mut(&device) {
            device.kept_live = kept_live;
        }
        if kept_live { Some(Settings::LIVE) } else { stored }
    }

    /// Sends a wearable its effective settings, if it is connected.
    pub(crate) async fn send_settings(&self, device: DeviceId) -> Result<(), StoreError> {
        let _in_order = self.setting.lock().await;
        let stored = self.store.read(move |view| view.settings(device)).await?;
        let settings = self.effective_settings(device, stored).unwrap_or(Settings::LIVE);
        self.instruct(device, Instruction::Settings(settings));
        Ok(())
    }

    /// Updates the wearables whose patient, or whose patient's limits, changed.
    pub(crate) async fn follow_limits(&self) {
        let changed: Vec<DeviceId> = {
            let state = self.state();
            let changed = state.worn_devices().filter(|(patient, id)| {
                state.devices.get(id).is_some_and(|device| device.kept_live != state.needs_live(patient, *id))
            });
            changed.map(|(_, id)| id).collect()
        };
        for device in changed {
            if let Err(error) = self.send_settings(device).await {
                tracing::warn!(%error, "a wearable's intervals could not be updated; retrying");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_firmware_could_miss_are_narrower() {
        for (sign, range, expected) in [
            (Sign::HeartRate, "100..180", true),
            (Sign::HeartRate, "50..119", true),
            (Sign::HeartRate, "50..120", false),
            (Sign::HeartRate, "off", false),
            (Sign::SpO2, "88..92", true),
            (Sign::SpO2, "88..100", false),
            (Sign::SpO2, "85..", false),
            (Sign::Systolic, "90..160", false),
            (Sign::Systolic, "120..160", true),
        ] {
            let limits = Limits { own: [(sign, range.parse().unwrap())].into(), ..Limits::default() };
            assert_eq!(is_narrower_than_default(&limits), expected, "{sign:?} {range}");
        }
    }
}
