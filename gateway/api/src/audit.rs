//! Journals who read patient data (the access log), and answers the requests of `gateway audit`.

use gateway_model::{actor::Actor, journal::ViewedData, request::Request};
use gateway_reports::audit;
use host::exit::ExitError;
use serde_json::Value;

use crate::Api;

impl Api {
    /// After a successful request, journals the read that [`Request::audited_read`] declared for it.
    pub(crate) async fn audit_read(&self, shown: Option<(ViewedData, Option<String>)>, by: &Actor) {
        match shown {
            Some((what, Some(typed))) => {
                let patient = self.ward.admissions().named(&typed).await.ok();
                self.check_and_audit_read(
                    patient.as_ref().map_or(&typed, |patient| patient.as_str()),
                    what,
                    by,
                );
            }
            Some((what, None)) => self.ward.audit().log_read(None, what, by),
            None => {}
        }
    }

    /// Returns whether the caller may see the patient and, if so, journals the read.
    pub fn check_and_audit_read(&self, patient: &str, what: ViewedData, by: &Actor) -> bool {
        let sees = self.sees(by, patient);
        if sees && let Ok(patient) = patient.parse() {
            self.ward.audit().log_read(Some(patient), what, by);
        }
        sees
    }

    /// Journals that the caller opened the live ward overview.
    pub fn audit_ward_view(&self, by: &Actor) {
        self.ward.audit().log_read(None, ViewedData::Ward, by);
    }

    pub(crate) async fn read_audit(&self, request: Request) -> Result<Value, ExitError> {
        let ward = &self.ward;
        Ok(audit::handle_request(request, ward.store(), ward.identity().gateway, ward.now().wall).await?)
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
            trend.audited_read(by, UnixMillis(now)).unwrap().0
        };
        let (owner, nurse) = (Actor::program("a test"), Actor::screen(Role::Nurse, [127, 0, 0, 1].into()));
        assert_eq!(shown(true, OVERVIEW_MS, &owner), ViewedData::Ward);
        assert_eq!(shown(false, OVERVIEW_MS, &owner), ViewedData::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS + 1, &owner), ViewedData::Vitals);
        assert_eq!(shown(true, OVERVIEW_MS, &nurse), ViewedData::Vitals);
    }
}
