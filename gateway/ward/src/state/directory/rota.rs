//! Shift changes, and gaps in the ward's coverage.

use gateway_model::{
    hours::Hours,
    view::{Coverage, HoursKind},
};
use gateway_store::{
    channels::Timetable,
    staff::{Duty, key},
};
use host::plain::local_datetime;
use jiff::civil::DateTime;
use protocol::time::{Now, UnixMillis};

use super::Directory;

/// Returns the start of the timetable's current period, or `None` if `now` is outside its hours.
pub(crate) fn current_period_start(timetable: &Timetable, now: UnixMillis) -> Option<DateTime> {
    timetable.hours.began(local_datetime(now)?.datetime())
}

impl Directory {
    fn rotas(&self) -> impl Iterator<Item = &Timetable> {
        self.staff.timetables.iter().filter(|timetable| timetable.kind == HoursKind::Rota)
    }

    /// Returns each rota with the start of its current shift, if one is in progress.
    pub(crate) fn shifts(&self, now: UnixMillis) -> impl Iterator<Item = (&Timetable, Option<String>)> {
        self.rotas().map(move |rota| (rota, current_period_start(rota, now).map(|began| began.to_string())))
    }

    /// Applies shift changes in memory, so that alarms go to the new shift even while the disk is full or stalled.
    /// Returns the members who went off duty.
    pub(crate) fn change_shifts(&mut self, now: Now) -> Vec<String> {
        let mut off_duty = Vec::new();
        let changed = self
            .shifts(now.wall)
            .filter(|(rota, shift)| shift != self.shifts.get(&rota.member).unwrap_or(&rota.shift));
        let changed: Vec<_> = changed.map(|(rota, shift)| (rota.member.clone(), shift)).collect();
        for (member, shift) in changed {
            let duties = &mut self.staff.duties;
            if shift.is_none() {
                duties.retain(|duty| duty.member != member);
                off_duty.extend(self.name_of(&member).map(str::to_owned));
            } else if !duties.iter().any(|duty| duty.member == member && duty.patient.is_none()) {
                duties.push(Duty { member: member.clone(), patient: None, since: now.wall });
            }
            self.shifts.insert(member, shift);
        }
        off_duty
    }

    pub(crate) fn coverage(&self, has_phones: bool, now: UnixMillis) -> Coverage {
        let mut for_ward = self.staff.duties.iter().filter(|duty| duty.patient.is_none()).peekable();
        let is_vacant = for_ward.peek().is_none();
        // A member without a rota stays on duty at all hours.
        let is_covered = for_ward.any(|duty| self.rotas().all(|rota| rota.member != duty.member));
        let rotas: Vec<&Hours> = self.rotas().map(|rota| &rota.hours).collect();
        let uncovered = local_datetime(now)
            .filter(|_| !is_covered)
            .and_then(|now| Hours::uncovered(&rotas, now.datetime()));
        let clinicians = self.clinicians();
        let has_channel =
            |name: &String| self.staff.contacts.iter().any(|contact| contact.member == key(name));
        Coverage {
            uncovered: uncovered.map(|hours| hours.to_string()),
            // Warn only if rotas or quiet hours are set, because a ward without them might not track duty at all.
            none_on_duty: is_vacant && !self.staff.timetables.is_empty(),
            no_phone: has_phones && !clinicians.iter().any(has_channel),
        }
    }
}
