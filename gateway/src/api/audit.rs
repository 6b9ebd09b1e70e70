//! Which requests read a patient's data, so that the journal says who did; and the requests of `gateway audit`.

use host::exit::{Exit, Stop};
use serde_json::Value;

use super::{Api, By, Request, store, usage};
use crate::{audit, fhir::Kind, happening::Shown, store::journal::Stream, ward::audit::ArchiveError};

impl Request {
    /// What its answer shows, and of whom, as they typed it. Conversations journal their own readers; an alarm, a rehearsal and a
    /// handover are journalled where it is known whose they are.
    pub(super) fn shows(&self) -> Option<(Shown, Option<String>)> {
        let what = match self {
            Self::Person { .. } | Self::EditPatient { .. } => Shown::Details,
            Self::Vitals { .. } | Self::Trend { .. } => Shown::Vitals,
            Self::Alarms { patient: Some(_), .. } => Shown::Alarms,
            Self::News2 { patient: Some(_) } => Shown::Score,
            Self::Limits { profile: None, own: None, .. } => Shown::Limits,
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
