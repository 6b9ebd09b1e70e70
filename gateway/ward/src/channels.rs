//! Where people are told of alarms away from a screen, and how those ways stand, as `bridge::channels` tells it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use alarms::{Alarm, Priority, Standing, Step};
use gateway_model::{
    actor::By,
    event::rfc3339,
    journal::{ChannelStep, Happening},
    view::{AlarmView, ChannelKind, ChannelView},
};
use gateway_store::{
    channels::{Contact, Timetable},
    staff::key,
};
use protocol::time::{Monotonic, UnixMillis};

use crate::{
    State, Ward,
    staff::{StaffError, known},
};

/// The journal hears at most so often that one channel is down: a webhook is sent those rows, too, and may fail at them.
const DOWN_NOTED_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Channels {
    pub(crate) contacts: Vec<Contact>,
    pub(crate) timetables: Vec<Timetable>,
    /// Those of the settings: what each is called, its kind and its host.
    pub(crate) servers: Vec<(String, ChannelKind, String)>,
    /// By what they are called.
    health: BTreeMap<String, Health>,
}

#[derive(Debug, Default, Clone)]
struct Health {
    confirmed: Option<UnixMillis>,
    trouble: Option<String>,
    behind: u64,
    /// Whether the journal's last word is that it is down, and when it last said so.
    is_noted: bool,
    noted: Option<Monotonic>,
}

/// An alarm that calls somebody, or that somebody has.
#[derive(Debug, Clone)]
pub struct Calling {
    pub alarm: AlarmView,
    /// The related alarms that its text names, and that are answered with it.
    pub included: Vec<u64>,
    /// With its number it is one alarm: a gateway that was restored gives numbers again.
    pub began: UnixMillis,
    /// Since when people are asked; it changes when they are asked anew.
    pub asked_since: UnixMillis,
    pub passed: BTreeSet<String>,
    pub on_duty: Vec<String>,
    /// Whether it is or was of high priority; `alarm` shows a latched one as medium.
    pub was_high: bool,
    pub simulated: bool,
}

impl Calling {
    pub fn is_unanswered(&self) -> bool {
        self.alarm.call == Some(Standing::Unanswered {})
    }

    /// Whether it asks this nurse or doctor now.
    pub fn asks(&self, name: &str) -> bool {
        match &self.alarm.call {
            Some(Standing::Asked { who }) => who == name,
            Some(Standing::Everybody {}) => !self.passed.contains(name),
            Some(Standing::Unanswered {}) => true,
            Some(Standing::Taken { .. }) | None => false,
        }
    }

    /// Quiet hours only hold back a medium alarm that asks all staff while a colleague on duty may still accept it.
    pub fn breaks_quiet_of(&self, name: &str) -> bool {
        self.was_high
            || self.alarm.call != Some(Standing::Everybody {})
            || self.on_duty.iter().any(|known| known == name)
            || self.on_duty.iter().all(|known| self.passed.contains(known))
    }
}

/// What the way to one person is called.
pub fn called(name: &str, kind: ChannelKind) -> String {
    format!("{name}'s {kind}")
}

impl State {
    /// Servers, then people; `is_shown`: whether somebody's address is.
    pub(crate) fn channel_views(&self, is_shown: impl Fn(&str) -> bool) -> Vec<ChannelView> {
        let Channels { contacts, servers, health, .. } = &self.channels;
        let view = |channel: String, kind, address| {
            let Health { confirmed, trouble, behind, .. } = health.get(&channel).cloned().unwrap_or_default();
            let confirmed = confirmed.map(rfc3339);
            ChannelView { channel, kind, who: None, address, names: false, confirmed, trouble, behind }
        };
        let people = contacts.iter().filter_map(|Contact { member, kind, address, names, .. }| {
            let who = self.name_of(member)?;
            let mut view = view(called(who, *kind), *kind, is_shown(who).then(|| address.clone()));
            if !servers.iter().any(|(_, known, _)| known == kind) {
                view.trouble = Some(format!(
                    "the settings have no [{kind}]; add it, or: gateway channel remove {who:?} {kind}"
                ));
            }
            Some(ChannelView { who: Some(who.to_owned()), names: *names, ..view })
        });
        let own =
            servers.iter().map(|(channel, kind, host)| view(channel.clone(), *kind, Some(host.clone())));
        own.chain(people).collect()
    }
}

impl Ward {
    pub fn channels(&self, is_shown: impl Fn(&str) -> bool) -> Vec<ChannelView> {
        self.state().channel_views(is_shown)
    }

    pub fn contacts(&self) -> Vec<Contact> {
        self.state().channels.contacts.clone()
    }

    /// Somebody is told there from now on, in the place of where they were by that kind. A chat is one person's.
    ///
    /// # Errors
    /// [`StaffError`] names the cause.
    pub async fn add_contact(
        &self,
        name: &str,
        (kind, address): (ChannelKind, String),
        names: bool,
        by: &By,
    ) -> Result<(), StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let added = self.change_staff(move |ledger, added| {
            let who = known(ledger, &name)?.name;
            let contact =
                Contact { member: key(&who), kind, address, names, added, added_by: by.to_string() };
            for other in ledger.contacts()?.into_iter().filter(|_| kind == ChannelKind::Telegram) {
                if (other.kind, &other.address) == (kind, &contact.address) && other.member != contact.member
                {
                    ledger.end_contact(&other.member, kind)?;
                    let channel = called(&known(ledger, &other.member)?.name, kind);
                    ledger.note(
                        &Happening::Channel { channel, step: ChannelStep::Removed { by: by.clone() } },
                        added,
                    )?;
                }
            }
            ledger.keep_contact(&contact)?;
            let (channel, step) = (called(&who, kind), ChannelStep::Added { names, by });
            Ok((channel.clone(), Some(Happening::Channel { channel, step })))
        });
        let channel = added.await?;
        self.state().channels.health.remove(&channel);
        Ok(())
    }

    /// Whether there was one.
    ///
    /// # Errors
    /// [`StaffError`] names the cause.
    pub async fn remove_contact(&self, name: &str, kind: ChannelKind, by: &By) -> Result<bool, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let removed = self.change_staff(move |ledger, _| {
            let who = known(ledger, &name)?.name;
            let was_there = ledger.end_contact(&key(&who), kind)?;
            let told = Happening::Channel { channel: called(&who, kind), step: ChannelStep::Removed { by } };
            Ok((was_there, was_there.then_some(told)))
        });
        removed.await
    }

    /// The alarms that call, the most urgent first; `None`: this copy is not the gateway, and calls nobody.
    pub fn calls(&self) -> Option<Vec<Calling>> {
        let (now, state) = (self.now(), self.state());
        let calling = |alarm: &Alarm| {
            let patient = alarm.patient.as_ref();
            let newest = patient.and_then(|patient| state.beds.newest(patient, now.mono));
            let (asked_since, passed) = alarm.call.so_far();
            Calling {
                alarm: state.call_view(alarm, state.included_in(alarm), now),
                included: state.included_in(alarm).map(|other| other.number).collect(),
                began: alarm.stamp(),
                asked_since,
                passed: passed.clone(),
                on_duty: state.on_duty(patient),
                was_high: alarm.priority == Priority::High,
                simulated: newest.is_some_and(|newest| newest.sample.simulated),
            }
        };
        let mut calls: Vec<Calling> =
            state.watching.alarms.iter().filter(|alarm| state.makes_call(alarm)).map(calling).collect();
        calls.sort_by_key(|call| (std::cmp::Reverse(call.alarm.priority), call.alarm.alarm));
        (!state.is_off()).then_some(calls)
    }

    /// A channel has confirmed an alarm, or `why` not.
    pub fn note_told(&self, alarm: u64, who: &str, channel: ChannelKind, why: Option<String>) {
        let (who, channel) = (who.to_owned(), channel.to_string());
        let step = match why {
            None => Step::Told { who, channel },
            Some(why) => Step::NotTold { who, channel, why },
        };
        self.with_alarms(|state, now| state.watching.alarms.note(alarm, step, now));
    }

    pub fn add_server(&self, channel: &str, kind: ChannelKind, host: &str) {
        self.state().channels.servers.push((channel.into(), kind, host.into()));
    }

    pub fn channel_is_behind(&self, channel: &str, rows: u64) {
        self.state().channels.health.entry(channel.into()).or_default().behind = rows;
    }

    /// A channel has confirmed something, or has this trouble.
    pub fn channel_stands(&self, channel: &str, trouble: Option<String>) {
        let now = self.now();
        let step = {
            let mut state = self.state();
            let health = state.channels.health.entry(channel.into()).or_default();
            health.trouble.clone_from(&trouble);
            match trouble {
                None => {
                    health.confirmed = Some(now.wall);
                    std::mem::take(&mut health.is_noted).then_some(ChannelStep::Works {})
                }
                Some(_) if health.is_noted => None,
                Some(_) if health.noted.is_some_and(|at| now.mono.since(at) < DOWN_NOTED_EVERY) => None,
                Some(trouble) => {
                    (health.is_noted, health.noted) = (true, Some(now.mono));
                    Some(ChannelStep::Down { trouble })
                }
            }
        };
        step.into_iter().for_each(|step| self.happened(Happening::Channel { channel: channel.into(), step }));
    }
}
