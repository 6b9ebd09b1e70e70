//! Sends the latest call for help and the latest onset of a lethal rhythm ahead of the backlog, which can take many
//! minutes to upload on a slow link.

use alloc::vec;

use protocol::{
    id::Seq,
    message::FromClient,
    opcode::Opcode,
    rhythm::Rhythm,
    time::Monotonic,
    vitals::{KnownQuantity, Sample, SampleTime},
};
use rand_core::CryptoRng;

use super::Device;
use crate::{flash::Flash, proximity::Proximity};

/// The urgent part of a stored sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Expedited {
    seq: Seq,
    taken: SampleTime,
    simulated: bool,
    /// The lethal rhythm, or `None` for a call for help.
    rhythm: Option<Rhythm>,
    /// Whether it has been sent in this session.
    pub(super) is_sent: bool,
}

impl Expedited {
    pub(super) const fn of(sample: &Sample, rhythm: Option<Rhythm>) -> Self {
        Self { seq: sample.seq, taken: sample.taken, simulated: sample.simulated, rhythm, is_sent: false }
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    pub(super) fn send_expedited(&mut self, now: Monotonic) {
        while self.line.session().is_some_and(|session| session.takes(Opcode::LiveSample))
            && let Some(next) =
                self.expedited.iter_mut().find_map(|one| one.as_mut().filter(|one| !one.is_sent))
        {
            next.is_sent = true;
            let Expedited { seq, taken, simulated, rhythm, .. } = *next;
            if self.uplink.is_batched(seq) {
                continue;
            }
            // The gateway reads the device's current uptime from a live sample, so only the wall time is the original.
            let wall = taken.wall.or_else(|| self.clock.sample_time(taken.since_boot_ms).wall);
            let taken = SampleTime { since_boot_ms: self.clock.since_boot_ms(now), wall };
            let quantity =
                rhythm.map_or_else(|| KnownQuantity::CALL_FOR_HELP.measured(1, 0), Rhythm::quantity);
            let sample = Sample { seq, boot: self.boot, taken, simulated, quantities: vec![quantity] };
            self.send_message(&FromClient::LiveSample(&sample), now);
        }
    }
}
