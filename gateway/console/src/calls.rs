//! Alarms as this screen has them: which one stands in the line at the top, and who may take it.

use std::{collections::HashMap, time::Duration};

use alarms::{Priority, Standing};
use gateway_model::{
    request::Request,
    time::millis,
    view::{AlarmList, AlarmView},
};
use host::text::harmless;
use protocol::time::{Monotonic, Now};

use crate::{ask::Ask, names, state::State};

/// A key that comes so soon after another alarm has come into the line was meant for the one before.
const UNREAD: Duration = Duration::from_millis(1_500);

/// All alarms, and what is shown of them.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    pub(crate) list: AlarmList,
    /// Until when somebody wants no sound.
    silent_until: Option<Monotonic>,
    /// What stands in the line.
    line: Option<(u64, Priority)>,
    /// Since when.
    since: Option<Monotonic>,
}

impl Calls {
    /// For how much longer there is no sound.
    pub(crate) fn silence(&self, now: Monotonic) -> Option<Duration> {
        self.silent_until.map(|until| until.since(now)).filter(|left| !left.is_zero())
    }

    /// Alarms that somebody has to come for, and nobody has taken.
    pub(crate) fn untaken(&self) -> impl Iterator<Item = &AlarmView> {
        self.list.alarms.iter().filter(|alarm| alarm.owner.is_none() && alarm.priority >= Priority::Medium)
    }

    /// Accepted high-priority alarms: the danger lasts, so they stay in the banner and the count.
    fn accepted_high(&self) -> impl Iterator<Item = &AlarmView> {
        self.list.alarms.iter().filter(|alarm| alarm.owner.is_some() && alarm.priority == Priority::High)
    }

    /// The alarms that every count on the screen refers to.
    pub(crate) fn urgent(&self) -> impl Iterator<Item = &AlarmView> {
        self.untaken().chain(self.accepted_high())
    }

    /// `2 ALARMS`, if there are any.
    pub(crate) fn count(&self) -> Option<String> {
        match self.urgent().count() {
            0 => None,
            1 => Some("1 ALARM".into()),
            count => Some(format!("{count} ALARMS")),
        }
    }

    /// Whether alarms are taken by people with names.
    pub(crate) fn have_names(&self) -> bool {
        self.list.staff.values().any(|role| role.is_clinical())
    }

    /// Who is likely to want something, the likeliest first: whoever is asked to take this alarm or has it, who is on duty, all others.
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

    /// What somebody is, and whether they are on duty.
    pub(crate) fn about(&self, name: &str) -> String {
        let role = self.list.staff.get(name).map_or_else(String::new, ToString::to_string);
        if self.list.on_duty.iter().any(|known| known == name) { role + ", on duty" } else { role }
    }

    /// Whether it is likely that somebody answers an alarm: it is with them, or they are on duty.
    pub(crate) fn is_near(&self, alarm: Option<u64>, name: &str) -> bool {
        alarm.and_then(|alarm| self.assignee(alarm)).is_some_and(|who| who == name)
            || self.list.on_duty.iter().any(|known| known == name)
    }

    /// Whether somebody answers an alarm without a PIN, because it is with them.
    pub(crate) fn is_with(&self, alarm: u64, name: &str) -> bool {
        // Without an assignee, the gateway knows who is on duty for this patient, or would be asked, and wants a PIN of the others.
        self.get(alarm).is_some() && self.assignee(alarm).is_none_or(|who| who == name)
    }

    /// The staff member who is asked to accept an alarm, or has accepted it.
    fn assignee(&self, alarm: u64) -> Option<&String> {
        match self.get(alarm)?.call.as_ref()? {
            Standing::Asked { who } | Standing::Taken { by: who } => Some(who),
            Standing::Everybody {} | Standing::Unanswered {} => None,
        }
    }

    pub(crate) fn get(&self, alarm: u64) -> Option<&AlarmView> {
        self.list.alarms.iter().find(|known| known.alarm == alarm)
    }
}

impl State {
    /// Takes in which alarms there are.
    pub(crate) fn call(&mut self, list: AlarmList, now: Now) {
        if self.bell.watch(&list) {
            // A hint must not stand beside it.
            self.notice = None;
        }
        // Whoever goes home leaves the screen, or the next alarm would be taken in their name.
        let has_left =
            |name| self.calls.is_near(None, name) && !list.on_duty.iter().any(|known| known == name);
        if self.desk.name().is_some_and(has_left) {
            self.desk.leave();
        }
        self.calls.silent_until = list.silent_ms.map(|ms| now.mono + Duration::from_millis(ms));
        self.calls.list = list;
    }

    /// The same between two pictures: the beds follow.
    pub(crate) fn call_at_once(&mut self, mut list: AlarmList, now: Now) {
        // All that is shown grows older from the last picture on.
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
        self.call(list, now);
    }

    /// The alarm in the line, which keys are about: the most urgent that nobody has taken, in an opened bed its own. A low one
    /// never replaces an accepted high one.
    pub(crate) fn in_line(&self) -> Option<&AlarmView> {
        let open = self.open_bed().map(|(patient, _)| patient);
        let alarms = &self.calls.list.alarms;
        let least = self.calls.accepted_high().next().map_or(Priority::Low, |_| Priority::Medium);
        let mut untaken = alarms.iter().filter(|alarm| alarm.owner.is_none() && alarm.priority >= least);
        let own = untaken.clone().find(|alarm| open.is_some() && alarm.patient.as_deref() == open);
        own.or_else(|| untaken.next()).or_else(|| alarms.first())
    }

    /// The alarm of the chosen bed that can be given back: the line is needed for those that nobody has. Of several, first that of whoever
    /// is signed in.
    pub(crate) fn held(&self) -> Option<&AlarmView> {
        let chosen = &self.chosen()?.id;
        let alarms = self.calls.list.alarms.iter();
        let held = alarms.filter(|alarm| alarm.owner.is_some() && alarm.patient.as_ref() == Some(chosen));
        held.min_by_key(|alarm| alarm.owner.as_deref() != self.desk.name())
    }

    /// Takes note of what stands in the line now.
    pub(crate) fn read_line(&mut self, now: Monotonic) {
        let line = self.in_line().map(|alarm| (alarm.alarm, alarm.priority));
        if line != self.calls.line {
            (self.calls.line, self.calls.since) = (line, Some(now));
        }
    }

    /// Whether nobody can have read yet what stands in the line.
    pub(crate) fn is_line_unread(&self, now: Monotonic) -> bool {
        let line = self.in_line().map(|alarm| (alarm.alarm, alarm.priority));
        line != self.calls.line || self.calls.since.is_some_and(|since| now.since(since) < UNREAD)
    }

    /// Where somebody has to go: `room 12, Anna Berg`.
    pub(crate) fn whereto(&self, alarm: &AlarmView) -> (Option<String>, String) {
        let Some(id) = alarm.patient.as_deref() else { return (None, "the gateway".into()) };
        match self.patient(id) {
            Some(patient) => (names::room(patient), harmless(self.names.get(id))),
            None => (
                alarm.room.as_deref().and_then(names::room_label),
                harmless(alarm.name.as_deref().unwrap_or_else(|| self.names.get(id))),
            ),
        }
    }

    /// What is asked before somebody does this.
    pub(crate) fn who_wants(&self, ask: &Ask) -> String {
        let alarm = ask.alarm().and_then(|number| self.calls.get(number));
        let about = alarm.map_or_else(String::new, |alarm| {
            let (room, name) = self.whereto(alarm);
            let place: Vec<String> = room.into_iter().chain([name, harmless(&alarm.text)]).collect();
            format!(": {}", place.join(", "))
        });
        match ask.request() {
            Some(Request::TakeAlarm { .. }) => format!("Who takes it{about}?"),
            Some(Request::PassAlarm { .. }) => format!("Who passes it on{about}?"),
            _ => "Who are you?".into(),
        }
    }

    /// With whom an alarm is, where that tells anybody anything.
    pub(crate) fn with(&self, alarm: &AlarmView) -> Option<String> {
        match alarm.call.as_ref()? {
            Standing::Taken { by } => Some(gateway_model::text::owner(by)),
            Standing::Everybody {} if !self.calls.have_names() => None,
            _ => alarm.with().map(|with| harmless(&with)),
        }
    }
}
