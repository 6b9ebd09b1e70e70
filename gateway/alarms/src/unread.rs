//! Raises one alarm for each emergency broadcast that patients have not read in time.

use std::{collections::BTreeMap, time::Duration};

use protocol::time::{Now, UnixMillis};

use super::{Alarms, Condition, Finding, Key, Level, Priority, Step};

/// How long patients have to confirm an emergency before staff are asked to telephone them.
pub const UNREAD_AFTER: Duration = Duration::from_secs(120);
/// The time from acceptance to the one reminder, and from the next acceptance to the alarm's end.
pub(crate) const TIME_TO_TELEPHONE: Duration = Duration::from_secs(15 * 60);

impl Alarms {
    /// Evaluates the valid emergency broadcasts. `broadcasts` gives each one's age and number of patients who have not
    /// read it, by the time at which it was sent. That time is also the onset of its alarm.
    ///
    /// The alarm ends when all have read the broadcast, or 15 minutes after a staff member accepted its reminder: a
    /// telephone call produces no receipt, so the condition would otherwise last until the broadcast expires.
    pub fn find_unread(&mut self, broadcasts: &BTreeMap<UnixMillis, (Duration, u32)>, now: Now) {
        let any = Key::live(None, Condition::UnreadEmergency);
        let mut over = Vec::new();
        for (key, alarm) in self.active.range_mut(any.with_latched()) {
            self.overdue_broadcasts.insert(alarm.began.wall);
            let accepted = alarm.call.accepted.filter(|_| alarm.was_reminded());
            match broadcasts.get(&alarm.began.wall).map(|(_, unread)| *unread) {
                Some(0) => over.push(key.clone()),
                _ if accepted.is_some_and(|at| at.elapsed(now.mono) >= TIME_TO_TELEPHONE) => {
                    over.push(key.clone());
                }
                Some(unread) if alarm.value != Some(Level::of(unread.into())) => {
                    alarm.value = Some(Level::of(unread.into()));
                    self.changes.push(alarm.change(None, now));
                }
                _ => {}
            }
        }
        for key in &over {
            self.finish(key, Step::Ended {}, now);
        }
        self.overdue_broadcasts.retain(|sent| broadcasts.contains_key(sent));
        for (sent, (age, unread)) in broadcasts {
            if *age >= UNREAD_AFTER && self.overdue_broadcasts.insert(*sent) && *unread > 0 {
                let found = Finding { since: Some(*age), ..Finding::of(Priority::Medium) };
                let mut alarm = self.new_alarm(&any, found, now);
                (alarm.began.wall, alarm.value) = (*sent, Some(Level::of((*unread).into())));
                self.open(alarm, now);
            }
        }
    }
}
