//! Numbers, timestamps and stores samples, and buffers the waveforms that the gateway requested.

use alloc::vec::Vec;
use core::time::Duration;

use protocol::{
    cadence::Settings,
    error::Fault,
    id::Seq,
    rhythm::Rhythm,
    time::Monotonic,
    vitals::{KnownQuantity, MAX_QUANTITIES, Quantity, Sample, SampleTime, UnverifiedBatch},
    waveform::Signal,
};
use rand_core::CryptoRng;
use thiserror::Error;

use super::{
    Device, Event,
    expedited::Expedited,
    urgency::{FOLLOW_UP, has_finding},
};
use crate::{
    flash::Flash,
    proximity::Proximity,
    uplink::{Gap, StoreError},
};

/// The reason why a sample was not stored.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The device is not paired, so the sample cannot be attributed to a patient.
    #[error("this wearable is not paired yet, so it stores no samples: hold the button for 2 s to pair it")]
    NotBound,
    /// The sample violates the protocol, so a gateway would reject it.
    #[error("the sample breaks a rule of the protocol: {0}. Correct the board's list of quantities")]
    Unfit(Fault),
    /// The sample store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Numbers a sample and writes it to flash, with wall-clock time if the clock is synchronised. Returns the range of
    /// older samples dropped to make room, if any.
    ///
    /// # Errors
    /// [`RecordError`] if the sample was not stored.
    pub fn record(
        &mut self,
        mut quantities: Vec<Quantity>,
        simulated: bool,
        now: Monotonic,
    ) -> Result<Option<Gap>, RecordError> {
        if self.configuration.bound.is_none() {
            return Err(RecordError::NotBound);
        }
        if self.calls {
            quantities.truncate(MAX_QUANTITIES - 1);
            quantities.push(KnownQuantity::CALL_FOR_HELP.measured(1, 0));
        }
        let sample = Sample {
            seq: self.next_seq(),
            boot: self.boot,
            taken: self.sample_time(now),
            simulated,
            quantities,
        };
        let mut sample = validate_sample(sample).map_err(RecordError::Unfit)?;
        let before = self.uplink.taken();
        let gap = match self.uplink.take(&mut self.flash, &sample) {
            // The sample was stored; only freeing space for the next one failed.
            Err(error) if self.uplink.taken() > before => {
                self.recover(error);
                None
            }
            Err(error @ (StoreError::Damaged | StoreError::WornOut)) => {
                self.reopen_uplink(error)?;
                sample.seq = self.next_seq();
                self.uplink.take(&mut self.flash, &sample)?
            }
            taken => taken?,
        };
        self.sampled = Some(now);
        self.calls = false;
        if let Some(gap) = gap {
            self.events.emit(Event::Lost(gap));
        }
        let change = self.rhythms.record(&sample.quantities, now);
        if change.is_some() || self.rhythms.is_unusable() || has_finding(&sample.quantities) {
            self.urgent_until = now + FOLLOW_UP;
        }
        let is_call = |quantity: &Quantity| quantity.code == KnownQuantity::CALL_FOR_HELP.code;
        let has_call = sample.quantities.iter().any(is_call);
        let [call, lethal] = &mut self.expedited;
        if has_call {
            *call = Some(Expedited::of(&sample, None));
        }
        if change >= Some(Rhythm::PULSELESS) {
            *lethal = Some(Expedited::of(&sample, change));
        }
        if now < self.urgent_until || has_call {
            self.upload = None;
        }
        self.transmit_with(Some(&sample), now);
        self.save_strip(sample, change.unwrap_or(Rhythm::NO_FINDING), now);
        Ok(gap)
    }

    /// Returns the next sequence number, reserving a new block of numbers when needed. A failed reservation is retried
    /// only every 64 samples to limit flash wear; the sample store still tracks the number meanwhile.
    fn next_seq(&mut self) -> Seq {
        const RESERVE_RETRY_SAMPLES: u64 = 64;
        let seq = self.uplink.next_seq();
        let reserved = self.configuration.reserved.unwrap_or(Seq(0));
        if seq
            .0
            .checked_sub(reserved.0 + 1)
            .is_some_and(|beyond| beyond.is_multiple_of(RESERVE_RETRY_SAMPLES))
        {
            self.try_commit();
        }
        seq
    }

    pub(super) fn sample_time(&self, now: Monotonic) -> SampleTime {
        self.clock.sample_time(self.clock.since_boot_ms(now))
    }

    /// Adds waveform samples, the last of which was taken at `now`. They are discarded unless the gateway requested the
    /// signal.
    pub fn waveform(&mut self, signal: Signal, samples: &[i32], simulated: bool, now: Monotonic) {
        let since_boot_ms = self.clock.since_boot_ms(now);
        self.waveforms.take(signal, samples, simulated, since_boot_ms, now);
        self.transmit(now);
    }

    /// Returns whether the gateway is requesting this signal. Checking is optional before calling [`Self::waveform`].
    #[must_use]
    pub fn is_wanted(&self, signal: Signal) -> bool {
        self.waveforms.wanted(signal)
    }

    /// Returns whether a call for help is pending. If so, record a sample immediately to send it.
    #[must_use]
    pub const fn is_calling(&self) -> bool {
        self.calls
    }

    /// Whether to [record](Self::record) these quantities even if no sample is due. That is the case during an abnormal
    /// value and for 90 s afterwards, when the rhythm has changed or cannot be analysed, and on a call for help. Call
    /// this with every measurement, so that a long sample interval cannot hide an emergency.
    #[must_use]
    pub fn is_urgent(&self, quantities: &[Quantity], now: Monotonic) -> bool {
        self.calls
            || now < self.urgent_until
            || has_finding(quantities)
            || self.rhythms.needs_report(quantities)
    }

    /// When the next sample is due: at once if the wearer calls for help, and every second after an abnormal finding.
    #[must_use]
    pub fn sample_due(&self, now: Monotonic) -> Monotonic {
        let settings = if now < self.urgent_until { Settings::LIVE } else { self.settings() };
        let interval = Duration::from_millis(settings.cadence().sample_ms.into());
        self.sampled.filter(|_| !self.calls).map_or(now, |sampled| sampled + interval)
    }
}

/// Validates a sample before it is stored, because an invalid one would be resent and rejected forever.
fn validate_sample(sample: Sample) -> Result<Sample, Fault> {
    UnverifiedBatch::of(sample).verify()?.samples.pop().ok_or(Fault::LocalTooLong)
}
