//! Formats audit results in everyday language for patients, and as JSON for scripts.

use audit::{
    Row,
    witness::{Finding, RowChange},
};
use host::{plain::local_datetime, text::sanitise_line};
use protocol::{time::UnixMillis, waveform::signal_label};
use serde_json::{Value, json};

use super::{Report, Verdict};

/// The informational notice shown after the gateway was restored from a backup.
pub(crate) const RESTORED: &str = "Your clinic's computer says it was restored from a backup and lost the \
    latest records of who read your data. You need not do anything. More: patient audit";

/// Returns the on-screen warning for an audit verdict, if any. `is_shut_out` means that access was revoked, so neither
/// proofs nor alerts arrive.
pub(crate) const fn audit_warning(verdict: Verdict, is_shut_out: bool) -> Option<&'static str> {
    Some(match verdict {
        Verdict::Proved | Verdict::Restored => return None,
        Verdict::Unproved if is_shut_out => return None,
        Verdict::Altered if is_shut_out => {
            "Your clinic's record of who read your data WAS CHANGED afterwards. Please tell your clinic. More: patient audit"
        }
        Verdict::Unproved => {
            "Your clinic has not confirmed that its record of who read your data is unchanged. If this \
             lasts, tell your clinic. Emergency alerts still reach you."
        }
        Verdict::Altered => {
            "Your clinic's record of who read your data WAS CHANGED afterwards. Please tell your clinic. \
             Emergency alerts still reach you. More: patient audit"
        }
    })
}

/// Returns the actor and action of a journal entry as text. Unknown event types from newer gateways get a generic
/// description.
fn actor_and_action(row: &Row) -> (String, String) {
    let journal_event: Value = serde_json::from_str(&row.text).unwrap_or_default();
    let field = |path: &str| journal_event.pointer(path).and_then(Value::as_str).unwrap_or_default();
    let who = match (field("/by/person"), field("/by/role")) {
        ("", _) => "unknown user".to_owned(),
        (person, "owner") => format!("{person} (at the clinic's computer)"),
        (person, role) => format!("{person} ({role})"),
    };
    let (event, detail) = (field("/event"), [field("/what"), field("/step")].concat());
    let what = match (event, &*detail) {
        ("read", "details") => "read your personal details".to_owned(),
        ("read", "vitals") => "read your vital signs".to_owned(),
        ("read", "alerts") => "checked which clinic messages reached you".to_owned(),
        ("read", "score") => "read your early warning score".to_owned(),
        ("read", "limits") => "read your alarm limits".to_owned(),
        ("read", "handover") => "read your part of a shift handover".to_owned(),
        ("read", what) => format!("read your {}", what.replace('_', " ")),
        ("consultation", "read") => "read your conversation with the clinic".to_owned(),
        ("consultation", "file_opened") => "opened an attachment in your conversation".to_owned(),
        ("access", "granted") => format!("gave {} access to your data", field("/who")),
        ("access", "revoked") => format!("removed {}'s access to your data", field("/who")),
        ("access", "opened") => "gave the whole ward access to your data".to_owned(),
        ("access", "emergency") => format!("used EMERGENCY ACCESS: {}", field("/reason")),
        ("access", "refused") => {
            "tried to use your conversation or access settings, and was refused".to_owned()
        }
        ("waveform_asked", _) => format!("watched your {}", signal_label(field("/signal"))),
        ("record_exported", _) => "exported a copy of your record".to_owned(),
        _ => format!("{event} {detail}").trim().replace('_', " "),
    };
    (sanitise_line(&who), sanitise_line(&what))
}

fn day_and_time(time: UnixMillis) -> String {
    local_datetime(time)
        .map_or_else(|| "unknown time".to_owned(), |time| time.strftime("%Y-%m-%d %H:%M").to_string())
}

fn format_entry(row: &Row) -> String {
    let (who, what) = actor_and_action(row);
    format!("{}  {who} {what}", day_and_time(row.time))
}

fn format_finding(Finding { n, fate, was, .. }: &Finding) -> String {
    let fate = match fate {
        RowChange::Changed => "was CHANGED",
        RowChange::Removed => "was REMOVED",
        RowChange::Moved => "was MOVED",
        RowChange::Lost => "was lost when a backup was restored",
    };
    let was = was.as_ref().map(|was| format!(" Original entry: {}", format_entry(was))).unwrap_or_default();
    format!("Entry {n} {fate}.{was}")
}

/// Formats the audit report for the patient: the entries, oldest first, followed by the verification result.
pub(super) fn printed(Report { patient, doctor, verdict, unchecked, memory }: &Report) -> Vec<String> {
    let mut lines = vec![
        format!("Who read your data at your clinic (patient ID: {patient}, clinic ID: {doctor})"),
        String::new(),
    ];
    if memory.forgotten > 0 {
        lines.push("Older entries are not kept on this computer; your clinic has them.".to_owned());
    }
    if memory.archived > 0 {
        lines.push(format!(
            "Older entries in your clinic's archive, not shown here: {}. Ask your clinic for them.",
            memory.archived
        ));
    }
    lines.extend((!memory.rows.is_empty()).then(|| format!("{:>7}  {:<16}  Who did what", "Entry", "When")));
    lines.extend(memory.rows.iter().map(|(n, row)| format!("{n:>7}  {}", format_entry(row))));
    if memory.rows.is_empty() {
        lines.push(
            if unchecked.is_some() { "This computer has not received any entries." } else { "No entry." }
                .to_owned(),
        );
    }
    lines.push(String::new());
    lines.extend(memory.findings.iter().map(format_finding));
    lines.extend(memory.breaks.iter().map(|one| {
        let (size, signed) = (one.before.size, day_and_time(one.before.time));
        if one.is_restore() {
            let when = day_and_time(one.after.life);
            format!("Your clinic says it restored a backup on {when}. That backup lacked the latest entries \
                of the record signed on {signed}.")
        } else {
            format!("Your clinic signed a record of {size} entries on {signed}, but has since shown a DIFFERENT record.")
        }
    }));
    // Warn after every restore or failover, because the client cannot detect the loss of entries that it never
    // received.
    if let Some(head) = memory.head.as_ref().filter(|head| head.life.0 > 0) {
        lines.push(format!(
            "On {} your clinic switched to a copy of its data. Entries from shortly before then MAY BE MISSING from this list.",
            day_and_time(head.life)
        ));
    }
    if let Some(why) = unchecked {
        lines.push(format!(
            "NOT CHECKED just now: {why}. This list shows the entries saved on this computer."
        ));
    }
    lines.push(match (verdict, &memory.head) {
        (Verdict::Altered, _) => {
            "THE RECORD WAS CHANGED. Please tell your clinic; this computer keeps the evidence.".to_owned()
        }
        (Verdict::Unproved, _) => {
            "NOT VERIFIED: your clinic has stopped sending proof that its record is unchanged. If this lasts, tell your clinic."
                .to_owned()
        }
        (_, None) => "This computer has not verified your clinic's record yet.".to_owned(),
        (_, Some(head)) => {
            format!(
                "This computer verified each entry in the list against your clinic's digital signature of {}.",
                day_and_time(head.time)
            )
        }
    });
    lines.push(
        "This list does not include views of the ward overview, and may omit repeat views within an hour."
            .to_owned(),
    );
    lines
}

/// Formats the audit report as JSON.
pub(super) fn json(Report { patient, doctor, verdict, unchecked, memory }: &Report) -> Value {
    let row = |n: u64, row: &Row| {
        let (who, what) = actor_and_action(row);
        let time =
            i64::try_from(row.time.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
        let event = serde_json::from_str::<Value>(&row.text).ok();
        json!({"n": n, "time": time.map(|time| format!("{time:.3}")), "who": who, "what": what, "happening": event})
    };
    let finding = |one: &Finding| json!({"n": one.n, "what": one.fate, "was": one.was.as_ref().map(|was| row(one.n, was))});
    json!({
        "patient": patient,
        "doctor": doctor,
        "verdict": verdict,
        "unchecked": unchecked,
        "head": memory.head,
        "rows": memory.rows.iter().map(|(n, one)| row(*n, one)).collect::<Vec<_>>(),
        "archived": memory.archived,
        "findings": memory.findings.iter().map(finding).collect::<Vec<_>>(),
        "breaks": memory.breaks,
    })
}
