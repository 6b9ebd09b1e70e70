//! Rotas, which put people on and off duty by themselves, and quiet hours.

use gateway_model::{
    actor::By,
    event::rfc3339,
    hours::Hours,
    journal::Happening,
    view::{ChannelKind, Coverage, HoursKind, HoursView},
};
use gateway_store::{
    channels::Timetable,
    staff::{Duty, key},
};
use host::plain::local;
use jiff::civil::DateTime;
use protocol::time::{Now, UnixMillis};

use crate::{
    State, Ward,
    staff::{StaffError, known},
};

/// When the hours began that it is in now.
fn began(timetable: &Timetable, now: UnixMillis) -> Option<DateTime> {
    timetable.hours.began(local(now)?.datetime())
}

impl State {
    fn rotas(&self) -> impl Iterator<Item = &Timetable> {
        self.channels.timetables.iter().filter(|timetable| timetable.kind == HoursKind::Rota)
    }

    /// Each rota with the shift that it is in now. A superseded gateway follows none.
    fn shifts(&self, now: UnixMillis) -> impl Iterator<Item = (&Timetable, Option<String>)> {
        let rotas = self.rotas().filter(|_| !self.is_off());
        rotas.map(move |rota| (rota, began(rota, now).map(|began| began.to_string())))
    }

    /// Applies shift changes in memory, so that alarms go to the new shift even while the disk is full or stalled.
    pub(crate) fn change_shifts(&mut self, now: Now) {
        let changed = self
            .shifts(now.wall)
            .filter(|(rota, shift)| shift != self.staff.shifts.get(&rota.member).unwrap_or(&rota.shift));
        let changed: Vec<_> = changed.map(|(rota, shift)| (rota.member.clone(), shift)).collect();
        for (member, shift) in changed {
            let duties = &mut self.staff.duties;
            if shift.is_none() {
                duties.retain(|duty| duty.member != member);
                if let Some(name) = self.name_of(&member).map(str::to_owned) {
                    self.release(&name, now);
                }
            } else if !duties.iter().any(|duty| duty.member == member && duty.patient.is_none()) {
                duties.push(Duty { member: member.clone(), patient: None, since: now.wall });
            }
            self.staff.shifts.insert(member, shift);
        }
    }

    pub(crate) fn coverage(&self) -> Coverage {
        let mut for_ward = self.staff.duties.iter().filter(|duty| duty.patient.is_none()).peekable();
        let is_vacant = for_ward.peek().is_none();
        // A member without a rota stays on duty at all hours.
        let is_covered = for_ward.any(|duty| self.rotas().all(|rota| rota.member != duty.member));
        let uncovered = Hours::uncovered(self.rotas().map(|rota| &rota.hours)).filter(|_| !is_covered);
        let has_phones = self.channels.servers.iter().any(|(_, kind, _)| *kind != ChannelKind::Webhook);
        let clinicians = self.clinicians();
        let has_channel =
            |name: &String| self.channels.contacts.iter().any(|contact| contact.member == key(name));
        Coverage {
            uncovered: uncovered.map(|hours| hours.to_string()),
            // A ward without rotas and quiet hours may not use duty at all.
            none_on_duty: is_vacant && !self.channels.timetables.is_empty(),
            no_phone: has_phones && !clinicians.iter().any(has_channel),
        }
    }
}

impl Ward {
    /// All rotas and quiet hours.
    pub fn timetables(&self) -> Vec<HoursView> {
        let (now, all) = (self.now().wall, self.state().channels.timetables.clone());
        let view = |timetable: Timetable| {
            Some(HoursView {
                who: self.member(&timetable.member)?.name,
                kind: timetable.kind,
                hours: timetable.hours.to_string(),
                now: began(&timetable, now).is_some(),
                changed: rfc3339(timetable.changed),
                by: timetable.changed_by,
            })
        };
        all.into_iter().filter_map(view).collect()
    }

    pub fn has_quiet_hours_now(&self, member: &str) -> bool {
        let (now, state) = (self.now().wall, self.state());
        let mut theirs = state.channels.timetables.iter().filter(|timetable| timetable.member == member);
        theirs.any(|timetable| timetable.kind == HoursKind::Quiet && began(timetable, now).is_some())
    }

    /// Somebody has these hours from now on, or none. Who is on duty stays so.
    ///
    /// # Errors
    /// [`StaffError`] names the cause.
    pub async fn set_hours(
        &self,
        name: &str,
        kind: HoursKind,
        hours: Option<Hours>,
        by: &By,
    ) -> Result<(), StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let changed = self.change_staff(move |ledger, changed| {
            let known = known(ledger, &name)?;
            if !known.role.is_clinical() {
                return Err(StaffError::NotClinical { name: known.name, role: known.role });
            }
            let (member, said) = (key(&known.name), hours.as_ref().map(Hours::to_string));
            match hours {
                None => ledger.end_timetable(&member, kind)?,
                Some(hours) => {
                    // A shift that is under way ends by the new hours.
                    let mut before = ledger.timetables()?.into_iter();
                    let shift =
                        before.find(|old| old.member == member && old.kind == kind).and_then(|old| old.shift);
                    let changed_by = by.to_string();
                    ledger.keep_timetable(&Timetable { member, kind, hours, changed, changed_by, shift })?;
                }
            }
            Ok(((), Some(Happening::Hours { who: known.name, kind, hours: said, by })))
        });
        changed.await?;
        self.follow_rotas().await;
        Ok(())
    }

    /// Acts where a shift has begun or ended, and only there: what people say in between holds until then.
    pub(crate) async fn follow_rotas(&self) {
        let mut due: Vec<(String, Option<String>)> = {
            let (now, state) = (self.now().wall, self.state());
            let due = state.shifts(now).filter(|(rota, shift)| *shift != rota.shift);
            due.map(|(rota, shift)| (rota.member.clone(), shift)).collect()
        };
        // Who comes is there before who goes gives their alarms back.
        due.sort_by_key(|(_, shift)| shift.is_none());
        for (member, shift) in due {
            // A disk that takes nothing is an alarm of its own, and is tried again in a second.
            if self.set_duty(&member, shift.is_some(), None, &By::program("the rota")).await.is_ok() {
                let kept = self
                    .change_staff(move |ledger, _| Ok((ledger.keep_shift(&member, shift.as_deref())?, None)));
                kept.await.ok();
            }
        }
    }
}
