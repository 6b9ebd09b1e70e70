//! Confirmation dialogs: their text, and the action that `y` performs.

use crossterm::event::{KeyCode, KeyEvent};
use gateway_model::{
    bed::alarm_warnings,
    discharge,
    person::Details,
    request::operations as op,
    text, time,
    view::PersonView,
    view::{PatientView, PhoneState},
};
use protocol::time::Now;

use super::{KeyOutcome, conversation_keys, hint, is_letter, submit_request, warn};
use crate::{
    conversations::ConversationAction,
    messages::broadcast_lifetime,
    names,
    requests::ConsoleRequest,
    screen::{Confirmation, Draft, Screen},
    state::State,
};

/// The warning shown when all of a message's recipients have been discharged.
pub(super) const NO_RECIPIENTS: &str =
    "Not sent: the recipients have left the ward. Press Tab to select others.";
/// Maximum number of patients listed by name in a dialog.
const MAX_NAMES: usize = 6;

/// Handles a key in a confirmation dialog: `y` confirms, and any other key cancels. Scroll keys are handled earlier.
pub(super) fn decide(state: &mut State, question: Confirmation, key: KeyEvent, now: Now) -> KeyOutcome {
    // Esc opens the discard dialog, so a second Esc confirms it; otherwise repeated Esc would never reach the ward.
    let leaves = question == Confirmation::Forget && key.code == KeyCode::Esc;
    if let Confirmation::Returning { person, former } = &question
        && is_letter(key, 'n')
    {
        let (person, former) = (person.clone(), Vec::from_iter(former.iter().skip(1).cloned()));
        if former.is_empty() {
            return submit_request(state, ConsoleRequest::call(op::Admit { patient: None, person }), now);
        }
        state.screens.push(Screen::ask(Confirmation::Returning { person, former }));
        return KeyOutcome::Nothing;
    }
    if !is_letter(key, 'y') && !leaves {
        let description = match question {
            // Point out that the draft is still editable: the user may have cancelled to correct a typo.
            Confirmation::Send(_) | Confirmation::Talk { deed: ConversationAction::Write { .. }, .. } => {
                "Not sent. Change the text, or Esc to leave."
            }
            Confirmation::Forget => "Your input was kept.",
            Confirmation::Returning { .. } => "NOT ADMITTED yet. Press Enter to decide, or Esc to leave.",
            Confirmation::CallOff { .. } => "The message was not cancelled.",
            Confirmation::PutAway { .. } => "The message was not hidden.",
            Confirmation::TakeBack { .. } => "The pairing code is still valid.",
            Confirmation::DisconnectAll => "All patient apps stay connected.",
            Confirmation::Stop => "Monitoring continues.",
            _ => "Nothing was changed.",
        };
        return hint(state, description, now);
    }
    let ask = match question {
        Confirmation::Stop => ConsoleRequest::call(op::Stop {}),
        Confirmation::Forget => {
            state.screens.pop();
            return KeyOutcome::Nothing;
        }
        Confirmation::PutAway { message } => {
            state.put_away.insert(message);
            return hint(state, "Message hidden; press l to find it.", now);
        }
        Confirmation::Again { person } => ConsoleRequest::AdmitIfNew { person },
        Confirmation::Returning { person, former } => {
            let known = former.into_iter().next().unwrap_or_default();
            let fields = Details { name: known.name, ..person }.into_fields();
            ConsoleRequest::call(op::AdmitPatient { patient: Some(known.id), fields })
        }
        Confirmation::Send(mut draft) => {
            // Drop discharged recipients, or the gateway would reject the whole broadcast.
            let here: Vec<String> =
                state.draft_recipients(&draft).iter().map(|patient| patient.id.clone()).collect();
            if here.is_empty() {
                return warn(state, NO_RECIPIENTS, now);
            }
            if let Some((patient, deed)) = confidential(&draft) {
                ConsoleRequest::Talk { patient, deed }
            } else {
                draft.to = draft.to.map(|_| here);
                ConsoleRequest::send(draft)
            }
        }
        Confirmation::Talk { patient, deed } => ConsoleRequest::Talk { patient, deed },
        Confirmation::CallOff { message } => {
            let is_emergency = state.message(&message).is_none_or(|report| state.is_of_emergency(report));
            let text = cancellation_notice(state, &message);
            ConsoleRequest::cancel_broadcast(message, text, broadcast_lifetime(is_emergency))
        }
        Confirmation::TakeBack { code } => ConsoleRequest::call(op::CancelOffer { code }),
        Confirmation::Give { device, patient } => {
            ConsoleRequest::call(op::LegacyAssign { name: device, patient })
        }
        Confirmation::TakeOff { device, patient } => {
            // Another console may have reassigned the device in the meantime.
            let worn = state
                .wearables_of(&patient)
                .find(|worn| worn.origin.is_some() && worn.name.as_ref() == Some(&device));
            let Some(device) = worn.map(|worn| worn.id.clone()) else {
                return hint(state, "Nothing was changed: this patient no longer has the device.", now);
            };
            ConsoleRequest::call(op::Revoke { kind: "wearable".into(), name: device, lost: false })
        }
        Confirmation::DisconnectAll => ConsoleRequest::call(op::DisconnectAll {}),
        Confirmation::Replace { patient } => ConsoleRequest::pair("patient", patient, true, None),
        Confirmation::Discharge { patient } => ConsoleRequest::call(op::Discharge { patient }),
        Confirmation::Standby { patient, until } => {
            ConsoleRequest::call(op::Standby { patient, until_ms: Some(until.0) })
        }
        Confirmation::WithdrawObservation { patient, number, .. } => {
            ConsoleRequest::call(op::WithdrawObservation { patient, number })
        }
        Confirmation::Watch { patient } => ConsoleRequest::call(op::Standby { patient, until_ms: None }),
    };
    submit_request(state, ask, now)
}

/// The recipient and conversation action for a draft that is a private message to one patient.
fn confidential(draft: &Draft) -> Option<(String, ConversationAction)> {
    let deed = ConversationAction::Write { text: draft.text.clone(), file: None, reader: None };
    Some((draft.private_recipient()?.to_owned(), deed))
}

/// The notice sent to the recipients of a cancelled broadcast.
fn cancellation_notice(state: &State, message: &str) -> String {
    text::cancellation_text(state.message(message).map_or("", |report| &report.text))
}

/// A confirmation dialog's title, and the lines that explain the consequences.
pub(crate) fn wording(question: &Confirmation, state: &State, now: Now) -> (String, Vec<String>) {
    let connected = state.patients.iter().filter(|patient| patient.connected).count();
    let one = |rendered: &str| vec![rendered.to_owned()];
    match question {
        Confirmation::Send(draft) => sending(draft, state, now),
        Confirmation::Talk { patient, deed } => conversation_keys::wording(patient, deed, state),
        Confirmation::CallOff { message } => {
            let text = state.message(message).map_or_else(String::new, |report| state.title(report));
            let notice = format!("Its recipients will see: {}", cancellation_notice(state, message));
            ("Cancel this sent alert for all recipients? y/N".into(), vec![text, String::new(), notice])
        }
        Confirmation::PutAway { message } => {
            let report = state.message(message);
            let lines = report.map_or_else(Vec::new, |report| {
                let progress = state.progress(report, now.wall);
                let unread: Vec<&PatientView> =
                    state.unread(report, now.wall).map(|(patient, _)| patient).collect();
                let who = named(&unread, |patient| name_with_room(state, patient));
                vec![state.title(report), String::new(), progress, format!("Not read by: {who}")]
            });
            ("Some patients have not read this EMERGENCY. Hide it? y/N".into(), lines)
        }
        Confirmation::Forget => (
            "Discard what you typed? y/N".into(),
            one("Esc also discards your input. Any other key returns to editing."),
        ),
        Confirmation::Again { person } => {
            let [name, room] = [&person.name, &person.room].map(|text| text.as_deref().unwrap_or_default());
            let room = if room.is_empty() { "without a room".into() } else { format!("in room {room}") };
            let description =
                "This patient may already be admitted. To pair their device or app, press n, then c.";
            (format!("Admit a second {name} {room}? y/N"), one(description))
        }
        Confirmation::Returning { former, .. } => (
            "Is this a returning patient? y/n".into(),
            former
                .first()
                .map(PersonView::identify)
                .into_iter()
                .chain(["Check the date of birth before you readmit this record.".into()])
                .collect(),
        ),
        Confirmation::Replace { patient } => (
            format!("Replace the patient app of {}? y/N", state.names.get(patient)),
            one("An app is already paired. It stops receiving messages when the new one connects."),
        ),
        Confirmation::Discharge { patient } => {
            let mut lines = with_alarm(state, patient, now, &[]);
            let (bed, worn) = (state.patient(patient), state.wearables_of(patient));
            let all = discharge::consequences(patient, bed, worn, &state.messages, now.wall);
            lines.extend(all.iter().map(|message| message.in_english(now.wall)));
            (format!("Discharge {}? y/N", state.names.get(patient)), lines)
        }
        Confirmation::Standby { patient, until } => {
            let (name, until) = (state.names.get(patient), time::ahead(*until, now.wall));
            let lines = [
                "Until then, vital signs raise no alarms, not even asystole.",
                "The patient app does not show standby, so inform the patient.",
            ];
            (format!("No alarms for {name} until {until}? y/N"), with_alarm(state, patient, now, &lines))
        }
        Confirmation::WithdrawObservation { patient, said, .. } => (
            format!("Withdraw the last observation of {}? y/N", state.names.get(patient)),
            vec![
                said.clone(),
                "The observation no longer counts, and stays in the record as entered in error.".into(),
            ],
        ),
        Confirmation::Watch { patient } => (
            format!("Resume monitoring {}? y/N", state.names.get(patient)),
            one("Standby ends now, and alarms resume, including those for missing data."),
        ),
        Confirmation::TakeBack { code } => (
            format!("Cancel pairing code {code}? y/N"),
            one("The code stops working at once, even if it is being entered."),
        ),
        Confirmation::Give { device, patient } => {
            let patient_label =
                state.patient(patient).map_or_else(|| patient.clone(), |bed| name_with_room(state, bed));
            let description = "This device monitors only temperature, over an insecure link.";
            (format!("Assign {device} to {patient_label}? y/N"), one(description))
        }
        Confirmation::TakeOff { device, patient } => (
            format!("Unassign {device} from {}? y/N", state.names.get(patient)),
            with_alarm(state, patient, now, &["The device's data will no longer be monitored or stored."]),
        ),
        Confirmation::DisconnectAll => (
            format!("Disconnect the apps of {}? y/N", text::patients(connected)),
            vec![
                "Patients get NO messages and NO emergencies until they press r in their app.".into(),
                "Devices continue to send data.".into(),
            ],
        ),
        Confirmation::Stop => {
            let worn =
                |patient: &&PatientView| state.wearables_of(&patient.id).any(|wearable| wearable.connected);
            let watched = state.patients.iter().filter(|patient| patient.connected || worn(patient)).count();
            let what = match watched {
                0 => "Stop the gateway? y/N".into(),
                count => format!("Stop monitoring {}? y/N", text::patients(count)),
            };
            let description = "While the gateway is stopped, no patient is monitored and no message is sent. Devices store \
                        their readings until it restarts. To close only this console, press q.";
            let alarms = match state.calls.urgent().count() {
                0 => None,
                1 => Some("There is an active ALARM.".to_owned()),
                count => Some(format!("There are {count} active ALARMS.")),
            };
            (what, alarms.into_iter().chain(one(description)).collect())
        }
    }
}

/// Prepends warnings about the patient's active alarms to the text of a dialog that ends monitoring.
fn with_alarm(state: &State, patient: &str, now: Now, lines: &[&str]) -> Vec<String> {
    let bed = state.patient(patient).map(|patient| state.bed(patient, now));
    bed.iter()
        .flat_map(|bed| alarm_warnings(&bed.patient.needs, bed.later))
        .chain(lines.iter().map(|line| (*line).to_owned()))
        .collect()
}

/// Maximum number of recipients named in a dialog title.
const MAX_TITLE_NAMES: usize = 3;

/// Describes a draft's recipients: by name if there are few, otherwise by count.
pub(crate) fn recipients_label(draft: &Draft, state: &State) -> String {
    let meant = state.draft_recipients(draft);
    let names: Vec<&str> = meant.iter().map(|patient| state.names.get(&patient.id)).collect();
    match names.as_slice() {
        [] => "no recipients".into(),
        [one] => (*one).to_owned(),
        all if draft.to.is_none() => format!("all {}", text::patients(all.len())),
        [first @ .., last] if first.len() < MAX_TITLE_NAMES => format!("{} and {last}", first.join(", ")),
        all => text::patients(all.len()),
    }
}

/// The send confirmation: how many patients receive the message now, who does not and why, and whether it fits their
/// screens.
fn sending(draft: &Draft, state: &State, now: Now) -> (String, Vec<String>) {
    let meant = state.draft_recipients(draft);
    if meant.is_empty() {
        return ("All recipients have left the ward".into(), vec![NO_RECIPIENTS.into()]);
    }
    if let Some((patient, deed)) = confidential(draft) {
        return conversation_keys::wording(&patient, &deed, state);
    }
    let what = if draft.is_emergency { "this EMERGENCY" } else { "this message" };
    let recipients = recipients_label(draft, state);
    let name = |patient: &PatientView| state.names.get(&patient.id).to_owned();
    let mut lines = Vec::new();
    if draft.to.is_some() && meant.len() > MAX_TITLE_NAMES {
        lines.push(format!("For {}", named(&meant, name)));
    }
    let (now_there, absent): (Vec<_>, Vec<_>) = meant.iter().copied().partition(|patient| patient.connected);
    let is_asleep = |patient: &&PatientView| {
        patient.phone_app.as_ref().is_some_and(|phone| phone.state == PhoneState::Asleep)
    };
    let (asleep, absent): (Vec<_>, Vec<_>) = absent.into_iter().partition(is_asleep);
    lines.push(match (now_there.len(), meant.len()) {
        (0, _) if !asleep.is_empty() => "No recipient has the app open.".into(),
        (0, _) => "NO PATIENT can receive this message now.".into(),
        (1, 1) => "The message will be delivered immediately.".into(),
        (there, all) if there == all => "All recipients get the message now.".into(),
        (1, all) => format!("1 of {all} recipients gets it now."),
        (there, all) => format!("{there} of {all} recipients get it now."),
    });
    if !asleep.is_empty() {
        lines.push(format!("Sent now as a phone notification: {}", named(&asleep, name)));
    }
    let (off, without): (Vec<_>, Vec<_>) = absent.into_iter().partition(|patient| patient.has_computer);
    if !off.is_empty() {
        let since = |patient: &PatientView| match &patient.since {
            Some(since) => format!("{} (since {})", name(patient), time::shortly(since, now.wall)),
            None => name(patient),
        };
        let life = if draft.is_emergency { "24 h" } else { "7 days" };
        let off = named(&off, since);
        lines.push(format!("App offline; delivered if it reconnects within {life}: {off}"));
    }
    if !without.is_empty() {
        let without = named(&without, |patient| name_with_room(state, patient));
        lines.push(format!("No patient app, so inform them yourself: {without}"));
    }
    let gone = draft.to.iter().flatten().filter(|id| !state.names.is_here(id));
    let gone: Vec<&str> = gone.map(|id| state.names.get(id)).collect();
    if !gone.is_empty() {
        lines.push(format!("No longer on the ward, so left out: {}", gone.join(", ")));
    }
    if text::is_longer_than_a_screen(&draft.text) {
        lines.push(
            "The text is longer than a patient's screen: they must scroll to read the end. Shorter is safer."
                .into(),
        );
    }
    // The message text comes last, so that a long one cannot push the warnings off the screen.
    lines.extend([String::new(), text::quoted(&draft.text)]);
    (format!("Send {what} to {recipients}? y/N"), lines)
}

/// A patient's name and room, such as `Anna Berg (room 12)`.
pub(crate) fn name_with_room(state: &State, patient: &PatientView) -> String {
    let name = state.names.get(&patient.id);
    names::room(patient).map_or_else(|| name.to_owned(), |room| format!("{name} ({room})"))
}

fn named(patients: &[&PatientView], name: impl Fn(&PatientView) -> String) -> String {
    let named: Vec<String> = patients.iter().take(MAX_NAMES).map(|patient| name(patient)).collect();
    let more = patients.len().saturating_sub(MAX_NAMES);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    named.join(", ") + &more
}
