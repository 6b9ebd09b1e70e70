//! Applies the gateway's responses to the console's state.

use std::{collections::HashSet, time::Duration};

use gateway_model::{
    arguments::DEFAULT_ANNOUNCEMENT_LIFETIME, news2::Risk, text, text::Tone, time, view::EntryView,
};
use host::text::sanitise_line;
use protocol::{
    credential::ClientKind,
    time::{Now, Readable},
};

use super::State;
use crate::{
    conversations::ConversationResult,
    events,
    events::Entry,
    lists,
    requests::{ConsoleRequest, ConsoleResponse, Lists},
    screen::{Confirmation, Menu, Offered, Screen},
};

/// Maximum number of broadcasts held in memory; more than a ward sends in a day.
const MESSAGES: usize = 800;

impl State {
    /// Completes a pending request and applies its result. Returns the number of broadcasts to reload, like
    /// [`Self::apply_event`].
    pub(crate) fn answered(
        &mut self,
        ask: &ConsoleRequest,
        answer: ConsoleResponse,
        now: Now,
    ) -> Option<usize> {
        let typed = self.wishes.end(ask);
        let is_done = !matches!(answer, ConsoleResponse::Refused(_) | ConsoleResponse::Unproven(_));
        let who = self.desk.answered(ask, is_done);
        if let ConsoleRequest::Talk { patient, deed } = ask {
            self.apply_conversation_response(patient, deed, &answer, now);
        }
        match (&answer, typed, ask.name().map(str::to_owned).or(who)) {
            // Do not prompt for a PIN for a background refresh: it would mark messages as read without displaying
            // them.
            (ConsoleResponse::Unproven(_), ..) if matches!(ask, ConsoleRequest::Talk { deed, .. } if deed.is_background()) =>
            {
                self.desk.sign_out();
            }
            (ConsoleResponse::Unproven(why), _, Some(name)) => {
                self.desk.sign_out();
                self.refused.push((Screen::pin(ask.clone().by(None), name), why.clone()));
            }
            (ConsoleResponse::Refused(why), Some(typed), _) => self.refused.push((typed, why.clone())),
            (ConsoleResponse::MayBeReturning { .. }, Some(typed), _) if self.is_busy() => {
                self.refused
                    .push((typed, "NOT ADMITTED yet: this may be a former patient. Submit again.".into()));
                return None;
            }
            (ConsoleResponse::MayBeReturning { .. }, typed, _) => self.screens.extend(typed),
            _ => {}
        }
        self.apply_response(answer, now)
    }

    /// Opens a follow-up screen or, if the user is busy, shows the notice `message` instead.
    fn open_follow_up(&mut self, screen: Screen, message: String, now: Now) {
        if self.is_busy() {
            self.show_notice(Tone::Good, message, now);
        } else {
            self.notice = None;
            self.screens.push(screen);
        }
    }

    /// Shows a gateway error, with patient ids replaced by names and times localised.
    fn show_error(&mut self, why: &str, now: Now) {
        let message = self.names.in_prose(&time::localised(why, now.wall));
        self.show_notice(Tone::Warning, message, now);
    }

    /// Reopens a rejected request's form once the user is not busy, so that nothing has to be retyped.
    pub(super) fn restore_rejected_input(&mut self, now: Now) {
        if !self.is_busy()
            && let Some((typed, why)) = self.refused.pop()
        {
            self.screens.push(typed);
            self.show_error(&why, now);
        }
    }

    /// Applies a response. Returns the number of broadcasts to reload, like [`Self::apply_event`].
    pub(crate) fn apply_response(&mut self, answer: ConsoleResponse, now: Now) -> Option<usize> {
        self.contact.any = now.mono;
        match answer {
            ConsoleResponse::Listed(lists) => return self.listed(lists, now),
            ConsoleResponse::NotListed(why) => self.reload_error = Some(time::localised(&why, now.wall)),
            ConsoleResponse::People(people) => self.people = people,
            ConsoleResponse::Shifts(shifts) => self.shifts = Some(shifts),
            ConsoleResponse::Past(entries) => {
                let entry =
                    |entry: EntryView| Some(Entry { at: time::parsed(&entry.time)?, what: entry.happening });
                self.log.prepend_history(entries.into_iter().filter_map(entry));
            }
            ConsoleResponse::Trend { patient, span, trend } => self.trends.take(patient, span, trend, now),
            ConsoleResponse::Sent(report) => {
                let text = format!("Sent; l shows who has not read it: {}", text::quoted(&report.text));
                self.open_follow_up(Screen::Receipts { message: report.alert.clone(), first: 0 }, text, now);
                self.messages.retain(|message| message.alert != report.alert);
                self.messages.insert(0, *report);
            }
            ConsoleResponse::Disconnected(0) => {
                self.show_notice(Tone::Plain, "No patient app was connected.", now);
            }
            ConsoleResponse::Disconnected(count) => {
                let text = format!(
                    "{count} disconnected. Patients get no messages until they press r in their app."
                );
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::Offered { offer, is_shown_here } => {
                let left =
                    time::parsed(&offer.expires).map_or(Duration::ZERO, |expires| expires.since(now.wall));
                let text = format!("Pairing code {} is ready; press n, then o to show it.", offer.code);
                self.open_follow_up(Screen::Offered { code: offer.code.clone() }, text, now);
                let expires = now.mono + left;
                self.offered.push(Offered { offer, is_shown_here, since: now.mono, expires });
            }
            ConsoleResponse::OfferCancelled { code } => {
                self.forget(&code);
                self.show_notice(Tone::Plain, format!("The code {code} no longer works."), now);
            }
            ConsoleResponse::Given { device, patient } => {
                let text = format!("{} is now assigned {device}.", self.names.get(&patient));
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::TakenOff => self.show_notice(Tone::Good, "The device is now unassigned.", now),
            ConsoleResponse::MayBeReturning { person, former } => {
                self.screens.push(Screen::ask(Confirmation::Returning { person, former }));
            }
            ConsoleResponse::Admitted(person) => {
                let name = person.name.clone().unwrap_or_else(|| person.id.clone());
                let text = format!("{name} is admitted as {}.", person.id);
                if !self.is_busy() {
                    self.chosen = Some(person.id.clone());
                }
                self.open_follow_up(Screen::Menu(Menu::Connect { patient: person.id }), text.clone(), now);
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::Changed(person) => {
                let name = person.name.clone().unwrap_or_else(|| person.id.clone());
                let text = match (&person.discharged, &person.standby_until) {
                    (Some(_), _) => format!("{name} is discharged."),
                    (None, Some(until)) => {
                        let end = time::parsed(until).map(|end| time::ahead(end, now.wall));
                        format!("{name} is on standby until {}.", end.unwrap_or_default())
                    }
                    (None, None) => format!("{name}: details updated."),
                };
                if person.discharged.is_some() {
                    let is_theirs = |screen: &Screen| matches!(screen, Screen::Bed { patient, .. } if *patient == person.id);
                    self.screens.retain(|screen| !is_theirs(screen));
                }
                self.people.retain(|known| known.id != person.id);
                self.people.push(person);
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::Observed(score) => {
                let name = self.names.get(&score.patient);
                let (tone, text) = match score.total {
                    _ if score.child => (Tone::Plain, "recorded. No NEWS2 for children".into()),
                    Some(total) if score.risk > Risk::Low => {
                        (Tone::Warning, format!("NEWS2 {total}. {}", text::capitalise_first(&score.response)))
                    }
                    Some(total) => (Tone::Good, format!("NEWS2 {total}, low risk")),
                    None => {
                        let missing: Vec<&str> = score.missing.iter().map(|part| part.said()).collect();
                        (Tone::Plain, format!("recorded. NEWS2 still needs: {}", missing.join(", ")))
                    }
                };
                self.show_notice(tone, format!("{name}: {text}. A mistake? z withdraws it."), now);
            }
            ConsoleResponse::LastObserved { patient, last } => {
                let text =
                    format!("{}, {}: {}", time::shortly(&last.time, now.wall), last.by, last.observation);
                let question = Confirmation::WithdrawObservation {
                    patient,
                    number: last.number,
                    said: sanitise_line(&text),
                };
                let text = "Nothing was withdrawn; press z on the bed screen to try again.";
                self.open_follow_up(Screen::ask(question), text.into(), now);
            }
            ConsoleResponse::Withdrawn => self.show_notice(Tone::Good, "The observation is withdrawn.", now),
            ConsoleResponse::Taken(alarm) => {
                let (room, name) = self.alarm_location(&alarm);
                // No measurement resolves a call for help, so explain why it stays on screen after it is accepted.
                let stays = alarm.condition == alarms::Condition::Help && alarm.state == alarms::State::Ack;
                let what = if stays {
                    "open until the call ends or times out".into()
                } else {
                    sanitise_line(&alarm.text)
                };
                let name = name + &sanitise_line(&alarm.telephone());
                let place: Vec<String> = room.into_iter().chain([name, what]).collect();
                let who = alarm.owner.as_deref().map_or_else(|| "accepted".into(), text::owner);
                self.show_notice(
                    Tone::Good,
                    format!("{}: {}.", text::capitalise_first(&who), place.join(", ")),
                    now,
                );
            }
            ConsoleResponse::Passed(alarm) => {
                let with = self.escalation_label(&alarm).unwrap_or_else(|| "not accepted yet".into());
                self.show_notice(Tone::Plain, format!("Escalated: {with}."), now);
            }
            ConsoleResponse::Silent(time) if time.is_zero() => {
                self.show_notice(Tone::Plain, "Alarms sound again.", now);
            }
            ConsoleResponse::Silent(time) => {
                let text =
                    format!("Alarms silenced for {}. A new urgent alarm will still sound.", Readable(time));
                self.show_notice(Tone::Plain, text, now);
            }
            ConsoleResponse::SignedIn => {
                let name = self.desk.name().unwrap_or_default();
                let text =
                    format!("{name} is signed in until u is pressed or the console is idle for 5 minutes.");
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::Talked(ConversationResult::Done(text)) => {
                self.show_notice(Tone::Good, text, now);
            }
            ConsoleResponse::Done | ConsoleResponse::Talked(_) => {}
            ConsoleResponse::Refused(why) | ConsoleResponse::Unproven(why) => {
                self.ends_gateway = false;
                self.show_error(&why, now);
                self.restore_rejected_input(now);
            }
            ConsoleResponse::Gone => self.mark_disconnected(now),
        }
        None
    }

    fn listed(&mut self, Lists { messages, offers, refusals, asked }: Lists, now: Now) -> Option<usize> {
        self.reload_error = None;
        if let Some(refusals) = refusals {
            self.refusals = refusals;
        }
        // Drop pairing codes that the gateway no longer lists (used, locked or cancelled), unless they are newer than
        // the list.
        self.offered.retain_mut(|offered| {
            let listed = offers.iter().find(|offer| offer.code == offered.offer.code);
            if let Some(listed) = listed {
                offered.offer.tries_left = listed.tries_left;
            }
            listed.is_some() || offered.since > asked
        });
        // Fetch more broadcasts until the list overlaps the cached ones or reaches expired ones.
        let is_recent = |time| now.wall.since(time) < DEFAULT_ANNOUNCEMENT_LIFETIME;
        let is_gap = messages.len() >= lists::NEW
            && messages.last().is_some_and(|last| {
                self.message(&last.alert).is_none() && time::parsed(&last.created).is_some_and(is_recent)
            });
        let further = (messages.len() * 4).min(MESSAGES);
        let further = Some(further).filter(|further| is_gap && *further > messages.len());
        let listed: HashSet<&str> = messages.iter().map(|message| message.alert.as_str()).collect();
        self.messages.retain(|message| !listed.contains(message.alert.as_str()));
        self.messages.splice(0..0, messages);
        self.messages.sort_by(|a, b| b.created.cmp(&a.created));
        self.messages.truncate(MESSAGES);
        further
    }

    pub(super) fn enrolled(&mut self, kind: ClientKind, patient: &str, now: Now) {
        let is_it =
            |offered: &Offered| offered.offer.kind == kind.to_string() && offered.offer.patient == patient;
        if let Some(code) = self.offered.iter().find(|offered| is_it(offered)).map(|o| o.offer.code.clone()) {
            self.forget(&code);
        }
        // A list reload may already have removed the used pairing code, so close its dialog too.
        let works = |code: &str| self.offered.iter().any(|offered| offered.offer.code == code);
        self.screens.retain(|screen| !matches!(screen, Screen::Offered { code } if !works(code)));
        let other = match kind {
            ClientKind::Patient if self.wearables_of(patient).next().is_none() => {
                " To add a device: n, then c."
            }
            ClientKind::Wearable if self.patient(patient).is_some_and(|bed| !bed.has_computer) => {
                " To add the app: n, then c."
            }
            _ => "",
        };
        let message = format!(
            "The {} of {} is connected now.{other}",
            events::client_label(kind),
            self.names.get(patient)
        );
        self.show_notice(Tone::Good, message, now);
    }

    /// Removes an invalid pairing code and closes its dialog.
    pub(super) fn forget(&mut self, code: &str) {
        self.offered.retain(|offered| offered.offer.code != code);
        self.screens.retain(|screen| !matches!(screen, Screen::Offered { code: shown } if shown == code));
    }
}
