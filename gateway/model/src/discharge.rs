//! What staff should know before they discharge a patient. The CLI, the console and the browser all show this list.

use alarms::{Condition, Priority};
use host::text::sanitise_line;
use protocol::time::UnixMillis;

use crate::{
    messages::Message,
    text::quoted,
    view::{AlertKind, AlertReport, PatientView, WearableView},
};

/// Lists a patient's open items, then the effects of a discharge. For high and medium alarms, see
/// [`alarm_warnings`](crate::bed::alarm_warnings).
pub fn consequences<'a>(
    id: &str,
    bed: Option<&PatientView>,
    wearables: impl IntoIterator<Item = &'a WearableView>,
    alerts: &[AlertReport],
    now: UnixMillis,
) -> Vec<Message> {
    let times = bed
        .iter()
        .flat_map(|bed| [("discharge.question", &bed.question_since), ("unread.last", &bed.last_unread)]);
    let mut all: Vec<_> =
        times.filter_map(|(code, time)| Some(Message::new(code, &[("time", time.as_deref()?)]))).collect();
    for alert in alerts
        .iter()
        .filter(|alert| alert.cancels.is_none() && alert.awaited(now).any(|(patient_id, _)| patient_id == id))
    {
        let code =
            if alert.kind == AlertKind::Emergency { "discharge.emergency" } else { "discharge.announcement" };
        all.push(Message::new(code, &[("text", &quoted(&alert.text))]));
    }
    for alarm in bed.iter().flat_map(|bed| &bed.needs) {
        if alarm.priority == Priority::Low && alarm.condition != Condition::Question {
            all.push(Message::new(
                "discharge.alarm",
                &[("alarm", &alarm.alarm.to_string()), ("text", &sanitise_line(&alarm.text))],
            ));
        }
    }
    let worn: Vec<_> =
        wearables.into_iter().filter(|worn| worn.patient == id && !worn.only_sends()).collect();
    for wearable in &worn {
        // Infer unsent samples from the connection and the upload interval, because devices report their count only
        // occasionally.
        let upload_ms =
            wearable.set.map(|set| set.1).max(wearable.status.as_ref().map(|status| status.upload_ms));
        if !wearable.connected || wearable.overdue || upload_ms > Some(1_000) {
            all.push(Message::new("discharge.unsent", &[("device", wearable.name_or_id())]));
        }
    }
    all.push(Message::new("discharge.hint", &[]));
    all.extend((!worn.is_empty()).then(|| Message::new("discharge.wearable", &[])));
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::wearable;

    #[test]
    fn only_a_device_that_may_hold_samples_gets_a_warning() {
        let warns = |device: WearableView| {
            consequences("P001", None, [&device], &[], UnixMillis(0))
                .iter()
                .any(|one| one.code == "discharge.unsent")
        };
        assert!(!warns(wearable("P001")));
        assert!(!warns(WearableView { connected: false, ..wearable("P002") }));
        assert!(warns(WearableView { connected: false, ..wearable("P001") }));
        assert!(warns(WearableView { overdue: true, ..wearable("P001") }));
        assert!(warns(WearableView { set: Some((1_000, 60_000)), ..wearable("P001") }));
    }
}
