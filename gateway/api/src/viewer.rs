//! Filters the event stream for one user, removing patients to whom they have no access.

use std::sync::Arc;

use gateway_model::{
    actor::Actor,
    event::{Beds, Latest, WardEvent, WardSnapshot},
    view::{AlarmList, AlarmView, PatientView},
};

use crate::{Api, Values};

/// The event filter of one subscriber.
#[derive(Debug)]
pub struct Viewer {
    by: Actor,
    /// Number of beds removed from earlier parts of the current snapshot.
    left_out: usize,
}

impl Viewer {
    pub const fn new(by: Actor) -> Self {
        Self { by, left_out: 0 }
    }

    pub fn event(&mut self, api: &Api, event: WardEvent) -> Option<WardEvent> {
        if api.sees_all(&self.by) {
            return Some(event);
        }
        let is_seen = match event {
            WardEvent::Beds(part) => {
                let Beds { before, patients } = part.take()?;
                let (before, patients) = self.part(api, before, patients);
                return Some(WardEvent::Beds(Latest::Taken(Arc::new(Beds { before, patients }))));
            }
            WardEvent::Picture(picture) => {
                let WardSnapshot { status, patients, before, wearables, calls } = picture.take()?;
                let ((before, patients), calls) = (self.part(api, before, patients), self.alarms(api, calls));
                let picture = WardSnapshot { status, patients, before, wearables, calls };
                return Some(WardEvent::Picture(Latest::Taken(Arc::new(picture))));
            }
            WardEvent::Alarms(list) => return Some(WardEvent::Alarms(self.alarms(api, list))),
            WardEvent::Vitals { ref patient, .. } => api.sees(&self.by, patient),
            WardEvent::Waveform { ref device, .. } => {
                let wearer = device.parse().ok().and_then(|device| api.ward.grants().wearer(device));
                wearer.is_some_and(|patient| api.sees(&self.by, patient.as_str()))
            }
            WardEvent::Happened(ref journal_event) => api.sees_event(&self.by, journal_event),
            WardEvent::Listening { .. } | WardEvent::LinesLost { .. } => true,
        };
        is_seen.then_some(event)
    }

    pub fn values(&self, api: &Api, values: Arc<Values>) -> Arc<Values> {
        if api.sees_all(&self.by) {
            return values;
        }
        let values = Arc::unwrap_or_clone(values);
        Arc::new(Values {
            patients: api.filter_visible(&self.by, values.patients, |bed| Some(&bed.id)),
            ..values
        })
    }

    /// Filters one snapshot part and adjusts its offset, which screens use to detect a missing part.
    fn part(&mut self, api: &Api, before: usize, beds: Vec<PatientView>) -> (usize, Vec<PatientView>) {
        let (left_out, all) = (if before == 0 { 0 } else { self.left_out }, beds.len());
        let beds = api.filter_visible(&self.by, beds, |bed| Some(&bed.id));
        self.left_out = left_out + all - beds.len();
        (before.saturating_sub(left_out), beds)
    }

    fn alarms(&self, api: &Api, list: AlarmList) -> AlarmList {
        let alarms: Vec<AlarmView> =
            api.filter_visible(&self.by, list.alarms, |alarm| alarm.patient.as_deref());
        // A screen must not sound for an alarm that it does not show.
        let most = alarms.iter().map(|alarm| alarm.priority).max();
        AlarmList { sound: list.sound.min(most), alarms, ..list }
    }
}
