//! Which requests read a patient's data, so that the journal says who did; and the requests of `gateway audit`.

use host::exit::{Exit, Stop};
use protocol::time::UnixMillis;
use serde_json::Value;

use super::{Api, By, Request, Role, store, usage};
use crate::{audit, fhir::Kind, happening::Shown, store::journal::Stream, ward::audit::ArchiveError};

/// So much of the past is part of the overview of the ward: an hour, and a minute for the question's way.
const OVERVIEW_MS: u64 = 61 * 60_000;

impl Request {
    /// What its answer shows, and of whom, as they typed it. Conversations journal their own readers; an alarm, a rehearsal and a
    /// handover are journalled where it is known whose they are.
    pub(super) fn shows(&self, by: &By, now: UnixMillis) -> Option<(Shown, Option<String>)> {
        let what = match self {
            // Nobody else reads a patient's past without a row by calling it so.
            Self::Trend { overview: true, since_ms, .. }
                if by.role() == Role::Owner && now.0.saturating_sub(*since_ms) <= OVERVIEW_MS =>
            {
                return Some((Shown::Ward, None));
            }
            Self::Person { .. } | Self::EditPatient { .. } => Shown::Details,
            Self::Vitals { .. } | Self::Trend { .. } => Shown::Vitals,
            Self::Alarms { patient: Some(_), .. } => Shown::Alarms,
            Self::News2 { patient: Some(_) } => Shown::Score,
            Self::Limits { profile: None, own: None, .. } | Self::PreviewLimits { .. } => Shown::Limits,
            Self::Fhir { kind: Kind::AuditEvent, .. } => return None,
            Self::Fhir { patient: None, .. } => Shown::Ward,
            Self::Fhir { kind: Kind::Patient | Kind::Device, .. } => Shown::Details,
            Self::Fhir { kind: Kind::Observation, .. } => Shown::Vitals,
            Self::Fhir { kind: Kind::Communication, .. } => Shown::Alerts,
            Self::Patients {}
            | Self::People { .. }
            | Self::Alarms { .. }
            | Self::News2 { .. }
            | Self::Shifts {} => Shown::Ward,
            Self::Follow { stream: Stream::Samples, .. } => Shown::Samples,
            _ => return None,
        };
        Some((what, self.patient().map(str::to_owned)))
    }
}

impl Api {
    /// Journals what [`Request::shows`] said, once it was answered.
    pub(super) async fn has_shown(&self, shown: Option<(Shown, Option<String>)>, by: &By) {
        match shown {
            Some((what, Some(typed))) => {
                let patient = self.ward.named(&typed).await.ok();
                self.shows(patient.as_ref().map_or(&typed, |patient| patient.as_str()), what, by);
            }
            Some((what, None)) => self.ward.was_read(None, what, by),
            None => {}
        }
    }

    /// Whether somebody may see the patient of this id; if so, the journal says that they were shown this.
    pub(crate) fn shows(&self, patient: &str, what: Shown, by: &By) -> bool {
        let sees = self.sees(by, patient);
        if sees && let Ok(patient) = patient.parse() {
            self.ward.was_read(Some(patient), what, by);
        }
        sees
    }

    /// Somebody begins to watch the ward.
    pub(crate) fn is_watched_by(&self, by: &By) {
        self.ward.was_read(None, Shown::Ward, by);
    }

    pub(super) async fn audit(&self, request: Request, by: &By) -> Result<Value, Stop> {
        let ward = &self.ward;
        let Request::AuditArchive { last, root, even_unread } = request else {
            return audit::answer(request, ward.store(), ward.identity().gateway, ward.now().wall)
                .await
                .map_err(store);
        };
        let mut hash = [0; 32];
        hex::decode_to_slice(root, &mut hash).map_err(|_| usage("a root has 64 hexadecimal digits"))?;
        ward.archive(last, hash, even_unread, by).await.map(|()| Value::Null).map_err(|error| {
            let code = match error {
                ArchiveError::Store(error) => return store(error),
                ArchiveError::Another => "another_journal",
                ArchiveError::Unread(_) => "unread",
            };
            Stop::new(Exit::Failed, format!("no row was removed: {error}")).coded(code)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_hour_on_the_owners_screen_of_the_ward_is_no_reading_of_a_patient() {
        let shown = |overview, now, by: &By| {
            let trend = Request::Trend {
                patient: "P001".into(),
                since_ms: 0,
                until_ms: 60_000,
                step_ms: 60_000,
                overview,
            };
            trend.shows(by, UnixMillis(now)).unwrap().0
        };
        let (owner, nurse) = (By::program("a test"), By::screen(Role::Nurse, [127, 0, 0, 1].into()));
        assert_eq!(shown(true, OVERVIEW_MS, &owner), Shown::Ward);
        assert_eq!(shown(false, OVERVIEW_MS, &owner), Shown::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS + 1, &owner), Shown::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS, &nurse), Shown::Vitals);
    }
}
