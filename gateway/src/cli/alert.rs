//! The verbs that send something to patients, or call it off, and wait for receipts.

use std::time::Duration;

use gateway_model::{
    exit,
    request::operations as op,
    text::{called_off, is_longer_than_a_screen, patients, quoted},
    time::millis,
    view::{AlertReport, PersonView},
};
use gateway_ward::alerts::LONGEST_LIFE;
use host::exit::{Exit, Stop};
use protocol::time::Readable;

use super::{
    Common,
    ask::{Called, agreed, can_ask, last_alerts, people},
    line, notice,
    print::receipts,
};

/// What to send.
pub(super) struct Asked {
    pub(super) text: Option<String>,
    pub(super) is_message: bool,
    pub(super) to: String,
    pub(super) cancel: Option<String>,
    pub(super) wait: Duration,
    pub(super) expires: Duration,
    pub(super) yes: bool,
}

pub(super) async fn alert(common: &Common, asked: Asked) -> Result<Exit, Stop> {
    let Asked { text, is_message, to, cancel, wait, expires, yes } = asked;
    // Nobody shall answer questions about what cannot go out.
    common.connect().await.map_err(|stop| exit::reworded(&stop, format!("NOT SENT: {stop}")))?;
    let to: Option<Vec<String>> =
        (to != "all").then(|| to.split(',').map(|id| id.trim().to_owned()).collect());
    let (cancel, earlier) = match cancel {
        Some(typed) => called_by(&typed, last_alerts(common).await).map(|(id, text)| (Some(id), text))?,
        None => (None, None),
    };
    if !yes && can_ask() {
        let question = match (&earlier, &text) {
            (Some(earlier), _) => format!("Call off {}?", quoted(earlier)),
            (None, Some(text)) if cancel.is_none() => question(text, to.as_deref(), people(common).await),
            _ => "Call it off?".into(),
        };
        agreed(false, &question)?;
    }
    let call_off =
        || earlier.map_or_else(|| "The earlier alert is called off.".into(), |text| called_off(&text));
    let text = text.unwrap_or_else(call_off);
    if expires > LONGEST_LIFE {
        let longest = Readable(LONGEST_LIFE);
        // It goes out all the same.
        notice(format!("who is away gets it within {longest} at most, not {}", Readable(expires)));
    }

    let is_for_some = to.is_some();
    let (wait_ms, expires_ms) = (millis(wait), millis(expires));
    let request = op::Alert { text, to, wait_ms, expires_ms, cancels: cancel, message: is_message };
    let report = common.call(request).await.map_err(may_be_sent)?;
    if common.json {
        super::json(&report)?;
    } else {
        line(receipts(&report, &Called::ask(common).await).trim_end())?;
    }
    // Of a whole ward some may never have a computer; somebody who was named should have been reached.
    let misses = !report.missing.is_empty() || is_for_some && !report.no_computer.is_empty();
    Ok(if report.recipients > 0 && !misses { Exit::Done } else { Exit::InPart })
}

/// The alert whose id, or the start of it, was typed, with its text if it is one of the last.
fn called_by(typed: &str, alerts: Vec<AlertReport>) -> Result<(String, Option<String>), Stop> {
    /// As long as a whole id.
    const WHOLE: usize = 36;
    let begins =
        |alert: &AlertReport| alert.alert.to_ascii_lowercase().starts_with(&typed.to_ascii_lowercase());
    let mut found: Vec<AlertReport> = alerts.into_iter().filter(begins).collect();
    match found.len() {
        1 => Ok(found.remove(0)).map(|alert| (alert.alert, Some(alert.text))),
        // The gateway knows older ones, and how an id looks.
        _ if typed.len() >= WHOLE || !typed.chars().all(|c| c.is_ascii_hexdigit() || c == '-') => {
            Ok((typed.to_owned(), None))
        }
        0 => {
            let said =
                format!("no alert of late has an id that begins with {typed}; `gateway alerts` lists them");
            Err(exit::failed(said))
        }
        _ => {
            let line = |alert: &AlertReport| format!("\n{}  {}", alert.alert, quoted(&alert.text));
            let listed: String = found.iter().map(line).collect();
            Err(exit::failed(format!("type more of the id; {typed} may be:{listed}")))
        }
    }
}

/// Whom it reaches, whom not, and whether it is too long to be seen at once. An emergency does not wait for a gateway that cannot say so.
fn question(text: &str, to: Option<&[String]>, people: Option<Vec<PersonView>>) -> String {
    let mut question = String::new();
    if is_longer_than_a_screen(text) {
        question += "The text is longer than a patient's screen: its end is seen only by who scrolls.\n";
    }
    let Some(people) = people else {
        let whom = to.map_or_else(|| "all".into(), |to| to.join(", "));
        return format!("{question}The gateway does not say now who gets it. Send to {whom}?");
    };
    let called = Called::of_people(&people);
    let is_meant = |person: &&PersonView| {
        to.is_none_or(|to| to.iter().any(|typed| typed.eq_ignore_ascii_case(&person.id)))
    };
    let (there, without): (Vec<&PersonView>, Vec<&PersonView>) =
        people.iter().filter(is_meant).partition(|person| person.has_computer);
    for person in without {
        question += &format!("{}: NO COMPUTER, tell them yourself\n", called.of(&person.id));
    }
    let whom = match there.as_slice() {
        [one] => called.of(&one.id),
        several => patients(several.len()),
    };
    format!("{question}Send to {whom}?")
}

/// An alert goes out before its verb is answered.
fn may_be_sent(stop: Stop) -> Stop {
    if Stop::exit_of(&stop) != Exit::Unavailable {
        return stop;
    }
    exit::unavailable(format!("{stop}. The alert may have been sent all the same: gateway alerts tells"))
}
