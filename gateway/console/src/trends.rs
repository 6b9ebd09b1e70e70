//! The cache of vital sign trends. Only visible beds are loaded, one at a time, so the cost does not grow with the
//! ward.

use std::{collections::HashMap, time::Duration};

use gateway_model::view::TrendView;
use protocol::time::Now;

use crate::screen::Span;

/// Trends are refreshed on each wall-clock minute, so that all consoles show the same data.
const MINUTE_MS: u64 = 60_000;
/// Refresh interval for a trend that has no measurements yet.
const EMPTY_REFRESH: Duration = Duration::from_secs(5);
/// A cached trend is evicted after this long without a refresh.
const CACHE_LIFETIME: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(crate) struct Trends(HashMap<(String, Span), (Option<TrendView>, Now)>);

impl Trends {
    /// A patient's cached trend, if loaded.
    pub(crate) fn get(&self, patient: &str, span: Span) -> Option<&TrendView> {
        self.0.get(&(patient.to_owned(), span))?.0.as_ref()
    }

    /// The first of the visible trends that is missing or stale.
    pub(crate) fn wanted(
        &self,
        looked_at: impl Iterator<Item = (String, Span)>,
        now: Now,
    ) -> Option<(String, Span)> {
        let minute = |at: &Now| at.wall.0 / MINUTE_MS;
        // Refresh empty trends sooner, because staff watch a newly paired patient closely.
        let begins = |trend: &Option<TrendView>| trend.as_ref().is_some_and(|trend| trend.signs.is_empty());
        let is_old = |(trend, at): &(Option<TrendView>, Now)| {
            minute(at) != minute(&now) || begins(trend) && now.mono.since(at.mono) >= EMPTY_REFRESH
        };
        looked_at.into_iter().find(|key| self.0.get(key).is_none_or(is_old))
    }

    /// Caches a trend. `None` records a failed request, which is retried later.
    pub(crate) fn take(&mut self, patient: String, span: Span, trend: Option<TrendView>, now: Now) {
        self.0.retain(|_, (_, at)| now.mono.since(at.mono) < CACHE_LIFETIME);
        self.0.insert((patient, span), (trend, now));
    }
}

/// The minimum and maximum at each point of one vital sign's trend.
pub(crate) fn points<'a>(trend: &'a TrendView, quantity: &str) -> &'a [Option<(f32, f32)>] {
    let sign = trend.signs.iter().find(|sign| sign.name == quantity);
    sign.map_or(&[], |sign| &sign.points)
}

/// The midpoint of each point's range.
pub(crate) fn middles(points: &[Option<(f32, f32)>]) -> Vec<Option<f32>> {
    points.iter().map(|point| point.map(|(least, greatest)| f32::midpoint(least, greatest))).collect()
}

/// The 10th percentile of the points' minima and the 90th of their maxima, so that both ends are measured values.
/// `None` if there are no values.
pub(crate) fn typical_range(points: &[Option<(f32, f32)>]) -> Option<(f32, f32)> {
    let (mut minima, mut maxima): (Vec<f32>, Vec<f32>) = points.iter().copied().flatten().unzip();
    minima.sort_by(f32::total_cmp);
    maxima.sort_by(f32::total_cmp);
    let last = minima.len().checked_sub(1)?;
    Some((*minima.get(last / 10)?, *maxima.get(last - last / 10)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typical_range_is_the_10th_to_90th_percentile() {
        let points: Vec<_> = (0..=20_u8).map(|n| Some((n.into(), n.into()))).chain([None]).collect();
        assert_eq!(typical_range(&points), Some((2.0, 18.0)));
        assert_eq!(typical_range(&[None, Some((7.0, 7.0))]), Some((7.0, 7.0)));
        assert_eq!(typical_range(&[None, Some((125.0, 190.0))]), Some((125.0, 190.0)));
        assert_eq!(typical_range(&[None]), None);
    }

    #[test]
    fn trends_refresh_on_the_wall_clock_minute() {
        use gateway_model::fixtures::{START, after};
        let beds = || ["P1", "P2"].map(|id| (id.to_owned(), Span::Hour)).into_iter();
        let next = 60 - START.wall.0 / 1_000 % 60;
        for asked in [0, next - 1] {
            let mut trends = Trends::default();
            assert_eq!(trends.wanted(beds(), after(asked)), beds().next());
            trends.take("P1".into(), Span::Hour, None, after(asked));
            trends.take("P2".into(), Span::Hour, None, after(asked));
            assert_eq!(trends.wanted(beds(), after(next - 1)), None);
            assert_eq!(trends.wanted(beds(), after(next)), beds().next());
        }
    }
}
