//! ECG strips: short recordings around the onset of an arrhythmia, held in flash until the gateway has stored them.
//!
//! At an onset, the device saves the ECG [history] as a strip, and a follow-up strip 15 s later. Each request from the
//! gateway acknowledges the previous strip and asks for the next. A strip includes its rhythm finding, so the finding
//! survives even if the sample queue overflows.

mod history;
mod slot;

use core::{ops::Range, time::Duration};

use embedded_storage::nor_flash::NorFlashError;
use protocol::{
    id::Seq,
    message::FromClient,
    rhythm::Rhythm,
    time::{Monotonic, UnixMillis},
    vitals::{Decimal, KnownQuantity, Sample, SampleTime},
    waveform::{Packed, Signal, Waveform},
};
use rand_core::CryptoRng;

use self::{
    history::{HZ, History, PERIOD_MS},
    slot::{Header, Slot, WORD},
};
use super::{BootError, Device};
use crate::{flash::Flash, proximity::Proximity, uplink::StoreError};

/// Delay from a rhythm onset to its follow-up ECG strip. To limit flash wear, only a more serious finding saves a strip
/// meanwhile.
const FOLLOW_UP_DELAY: Duration = Duration::from_secs(15);
/// Maximum episodes saved per non-lethal rhythm in each [`QUOTA_PERIOD`], because such rhythms can recur for months.
const QUOTA: u8 = 6;
const QUOTA_PERIOD: Duration = Duration::from_secs(3_600);
/// Samples in a follow-up ECG strip, enough to overlap the first strip.
const FOLLOW_UP_SAMPLES: usize = 1_600;
/// ECG samples per batch. This many always fit in one message.
const BATCH: u32 = 128;
/// Delay between batches of an ECG strip, which leaves bandwidth for vital signs.
const PACE: Duration = Duration::from_millis(50);

/// A board's storage settings for ECG strips.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StripSetup {
    /// Whole erase pages that nothing else uses. A strip takes 4 KiB, and an episode two or three strips.
    pub region: Range<u32>,
    /// The sample rate of [`Device::push_ecg`], 100 to 500 Hz.
    pub ecg_hz: u16,
    /// The length of ECG saved from before a rhythm finding, 16 to 32 s. Each second needs 100 bytes of heap.
    pub seconds: u8,
}

#[derive(Debug, Clone, Copy, Default)]
enum Transfer {
    #[default]
    Unasked,
    /// The gateway requested a strip, but none is stored.
    Idle,
    /// The gateway requested a strip, and the slots have yet to be searched.
    Asked,
    /// The strip is held until the gateway acknowledges the sample that triggered it, so that the alarm arrives first.
    Behind(Seq),
    Sending {
        slot: Slot,
        sent: u32,
        level: i32,
    },
    Unconfirmed(Slot),
}

#[derive(Debug)]
pub(super) struct Strips {
    start: u32,
    /// The number of strip slots; zero if the device stores no ECG strips.
    slots: u32,
    history: History,
    /// The rhythm finding whose follow-up ECG strip is due at `sequel_due`.
    episode: Rhythm,
    sequel_due: Monotonic,
    /// The number of episodes of each non-lethal rhythm in the current quota period.
    onsets: [u8; Rhythm::PULSELESS.0 as usize],
    period_ends: Monotonic,
    transfer: Transfer,
    batch_due: Monotonic,
}

impl Strips {
    pub(super) fn none() -> Self {
        Self {
            start: 0,
            slots: 0,
            history: History::default(),
            episode: Rhythm::NO_FINDING,
            sequel_due: Monotonic(0),
            onsets: [0; _],
            period_ends: Monotonic(0),
            transfer: Transfer::Unasked,
            batch_due: Monotonic(0),
        }
    }

    pub(super) const fn is_enabled(&self) -> bool {
        self.slots > 0
    }

    /// Stops the strip transfer. An unconfirmed strip is sent again in the next session.
    pub(super) const fn stop(&mut self) {
        self.transfer = Transfer::Unasked;
    }

    pub(super) fn poll_timeout(&self) -> Option<Monotonic> {
        matches!(self.transfer, Transfer::Sending { .. }).then_some(self.batch_due)
    }

    pub(super) fn erase<F: Flash>(&mut self, flash: &mut F) -> Result<(), StoreError> {
        self.history.clear();
        self.episode = Rhythm::NO_FINDING;
        (0..self.slots)
            .try_for_each(|index| self.slot::<F>(index).wipe(flash))
            .map_err(|error| StoreError::Flash(error.kind()))
    }

    /// Returns the earliest sample stored with an ECG strip whose sequence number is in `numbers`.
    pub(super) fn finding<F: Flash>(&self, flash: &mut F, numbers: &Range<u64>) -> Option<Sample> {
        let slot = self.min_slot_by_key(flash, 0, &|_, header| {
            Some(header?.sample.seq.0).filter(|seq| numbers.contains(seq))
        })?;
        Some(slot.header(flash)?.sample)
    }

    fn slot<F: Flash>(&self, index: u32) -> Slot {
        Slot(self.start + index % self.slots * Slot::size::<F>())
    }

    /// Returns the slot with the smallest key. Ties go to the first slot found, starting at index `from`.
    fn min_slot_by_key<F: Flash>(
        &self,
        flash: &mut F,
        from: u16,
        key: &dyn Fn(Slot, Option<&Header>) -> Option<u64>,
    ) -> Option<Slot> {
        let (mut found, mut least) = (None, u64::MAX);
        for index in 0..self.slots {
            let slot = self.slot::<F>(index + u32::from(from));
            if let Some(key) = key(slot, slot.header(flash).as_ref()).filter(|key| *key < least) {
                (found, least) = (Some(slot), key);
            }
        }
        found
    }

    /// Counts a new episode of a rhythm, and returns whether its [`QUOTA`] still allows saving an ECG strip.
    fn admit(&mut self, onset: Rhythm, now: Monotonic) -> bool {
        if now >= self.period_ends {
            (self.onsets, self.period_ends) = ([0; _], now + QUOTA_PERIOD);
        }
        self.onsets.get_mut(usize::from(onset.0)).is_none_or(|count| {
            *count = count.saturating_add(1);
            *count <= QUOTA
        })
    }

    fn save<F: Flash>(&mut self, flash: &mut F, mut sample: Sample, is_onset: bool) -> Result<(), F::Error> {
        // All lethal rhythms have the same priority, so that one cannot overwrite the first strip of another.
        let rank = 2 * u32::from(self.episode.min(Rhythm::PULSELESS).0) + u32::from(is_onset);
        let busy = match self.transfer {
            Transfer::Sending { slot, .. } | Transfer::Unconfirmed(slot) => Some(slot),
            _ => None,
        };
        let (codes, level) = self.history.newest(if is_onset { usize::MAX } else { FOLLOW_UP_SAMPLES });
        let checksum = slot::checksum(codes);
        // Start the search at a pseudo-random slot for wear levelling.
        let slot = self.min_slot_by_key(flash, (checksum >> 16) as u16, &|slot, header| {
            let held = header.map_or(0, |header| header.rank);
            (held < rank && Some(slot) != busy).then_some(held.into())
        });
        let age_ms =
            sample.taken.since_boot_ms.saturating_sub(self.history.end_ms) + codes.len() as u64 * PERIOD_MS;
        let (Some(slot), Ok(count), Ok(age_ms)) = (slot, codes.len().try_into(), age_ms.try_into()) else {
            return Ok(());
        };
        sample.quantities.retain(|one| {
            one.code == KnownQuantity::RHYTHM.code || one.code == KnownQuantity::RHYTHM_RATE.code
        });
        if matches!(self.transfer, Transfer::Idle) {
            self.transfer = Transfer::Asked;
        }
        slot.write(flash, &Header { rank, count, level, age_ms, checksum, sample }, codes)
    }

    /// Chooses the strip to send: the most serious one, and of those the oldest.
    fn choose<F: Flash>(&self, flash: &mut F, acknowledged: Seq) -> Result<Transfer, F::Error> {
        let slot = self.min_slot_by_key(flash, 0, &|_, header| {
            header.map(|header| u64::from(!header.rank) << 56 | header.sample.seq.0)
        });
        let Some(slot) = slot else { return Ok(Transfer::Idle) };
        let Some(header) = slot.header(flash) else { return Ok(Transfer::Asked) };
        if header.sample.seq > acknowledged {
            Ok(Transfer::Behind(header.sample.seq))
        } else if header.count > 0 && slot.is_intact(flash, &header)? {
            Ok(Transfer::Sending { slot, sent: 0, level: header.level })
        } else {
            slot.release(flash).map(|()| Transfer::Asked)
        }
    }

    /// Returns the next batch of the ECG strip being sent. An empty batch marks its end.
    fn next_batch<F: Flash>(
        &mut self,
        flash: &mut F,
        acknowledged: Seq,
    ) -> Result<Option<Waveform>, F::Error> {
        if matches!(self.transfer, Transfer::Asked)
            || matches!(self.transfer, Transfer::Behind(seq) if seq <= acknowledged)
        {
            self.transfer = self.choose(flash, acknowledged)?;
        }
        let Transfer::Sending { slot, sent, mut level } = self.transfer else { return Ok(None) };
        // After a failed read, the strip waits for the next session.
        self.stop();
        let Some(Header { count, age_ms, sample, .. }) = slot.header(flash) else { return Ok(None) };
        let count = count.saturating_sub(sent).min(BATCH);
        let (mut codes, mut samples) = ([0; BATCH as usize], [0; BATCH as usize]);
        slot.read(flash, sent, &mut codes)?;
        for (sample, code) in samples.iter_mut().zip(&codes) {
            level = level.wrapping_add(history::step(*code));
            *sample = level;
        }
        self.transfer = if count == 0 {
            Transfer::Unconfirmed(slot)
        } else {
            Transfer::Sending { slot, sent: sent + count, level }
        };
        let shifted = |ms: u64| ms.saturating_sub(age_ms.into()) + u64::from(sent) * PERIOD_MS;
        let SampleTime { since_boot_ms, wall } = sample.taken;
        Ok(Some(Waveform {
            signal: Signal::ECG_STRIPS,
            boot: sample.boot,
            first: sent.into(),
            taken: SampleTime {
                since_boot_ms: shifted(since_boot_ms),
                wall: wall.map(|wall| UnixMillis(shifted(wall.0))),
            },
            rate_millihertz: u32::from(HZ) * 1_000,
            scale: Decimal { mantissa: 1, exponent: 0 },
            unit: "uV".into(),
            simulated: sample.simulated,
            samples: Packed::pack(samples.get(..count as usize).unwrap_or_default()).0,
        }))
    }
}

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Enables saving ECG strips when a rhythm finding begins. Call it right after [`Self::boot`].
    ///
    /// # Errors
    /// [`BootError::Layout`] if `setup` is outside its documented ranges, or the flash has words of more than 32 bytes.
    pub fn keep_strips(&mut self, setup: &StripSetup) -> Result<(), BootError> {
        let StripSetup { ref region, ecg_hz, seconds } = *setup;
        let slots = region.end.saturating_sub(region.start) / Slot::size::<F>();
        let is_apart = |other: &Range<u32>| other.end <= region.start || region.end <= other.start;
        let layout = &self.setup.layout;
        let fits = slots > 0
            && region.end as usize <= self.flash.capacity()
            && (region.start as usize).is_multiple_of(F::ERASE_SIZE)
            && WORD.is_multiple_of(F::WRITE_SIZE.max(F::READ_SIZE))
            && is_apart(&layout.config)
            && is_apart(&layout.samples)
            && is_apart(&layout.thinned)
            && self.setup.update.as_ref().is_none_or(|update| {
                update.layout.slots.iter().all(is_apart) && update.layout.record.iter().all(is_apart)
            })
            && (HZ..=500).contains(&ecg_hz)
            && (16..=32).contains(&seconds);
        if !fits {
            return Err(BootError::Layout);
        }
        (self.strips.start, self.strips.slots) = (region.start, slots);
        self.strips.history = History::new(ecg_hz, seconds);
        // Without a configuration, `boot` may just have completed an interrupted factory reset.
        if self.configuration.reserved.is_none()
            && let Err(error) = self.strips.erase(&mut self.flash)
        {
            self.recover(error);
        }
        Ok(())
    }

    /// Buffers ECG samples, in microvolts, for [strips](Self::keep_strips). The last sample was taken at `now`.
    pub fn push_ecg(&mut self, microvolts: &[i32], now: Monotonic) {
        if self.strips.is_enabled() && self.configuration.bound.is_some() {
            self.strips.history.push(microvolts, self.clock.since_boot_ms(now));
        }
    }

    /// Saves an ECG strip if one is due. `onset` is the rhythm finding that starts at `sample`.
    pub(super) fn save_strip(&mut self, sample: Sample, onset: Rhythm, now: Monotonic) {
        let strips = &mut self.strips;
        let is_onset = onset > strips.episode && strips.admit(onset, now);
        if is_onset {
            (strips.episode, strips.sequel_due) = (onset, now + FOLLOW_UP_DELAY);
        } else if strips.episode == Rhythm::NO_FINDING || now < strips.sequel_due {
            return;
        }
        let saved = strips.save(&mut self.flash, sample, is_onset);
        if !is_onset {
            strips.episode = Rhythm::NO_FINDING;
        }
        if let Err(error) = saved {
            self.recover(StoreError::Flash(error.kind()));
        }
    }

    /// Handles the gateway's request for the next ECG strip, which also confirms the previous one.
    pub(super) fn handle_strip_request(&mut self) {
        if let Transfer::Unconfirmed(slot) = core::mem::replace(&mut self.strips.transfer, Transfer::Asked)
            && let Err(error) = slot.release(&mut self.flash)
        {
            self.recover(StoreError::Flash(error.kind()));
        }
    }

    pub(super) fn send_strip(&mut self, now: Monotonic) {
        if self.strips.poll_timeout().is_some_and(|due| now < due) {
            return;
        }
        self.strips.batch_due = now + PACE;
        // A strip on top of a full window would delay live samples on a slow link.
        if !self.outbox.is_empty() || self.uplink.is_window_full() {
            return;
        }
        match self.strips.next_batch(&mut self.flash, self.uplink.acknowledged()) {
            Ok(Some(mut batch)) => {
                if batch.taken.wall.is_none() && batch.boot == self.boot {
                    batch.taken = self.clock.sample_time(batch.taken.since_boot_ms);
                }
                self.send_message(&FromClient::Waveform(&batch), now);
            }
            Ok(None) => {}
            Err(error) => self.recover(StoreError::Flash(error.kind())),
        }
    }
}
