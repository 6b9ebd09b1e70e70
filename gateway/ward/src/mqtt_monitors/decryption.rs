//! Decrypts and validates MQTT monitor messages. The cheapest checks run first, and none reads the disk.

use std::time::Duration;

use gateway_model::settings::{CLOCK_TOLERANCE, Profile};
use gateway_store::hospital::{HospitalDevice, KeyNumber};
use hospital::{
    Bed, Envelope, Refusal, Vitals,
    envelope::{Content, Sealed},
    replay::{Mark, Window},
};
use protocol::time::UnixMillis;

use super::{Message, MqttMonitors, keys::MAX_GRACE};

/// A validated reading from a known MQTT monitor.
#[derive(Debug)]
pub(super) struct ValidatedReading {
    pub(super) bed: Bed,
    pub(super) vitals: Vitals,
    /// The key number and replay marker, or `None` for an unencrypted message.
    pub(super) mark: Option<(KeyNumber, Mark)>,
    pub(super) sent: Option<UnixMillis>,
    pub(super) arrived: UnixMillis,
    pub(super) is_repeat: bool,
}

impl ValidatedReading {
    /// The timestamp inside the reading, unless it is further in the future than the clock tolerance allows.
    pub(super) fn dated(&self) -> Option<UnixMillis> {
        self.vitals.time.filter(|time| time.since(self.arrived) <= CLOCK_TOLERANCE)
    }

    /// The best estimate of when the reading was measured.
    pub(super) fn taken(&self) -> UnixMillis {
        self.dated().or(self.sent).map_or(self.arrived, |time| time.min(self.arrived))
    }

    /// Estimates when the reading was measured, correcting for a fast device clock. The offset comes from a later
    /// reading that was just `previewed`.
    pub(super) fn corrected_time(&self, previewed: Option<(UnixMillis, UnixMillis)>) -> UnixMillis {
        let is_fast =
            self.dated().is_none() && self.sent.is_none_or(|sent| sent.since(self.arrived) > CLOCK_TOLERANCE);
        match self.vitals.time.zip(previewed) {
            Some((time, (later, came)))
                if is_fast && time < later && self.arrived.since(came) <= CLOCK_TOLERANCE =>
            {
                UnixMillis(came.0.saturating_sub(later.0 - time.0))
            }
            _ => self.taken(),
        }
    }

    /// The reading's age on arrival.
    pub(super) fn age(&self) -> Duration {
        self.arrived.since(self.taken())
    }

    /// The milliseconds from the reading's timestamp to its arrival, which include the error of the device's clock.
    pub(super) fn transit_ms(&self) -> Option<i64> {
        self.arrived.0.checked_signed_diff(self.vitals.time.or(self.sent)?.0)
    }

    /// Whether the reading is encrypted and timestamped, and so cannot have been forged or replayed in transit.
    pub(super) const fn is_protected(&self) -> bool {
        self.mark.is_some() && self.vitals.time.is_some()
    }
}

impl MqttMonitors {
    /// Parses a message's envelope, provided that the topic's device has an active key.
    pub(super) fn parse_envelope(&self, message: &Message<'_>, bed: &Bed) -> Result<Envelope, Refusal> {
        let device = &self.devices.get(&bed.device).ok_or(Refusal::UnknownDevice)?.stored;
        if device.revoked.is_some() {
            return Err(Refusal::Revoked);
        }
        if device.hospital.as_ref().is_some_and(|hospital| *hospital != bed.hospital) {
            return Err(Refusal::Mismatch);
        }
        Envelope::read(message.payload, bed)
    }

    pub(super) fn open(
        &self,
        &Message { arrived, is_repeat, .. }: &Message<'_>,
        bed: &Bed,
        Envelope { content, sent }: Envelope,
        profile: Option<Profile>,
    ) -> Result<ValidatedReading, Refusal> {
        let device = self.devices.get(&bed.device).ok_or(Refusal::UnknownDevice)?;
        let (vitals, mark) = match content {
            Content::Plain(vitals) if profile == Some(Profile::Development) => (vitals, None),
            Content::Plain(_) => return Err(Refusal::Plain),
            Content::Sealed(sealed) => {
                let has_new_key = self.windows.get(&device.stored.key.0).is_some_and(Window::is_used);
                let is_production = profile == Some(Profile::Production);
                let (key, vitals) =
                    unseal(&device.stored, has_new_key, &sealed, bed, arrived, is_production)?;
                let mark = (vitals.time.unwrap_or(arrived), sealed.nonce);
                (vitals, Some((key, mark)))
            }
        };
        let opened = ValidatedReading { bed: bed.clone(), vitals, mark, sent, arrived, is_repeat };
        self.refuse_replay(&opened)?;
        Ok(opened)
    }

    pub(super) fn refuse_replay(&self, opened: &ValidatedReading) -> Result<(), Refusal> {
        let is_new = |(key, mark)| self.windows.get(&key).is_none_or(|window| window.is_new(&mark));
        if opened.mark.is_none_or(is_new) { Ok(()) } else { Err(Refusal::Replay) }
    }
}

fn unseal(
    device: &HospitalDevice,
    has_new_key: bool,
    sealed: &Sealed,
    bed: &Bed,
    now: UnixMillis,
    is_production: bool,
) -> Result<(KeyNumber, Vitals), Refusal> {
    let mut tried = [&device.key].into_iter().chain(&device.old).map(|key| (key, sealed.open(&key.1, bed)));
    let ((number, key), vitals) =
        tried.find(|(_, opened)| *opened != Err(Refusal::AuthFailed)).ok_or(Refusal::AuthFailed)?;
    let vitals = vitals?;
    // Accept an old-key message that was created within the grace period but delayed at the broker, unless the device
    // has already used its new key.
    let has_waited =
        |end| vitals.time.is_some_and(|time| time < end) && now.since(end) < MAX_GRACE && !has_new_key;
    let is_valid =
        *number == device.key.0 || device.grace_until.is_some_and(|end| now < end || has_waited(end));
    match vitals {
        _ if !is_valid => Err(Refusal::ExpiredKey),
        _ if is_production && key.is_sample() => Err(Refusal::SampleKey),
        Vitals { time: None, .. } if is_production => Err(Refusal::NoTime),
        vitals => Ok((*number, vitals)),
    }
}
