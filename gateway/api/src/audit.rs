//! Journals who read patient data, and answers the requests of `gateway audit`.

use gateway_model::{actor::Actor, journal::Shown, request::Request};
use gateway_reports::audit;
use host::exit::Stop;
use serde_json::Value;

use crate::Api;

impl Api {
    /// After a successful request, journals the read that [`Request::shows`] declared for it.
    pub(crate) async fn has_shown(&self, shown: Option<(Shown, Option<String>)>, by: &Actor) {
        match shown {
            Some((what, Some(typed))) => {
                let patient = self.ward.admissions().named(&typed).await.ok();
                self.shows(patient.as_ref().map_or(&typed, |patient| patient.as_str()), what, by);
            }
            Some((what, None)) => self.ward.audit().was_read(None, what, by),
            None => {}
        }
    }

    /// Returns whether the caller may see the patient and, if so, journals the read.
    pub fn shows(&self, patient: &str, what: Shown, by: &Actor) -> bool {
        let sees = self.sees(by, patient);
        if sees && let Ok(patient) = patient.parse() {
            self.ward.audit().was_read(Some(patient), what, by);
        }
        sees
    }

    /// Journals that the caller opened the live ward overview.
    pub fn is_watched_by(&self, by: &Actor) {
        self.ward.audit().was_read(None, Shown::Ward, by);
    }

    pub(crate) async fn read_audit(&self, request: Request) -> Result<Value, Stop> {
        let ward = &self.ward;
        Ok(audit::answer(request, ward.store(), ward.identity().gateway, ward.now().wall).await?)
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::{actor::Role, request::OVERVIEW_MS};
    use protocol::time::UnixMillis;

    use super::*;

    #[test]
    fn only_the_consoles_last_hour_is_audited_as_overview() {
        let shown = |overview, now, by: &Actor| {
            let trend = Request::Trend {
                patient: "P001".into(),
                since_ms: 0,
                until_ms: 60_000,
                step_ms: 60_000,
                overview,
            };
            trend.shows(by, UnixMillis(now)).unwrap().0
        };
        let (owner, nurse) = (Actor::program("a test"), Actor::screen(Role::Nurse, [127, 0, 0, 1].into()));
        assert_eq!(shown(true, OVERVIEW_MS, &owner), Shown::Ward);
        assert_eq!(shown(false, OVERVIEW_MS, &owner), Shown::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS + 1, &owner), Shown::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS, &nurse), Shown::Vitals);
    }
}
