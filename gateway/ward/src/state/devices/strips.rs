//! Fetches the ECG strips that a device has stored, one at a time. A request confirms the previous strip, which the device
//! then deletes, so it is sent only once that strip is on disk.

use std::{mem, time::Duration};

use protocol::{
    error::Fault, opcode::Opcode, rhythm::Rhythm, time::Monotonic, vitals::Sample, waveform::Waveform,
};

/// Delay before storing an ECG strip, so that the alarms that it belongs to are raised first.
const HOLD: Duration = Duration::from_secs(3);
const MOST_BATCHES: usize = 64;

/// The state of the ECG strip transfer in a device's session.
#[derive(Debug, Default)]
pub(crate) enum Transfer {
    /// No sample has shown that the device analyses rhythms.
    #[default]
    Unsupported,
    /// The next request is due, once the previous strip is stored.
    Due,
    Receiving(Vec<Waveform>),
    Received(Vec<Waveform>, Monotonic),
}

impl Transfer {
    pub(crate) fn detect_support(&mut self, sample: &Sample) {
        if matches!(self, Self::Unsupported) && Rhythm::of(&sample.quantities).is_some() {
            *self = Self::Due;
        }
    }

    /// Handles a batch of an ECG strip. An empty batch ends the strip, or means that the device has none stored.
    pub(crate) fn receive(&mut self, batch: &Waveform, now: Monotonic) -> Result<(), Fault> {
        let Self::Receiving(batches) = self else {
            return Err(Fault::PeerOutOfOrder {
                opcode: Opcode::Waveform,
                state: "in session, where no ECG strip was requested",
            });
        };
        if batch.samples.is_empty() {
            if !batches.is_empty() {
                *self = Self::Received(mem::take(batches), now + HOLD);
            }
        } else if batches.len() < MOST_BATCHES {
            batches.push(batch.clone());
        } else {
            return Err(Fault::PeerLimit("an ECG strip must have at most 64 batches"));
        }
        Ok(())
    }

    /// Removes and returns the received ECG strip once it is ready to be stored.
    pub(super) fn take_strip(&mut self, now: Monotonic) -> Option<Vec<Waveform>> {
        let strip = match self {
            Self::Received(batches, due) if now >= *due => mem::take(batches),
            _ => return None,
        };
        *self = Self::Due;
        Some(strip)
    }
}
