//! The flash interface that a board must provide, and its division into regions.

use core::ops::Range;

use embedded_storage::nor_flash::MultiwriteNorFlash;

#[cfg(any(test, feature = "testkit"))]
pub mod ram;

/// A blocking NOR flash: an erase sets a page to ones, a write only clears bits, and a word may be written twice.
///
/// EEPROM, FRAM or a file also works if the board defines an erase page. Flash with per-word error correction, as in
/// many microcontrollers, allows only one write per word; use an external chip instead.
pub trait Flash: MultiwriteNorFlash {}

impl<T: MultiwriteNorFlash> Flash for T {}

/// The flash regions for configuration and samples. They must be aligned to erase pages and must not overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The configuration region: an even number of pages, split into two slots.
    pub config: Range<u32>,
    /// The region for full-resolution samples: at least 3 pages.
    pub samples: Range<u32>,
    /// The region for downsampled older samples, used when `samples` is full: at least 3 pages.
    pub thinned: Range<u32>,
}

impl Layout {
    /// Whether all regions fit in `capacity` bytes without overlapping each other or `others`.
    pub fn fits<'a>(&'a self, capacity: usize, others: impl Iterator<Item = &'a Range<u32>>) -> bool {
        let own = [&self.config, &self.samples, &self.thinned];
        let overlap = |a: &Range<u32>, b: &Range<u32>| a.start < b.end && b.start < a.end;
        let [config, samples, thinned] = own;
        own.iter().all(|range| range.end as usize <= capacity)
            && !overlap(config, samples)
            && !overlap(config, thinned)
            && !overlap(samples, thinned)
            && others.into_iter().all(|other| own.iter().all(|range| !overlap(range, other)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_or_oversized_layout_does_not_fit() {
        let layout = Layout { config: 0..8, samples: 8..20, thinned: 20..32 };
        let fits = |layout: &Layout, others: &[Range<u32>]| layout.fits(48, others.iter());
        assert!(fits(&layout, &[]) && fits(&layout, &[32..40, 40..48]));
        for other in [31..33, 0..1, 12..13, 0..48] {
            assert!(!fits(&layout, &[32..40, other.clone()]), "{other:?}");
        }
        for (config, samples, thinned) in
            [(0..9, 8..20, 20..32), (0..8, 8..21, 20..32), (20..24, 8..20, 20..32), (0..8, 8..20, 20..49)]
        {
            assert!(!fits(&Layout { config, samples, thinned }, &[]));
        }
    }
}
