//! Staff members' notification channels for alarms, and the channel status that the integrations report.

use alarms::Step;
use gateway_model::{
    actor::Actor,
    journal::{ChannelStep, JournalEvent},
    view::{ChannelKind, ChannelView},
};
use gateway_store::{channels::Contact, staff::key};

use crate::{
    services::NotificationService,
    staff::{StaffError, require_member},
    state::{health::personal_channel_name, monitor::StaffCall},
};

impl NotificationService<'_> {
    pub fn channels(self, is_shown: impl Fn(&str) -> bool) -> Vec<ChannelView> {
        let state = self.ward.state();
        state.health.channel_views(&state.directory, is_shown)
    }

    pub fn contacts(self) -> Vec<Contact> {
        self.ward.state().directory.staff().contacts.clone()
    }

    /// Sets a staff member's address for a notification channel, replacing any earlier address of that kind. A Telegram
    /// chat belongs to one person, so it is removed from any other member.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn add_contact(
        self,
        name: &str,
        (kind, address): (ChannelKind, String),
        names: bool,
        by: &Actor,
    ) -> Result<(), StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let added = self.ward.personnel().change_staff(move |ledger, added| {
            let who = require_member(ledger, &name)?.name;
            let contact =
                Contact { member: key(&who), kind, address, names, added, added_by: by.to_string() };
            for other in ledger.contacts()?.into_iter().filter(|_| kind == ChannelKind::Telegram) {
                if (other.kind, &other.address) == (kind, &contact.address) && other.member != contact.member
                {
                    ledger.delete_contact(&other.member, kind)?;
                    let channel = personal_channel_name(&require_member(ledger, &other.member)?.name, kind);
                    let step = ChannelStep::Removed { by: by.clone() };
                    ledger.note(&JournalEvent::Channel { channel, step }, added)?;
                }
            }
            ledger.save_contact(&contact)?;
            let (channel, step) = (personal_channel_name(&who, kind), ChannelStep::Added { names, by });
            Ok((channel.clone(), Some(JournalEvent::Channel { channel, step })))
        });
        let channel = added.await?;
        self.ward.state().health.reset_channel(&channel);
        Ok(())
    }

    /// Removes a staff member's notification address and returns whether it existed.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn remove_contact(self, name: &str, kind: ChannelKind, by: &Actor) -> Result<bool, StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let removed = self.ward.personnel().change_staff(move |ledger, _| {
            let who = require_member(ledger, &name)?.name;
            let was_there = ledger.delete_contact(&key(&who), kind)?;
            let event = JournalEvent::Channel {
                channel: personal_channel_name(&who, kind),
                step: ChannelStep::Removed { by },
            };
            Ok((was_there, was_there.then_some(event)))
        });
        removed.await
    }

    /// Returns the alarms that staff must be notified of, most urgent first. Returns `None` if this gateway is not the
    /// active primary and must send no notifications.
    pub fn calls(self) -> Option<Vec<StaffCall>> {
        self.ward.read_monitor(|monitor, cx| monitor.calls(cx, self.ward.now()))
    }

    /// Records in an alarm's history that a notification was delivered, or `why` it failed.
    pub fn record_notification(self, alarm: u64, who: &str, channel: ChannelKind, why: Option<String>) {
        let (who, channel) = (who.to_owned(), channel.to_string());
        let step = match why {
            None => Step::Told { who, channel },
            Some(why) => Step::NotTold { who, channel, why },
        };
        self.ward.with_alarms(|state, now| state.monitor.note(alarm, step, now));
    }

    /// Records a notification channel's latest result: an error message, or `None` for success.
    pub fn report_channel(self, channel: &str, error: Option<String>) {
        self.ward.report_health(|health| health.set_channel(channel, error, self.ward.now()));
    }
}
