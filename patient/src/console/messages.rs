//! The list of alerts on screen: tracks unread emergencies and links alerts to their cancellations. The caller supplies
//! the time.

use protocol::{id::AlertId, time::Now};

use crate::{agent::AlertNotice, wording::before};

/// An alert in the on-screen list.
#[derive(Debug, Clone)]
pub(super) struct Message {
    /// The received alert, with its creation time converted from the gateway's clock to this computer's.
    pub(super) notice: AlertNotice,
}

impl Message {
    /// Whether the alert was sent as an emergency, even if since read or cancelled.
    pub(super) fn is_emergency(&self) -> bool {
        self.notice.is_emergency()
    }

    /// Whether this is an unread emergency alert, which sounds until the patient confirms it.
    pub(super) fn is_unread_emergency(&self) -> bool {
        self.is_emergency() && self.is_new()
    }

    /// Whether the alert is unread and not cancelled. A cancelled alert is shown with its cancellation instead.
    pub(super) const fn is_new(&self) -> bool {
        self.notice.is_new()
    }
}

/// All messages, oldest first.
#[derive(Debug, Default)]
pub(super) struct Messages(Vec<Message>);

impl Messages {
    pub(super) fn of(kept: &[AlertNotice]) -> Self {
        Self(kept.iter().cloned().map(|notice| Message { notice }).collect())
    }

    /// Adds a newly received alert, and marks any alert that it cancels.
    pub(super) fn add(&mut self, notice: &AlertNotice, now: Now) {
        if let Some(called_off) = notice.cancels.and_then(|id| self.get_mut(id)) {
            called_off.notice.cancelled = true;
        }
        let created = before(now.wall, notice.age);
        self.0.push(Message { notice: AlertNotice { created, ..notice.clone() } });
        self.0.sort_by_key(|message| message.notice.created);
    }

    pub(super) fn confirm(&mut self, id: AlertId, now: Now) {
        if let Some(message) = self.get_mut(id).filter(|message| !message.notice.acknowledged) {
            message.notice.acknowledged = true;
            message.notice.read = Some(now.wall);
        }
    }

    pub(super) fn get(&self, id: AlertId) -> Option<&Message> {
        self.0.iter().find(|message| message.notice.id == id)
    }

    fn get_mut(&mut self, id: AlertId) -> Option<&mut Message> {
        self.0.iter_mut().find(|message| message.notice.id == id)
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Message> {
        self.0.iter().rev()
    }

    /// Returns the unread emergency alerts, oldest first.
    pub(super) fn unread_emergencies(&self) -> impl Iterator<Item = &Message> {
        self.0.iter().filter(|message| message.is_unread_emergency())
    }

    /// Whether a message fills the screen until confirmed.
    pub(super) fn takes_screen(&self, message: &Message) -> bool {
        let called_off = message.notice.cancels.and_then(|id| self.get(id));
        message.notice.takes_screen(called_off.map(|called_off| &called_off.notice))
    }

    /// Returns the next message to show full-screen, with emergencies before cancellations.
    pub(super) fn next(&self) -> Option<&Message> {
        self.unread_emergencies().next().or_else(|| self.0.iter().find(|message| self.takes_screen(message)))
    }

    /// Returns a cancelled alert (if it was received) and its cancellation, given the ID of either. They are shown and
    /// confirmed together, so that the patient knows which alert was cancelled.
    pub(super) fn cancellation(&self, id: AlertId) -> Option<(Option<&Message>, &Message)> {
        let calls_off = |message: &&Message| {
            message.notice.cancels.is_some_and(|called_off| called_off == id || message.notice.id == id)
        };
        let by = self.0.iter().find(calls_off)?;
        Some((by.notice.cancels.and_then(|called_off| self.get(called_off)), by))
    }

    /// Returns the messages displayed when `id` is opened: the alert and any cancellation of it.
    pub(super) fn with_cancellation(&self, id: AlertId) -> impl Iterator<Item = &Message> {
        let (message, by) = match self.cancellation(id) {
            Some((called_off, by)) => (called_off, Some(by)),
            None => (self.get(id), None),
        };
        message.into_iter().chain(by)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::console::fixtures::{NOW, id, message, notice};

    #[test]
    fn only_emergencies_then_their_cancellations_fill_screen() {
        let mut messages = Messages::default();
        messages.add(&notice(1, "Fire"), NOW);
        messages.add(&notice(2, "Flood"), NOW);
        messages.add(&message(3, "Drink enough"), NOW);
        messages.add(&AlertNotice { cancels: Some(id(1)), ..notice(4, "False alarm") }, NOW);
        messages.add(&AlertNotice { cancels: Some(id(3)), ..message(5, "Drink less") }, NOW);
        messages.add(&AlertNotice { cancels: Some(id(9)), ..notice(6, "Called off") }, NOW);
        for expected in [2, 4] {
            let next = messages.next().map(|message| message.notice.id);
            assert_eq!(next, Some(id(expected)));
            messages.confirm(id(expected), NOW);
        }
        assert!(messages.next().is_none());
    }

    #[test]
    fn alert_and_cancellation_are_found_by_either_id() {
        let mut messages = Messages::default();
        messages.add(&notice(1, "Fire"), NOW);
        messages.add(&notice(2, "Ice on the roads"), NOW);
        messages.add(&AlertNotice { cancels: Some(id(1)), ..notice(3, "False alarm") }, NOW);
        messages.add(&AlertNotice { cancels: Some(id(9)), ..notice(4, "Called off") }, NOW);
        for either in [1, 3] {
            let (called_off, by) = messages.cancellation(id(either)).unwrap();
            assert_eq!((called_off.unwrap().notice.id, by.notice.id), (id(1), id(3)));
        }
        assert!(messages.cancellation(id(2)).is_none());
        assert!(messages.cancellation(id(4)).unwrap().0.is_none(), "the cancelled alert was never received");
    }
}
