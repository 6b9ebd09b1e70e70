//! Emergencies and announcements, and who has read them.

use gateway_model::{
    text::{own_clock, short},
    time,
    view::{AlertKind, AlertReport, Missing},
};

use super::or_empty;
use crate::cli::{ask::Called, now};

/// So many of those who have read it are named: they must not push out those who have not.
const NAMED: usize = 30;

pub(in crate::cli) fn alerts(alerts: &[AlertReport], called: &Called) -> String {
    if alerts.is_empty() {
        return "nothing was sent to patients yet".into();
    }
    alerts.iter().map(|report| receipts(report, called)).collect::<Vec<_>>().join("\n")
}

/// What was sent to patients, and who has read it.
pub(in crate::cli) fn receipts(report: &AlertReport, called: &Called) -> String {
    let AlertReport { recipients, decrypted, acknowledged, kind, .. } = report;
    let kind = match (&report.cancels, kind) {
        (Some(_), _) => "call-off",
        (None, AlertKind::Emergency) => "EMERGENCY",
        (None, AlertKind::Message) => "announcement",
    };
    let mut text = heading(&report.created, kind, &report.alert, &report.text);
    if let Some(cancelled) = &report.cancels {
        text += &format!("  calls off {cancelled}\n");
    }
    if let Some(by) = &report.cancelled_by {
        text += &format!("  called off by {by}\n");
    }
    if !report.recorded {
        text += "  NOT RECORDED YET: the gateway's disk does not take it; it was sent all the same\n";
    }
    if *recipients == 0 {
        text += "  nobody has a computer here; NOBODY RECEIVED IT\n";
    } else {
        // As its proof counts them: who has no computer has not read it.
        let all = report.addressed.unwrap_or(recipients + report.no_computer.len());
        let latency = latency(report.p50_ms, report.last_ms);
        text += &format!("  {acknowledged} of {all} have read it; it has reached {decrypted}{latency}\n");
    }
    if !report.read.is_empty() {
        let named: Vec<String> = report.read.iter().take(NAMED).map(|patient| called.of(patient)).collect();
        let more = if report.read.len() > NAMED { ", ...; --json has all" } else { "" };
        text += &format!("  read by: {}{more}\n", named.join(", "));
    }
    let now = now();
    // An older gateway knows only whose computer has not got it.
    let unread = if report.unread.is_empty() { &report.missing } else { &report.unread };
    // Nobody must be told of what was called off.
    for Missing { patient, reason, .. } in unread.iter().filter(|_| report.cancelled_by.is_none()) {
        text += &format!("  not read: {}  {}\n", called.of(patient), time::localised(reason, now));
    }
    for patient in &report.no_computer {
        text += &format!("  NO COMPUTER: {}; tell them yourself\n", called.of(patient));
    }
    if let Some(ahead) = report.gateway_clock_ahead_ms {
        text += &format!("  NOTE: {}\n", own_clock(ahead));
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
