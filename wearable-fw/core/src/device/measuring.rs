//! What is measured: samples get their number and their time and are written down; signals are kept while somebody asks.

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
    urgency::{FOLLOW_UP, has_finding},
};
use crate::{
    flash::Flash,
    proximity::Proximity,
    uplink::{Gap, StoreError},
};

/// A sample that is not kept.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// What is measured before a device belongs to anybody is nobody's.
    #[error(
        "this wearable belongs to no gateway yet, so it keeps no samples: hold the button for 2 s to pair it"
    )]
    NotBound,
    /// No gateway would take it.
    #[error("the sample breaks a rule of the protocol: {0}. Correct the board's list of quantities")]
    Unfit(Fault),
    /// The flash.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Numbers a sample, dates it by the time learnt from the gateway or not at all, and keeps it: it is on flash when this
    /// returns. Tells what was given up for it.
    ///
    /// # Errors
    /// [`RecordError`]; the sample is then not kept.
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
        let mut sample = fit(sample).map_err(RecordError::Unfit)?;
        let before = self.uplink.taken();
        let gap = match self.uplink.take(&mut self.flash, &sample) {
            // It is on flash; what failed is to make room for the next one.
            Err(error) if self.uplink.taken() > before => {
                self.recover(error);
                None
            }
            Err(error @ (StoreError::Damaged | StoreError::WornOut)) => {
                self.reopen(error)?;
                sample.seq = self.next_seq();
                self.uplink.take(&mut self.flash, &sample)?
            }
            taken => taken?,
        };
        self.sampled = Some(now);
        self.calls = false;
        if let Some(gap) = gap {
            self.events.tell(Event::Lost(gap));
        }
        let change = self.rhythms.record(&sample.quantities, now);
        if change.is_some() || self.rhythms.is_unusable() || has_finding(&sample.quantities) {
            self.urgent_until = now + FOLLOW_UP;
        }
        let is_call = |quantity: &Quantity| quantity.code == KnownQuantity::CALL_FOR_HELP.code;
        if now < self.urgent_until || sample.quantities.iter().any(is_call) {
            self.upload = None;
        }
        self.transmit_with(Some(&sample), now);
        self.save_strip(sample, change.unwrap_or(Rhythm::NO_FINDING), now);
        Ok(gap)
    }

    /// The number of the next sample. Should reserving it fail, the store itself still remembers it, and it is tried again
    /// some samples later: a flash that fails is not erased each second.
    fn next_seq(&mut self) -> Seq {
        const PATIENCE: u64 = 64;
        let seq = self.uplink.next_seq();
        let reserved = self.configuration.reserved.unwrap_or(Seq(0));
        if seq.0.checked_sub(reserved.0 + 1).is_some_and(|beyond| beyond.is_multiple_of(PATIENCE)) {
            self.try_commit();
        }
        seq
    }

    pub(super) fn sample_time(&self, now: Monotonic) -> SampleTime {
        self.clock.sample_time(self.clock.since_boot_ms(now))
    }

    /// Samples of a signal just taken, the last of them now. Kept only while the gateway asks for them.
    pub fn waveform(&mut self, signal: Signal, samples: &[i32], simulated: bool, now: Monotonic) {
        let since_boot_ms = self.clock.since_boot_ms(now);
        self.waveforms.take(signal, samples, simulated, since_boot_ms, now);
        self.transmit(now);
    }

    /// Whether the gateway asks for this signal now; who does not need to know calls [`Self::waveform`] anyway.
    #[must_use]
    pub fn is_wanted(&self, signal: Signal) -> bool {
        self.waveforms.wanted(signal)
    }

    /// Whether the wearer calls for help, and a sample must be taken at once that says so.
    #[must_use]
    pub const fn is_calling(&self) -> bool {
        self.calls
    }

    /// Whether to [record](Self::record) these quantities even if no sample is due: one is abnormal, one was in the last
    /// 90 s, the rhythm has changed or cannot be analysed, or the wearer calls for help.
    /// Call it with every measurement, so that a long sample interval hides nothing.
    #[must_use]
    pub fn is_urgent(&self, quantities: &[Quantity], now: Monotonic) -> bool {
        self.calls || now < self.urgent_until || has_finding(quantities) || self.rhythms.is_news(quantities)
    }

    /// When the next sample is due: at once if the wearer calls for help, and every second after an abnormal finding.
    #[must_use]
    pub fn sample_due(&self, now: Monotonic) -> Monotonic {
        let settings = if now < self.urgent_until { Settings::LIVE } else { self.settings() };
        let interval = Duration::from_millis(settings.cadence().sample_ms.into());
        self.sampled.filter(|_| !self.calls).map_or(now, |sampled| sampled + interval)
    }
}

/// A sample that a gateway would refuse would be sent and refused for ever: it is refused before it is stored.
fn fit(sample: Sample) -> Result<Sample, Fault> {
    UnverifiedBatch::of(sample).verify()?.samples.pop().ok_or(Fault::LocalTooLong)
}
