//! Generates synthetic vital signs over time. They are plausible, but not a physiological model.

/// One row per entry of [`hospital::INPUTS`]: baseline, normal variation, value in septic shock, and resolution in
/// steps per unit.
const SIGNS: [[f64; 4]; 11] = [
    [76.0, 14.0, 138.0, 1.0],
    [97.6, 1.8, 85.0, 1.0],
    [121.0, 11.0, 76.0, 1.0],
    [76.0, 8.0, 42.0, 1.0],
    [16.0, 3.0, 31.0, 1.0],
    [38.5, 3.0, 25.0, 1.0],
    [21.0, 0.0, 50.0, 1.0],
    [36.8, 0.4, 39.4, 10.0],
    [7.3, 2.0, 18.5, 10.0],
    [1.1, 0.4, 5.4, 10.0],
    [98.0, 16.0, 190.0, 1.0],
];
/// Seconds to deteriorate from normal into shock. Shock then lasts twice as long, because some alarms have a one-minute
/// delay.
const DETERIORATION_SECONDS: u32 = 60;

/// Returns a patient's values at the given second. A deteriorating patient goes into shock every five minutes.
pub(super) fn values(patient: u32, second: u32, deteriorates: bool) -> [Option<f64>; 11] {
    let stage = f64::from(second % (5 * DETERIORATION_SECONDS)) / f64::from(DETERIORATION_SECONDS);
    let ill = if deteriorates { stage.min(4.0 - stage).clamp(0.0, 1.0) } else { 0.0 };
    SIGNS.map(|[usual, spread, shock, steps]| {
        let own = f64::from(patient) * (usual + shock);
        let wave = |seconds: f64| (own * seconds + f64::from(second) / seconds).sin();
        let drift = 0.55 * own.sin() + 0.3 * wave(97.0) + 0.15 * wave(7.0);
        Some(((usual + ill * (shock - usual) + spread * drift) * steps).round() / steps)
    })
}
