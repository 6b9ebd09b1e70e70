//! Where people are told of alarms away from a screen, and how those ways stand, as `bridge::channels` tells it.

use alarms::Step;
use gateway_model::{
    actor::Actor,
    journal::{ChannelStep, JournalEvent},
    view::{ChannelKind, ChannelView},
};
use gateway_store::{channels::Contact, staff::key};

use crate::{
    services::NotificationService,
    staff::{StaffError, known},
    state::{health::called, monitor::Calling},
};

impl NotificationService<'_> {
    pub fn channels(self, is_shown: impl Fn(&str) -> bool) -> Vec<ChannelView> {
        let state = self.ward.state();
        state.health.channel_views(&state.directory, is_shown)
    }

    pub fn contacts(self) -> Vec<Contact> {
        self.ward.state().directory.staff().contacts.clone()
    }

    /// Somebody is told there from now on, in the place of where they were by that kind. A chat is one person's.
    ///
    /// # Errors
    /// [`StaffError`] names the cause.
    pub async fn add_contact(
        self,
        name: &str,
        (kind, address): (ChannelKind, String),
        names: bool,
        by: &Actor,
    ) -> Result<(), StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let added = self.ward.personnel().change_staff(move |ledger, added| {
            let who = known(ledger, &name)?.name;
            let contact =
                Contact { member: key(&who), kind, address, names, added, added_by: by.to_string() };
            for other in ledger.contacts()?.into_iter().filter(|_| kind == ChannelKind::Telegram) {
                if (other.kind, &other.address) == (kind, &contact.address) && other.member != contact.member
                {
                    ledger.end_contact(&other.member, kind)?;
                    let channel = called(&known(ledger, &other.member)?.name, kind);
                    let step = ChannelStep::Removed { by: by.clone() };
                    ledger.note(&JournalEvent::Channel { channel, step }, added)?;
                }
            }
            ledger.keep_contact(&contact)?;
            let (channel, step) = (called(&who, kind), ChannelStep::Added { names, by });
            Ok((channel.clone(), Some(JournalEvent::Channel { channel, step })))
        });
        let channel = added.await?;
        self.ward.state().health.reset_channel(&channel);
        Ok(())
    }

    /// Whether there was one.
    ///
    /// # Errors
    /// [`StaffError`] names the cause.
    pub async fn remove_contact(self, name: &str, kind: ChannelKind, by: &Actor) -> Result<bool, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let removed = self.ward.personnel().change_staff(move |ledger, _| {
            let who = known(ledger, &name)?.name;
            let was_there = ledger.end_contact(&key(&who), kind)?;
            let told =
                JournalEvent::Channel { channel: called(&who, kind), step: ChannelStep::Removed { by } };
            Ok((was_there, was_there.then_some(told)))
        });
        removed.await
    }

    /// The alarms that call, the most urgent first; `None`: this copy is not the gateway, and calls nobody.
    pub fn calls(self) -> Option<Vec<Calling>> {
        self.ward.read_monitor(|monitor, cx| monitor.calls(cx, self.ward.now()))
    }

    /// A channel has confirmed an alarm, or `why` not.
    pub fn record_notification(self, alarm: u64, who: &str, channel: ChannelKind, why: Option<String>) {
        let (who, channel) = (who.to_owned(), channel.to_string());
        let step = match why {
            None => Step::Told { who, channel },
            Some(why) => Step::NotTold { who, channel, why },
        };
        self.ward.with_alarms(|state, now| state.monitor.note(alarm, step, now));
    }

    /// A channel has confirmed something, or has this trouble.
    pub fn report_channel(self, channel: &str, trouble: Option<String>) {
        self.ward.report_health(|health| health.set_channel(channel, trouble, self.ward.now()));
    }
}
