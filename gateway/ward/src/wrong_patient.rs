//! Corrects the record after a device was on another person than its patient.

use gateway_model::{actor::Actor, record::RecordItem, view::RecordEntryView};
use gateway_store::clients::BindingState;
use protocol::{
    credential::ClientKind,
    id::{ClientId, PatientId},
    time::UnixMillis,
};

use crate::{pairing::PeopleError, people::StayError, services::PairingService, state::State};

impl PairingService<'_> {
    /// Revokes a device, and marks its readings as entered in error: from `since`, or for its whole latest assignment.
    /// The open alarms that they raised stay latched.
    ///
    /// # Errors
    /// See [`PeopleError`] for the possible causes. After a failed write, the device is revoked; call this again.
    pub async fn revoke_wrong_patient(
        self,
        name: &str,
        since: Option<UnixMillis>,
        by: &Actor,
    ) -> Result<RecordEntryView, PeopleError> {
        let client = self.find_active_or_revoked(ClientKind::Wearable, name).await?;
        let (ClientId::Wearable(device), patient) = (client.id.clone(), client.patient.clone()) else {
            return Err(PeopleError::NoPatient(client.patient));
        };
        let (name, now) = (client.name.as_ref().map(ToString::to_string), self.ward.now());
        let assignment = self.ward.store.read(move |view| view.latest_assignment(device)).await?;
        let (began, ended) = assignment.unwrap_or((now.wall, None));
        if since.is_some_and(|since| since > ended.unwrap_or(now.wall)) {
            return Err(StayError::Entry(
                "the device sent no readings after that time; enter an earlier one".into(),
            )
            .into());
        }
        let since = since.filter(|since| *since > began);
        let disown = |state: &mut State| {
            let (monitor, cx) = state.split();
            // The chart's last values may be dated a moment after the device was revoked.
            let end = ended.map_or(UnixMillis(u64::MAX), |ended| UnixMillis(ended.0 + 1_000));
            monitor.disown(cx, &patient, device, &(since.unwrap_or(began)..=end), by, now);
        };
        if client.standing == BindingState::Active {
            self.revoke_client_after(client, false, by, disown).await?;
        } else {
            let mut state = self.ward.state();
            disown(&mut state);
            self.ward.publish_alarms(state);
        }
        let until_ms = ended.unwrap_or_else(|| self.ward.now().wall).0;
        let (since_ms, whole) = (since.unwrap_or(began).0, since.is_none());
        let item = RecordItem::WrongPatient { device: device.to_string(), name, since_ms, until_ms, whole };
        let marked = self.ward.admissions().write_entries(&patient, by, |ledger, person, by, now| {
            // Withdrawing one of two equal marks would undo nothing.
            let marks = ledger.entries_about(&person.patient, &item.topic(), 1_000)?;
            let key = |item: &RecordItem| match item {
                RecordItem::WrongPatient { device, since_ms, .. } => Some((device.clone(), *since_ms)),
                _ => None,
            };
            if let Some(same) =
                marks.iter().find(|mark| mark.withdrawn.is_none() && key(&mark.item) == key(&item))
            {
                return Ok(Err(StayError::Entry(format!(
                    "entry {} already marks these readings",
                    same.number
                ))));
            }
            Ok(Ok(vec![ledger.add_entry(&person, item, by, now)?]))
        });
        let entry = marked.await?;
        self.ward.observations().reload_chart(&patient).await?;
        Ok(entry)
    }

    /// Returns the open alarms and the score to the patient after a wrong-patient mark was withdrawn.
    pub(crate) async fn reclaim(self, patient: &PatientId) -> Result<(), PeopleError> {
        let open: Vec<_> = self.ward.state().monitor.alarms().of(patient).cloned().collect();
        let marked = self.ward.store.read(move |view| {
            let marked =
                open.iter().map(|alarm| Ok(view.is_of_wrong_patient(alarm)?.then_some(alarm.number)));
            marked.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
        });
        let still_wrong = marked.await?;
        self.ward.with_monitor(|monitor, _, now| monitor.reclaim(patient, &still_wrong, now));
        self.ward.monitoring().check_patients(std::slice::from_ref(patient));
        Ok(())
    }
}
