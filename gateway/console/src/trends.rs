//! What the screen knows of the past of its beds, and what it should ask for next. One question at a time, and only for what is looked
//! at: a ward of 300 costs no more than one of 30.

use std::{collections::HashMap, time::Duration};

use gateway_model::view::TrendView;
use protocol::time::Now;

use crate::screen::Span;

/// All screens ask in the same minutes of the clock, so that two of them show the same.
const MINUTE_MS: u64 = 60_000;
/// The same where nothing was measured yet.
const BEGINNING: Duration = Duration::from_secs(5);
/// What nobody has looked at for so long is forgotten.
const KEPT: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(crate) struct Trends(HashMap<(String, Span), (Option<TrendView>, Now)>);

impl Trends {
    /// A patient's past, as far as it was told.
    pub(crate) fn get(&self, patient: &str, span: Span) -> Option<&TrendView> {
        self.0.get(&(patient.to_owned(), span))?.0.as_ref()
    }

    /// The first of these that is unknown or old.
    pub(crate) fn wanted(
        &self,
        looked_at: impl Iterator<Item = (String, Span)>,
        now: Now,
    ) -> Option<(String, Span)> {
        let minute = |at: &Now| at.wall.0 / MINUTE_MS;
        // Whoever has just been given a device is looked at most.
        let begins = |trend: &Option<TrendView>| trend.as_ref().is_some_and(|trend| trend.signs.is_empty());
        let is_old = |(trend, at): &(Option<TrendView>, Now)| {
            minute(at) != minute(&now) || begins(trend) && now.mono.since(at.mono) >= BEGINNING
        };
        looked_at.into_iter().find(|key| self.0.get(key).is_none_or(is_old))
    }

    /// Takes an answer; `None`: there was none, and it is asked for again later.
    pub(crate) fn take(&mut self, patient: String, span: Span, trend: Option<TrendView>, now: Now) {
        self.0.retain(|_, (_, at)| now.mono.since(at.mono) < KEPT);
        self.0.insert((patient, span), (trend, now));
    }
}

/// The least and the greatest value of each point of one sign.
pub(crate) fn points<'a>(trend: &'a TrendView, quantity: &str) -> &'a [Option<(f32, f32)>] {
    let sign = trend.signs.iter().find(|sign| sign.name == quantity);
    sign.map_or(&[], |sign| &sign.points)
}

/// The middle of each point.
pub(crate) fn middles(points: &[Option<(f32, f32)>]) -> Vec<Option<f32>> {
    points.iter().map(|point| point.map(|(least, greatest)| f32::midpoint(least, greatest))).collect()
}

/// Between which values eight of ten points lie; `None` if there are none.
pub(crate) fn usual(points: &[Option<f32>]) -> Option<(f32, f32)> {
    let mut known: Vec<f32> = points.iter().copied().flatten().collect();
    known.sort_by(f32::total_cmp);
    let last = known.len().checked_sub(1)?;
    Some((*known.get(last / 10)?, *known.get(last - last / 10)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_leaves_a_tenth_out_at_each_end() {
        let points: Vec<_> = (0..=20_u8).map(|n| Some(f32::from(n))).chain([None]).collect();
        assert_eq!(usual(&points), Some((2.0, 18.0)));
        assert_eq!(usual(&[None, Some(7.0)]), Some((7.0, 7.0)));
        assert_eq!(usual(&[None]), None);
    }

    #[test]
    fn two_screens_ask_for_what_they_look_at_in_the_same_minute() {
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
