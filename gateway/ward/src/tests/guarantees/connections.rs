//! Alarms when a connection is lost or replaced.

use super::*;
use crate::fixtures::{connection_at, pair_as, verified_login};

impl Scene {
    async fn connect(&self, patient: &str, client: ClientId) -> ClientSession {
        let login =
            verified_login(&self.ward, pair_as(&self.ward, "ABC-DEF-GH3", patient, client).await).await;
        self.ward.sessions().admit(login, connection_at(2)).await.unwrap().0
    }
}

#[tokio::test]
async fn lost_patient_app_raises_a_low_alarm_after_30_seconds() {
    let (mut scene, client) = (Scene::new().await, ClientId::Patient(id("P001")));
    let session = scene.connect("P001", client.clone()).await;
    let lost = LeavingSession { client, patient: id("P001"), session: session.session_id };
    scene.ward.sessions().leave(&lost, &SessionEnd::Lost("silent".into())).await;
    scene.run(28, &normal());
    assert!(scene.alarms().is_empty());
    scene.run(2, &normal());
    let alarm = &scene.alarms()[0];
    let shown = ["patient", "condition", "priority", "text"].map(|field| &alarm[field]);
    assert_eq!(shown, ["P001", "computer_lost", "low", "app offline"]);
    let events = journal_messages(&scene.ward, |event| {
        let event = serde_json::json!(event);
        event["condition"] == "computer_lost" && event["step"] == "began"
    });
    assert_eq!(events.await.len(), 1);
}

#[tokio::test]
async fn replaced_connection_cannot_send_the_new_wearers_readings_to_the_former_one() {
    let (mut scene, device) = (Scene::new().await, ClientId::Wearable(BODY));
    scene.ward.pairing().revoke(ClientKind::Wearable, &BODY.to_string(), &by()).await.unwrap();
    let _session = scene.connect("P002", device).await;
    scene.run(20, &with(SPO2, 70));
    assert!(scene.alarms().iter().all(|alarm| alarm["patient"] != "P001"), "{:?}", scene.alarms());
}
