//! Rotas (on-call schedules or duty rosters), which put staff on and off duty automatically, and quiet hours
//! (do not disturb).

use gateway_model::{
    actor::Actor,
    event::rfc3339,
    hours::Hours,
    journal::JournalEvent,
    view::{HoursKind, HoursView},
};
use gateway_store::{channels::Timetable, staff::key};

use crate::{
    services::StaffService,
    staff::{StaffError, require_member},
    state::directory::current_period_start,
};

impl StaffService<'_> {
    /// All rotas and quiet hours.
    pub fn timetables(self) -> Vec<HoursView> {
        let (now, all) = (self.ward.now().wall, self.ward.state().directory.staff().timetables.clone());
        let view = |timetable: Timetable| {
            Some(HoursView {
                who: self.member(&timetable.member)?.name,
                kind: timetable.kind,
                hours: timetable.hours.to_string(),
                now: current_period_start(&timetable, now).is_some(),
                changed: rfc3339(timetable.changed),
                by: timetable.changed_by,
            })
        };
        all.into_iter().filter_map(view).collect()
    }

    pub fn has_quiet_hours_now(self, member: &str) -> bool {
        let (now, state) = (self.ward.now().wall, self.ward.state());
        let mut theirs =
            state.directory.staff().timetables.iter().filter(|timetable| timetable.member == member);
        theirs.any(|timetable| {
            timetable.kind == HoursKind::Quiet && current_period_start(timetable, now).is_some()
        })
    }

    /// Sets or clears a staff member's rota or quiet hours. Clearing a rota does not take the member off duty.
    ///
    /// # Errors
    /// See [`StaffError`] for the possible causes.
    pub async fn set_hours(
        self,
        name: &str,
        kind: HoursKind,
        hours: Option<Hours>,
        by: &Actor,
    ) -> Result<(), StaffError> {
        let (name, by) = (name.to_owned(), by.clone());
        let changed = self.change_staff(move |ledger, changed| {
            let known = require_member(ledger, &name)?;
            if !known.role.is_clinical() {
                return Err(StaffError::NotClinical { name: known.name, role: known.role });
            }
            let (member, hours_text) = (key(&known.name), hours.as_ref().map(Hours::to_string));
            match hours {
                None => ledger.delete_timetable(&member, kind)?,
                Some(hours) => {
                    // A shift in progress ends according to the new hours.
                    let mut before = ledger.timetables()?.into_iter();
                    let shift =
                        before.find(|old| old.member == member && old.kind == kind).and_then(|old| old.shift);
                    let changed_by = by.to_string();
                    ledger.save_timetable(&Timetable { member, kind, hours, changed, changed_by, shift })?;
                }
            }
            Ok(((), Some(JournalEvent::Hours { who: known.name, kind, hours: hours_text, by })))
        });
        changed.await?;
        self.follow_rotas().await;
        Ok(())
    }

    /// Updates duties when a rota shift starts or ends. Manual duty changes stay in effect until the next such
    /// boundary.
    pub(crate) async fn follow_rotas(self) {
        let mut due: Vec<(String, Option<String>)> = {
            let (now, state) = (self.ward.now().wall, self.ward.state());
            let due = state
                .directory
                .shifts(now)
                .filter(|(rota, shift)| *shift != rota.shift && !state.sessions.is_inactive());
            due.map(|(rota, shift)| (rota.member.clone(), shift)).collect()
        };
        // Start incoming shifts first, so that the alarms released by outgoing staff have a recipient.
        due.sort_by_key(|(_, shift)| shift.is_none());
        for (member, shift) in due {
            // A failed write raises its own storage alarm, and is retried in a second.
            if self.set_duty(&member, shift.is_some(), None, &Actor::program("the rota")).await.is_ok() {
                let kept = self
                    .change_staff(move |ledger, _| Ok((ledger.save_shift(&member, shift.as_deref())?, None)));
                kept.await.ok();
            }
        }
    }
}
