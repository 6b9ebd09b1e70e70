//! Joins an alarm's stored ECG batches, both recorded strips and live signal, into one recording per episode.

use gateway_model::{event::rfc3339, view::EcgView};
use protocol::{
    time::UnixMillis,
    waveform::{Signal, Waveform},
};

/// ECG batches that start further apart than this belong to separate recordings.
const APART_MS: u64 = 30_000;
/// Limit on the total ECG samples in an alarm's recordings, regardless of the rates and times a device reports.
const MAX_SAMPLES: usize = 600_000;

/// Reads the stored ECG of an alarm that began at `began`.
pub fn read(stored: &[u8], began: UnixMillis) -> Option<EcgView> {
    let mut batches: Vec<Waveform> = postcard::from_bytes(stored).ok()?;
    batches.retain(|batch| !batch.samples.is_empty());
    batches.sort_by_key(|batch| (batch.boot.0, batch.taken.since_boot_ms, batch.first));
    let mut episodes: Vec<_> = batches
        .chunk_by(|one, next| {
            one.boot == next.boot && next.taken.since_boot_ms - one.taken.since_boot_ms <= APART_MS
        })
        .collect();
    episodes.sort_by_key(|episode| episode.first().and_then(|batch| batch.taken.wall));
    let onset = batches.iter().any(is_strip).then_some(began);
    let most = MAX_SAMPLES.checked_div(episodes.len())?;
    let mut recordings = episodes.into_iter().filter_map(|episode| join(episode, onset, most));
    let first = recordings.next()?;
    Some(EcgView { later: recordings.collect(), ..first })
}

fn is_strip(batch: &Waveform) -> bool {
    batch.signal == Signal::ECG_STRIPS
}

/// Merges ECG batches into one recording. The live signal overrides an overlapping strip, and sets the rate and scale.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "real times and positions are exact in an f64, and the casts saturate for others"
)]
fn join(batches: &[Waveform], onset: Option<UnixMillis>, most: usize) -> Option<EcgView> {
    let start = batches.first()?;
    let (strips, live): (Vec<_>, Vec<_>) = batches.iter().partition(|batch| is_strip(batch));
    let model = live.iter().copied().min_by_key(|batch| batch.first).unwrap_or(start);
    let rate_hz = f64::from(model.rate_millihertz) / 1_000.0;
    let position =
        |batch: &Waveform| (batch.taken.since_boot_ms - start.taken.since_boot_ms) as f64 * rate_hz / 1_000.0;
    let mut samples = Vec::new();
    for batch in strips.into_iter().chain(live) {
        let Some(gain) = gain(batch, model) else { continue };
        // Position live batches by sample index, because their timestamps have jitter.
        let from = if is_strip(batch) {
            position(batch)
        } else {
            position(model).floor() + (batch.first - model.first) as f64
        };
        let stretch = f64::from(model.rate_millihertz) / f64::from(batch.rate_millihertz);
        let values = batch.samples.unpack();
        let (first, end) = (from as usize, (from + values.len() as f64 * stretch).ceil() as usize);
        if end > most {
            continue;
        }
        samples.resize(samples.len().max(end), None);
        for (at, sample) in samples.iter_mut().enumerate().take(end).skip(first) {
            let source = (at as f64 - from).max(0.0) / stretch;
            let value = |index: usize| values.get(index).or_else(|| values.last()).copied().map(f64::from);
            let (before, after) = (value(source as usize)?, value(source.ceil() as usize)?);
            *sample = Some(((before + (after - before) * source.fract()) * gain).round() as i32);
        }
    }
    Some(EcgView {
        time: start.taken.wall.map(rfc3339),
        rate_hz,
        scale: model.scale.to_f64(),
        unit: model.unit.clone(),
        simulated: batches.iter().any(|batch| batch.simulated),
        samples,
        onset_s: onset
            .zip(start.taken.wall)
            .map(|(onset, start)| (onset.0 as f64 - start.0 as f64) / 1_000.0),
        later: Vec::new(),
    })
}

/// The factor that converts the samples of one batch to the scale and unit of another.
fn gain(from: &Waveform, to: &Waveform) -> Option<f64> {
    let units = match (from.unit.as_str(), to.unit.as_str()) {
        ("uV", "mV") => 0.001,
        ("mV", "uV") => 1_000.0,
        (from, to) => (from == to).then_some(1.0)?,
    };
    Some(units * from.scale.to_f64() / to.scale.to_f64())
}
