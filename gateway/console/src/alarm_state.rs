//! The console's alarm state: which alarm the banner shows, and which staff may accept it.

use std::{collections::HashMap, time::Duration};

use alarms::{EscalationStage, Priority};
use gateway_model::{
    request::Request,
    time::millis,
    view::{AlarmList, AlarmView},
};
use host::text::sanitise_line;
use protocol::time::{Monotonic, Now};

use crate::{names, requests::ConsoleRequest, state::State};

/// Alarm keys are ignored for this long after the banner changes, as they were probably meant for the previous alarm.
const BANNER_KEY_DELAY: Duration = Duration::from_millis(1_500);

/// The open alarms and the state of the alarm banner.
#[derive(Debug, Default)]
pub(crate) struct AlarmPanel {
    pub(crate) list: AlarmList,
    /// When the current alarm silence ends.
    silent_until: Option<Monotonic>,
    /// Number and priority of the alarm in the banner.
    line: Option<(u64, Priority)>,
    /// When the banner last changed.
    since: Option<Monotonic>,
}

impl AlarmPanel {
    /// The remaining time for which alarms are silenced.
    pub(crate) fn silence(&self, now: Monotonic) -> Option<Duration> {
        self.silent_until.map(|until| until.since(now)).filter(|left| !left.is_zero())
    }

    /// Unaccepted alarms of medium or high priority.
    pub(crate) fn unaccepted(&self) -> impl Iterator<Item = &AlarmView> {
        self.list.alarms.iter().filter(|alarm| alarm.owner.is_none() && alarm.priority >= Priority::Medium)
    }

    /// Accepted high-priority alarms. The patient is still at risk, so they stay in the banner and the alarm count.
    fn accepted_high(&self) -> impl Iterator<Item = &AlarmView> {
        self.list.alarms.iter().filter(|alarm| alarm.owner.is_some() && alarm.priority == Priority::High)
    }

    /// The alarms that the console counts as urgent: unaccepted ones of medium or high priority, and accepted ones of
    /// high priority.
    pub(crate) fn urgent(&self) -> impl Iterator<Item = &AlarmView> {
        self.unaccepted().chain(self.accepted_high())
    }

    /// The number of urgent alarms as a label, such as `2 ALARMS`; `None` if there are none.
    pub(crate) fn count(&self) -> Option<String> {
        match self.urgent().count() {
            0 => None,
            1 => Some("1 ALARM".into()),
            count => Some(format!("{count} ALARMS")),
        }
    }

    /// Whether any nurses or doctors are registered, so that alarms are accepted by name.
    pub(crate) fn has_clinical_staff(&self) -> bool {
        self.list.staff.values().any(|role| role.is_clinical())
    }

    /// Staff names for the picker: the alarm's assignee, then staff on duty, then the rest. For an alarm, only nurses
    /// and doctors are listed.
    pub(crate) fn people(&self, alarm: Option<u64>) -> Vec<String> {
        let asked = alarm.and_then(|alarm| self.assignee(alarm));
        let mut people: Vec<String> = Vec::new();
        for name in asked.into_iter().chain(&self.list.on_duty).chain(self.list.staff.keys()) {
            let role = self.list.staff.get(name);
            if role.is_some_and(|role| alarm.is_none() || role.is_clinical()) && !people.contains(name) {
                people.push(name.clone());
            }
        }
        people
    }

    /// A staff member's role and duty status, such as `nurse, on duty`.
    pub(crate) fn role_label(&self, name: &str) -> String {
        let role = self.list.staff.get(name).map_or_else(String::new, ToString::to_string);
        if self.list.on_duty.iter().any(|known| known == name) { role + ", on duty" } else { role }
    }

    /// Whether a staff member is the alarm's assignee or is on duty, and so is likely to respond.
    pub(crate) fn is_likely_responder(&self, alarm: Option<u64>, name: &str) -> bool {
        alarm.and_then(|alarm| self.assignee(alarm)).is_some_and(|who| who == name)
            || self.list.on_duty.iter().any(|known| known == name)
    }

    /// Whether a staff member may try to respond to an alarm without a PIN: it is assigned to them, or unassigned.
    pub(crate) fn may_respond_without_pin(&self, alarm: u64, name: &str) -> bool {
        // For an unassigned alarm, the gateway decides: it requires a PIN unless the user is on duty for the patient
        // or would be notified.
        self.get(alarm).is_some() && self.assignee(alarm).is_none_or(|who| who == name)
    }

    /// The staff member who is asked to accept an alarm, or has accepted it.
    fn assignee(&self, alarm: u64) -> Option<&String> {
        match self.get(alarm)?.call.as_ref()? {
            EscalationStage::Asked { who } | EscalationStage::Taken { by: who } => Some(who),
            EscalationStage::Everybody {} | EscalationStage::Unanswered {} => None,
        }
    }

    pub(crate) fn get(&self, alarm: u64) -> Option<&AlarmView> {
        self.list.alarms.iter().find(|known| known.alarm == alarm)
    }
}

impl State {
    /// Replaces the alarm list with the gateway's latest.
    pub(crate) fn set_alarms(&mut self, list: AlarmList, now: Now) {
        if self.bell.update_alarms(&list) {
            // Clear the footer notice, so that it does not distract from the new alarm.
            self.notice = None;
        }
        // Sign out a user who goes off duty, or the next alarm would be accepted in their name.
        let has_left = |name| {
            self.calls.is_likely_responder(None, name) && !list.on_duty.iter().any(|known| known == name)
        };
        if self.desk.name().is_some_and(has_left) {
            self.desk.sign_out();
        }
        self.calls.silent_until = list.silent_ms.map(|ms| now.mono + Duration::from_millis(ms));
        self.calls.list = list;
    }

    /// Applies an alarm update that arrives between snapshots, and updates each bed's alarms to match.
    pub(crate) fn apply_alarm_update(&mut self, mut list: AlarmList, now: Now) {
        // The display adds the last snapshot's age to every duration. This update is newer than the snapshot, so
        // subtract that age to compensate.
        let later = millis(self.age(now));
        let mut needs: HashMap<&str, Vec<AlarmView>> = HashMap::new();
        for alarm in &mut list.alarms {
            alarm.for_ms = alarm.for_ms.saturating_sub(later);
            if let Some(patient) = &alarm.patient {
                needs.entry(patient).or_default().push(alarm.clone());
            }
        }
        for patient in &mut self.patients {
            patient.needs = needs.remove(patient.id.as_str()).unwrap_or_default();
            patient.needs.sort_by_key(AlarmView::place_at_bed);
        }
        self.set_alarms(list, now);
    }

    /// The alarm that the banner shows and the alarm keys act on: the most urgent unaccepted one, preferring the opened
    /// bed's. A low-priority alarm never replaces an accepted high-priority one.
    pub(crate) fn banner_alarm(&self) -> Option<&AlarmView> {
        let open = self.open_bed().map(|(patient, _)| patient);
        let alarms = &self.calls.list.alarms;
        let least = self.calls.accepted_high().next().map_or(Priority::Low, |_| Priority::Medium);
        let mut untaken = alarms.iter().filter(|alarm| alarm.owner.is_none() && alarm.priority >= least);
        let own = untaken.clone().find(|alarm| open.is_some() && alarm.patient.as_deref() == open);
        own.or_else(|| untaken.next()).or_else(|| alarms.first())
    }

    /// An accepted alarm of the selected bed that `b` can hand back, preferring the signed-in user's. It needs its own
    /// key because the banner shows unaccepted alarms first.
    pub(crate) fn accepted_alarm(&self) -> Option<&AlarmView> {
        let chosen = &self.chosen()?.id;
        let alarms = self.calls.list.alarms.iter();
        let held = alarms.filter(|alarm| alarm.owner.is_some() && alarm.patient.as_ref() == Some(chosen));
        held.min_by_key(|alarm| alarm.owner.as_deref() != self.desk.name())
    }

    /// Records which alarm the banner shows, and when that changed.
    pub(crate) fn track_banner(&mut self, now: Monotonic) {
        let line = self.banner_alarm().map(|alarm| (alarm.alarm, alarm.priority));
        if line != self.calls.line {
            (self.calls.line, self.calls.since) = (line, Some(now));
        }
    }

    /// Whether the banner changed too recently for the user to have read it.
    pub(crate) fn banner_just_changed(&self, now: Monotonic) -> bool {
        let line = self.banner_alarm().map(|alarm| (alarm.alarm, alarm.priority));
        line != self.calls.line || self.calls.since.is_some_and(|since| now.since(since) < BANNER_KEY_DELAY)
    }

    /// The room label and patient name for an alarm, such as `room 12` and `Anna Berg`.
    pub(crate) fn alarm_location(&self, alarm: &AlarmView) -> (Option<String>, String) {
        let Some(id) = alarm.patient.as_deref() else { return (None, "the gateway".into()) };
        match self.patient(id) {
            Some(patient) => (names::room(patient), sanitise_line(self.names.get(id))),
            None => (
                alarm.room.as_deref().and_then(names::room_label),
                sanitise_line(alarm.name.as_deref().unwrap_or_else(|| self.names.get(id))),
            ),
        }
    }

    /// An alarm with its priority mark, location, telephone number and owner.
    pub(crate) fn alarm_line(&self, alarm: &AlarmView) -> String {
        let (room, name) = self.alarm_location(alarm);
        let person = self.people.iter().find(|person| alarm.patient.as_ref() == Some(&person.id));
        let phone = alarm.phone.as_ref().or_else(|| person?.phone.as_ref());
        let phone = phone.map(|phone| format!(", telephone {phone}")).unwrap_or_default();
        let owner = alarm.owner.as_ref().map(|owner| format!(", accepted by {owner}")).unwrap_or_default();
        let place = Vec::from_iter(room.into_iter().chain([name])).join(", ");
        let mark = gateway_model::text::priority_mark(alarm.priority);
        sanitise_line(&format!("{mark} {place}: {}{phone}{owner}", alarm.text))
    }

    /// A heading and one line per open alarm, for staff who must follow them up without the gateway.
    pub(crate) fn last_known_alarms(&self) -> Vec<String> {
        let mut alarms = Vec::from_iter(&self.calls.list.alarms);
        alarms.sort_by_key(|alarm| std::cmp::Reverse(alarm.priority));
        let simulated = if self.is_simulated() && !self.is_partly_simulated() { ", SIMULATED" } else { "" };
        let heading = format!("Last known alarms ({}{simulated}), NOT UPDATED:", alarms.len());
        let lines = alarms.iter().map(|alarm| self.alarm_line(alarm));
        (!alarms.is_empty()).then_some(heading).into_iter().chain(lines).collect()
    }

    /// The title of the dialog that asks which staff member is making a request.
    pub(crate) fn staff_picker_title(&self, ask: &ConsoleRequest) -> String {
        let alarm = ask.alarm().and_then(|number| self.calls.get(number));
        let about = alarm.map_or_else(String::new, |alarm| {
            let (room, name) = self.alarm_location(alarm);
            let place: Vec<String> = room.into_iter().chain([name, sanitise_line(&alarm.text)]).collect();
            format!(": {}", place.join(", "))
        });
        match ask.request() {
            Some(Request::TakeAlarm { .. }) => format!("Who is accepting{about}?"),
            Some(Request::PassAlarm { .. }) => format!("Who is escalating{about}?"),
            _ => "Who are you?".into(),
        }
    }

    /// Describes an alarm's owner or escalation stage. The "all staff" stage is omitted if no clinical staff are
    /// registered.
    pub(crate) fn escalation_label(&self, alarm: &AlarmView) -> Option<String> {
        match alarm.call.as_ref()? {
            EscalationStage::Taken { by } => Some(gateway_model::text::owner(by)),
            EscalationStage::Everybody {} if !self.calls.has_clinical_staff() => None,
            _ => alarm.with().map(|with| sanitise_line(&with)),
        }
    }
}
