//! Questions before something happens that others notice: what is asked, with its consequences, and what a `y` does.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{
    bed::alarm_warnings, discharge, request::operations as op, text, time, view::PatientView,
};
use protocol::time::Now;

use super::{Act, asked, hint, is_letter, talk, warn};
use crate::{
    ask::Ask,
    messages::life,
    names,
    screen::{Draft, Question},
    state::State,
    talk::Deed,
};

/// Said when a message is for nobody.
pub(super) const NOBODY: &str = "Not sent: whom you chose is not here any more. Tab chooses others.";
/// People who are named one by one.
const NAMED: usize = 6;

/// The answer to a question. Anything but `y` is a no, and leads back to what was there before; keys that scroll do not get here.
pub(super) fn decide(state: &mut State, question: Question, key: KeyEvent, now: Now) -> Act {
    // Esc has asked this. As a no it would lead in a circle, and never to the ward.
    let leaves = question == Question::Forget && key.code == KeyCode::Esc;
    if !is_letter(key, 'y') && !leaves {
        let said = match question {
            // A typing error may be why.
            Question::Send(_) | Question::Talk { deed: Deed::Write { .. }, .. } => {
                "Not sent. Change the text, or Esc to leave."
            }
            Question::Forget => "What you typed is still here.",
            Question::CallOff { .. } => "The message stays as it is.",
            Question::PutAway { .. } => "It stays on the ward.",
            Question::TakeBack { .. } => "The code still works.",
            Question::DisconnectAll => "Everybody stays connected.",
            Question::Stop => "Monitoring goes on.",
            _ => "Nothing was changed.",
        };
        return hint(state, said, now);
    }
    let ask = match question {
        Question::Stop => Ask::call(op::Stop {}),
        Question::Forget => {
            state.screens.pop();
            return Act::Nothing;
        }
        Question::PutAway { message } => {
            state.put_away.insert(message);
            return hint(state, "Put away, and still under l.", now);
        }
        Question::Again { person } => Ask::call(op::Admit { patient: None, person }),
        Question::Send(mut draft) => {
            // Somebody who has left would stop it for all.
            let here: Vec<String> = state.meant(&draft).iter().map(|patient| patient.id.clone()).collect();
            if here.is_empty() {
                return warn(state, NOBODY, now);
            }
            if let Some((patient, deed)) = confidential(&draft) {
                Ask::Talk { patient, deed }
            } else {
                draft.to = draft.to.map(|_| here);
                Ask::send(draft)
            }
        }
        Question::Talk { patient, deed } => Ask::Talk { patient, deed },
        Question::CallOff { message } => {
            let is_emergency = state.message(&message).is_none_or(|report| state.is_of_emergency(report));
            let text = told(state, &message);
            Ask::call_off(message, text, life(is_emergency))
        }
        Question::TakeBack { code } => Ask::call(op::CancelOffer { code }),
        Question::Give { device, patient } => Ask::call(op::LegacyAssign { name: device, patient }),
        Question::TakeOff { device, patient } => {
            // Another screen may have given it to somebody else meanwhile.
            let worn = state
                .wearables_of(&patient)
                .find(|worn| worn.origin.is_some() && worn.name.as_ref() == Some(&device));
            let Some(device) = worn.map(|worn| worn.id.clone()) else {
                return hint(state, "Nothing was changed: it is not theirs any more.", now);
            };
            Ask::call(op::Revoke { kind: "wearable".into(), name: device, lost: false })
        }
        Question::DisconnectAll => Ask::call(op::DisconnectAll {}),
        Question::Replace { patient } => Ask::pair("patient", patient, true, None),
        Question::Discharge { patient } => Ask::call(op::Discharge { patient }),
        Question::Standby { patient, until } => Ask::call(op::Standby { patient, until_ms: Some(until.0) }),
        Question::WithdrawObservation { patient, number, .. } => {
            Ask::call(op::WithdrawObservation { patient, number })
        }
        Question::Watch { patient } => Ask::call(op::Standby { patient, until_ms: None }),
    };
    asked(state, ask, now)
}

/// For whom a message is and what is done, if it goes into a conversation.
fn confidential(draft: &Draft) -> Option<(String, Deed)> {
    let deed = Deed::Write { text: draft.text.clone(), file: None, reader: None };
    Some((draft.only_reader()?.to_owned(), deed))
}

/// What those are told who got a message that is called off.
fn told(state: &State, message: &str) -> String {
    text::called_off(state.message(message).map_or("", |report| &report.text))
}

/// What is asked, and what one should know before.
pub(crate) fn wording(question: &Question, state: &State, now: Now) -> (String, Vec<String>) {
    let connected = state.patients.iter().filter(|patient| patient.connected).count();
    let one = |said: &str| vec![said.to_owned()];
    match question {
        Question::Send(draft) => sending(draft, state, now),
        Question::Talk { patient, deed } => talk::wording(patient, deed, state),
        Question::CallOff { message } => {
            let text = state.message(message).map_or_else(String::new, |report| state.title(report));
            let told = format!("Whoever got it reads: {}", told(state, message));
            ("Call this off? y/N".into(), vec![text, String::new(), told])
        }
        Question::PutAway { message } => {
            let report = state.message(message);
            let lines = report.map_or_else(Vec::new, |report| {
                let progress = state.progress(report, now.wall);
                let unread: Vec<&PatientView> =
                    state.unread(report, now.wall).map(|(patient, _)| patient).collect();
                let who = named(&unread, |patient| placed(state, patient));
                vec![state.title(report), String::new(), progress, format!("Not yet: {who}")]
            });
            ("Not everybody has read this EMERGENCY. Put it away? y/N".into(), lines)
        }
        Question::Forget => (
            "Throw away what you typed? y/N".into(),
            one("Esc once more throws it away, too. Any other key goes back to it."),
        ),
        Question::Again { person } => {
            let [name, room] = [&person.name, &person.room].map(|text| text.as_deref().unwrap_or_default());
            let room = if room.is_empty() { "without a room".into() } else { format!("in room {room}") };
            let said = "There is one already. For a device or computer of theirs press n, then c.";
            (format!("Admit a second {name} {room}? y/N"), one(said))
        }
        Question::Replace { patient } => (
            format!("Another computer for {}? y/N", state.names.get(patient)),
            one(
                "There is one already. When the new one is connected, the old one gets no messages any more.",
            ),
        ),
        Question::Discharge { patient } => {
            let mut lines = with_alarm(state, patient, now, &[]);
            let (bed, worn) = (state.patient(patient), state.wearables_of(patient));
            let all = discharge::consequences(patient, bed, worn, &state.messages, now.wall);
            lines.extend(all.iter().map(|message| message.in_english(now.wall)));
            (format!("Discharge {}? y/N", state.names.get(patient)), lines)
        }
        Question::Standby { patient, until } => {
            let (name, until) = (state.names.get(patient), time::ahead(*until, now.wall));
            let lines = [
                "Nobody is called to them until then, not even if the heart stops.",
                "Their own screen does not say so: tell them.",
            ];
            (format!("No alarms for {name} until {until}? y/N"), with_alarm(state, patient, now, &lines))
        }
        Question::WithdrawObservation { patient, said, .. } => (
            format!("Withdraw the last observation of {}? y/N", state.names.get(patient)),
            vec![said.clone(), "It counts no more, and stays in the record as a mistake.".into()],
        ),
        Question::Watch { patient } => (
            format!("Watch over {} again? y/N", state.names.get(patient)),
            one("The standby ends now; what is missing is shown again."),
        ),
        Question::TakeBack { code } => (
            format!("Take the code {code} back? y/N"),
            one("Whoever is typing it now cannot connect with it."),
        ),
        Question::Give { device, patient } => {
            let whom = state.patient(patient).map_or_else(|| patient.clone(), |bed| placed(state, bed));
            let said = "It watches only the temperature, and sends over an insecure link.";
            (format!("Give {device} to {whom}? y/N"), one(said))
        }
        Question::TakeOff { device, patient } => (
            format!("Take {device} from {}? y/N", state.names.get(patient)),
            with_alarm(state, patient, now, &["What it sends is no longer watched or kept."]),
        ),
        Question::DisconnectAll => (
            format!("Disconnect the computers of {}? y/N", text::patients(connected)),
            vec![
                "They get NO messages and NO emergencies until somebody there presses r.".into(),
                "Devices go on sending.".into(),
            ],
        ),
        Question::Stop => {
            let worn =
                |patient: &&PatientView| state.wearables_of(&patient.id).any(|wearable| wearable.connected);
            let watched = state.patients.iter().filter(|patient| patient.connected || worn(patient)).count();
            let what = match watched {
                0 => "Stop the gateway? y/N".into(),
                count => format!("Stop monitoring {}? y/N", text::patients(count)),
            };
            let said = "Without the gateway nobody is watched over, from no screen, and no message is sent. Devices keep \
                        what they measure until it is started again. To leave this screen alone, press q.";
            let alarms = match state.calls.urgent().count() {
                0 => None,
                1 => Some("There is an ALARM at this moment.".to_owned()),
                count => Some(format!("There are {count} ALARMS at this moment.")),
            };
            (what, alarms.into_iter().chain(one(said)).collect())
        }
    }
}

/// What one should know before a patient is watched over no more, first of all that there is an alarm.
fn with_alarm(state: &State, patient: &str, now: Now, lines: &[&str]) -> Vec<String> {
    let bed = state.patient(patient).map(|patient| state.bed(patient, now));
    bed.iter()
        .flat_map(|bed| alarm_warnings(&bed.patient.needs, bed.later))
        .chain(lines.iter().map(|line| (*line).to_owned()))
        .collect()
}

/// So many names make a title.
const FEW: usize = 3;

/// For whom a message is, by name where they are few.
pub(crate) fn whom(draft: &Draft, state: &State) -> String {
    let meant = state.meant(draft);
    let names: Vec<&str> = meant.iter().map(|patient| state.names.get(&patient.id)).collect();
    match names.as_slice() {
        [] => "nobody".into(),
        [one] => (*one).to_owned(),
        all if draft.to.is_none() => format!("all {}", text::patients(all.len())),
        [first @ .., last] if first.len() < FEW => format!("{} and {last}", first.join(", ")),
        all => text::patients(all.len()),
    }
}

/// How many get it, who does not now and why, and whether it fits their screens.
fn sending(draft: &Draft, state: &State, now: Now) -> (String, Vec<String>) {
    let meant = state.meant(draft);
    if meant.is_empty() {
        return ("There is nobody left to send this to".into(), vec![NOBODY.into()]);
    }
    if let Some((patient, deed)) = confidential(draft) {
        return talk::wording(&patient, &deed, state);
    }
    let what = if draft.is_emergency { "this EMERGENCY" } else { "this message" };
    let whom = whom(draft, state);
    let name = |patient: &PatientView| state.names.get(&patient.id).to_owned();
    let mut lines = Vec::new();
    if draft.to.is_some() && meant.len() > FEW {
        lines.push(format!("For {}", named(&meant, name)));
    }
    let (now_there, absent): (Vec<_>, Vec<_>) = meant.iter().copied().partition(|patient| patient.connected);
    lines.push(match (now_there.len(), meant.len()) {
        (0, _) => "NOBODY gets it now.".into(),
        (1, 1) => "It arrives now.".into(),
        (there, all) if there == all => "Everybody gets it now.".into(),
        (1, all) => format!("1 of {all} gets it now."),
        (there, all) => format!("{there} of {all} get it now."),
    });
    let (off, without): (Vec<_>, Vec<_>) = absent.into_iter().partition(|patient| patient.has_computer);
    if !off.is_empty() {
        let since = |patient: &PatientView| match &patient.since {
            Some(since) => format!("{} (since {})", name(patient), time::shortly(since, now.wall)),
            None => name(patient),
        };
        let life = if draft.is_emergency { "24 h" } else { "7 days" };
        let off = named(&off, since);
        lines.push(format!("Computer off, so they get it when it is on again within {life}: {off}"));
    }
    if !without.is_empty() {
        let without = named(&without, |patient| placed(state, patient));
        lines.push(format!("No computer, so tell them yourself: {without}"));
    }
    let gone = draft.to.iter().flatten().filter(|id| !state.names.is_here(id));
    let gone: Vec<&str> = gone.map(|id| state.names.get(id)).collect();
    if !gone.is_empty() {
        lines.push(format!("Not here any more, so they are left out: {}", gone.join(", ")));
    }
    if text::is_longer_than_a_screen(&draft.text) {
        lines.push(
            "It is longer than a patient's screen: they must scroll to read the end. Shorter is safer."
                .into(),
        );
    }
    // Last, so that a long one hides nothing.
    lines.extend([String::new(), text::quoted(&draft.text)]);
    (format!("Send {what} to {whom}? y/N"), lines)
}

/// A name with where to go.
pub(crate) fn placed(state: &State, patient: &PatientView) -> String {
    let name = state.names.get(&patient.id);
    names::room(patient).map_or_else(|| name.to_owned(), |room| format!("{name} ({room})"))
}

fn named(patients: &[&PatientView], name: impl Fn(&PatientView) -> String) -> String {
    let named: Vec<String> = patients.iter().take(NAMED).map(|patient| name(patient)).collect();
    let more = patients.len().saturating_sub(NAMED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    named.join(", ") + &more
}
