//! Messages to patients in the words of people: how many have read one, who has not, and why; and which matter most.

use std::{collections::HashMap, time::Duration};

use gateway_model::{
    arguments::{LIFE, MESSAGE_LIFE},
    text, time,
    view::{AlertKind, AlertReport, PatientView},
};
use protocol::time::{Now, UnixMillis};

use crate::{screen::Draft, state::State};

/// How long a message matters to those who have not got it.
pub(crate) const fn life(is_emergency: bool) -> Duration {
    if is_emergency { LIFE } else { MESSAGE_LIFE }
}

impl State {
    /// `3 of 5 have read it`; where some have no computer `read by 3 of 28; tell 25 yourself`.
    pub(crate) fn progress(&self, report: &AlertReport, now: UnixMillis) -> String {
        let AlertReport { recipients, acknowledged, no_computer, .. } = report;
        let alone = no_computer.iter().filter(|id| self.names.is_here(id)).count();
        let said = match (recipients + alone, *acknowledged) {
            (all, read) if alone > 0 && !self.is_over(report, now) => {
                format!("read by {read} of {all}; tell {alone} yourself")
            }
            (0, _) => "nobody has got it".into(),
            (1, 1) => "read".into(),
            (1, 0) => "not read yet".into(),
            (2, 2) => "both have read it".into(),
            (all, read) if read >= all => format!("all {all} have read it"),
            (all, 0) => format!("none of {all} has read it yet"),
            (all, 1) => format!("1 of {all} has read it"),
            (all, read) => format!("{read} of {all} have read it"),
        };
        if report.recorded { said } else { format!("{said}; NOT STORED YET: do not stop the gateway") }
    }

    /// What people know a message by: its text, or that of the one that it calls off.
    pub(crate) fn title(&self, report: &AlertReport) -> String {
        let text = text::quoted(&report.text);
        let what = if report.kind == AlertKind::Emergency { "EMERGENCY " } else { "" };
        match (&report.cancels, &report.cancelled_by) {
            (Some(earlier), _) => match self.message(earlier) {
                Some(earlier) => format!("call-off of {}", text::quoted(&earlier.text)),
                None => text,
            },
            (_, Some(_)) => format!("no longer valid: {what}{text}"),
            _ => format!("{what}{text}"),
        }
    }

    /// Who of those that are here has not read it, and why; also who cannot. By room: somebody may walk along the list.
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
        // Older gateways know only whose computer has not got it.
        let is_known = !report.unread.is_empty() || report.acknowledged >= report.recipients;
        let missing = if is_known { &report.unread } else { &report.missing };
        let missing = missing.iter().map(|missing| (missing.patient.as_str(), missing.reason.as_str()));
        let alone = report.no_computer.iter().map(|id| (id.as_str(), "no computer"));
        missing.chain(alone).filter(|(id, _)| self.names.is_here(id))
    }

    /// Whether it is an emergency, or calls one off.
    pub(crate) fn is_of_emergency(&self, report: &AlertReport) -> bool {
        let earlier = report.cancels.as_deref().and_then(|id| self.message(id));
        earlier.unwrap_or(report).kind == AlertKind::Emergency
    }

    /// Whether somebody should still read it. Whoever has not heard that an emergency is over may still act on it.
    pub(crate) fn is_open(&self, report: &AlertReport, now: UnixMillis) -> bool {
        !self.is_over(report, now) && self.waiting(report).next().is_some()
    }

    /// Whether nobody must be told of it any more.
    fn is_over(&self, report: &AlertReport, now: UnixMillis) -> bool {
        report.cancelled_by.is_some()
            || report.cancels.is_some() && !self.is_of_emergency(report)
            || time::parsed(&report.expires).is_some_and(|expires| expires <= now)
    }

    /// Why a message cannot be called off, if it cannot.
    pub(crate) fn why_valid(&self, report: &AlertReport, now: UnixMillis) -> Option<&'static str> {
        if report.cancelled_by.is_some() {
            Some("It was called off already.")
        } else if report.cancels.is_some() {
            Some("It calls another one off; it cannot be called off itself.")
        } else if self.is_over(report, now) {
            Some("It is too old; nobody gets it any more.")
        } else {
            None
        }
    }

    /// All messages as they are shown: emergencies that somebody should still read, then other such messages, then the rest; of each the
    /// newest first.
    pub(crate) fn in_order(&self, now: Now) -> Vec<&AlertReport> {
        let mut order: Vec<&AlertReport> = self.messages.iter().collect();
        order.sort_by_cached_key(|report| match self.is_open(report, now.wall) {
            true if self.is_of_emergency(report) => 0,
            true => 1,
            false => 2,
        });
        order
    }

    /// For whom a message is, of those that are here.
    pub(crate) fn meant(&self, draft: &Draft) -> Vec<&PatientView> {
        let is_meant = |patient: &&PatientView| draft.to.as_ref().is_none_or(|to| to.contains(&patient.id));
        self.patients.iter().filter(is_meant).collect()
    }
}
