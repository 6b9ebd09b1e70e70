//! Formats emergency broadcasts and announcements with their delivery and read receipts.

use gateway_model::{
    text::{gateway_clock_warning, short},
    time,
    view::{AlertKind, AlertReport, Missing},
};

use super::or_empty;
use crate::cli::{ask::PatientNames, now};

/// Maximum number of patients named as having read an alert, so that those who have not stay on screen.
const MAX_NAMED_READERS: usize = 30;

pub(in crate::cli) fn alerts(alerts: &[AlertReport], called: &PatientNames) -> String {
    if alerts.is_empty() {
        return "nothing has been sent to patients yet".into();
    }
    alerts.iter().map(|report| receipts(report, called)).collect::<Vec<_>>().join("\n")
}

/// Formats an alert with its delivery and read receipts.
pub(in crate::cli) fn receipts(report: &AlertReport, called: &PatientNames) -> String {
    let AlertReport { recipients, decrypted, acknowledged, kind, .. } = report;
    let kind = match (&report.cancels, kind) {
        (Some(_), _) => "cancellation",
        (None, AlertKind::Emergency) => "EMERGENCY",
        (None, AlertKind::Message) => "announcement",
    };
    let mut text = heading(&report.created, kind, &report.alert, &report.text);
    if let Some(cancelled) = &report.cancels {
        text += &format!("  cancels {cancelled}\n");
    }
    if let Some(by) = &report.cancelled_by {
        text += &format!("  cancelled by {by}\n");
    }
    if !report.recorded {
        text += "  NOT RECORDED YET: the alert was sent, but the gateway cannot write it to disk\n";
    }
    if *recipients == 0 {
        text += "  no recipient has a paired app; NO ONE RECEIVED IT\n";
    } else {
        // Count patients without a paired app as not having read the alert, as the proof of delivery does.
        let all = report.addressed.unwrap_or(recipients + report.no_computer.len());
        let latency = latency(report.p50_ms, report.last_ms);
        text += &format!("  {acknowledged} of {all} have read it; delivered to {decrypted}{latency}\n");
    }
    if !report.read.is_empty() {
        let named: Vec<String> =
            report.read.iter().take(MAX_NAMED_READERS).map(|patient| called.of(patient)).collect();
        let more = if report.read.len() > MAX_NAMED_READERS { ", ...; --json has all" } else { "" };
        text += &format!("  read by: {}{more}\n", named.join(", "));
    }
    let now = now();
    // An older gateway reports only undelivered alerts, not unread ones.
    let unread = if report.unread.is_empty() { &report.missing } else { &report.unread };
    // A cancelled alert needs no follow-up, so omit the patients who have not read it.
    for Missing { patient, reason, .. } in unread.iter().filter(|_| report.cancelled_by.is_none()) {
        text += &format!("  not read: {}  {}\n", called.of(patient), time::localised(reason, now));
    }
    for patient in &report.no_computer {
        text += &format!("  NO APP: {}; contact them directly\n", called.of(patient));
    }
    if report.kind == AlertKind::Emergency && report.cancels.is_none() && report.cancelled_by.is_none() {
        for patient in unread.iter().map(|unread| &unread.patient).chain(&report.no_computer) {
            text += &or_empty(called.phone(patient), |phone| {
                format!("  telephone: {}  {phone}\n", called.of(patient))
            });
        }
    }
    if let Some(ahead) = report.gateway_clock_ahead_ms {
        text += &format!("  NOTE: {}\n", gateway_clock_warning(ahead));
    }
    text
}

/// A broadcast's time, kind and id, above its quoted text.
pub(in crate::cli) fn heading(created: &str, kind: &str, id: &str, text: &str) -> String {
    let quoted: String = text.lines().map(|line| format!("  | {line}\n")).collect();
    format!("{}  {kind}  {id}\n{quoted}", time::exactly(created))
}

/// The median and longest delivery time, if both are known.
pub(in crate::cli) fn latency(p50_ms: Option<u64>, last_ms: Option<u64>) -> String {
    or_empty(p50_ms.zip(last_ms), |(p50, last)| format!(" (median {}, last {})", short(p50), short(last)))
}
