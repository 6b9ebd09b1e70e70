//! Commands that send or cancel an alert to patients and wait for receipts.

use std::time::Duration;

use gateway_model::{
    exit,
    request::operations as op,
    text::{cancellation_text, is_longer_than_a_screen, patients, quoted},
    time::millis,
    view::{AlertReport, PersonView},
};
use gateway_ward::alerts::MAX_ALERT_LIFETIME;
use host::exit::{Exit, ExitError};
use protocol::time::Readable;

use super::{
    CommonArgs,
    ask::{PatientNames, can_ask, last_alerts, people, require_confirmation},
    line, notice,
    print::receipts,
};

/// The arguments for sending or cancelling an alert.
pub(super) struct AlertOptions {
    pub(super) text: Option<String>,
    pub(super) is_message: bool,
    pub(super) to: String,
    pub(super) cancel: Option<String>,
    pub(super) wait: Duration,
    pub(super) expires: Duration,
    pub(super) yes: bool,
}

pub(super) async fn alert(common: &CommonArgs, asked: AlertOptions) -> Result<Exit, ExitError> {
    let AlertOptions { text, is_message, to, cancel, wait, expires, yes } = asked;
    // Check the connection first, so that the user is not asked to confirm an alert that cannot be sent.
    common.connect().await.map_err(|stop| exit::reworded(&stop, format!("NOT SENT: {stop}")))?;
    let to: Option<Vec<String>> =
        (to != "all").then(|| to.split(',').map(|id| id.trim().to_owned()).collect());
    let (cancel, earlier) = match cancel {
        Some(typed) => {
            resolve_alert_id(&typed, last_alerts(common).await).map(|(id, text)| (Some(id), text))?
        }
        None => (None, None),
    };
    if !yes && can_ask() {
        let question = match (&earlier, &text) {
            (Some(earlier), _) => format!("Cancel {}?", quoted(earlier)),
            (None, Some(text)) if cancel.is_none() => question(text, to.as_deref(), people(common).await),
            _ => "Cancel this alert?".into(),
        };
        require_confirmation(false, &question)?;
    }
    let call_off =
        || earlier.map_or_else(|| "The earlier alert is called off.".into(), |text| cancellation_text(&text));
    let text = text.unwrap_or_else(call_off);
    if expires > MAX_ALERT_LIFETIME {
        let longest = Readable(MAX_ALERT_LIFETIME);
        // An expiry time that is too long only causes a warning; the alert is still sent.
        notice(format!(
            "offline patients can receive this alert for at most {longest}, not {}",
            Readable(expires)
        ));
    }

    let is_for_some = to.is_some();
    let (wait_ms, expires_ms) = (millis(wait), millis(expires));
    let request = op::Alert { text, to, wait_ms, expires_ms, cancels: cancel, message: is_message };
    let report = common.call(request).await.map_err(may_be_sent)?;
    if common.json {
        super::json(&report)?;
    } else {
        line(receipts(&report, &PatientNames::fetch(common).await).trim_end())?;
    }
    // A patient without a paired app counts as a failed delivery only if named in `--to`, since some patients never
    // have an app.
    let misses = !report.missing.is_empty() || is_for_some && !report.no_computer.is_empty();
    Ok(if report.recipients > 0 && !misses { Exit::Done } else { Exit::InPart })
}

/// Resolves an alert id or id prefix. Also returns the alert's text if it is in `alerts`.
fn resolve_alert_id(typed: &str, alerts: Vec<AlertReport>) -> Result<(String, Option<String>), ExitError> {
    /// Length of a full alert id.
    const FULL_ID_LEN: usize = 36;
    let begins =
        |alert: &AlertReport| alert.alert.to_ascii_lowercase().starts_with(&typed.to_ascii_lowercase());
    let mut found: Vec<AlertReport> = alerts.into_iter().filter(begins).collect();
    match found.len() {
        1 => Ok(found.remove(0)).map(|alert| (alert.alert, Some(alert.text))),
        // Pass full or malformed ids to the gateway, which validates them and also knows older alerts.
        _ if typed.len() >= FULL_ID_LEN || !typed.chars().all(|c| c.is_ascii_hexdigit() || c == '-') => {
            Ok((typed.to_owned(), None))
        }
        0 => {
            let message =
                format!("no recent alert has an id that begins with {typed}; `gateway alerts` lists them");
            Err(exit::failed(message))
        }
        _ => {
            let line = |alert: &AlertReport| format!("\n{}  {}", alert.alert, quoted(&alert.text));
            let listed: String = found.iter().map(line).collect();
            Err(exit::failed(format!("type more of the id; {typed} matches several alerts:{listed}")))
        }
    }
}

/// Builds the confirmation prompt: the recipients, unreachable patients, and a warning if the text needs scrolling.
/// `people` is `None` if the gateway was slow, because an emergency must not wait for that list.
fn question(text: &str, to: Option<&[String]>, people: Option<Vec<PersonView>>) -> String {
    let mut question = String::new();
    if is_longer_than_a_screen(text) {
        question += "The text is longer than a patient's screen: they must scroll to read the end.\n";
    }
    let Some(people) = people else {
        let recipients = to.map_or_else(|| "all".into(), |to| to.join(", "));
        return format!("{question}The list of recipients is unavailable. Send to {recipients}?");
    };
    let called = PatientNames::of_people(&people);
    let is_meant = |person: &&PersonView| {
        to.is_none_or(|to| to.iter().any(|typed| typed.eq_ignore_ascii_case(&person.id)))
    };
    let (there, without): (Vec<&PersonView>, Vec<&PersonView>) =
        people.iter().filter(is_meant).partition(|person| person.has_computer);
    for person in without {
        question += &format!("{}: NO APP, contact them directly\n", called.of(&person.id));
    }
    let recipients = match there.as_slice() {
        [one] => called.of(&one.id),
        several => patients(several.len()),
    };
    format!("{question}Send to {recipients}?")
}

/// Adds to a connection error that the alert may have been sent, because the gateway sends it before responding.
fn may_be_sent(stop: ExitError) -> ExitError {
    if ExitError::exit_of(&stop) != Exit::Unavailable {
        return stop;
    }
    exit::unavailable(format!("{stop}. The alert may have been sent anyway; check with: gateway alerts"))
}
