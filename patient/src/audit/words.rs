//! The audit in a patient's words, and for scripts.

use audit::{
    Row,
    witness::{Fate, Finding},
};
use host::{plain::local, text::harmless};
use protocol::{time::UnixMillis, waveform::signal_in_words};
use serde_json::{Value, json};

use super::{Report, Verdict};

/// What screens say of a restore. It is no alarm.
pub(crate) const RESTORED: &str = "Your clinic's computer says it was restored from a backup: the last entries of who read your data \
                                   are lost there. Nothing needs to be done. More: patient audit";

/// What screens warn of. Who `is_shut_out` gets no more proofs, and no emergencies.
pub(crate) const fn alarm(verdict: Verdict, is_shut_out: bool) -> Option<&'static str> {
    Some(match verdict {
        Verdict::Proved | Verdict::Restored => return None,
        Verdict::Unproved if is_shut_out => return None,
        Verdict::Altered if is_shut_out => {
            "Your clinic's record of who read your data WAS CHANGED afterwards. Please tell your clinic. More: patient audit"
        }
        Verdict::Unproved => {
            "Your clinic does not prove that its record of who read your data is unchanged. If this lasts, tell your clinic. \
             Emergencies still reach you."
        }
        Verdict::Altered => {
            "Your clinic's record of who read your data WAS CHANGED afterwards. Please tell your clinic. Emergencies still \
             reach you. More: patient audit"
        }
    })
}

/// Who, and what they did. It reads a row of any later gateway, too.
fn deed(row: &Row) -> (String, String) {
    let told: Value = serde_json::from_str(&row.text).unwrap_or_default();
    let field = |path: &str| told.pointer(path).and_then(Value::as_str).unwrap_or_default();
    let who = match (field("/by/person"), field("/by/role")) {
        ("", _) => "somebody".to_owned(),
        (person, "owner") => format!("{person} (at the clinic's computer)"),
        (person, role) => format!("{person} ({role})"),
    };
    let (event, detail) = (field("/event"), [field("/what"), field("/step")].concat());
    let what = match (event, &*detail) {
        ("read", "details") => "read your personal details".to_owned(),
        ("read", "vitals") => "read your vital signs".to_owned(),
        ("read", "alerts") => "read which messages of the clinic reached you".to_owned(),
        ("read", "score") => "read your early warning score".to_owned(),
        ("read", "limits") => "read the limits of your alarms".to_owned(),
        ("read", "handover") => "read your part of a shift's handover".to_owned(),
        ("read", what) => format!("read your {}", what.replace('_', " ")),
        ("consultation", "read") => "read your conversation with the clinic".to_owned(),
        ("consultation", "file_opened") => "opened a file of your conversation".to_owned(),
        ("access", "granted") => format!("gave {} access to your data", field("/who")),
        ("access", "revoked") => format!("ended the access of {}", field("/who")),
        ("access", "opened") => "gave the whole ward access to your data".to_owned(),
        ("access", "emergency") => format!("took EMERGENCY ACCESS: {}", field("/reason")),
        ("access", "refused") => "asked for your conversation or your access, and was refused".to_owned(),
        ("waveform_asked", _) => format!("watched your {}", signal_in_words(field("/signal"))),
        ("record_exported", _) => "took a copy of your record".to_owned(),
        _ => format!("{event} {detail}").trim().replace('_', " "),
    };
    (harmless(&who), harmless(&what))
}

fn day_and_time(time: UnixMillis) -> String {
    local(time)
        .map_or_else(|| "at no known time".to_owned(), |time| time.strftime("%Y-%m-%d %H:%M").to_string())
}

fn in_a_line(row: &Row) -> String {
    let (who, what) = deed(row);
    format!("{}  {who} {what}", day_and_time(row.time))
}

fn found(Finding { n, fate, was, .. }: &Finding) -> String {
    let fate = match fate {
        Fate::Changed => "was CHANGED",
        Fate::Removed => "was REMOVED",
        Fate::Moved => "was MOVED",
        Fate::Lost => "was lost with the restore",
    };
    let was = was.as_ref().map(|was| format!(" It said: {}", in_a_line(was))).unwrap_or_default();
    format!("Entry {n} {fate}.{was}")
}

/// For a person: the newest last, and below it how all stands.
pub(super) fn printed(Report { patient, doctor, verdict, unchecked, memory }: &Report) -> Vec<String> {
    let mut said = vec![
        format!("Who read your data at your clinic (your number: {patient}, the clinic's: {doctor})"),
        String::new(),
    ];
    if memory.forgotten > 0 {
        said.push("Older entries are not kept on this computer; your clinic has them.".to_owned());
    }
    if memory.archived > 0 {
        said.push(format!(
            "Older entries in your clinic's archive, not seen here: {}. Ask for them there.",
            memory.archived
        ));
    }
    said.extend((!memory.rows.is_empty()).then(|| format!("{:>7}  {:<16}  Who did what", "Entry", "When")));
    said.extend(memory.rows.iter().map(|(n, row)| format!("{n:>7}  {}", in_a_line(row))));
    if memory.rows.is_empty() {
        said.push(
            if unchecked.is_some() { "No entry that this computer has seen." } else { "No entry." }
                .to_owned(),
        );
    }
    said.push(String::new());
    said.extend(memory.findings.iter().map(found));
    said.extend(memory.breaks.iter().map(|one| {
        let (size, signed) = (one.before.size, day_and_time(one.before.time));
        if one.is_restore() {
            let when = day_and_time(one.after.life);
            format!("Your clinic says it went back to a backup on {when}; that lacked the end of the record of {signed}.")
        } else {
            format!("Your clinic signed a record of {size} entries on {signed}, and has shown ANOTHER one since.")
        }
    }));
    // Also if nothing is missing of what this computer had seen: it cannot miss what it never saw.
    if let Some(head) = memory.head.as_ref().filter(|head| head.life.0 > 0) {
        said.push(format!(
            "On {} your clinic went on from a copy of its data. Entries of shortly before that MAY BE MISSING in this list.",
            day_and_time(head.life)
        ));
    }
    if let Some(why) = unchecked {
        said.push(format!("NOT CHECKED just now: {why}. This is what this computer has kept."));
    }
    said.push(match (verdict, &memory.head) {
        (Verdict::Altered, _) => {
            "THE RECORD WAS CHANGED. Please tell your clinic; this computer keeps the evidence.".to_owned()
        }
        (Verdict::Unproved, _) => {
            "NOT PROVED: your clinic proved its record before, and does not now. If this lasts, tell it."
                .to_owned()
        }
        (_, None) => "Your clinic has proved nothing to this computer yet.".to_owned(),
        (_, Some(head)) => {
            format!(
                "Each entry in the list was proved on this computer, by your clinic's signature of {}.",
                day_and_time(head.time)
            )
        }
    });
    said.push("Looks at the overview of all beds are not in this list, and reading the same again within an hour may not be.".to_owned());
    said
}

/// For a script.
pub(super) fn json(Report { patient, doctor, verdict, unchecked, memory }: &Report) -> Value {
    let row = |n: u64, row: &Row| {
        let (who, what) = deed(row);
        let time =
            i64::try_from(row.time.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
        let told = serde_json::from_str::<Value>(&row.text).ok();
        json!({"n": n, "time": time.map(|time| format!("{time:.3}")), "who": who, "what": what, "happening": told})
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
