//! Seeded pseudo-random numbers that are identical across machines and library versions. Not suitable for secrets.

/// The SplitMix64 generator (Steele, Lea and Flood, 2014).
pub(super) struct SplitMix64(pub(super) u64);

impl SplitMix64 {
    pub(super) const fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a uniformly distributed number from `low` up to `high`.
    pub(super) fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * ((self.next_u64() >> 11) as f64 / (1_u64 << 53) as f64)
    }

    /// Approximates a normal distribution by summing uniform values, because logarithms and cosines differ between
    /// machines in their last bit.
    pub(super) fn around(&mut self, mean: f64, deviation: f64) -> f64 {
        mean + deviation * (0..12).map(|_| self.between(-0.5, 0.5)).sum::<f64>()
    }

    /// Removes and returns a random element, or `None` if the list is empty.
    pub(super) fn draw<T>(&mut self, from: &mut Vec<T>) -> Option<T> {
        let place = usize::try_from(self.next_u64().checked_rem(from.len() as u64)?).ok()?;
        Some(from.swap_remove(place))
    }
}
