//! The display text, read status and sort order of broadcasts to patients.

use std::{collections::HashMap, time::Duration};

use gateway_model::{
    arguments::{DEFAULT_ALERT_LIFETIME, DEFAULT_ANNOUNCEMENT_LIFETIME},
    text, time,
    view::{AlertKind, AlertReport, PatientView},
};
use protocol::time::{Now, UnixMillis};

use crate::{screen::Draft, state::State};

/// How long an undelivered broadcast stays valid.
pub(crate) const fn broadcast_lifetime(is_emergency: bool) -> Duration {
    if is_emergency { DEFAULT_ALERT_LIFETIME } else { DEFAULT_ANNOUNCEMENT_LIFETIME }
}

impl State {
    /// Summarises a broadcast's receipts: `3 of 5 have read it`, or `read by 3 of 28; 25 without app`.
    pub(crate) fn progress(&self, report: &AlertReport, now: UnixMillis) -> String {
        let AlertReport { recipients, acknowledged, no_computer, .. } = report;
        let alone = no_computer.iter().filter(|id| self.names.is_here(id)).count();
        let text = match (recipients + alone, *acknowledged) {
            (all, read) if alone > 0 && !self.is_over(report, now) => {
                format!("read by {read} of {all}; {alone} without app")
            }
            (0, _) => "no recipients".into(),
            (1, 1) => "read".into(),
            (1, 0) => "not read yet".into(),
            (2, 2) => "both have read it".into(),
            (all, read) if read >= all => format!("all {all} have read it"),
            (all, 0) => format!("none of {all} has read it yet"),
            (all, 1) => format!("1 of {all} has read it"),
            (all, read) => format!("{read} of {all} have read it"),
        };
        if report.recorded { text } else { format!("{text}; NOT STORED YET: do not stop the gateway") }
    }

    /// A broadcast's title in lists: its text or, for a cancellation, the text of the cancelled broadcast.
    pub(crate) fn title(&self, report: &AlertReport) -> String {
        let text = text::quoted(&report.text);
        let what = if report.kind == AlertKind::Emergency { "EMERGENCY " } else { "" };
        match (&report.cancels, &report.cancelled_by) {
            (Some(earlier), _) => match self.message(earlier) {
                Some(earlier) => format!("cancellation of {}", text::quoted(&earlier.text)),
                None => text,
            },
            (_, Some(_)) => format!("no longer valid: {what}{text}"),
            _ => format!("{what}{text}"),
        }
    }

    /// The admitted patients who have not read a broadcast, with the reason. Sorted by room, so that a nurse can visit
    /// them in order.
    pub(crate) fn unread<'a>(
        &'a self,
        report: &'a AlertReport,
        now: UnixMillis,
    ) -> impl Iterator<Item = (&'a PatientView, String)> {
        let why: HashMap<&str, &str> = self.waiting(report).collect();
        self.patients.iter().filter_map(move |patient| {
            let why = why.get(patient.id.as_str())?;
            Some((patient, time::localised(why, now)))
        })
    }

    fn waiting<'a>(&'a self, report: &'a AlertReport) -> impl Iterator<Item = (&'a str, &'a str)> {
        // Older gateways report only who has not received a broadcast, not who has not read it.
        let is_known = !report.unread.is_empty() || report.acknowledged >= report.recipients;
        let missing = if is_known { &report.unread } else { &report.missing };
        let missing = missing.iter().map(|missing| (missing.patient.as_str(), missing.reason.as_str()));
        let alone = report.no_computer.iter().map(|id| (id.as_str(), "no patient app"));
        missing.chain(alone).filter(|(id, _)| self.names.is_here(id))
    }

    /// Whether a broadcast is an emergency or the cancellation of one.
    pub(crate) fn is_of_emergency(&self, report: &AlertReport) -> bool {
        let earlier = report.cancels.as_deref().and_then(|id| self.message(id));
        earlier.unwrap_or(report).kind == AlertKind::Emergency
    }

    /// Whether a broadcast is still valid and unread by a recipient. An emergency's cancellation counts, because a
    /// patient who misses it may still act on the emergency.
    pub(crate) fn is_open(&self, report: &AlertReport, now: UnixMillis) -> bool {
        !self.is_over(report, now) && self.waiting(report).next().is_some()
    }

    /// Whether a broadcast needs no follow-up: it has expired, was cancelled, or only cancels an announcement.
    fn is_over(&self, report: &AlertReport, now: UnixMillis) -> bool {
        report.cancelled_by.is_some()
            || report.cancels.is_some() && !self.is_of_emergency(report)
            || time::parsed(&report.expires).is_some_and(|expires| expires <= now)
    }

    /// The reason why a broadcast cannot be cancelled; `None` if it can.
    pub(crate) fn why_not_cancellable(&self, report: &AlertReport, now: UnixMillis) -> Option<&'static str> {
        if report.cancelled_by.is_some() {
            Some("This message is already cancelled.")
        } else if report.cancels.is_some() {
            Some("A cancellation cannot itself be cancelled.")
        } else if self.is_over(report, now) {
            Some("This message has expired and is no longer delivered.")
        } else {
            None
        }
    }

    /// Broadcasts in display order: unread emergencies, other unread broadcasts, then the rest, each newest first.
    pub(crate) fn in_order(&self, now: Now) -> Vec<&AlertReport> {
        let mut order: Vec<&AlertReport> = self.messages.iter().collect();
        order.sort_by_cached_key(|report| match self.is_open(report, now.wall) {
            true if self.is_of_emergency(report) => 0,
            true => 1,
            false => 2,
        });
        order
    }

    /// A draft's recipients who are still admitted.
    pub(crate) fn draft_recipients(&self, draft: &Draft) -> Vec<&PatientView> {
        let is_meant = |patient: &&PatientView| draft.to.as_ref().is_none_or(|to| to.contains(&patient.id));
        self.patients.iter().filter(is_meant).collect()
    }
}
