//! Ventricular tachycardia (VT, `VTach`): runs of ventricular beats, and the duration of an episode.

use super::{HZ, Rhythm, TICK_MS, complexes::Class, pulses::Pulses, rate_of};

/// Consecutive abnormal beats that make a run of VT.
const BEATS: u32 = 5;

/// Minimum ventricular beats in a run, which allows for fusion beats. At least `REPEATS` must resemble an earlier beat.
const VENTRICULAR: u32 = 3;
const REPEATS: u32 = 2;
/// Minimum and maximum ticks between the beats of a run. Closer peaks belong to the same complex.
const CLOSEST: u32 = 16;
const FARTHEST: u32 = 80;
/// Minimum ticks from the previous beat to one detected by its shape alone.
const RECURRENCE: u32 = 22;
/// The longest mean beat interval that counts as VT (100 /min).
pub(super) const SLOWEST_MS: u32 = 600;
/// Ticks after which a VT episode counts as sustained.
pub(super) const SUSTAINED: u32 = 10 * HZ;
/// Ticks from the last evidence to the end of an episode, including the beat detector's delay.
const OVER: u32 = 5 * HZ;
/// Unless a normal beat intervenes, a VT episode can resume for this many ticks, because noise may have hidden it.
const HIDDEN: u32 = 8 * HZ;

#[derive(Clone, Copy, Debug)]
struct Episode {
    /// The tick at which VT was last seen.
    latest: u32,
    /// The VT episode's duration in ticks, excluding gaps that contain a normal beat.
    duration: u32,
    interval_ms: u32,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Ventricular {
    /// Ticks of the last beats, newest first.
    beats: [u32; 4],
    /// Successive abnormal beats.
    length: u32,
    /// One bit per beat, set if it was ventricular. The newest is bit 0.
    wide: u8,
    repeated: u8,
    /// Whether a normal beat has occurred since VT was last seen.
    is_interrupted: bool,
    episode: Option<Episode>,
}

impl Ventricular {
    /// Whether a beat at `tick` is distinct from the last one.
    pub(super) const fn is_new(&self, tick: u32) -> bool {
        tick.wrapping_sub(self.beats[0]).cast_signed().unsigned_abs() >= CLOSEST
    }

    /// Whether a beat at `tick` would closely follow an abnormal one.
    pub(super) fn expects(&self, tick: u32) -> bool {
        self.length > 0 && (RECURRENCE..FARTHEST).contains(&tick.wrapping_sub(self.beats[0]))
    }

    pub(super) fn push(&mut self, tick: u32, class: Class, pulses: &Pulses) {
        let [last, second, third, first] = self.beats;
        self.beats = [tick, last, second, third];
        self.length = match class {
            Class::Normal => 0,
            _ if tick.wrapping_sub(last) > FARTHEST => 1,
            _ => BEATS.min(self.length + 1),
        };
        self.is_interrupted |= class == Class::Normal;
        self.wide = self.wide << 1 | u8::from(matches!(class, Class::Ventricular { .. }));
        self.repeated = self.repeated << 1 | u8::from(class == Class::Ventricular { repeats: true });
        if self.length < BEATS
            || (self.wide & 0b1_1111).count_ones() < VENTRICULAR
            || (self.repeated & 0b1111).count_ones() < REPEATS
        {
            return;
        }
        let interval_ms = tick.wrapping_sub(first) * TICK_MS / (BEATS - 1);
        if interval_ms < SLOWEST_MS && (self.episode.is_some() || !pulses.contradicts(Some(interval_ms))) {
            self.confirm(tick, BEATS * interval_ms / TICK_MS, interval_ms);
        }
    }

    /// Records that the `span` ticks up to `tick`, at most [`SUSTAINED`], were VT.
    pub(super) fn confirm(&mut self, tick: u32, span: u32, interval_ms: u32) {
        let episode = self.episode.get_or_insert(Episode { latest: tick, duration: span, interval_ms });
        if let Ok(later) = u32::try_from(tick.wrapping_sub(episode.latest).cast_signed()) {
            let added = if core::mem::take(&mut self.is_interrupted) { later.min(span) } else { later };
            *episode = Episode {
                latest: tick,
                duration: (episode.duration + added).clamp(span, SUSTAINED),
                interval_ms,
            };
        }
    }

    /// Updates the VT episode once a second. VT that continues without a pulse counts as sustained.
    pub(super) fn step(&mut self, now: u32, is_pulseless: bool) {
        let limit = if self.is_interrupted { OVER } else { HIDDEN };
        self.episode.take_if(|episode| now.wrapping_sub(episode.latest) > limit);
        if let Some(episode) = self.episode.as_mut().filter(|_| is_pulseless) {
            episode.duration = SUSTAINED;
        }
    }

    pub(super) fn finding(&self, now: u32) -> Option<Rhythm> {
        let Episode { duration, interval_ms, .. } =
            self.episode.filter(|episode| now.wrapping_sub(episode.latest) <= OVER)?;
        let rate = rate_of(interval_ms);
        Some(if duration < SUSTAINED {
            Rhythm::VentricularTachycardia(rate)
        } else {
            Rhythm::SustainedVt(rate)
        })
    }
}
