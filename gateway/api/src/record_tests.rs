//! Tests of a patient's record through the API: stays, corrections, access, imports and FHIR searches.

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::actor::{Actor, Role, Via};
use serde_json::{Value, json};

use crate::{Api, fixtures::api};

struct Clinic {
    api: Api,
    _folder: tempfile::TempDir,
}

impl Clinic {
    /// A clinic in which P001 is admitted.
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clinic = Self { api: api(folder.path()).await, _folder: folder };
        let fields = json!({"name": "Erika Müller", "born": "1950-02-01", "room": "12a", "hospital_number": "0042",
            "allergies": "penicillin", "resuscitation": "dnacpr", "notes": "COPD"});
        clinic.ask("admit_patient", json!({"fields": fields})).await;
        clinic
    }

    /// Sends a request, and returns its answer or its error's code and message.
    async fn try_as(&self, by: &Actor, verb: &str, mut fields: Value) -> Result<Value, String> {
        fields["verb"] = verb.into();
        let request = serde_json::from_value(fields).unwrap();
        let done = async {
            self.api.authorise(&request, by).await?;
            self.api.carry_out(request, by).await
        };
        done.await.map_err(|error| format!("{}: {error}", error.code().unwrap_or_default()))
    }

    async fn ask(&self, verb: &str, fields: Value) -> Value {
        self.try_as(&Actor::program("a test"), verb, fields).await.unwrap()
    }

    async fn refusal(&self, verb: &str, fields: Value) -> String {
        self.try_as(&Actor::program("a test"), verb, fields).await.unwrap_err()
    }

    async fn import(&self, kind: &str, text: &str) -> (bool, Vec<String>) {
        let done =
            self.ask("import", json!({"kind": kind, "data": STANDARD.encode(text), "apply": true})).await;
        let row = |row: &Value| {
            format!("{} {} {}", row["line"], row["outcome"].as_str().unwrap(), row["text"].as_str().unwrap())
        };
        (done["applied"] == true, done["rows"].as_array().unwrap().iter().map(row).collect())
    }

    async fn search(&self, query: &str) -> Result<Vec<Value>, String> {
        let pairs: Vec<_> = query
            .split('&')
            .map(|pair| pair.split_once('=').unwrap())
            .map(|(a, b)| (a.into(), b.into()))
            .collect();
        let kind = gateway_model::arguments::Kind::Observation;
        let by = Actor::program("a test");
        let page = crate::fhir::search(&self.api, kind, Some("P001".into()), &pairs, &by).await;
        page.map(|page| page.resources).map_err(|error| error.to_string())
    }
}

fn p001() -> Value {
    json!({"patient": "P001"})
}

fn member(name: &str, role: Role) -> Actor {
    Actor::authenticated(name, role, Via::Program)
}

#[tokio::test]
async fn readmission_keeps_the_person_and_starts_a_new_stay() {
    let clinic = Clinic::new().await;
    clinic.ask("discharge", p001()).await;
    let namesake = json!({"name": "Erika Müller", "born": "1981-07-09"});
    assert_eq!(clinic.ask("similar_patients", json!({"fields": namesake})).await, json!([]));
    assert!(
        clinic
            .refusal("admit_patient", json!({"patient": "P001", "fields": namesake}))
            .await
            .starts_with("other_person")
    );
    for other in [json!({"name": "Erika Müller", "hospital_number": "0043"}), json!({"name": "Muller Erika"})]
    {
        clinic.refusal("admit_patient", json!({"patient": "P001", "fields": other})).await;
    }
    let typed = json!({"name": "MUELLER, Erika", "born": "1950-02-01", "allergies": "benzylpenicillin"});
    assert_eq!(clinic.ask("similar_patients", json!({"fields": typed})).await[0]["id"], "P001");
    clinic.ask("admit_patient", json!({"patient": "P001", "fields": typed})).await;
    let record = clinic.ask("record", p001()).await;
    let now =
        ["room", "resuscitation", "allergies", "hospital_number", "born"].map(|field| record[field].clone());
    assert_eq!(
        json!(now),
        json!([null, "not_recorded", "penicillin; benzylpenicillin", "0042", "1950-02-01"])
    );
    let confirm = json!({"patient": "P001", "changes": {"resuscitation": "for_cpr"}, "expected": {"resuscitation": "not_recorded"}});
    assert_eq!(clinic.ask("edit_record", confirm).await["resuscitation"], "for_cpr");
    let first = &record["stays"][0];
    assert_eq!(
        json!([first["room"], first["resuscitation"], record["stays"][1]["number"]]),
        json!(["12a", "dnacpr", 2])
    );
}

#[tokio::test]
async fn hospital_number_is_unique_within_its_issuer() {
    let clinic = Clinic::new().await;
    let refusal =
        clinic.refusal("admit_patient", json!({"fields": {"name": "B", "hospital_number": "0042"}})).await;
    assert!(refusal.contains("belongs to P001"), "{refusal}");
    let edit = json!({"patient": "P001", "changes": {"issuer": "North"}});
    clinic.ask("edit_record", edit).await;
    clinic
        .ask("admit_patient", json!({"fields": {"name": "B", "hospital_number": "0042", "issuer": "South"}}))
        .await;
    assert_eq!(clinic.ask("find_patients", json!({"text": "0042"})).await.as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn stale_edit_is_refused_with_the_newer_text() {
    let clinic = Clinic::new().await;
    let edit = |notes| json!({"patient": "P001", "changes": {"notes": notes}, "expected": {"notes": "COPD"}});
    clinic.ask("edit_record", edit("Nil by mouth")).await;
    let refusal = clinic.refusal("edit_record", edit("Daughter rang")).await;
    assert!(refusal.starts_with("stale") && refusal.contains("Nil by mouth"), "{refusal}");
    // The released request has no expected value, so the replaced text stays in the history.
    clinic.ask("edit_patient", json!({"patient": "P001", "person": {"notes": "Asthma"}})).await;
    assert_eq!(clinic.ask("record", p001()).await["entries"][0]["content"]["previous"], "Nil by mouth");
}

#[tokio::test]
async fn linked_records_share_allergies_until_they_are_unlinked() {
    let clinic = Clinic::new().await;
    clinic.ask("admit_patient", json!({"fields": {"name": "Erika Müller"}})).await;
    clinic.ask("admit_patient", json!({"fields": {"name": "Erika Müller", "born": "1981-07-09"}})).await;
    let link = clinic.ask("link_patients", json!({"patient": "P001", "other": "P002"})).await;
    let second = async || clinic.ask("person", json!({"patient": "P002"})).await;
    assert_eq!(
        json!([second().await["linked_allergies"], second().await["resuscitation"]]),
        json!([["penicillin"], "not_recorded"])
    );
    let indirect = clinic.refusal("link_patients", json!({"patient": "P002", "other": "P003"})).await;
    assert!(indirect.starts_with("other_person"), "{indirect}");
    clinic.ask("discharge", p001()).await;
    assert!(
        clinic
            .refusal("erase", json!({"patient": "P001", "confirmed": true}))
            .await
            .contains("linked to P002")
    );
    clinic.ask("withdraw_entry", json!({"patient": "P001", "number": link["number"]})).await;
    assert_eq!(json!([second().await["linked"], second().await["linked_allergies"]]), json!([null, null]));
}

#[tokio::test]
async fn alarm_outcome_is_recorded_without_accepting_the_alarm() {
    let clinic = Clinic::new().await;
    clinic.ask("observe", json!({"patient": "P001", "observation": {"systolic": 60}})).await;
    let alarm = clinic.ask("alarms", json!({})).await[0].clone();
    clinic.api.ward.write_journal().await.unwrap();
    let outcome = json!({"alarm": alarm["alarm"], "outcome": "treated", "text": "Fluids given"});
    let entry = clinic.ask("add_alarm_outcome", outcome.clone()).await;
    assert_eq!(
        [&entry["content"]["condition"], &entry["content"]["since"]],
        [&alarm["condition"], &alarm["since"]]
    );
    assert_eq!(clinic.ask("alarms", json!({})).await[0]["owner"], Value::Null);
    assert!(clinic.try_as(&member("Tom", Role::Technician), "add_alarm_outcome", outcome).await.is_err());
    clinic.ask("withdraw_entry", json!({"patient": "P001", "number": entry["number"]})).await;
}

#[tokio::test]
async fn technician_reads_no_clinical_text() {
    let clinic = Clinic::new().await;
    clinic.ask("add_note", json!({"patient": "P001", "text": "COPD is worse"})).await;
    clinic.ask("add_staff", json!({"name": "Tom", "role": "technician"})).await;
    let since_ms = clinic.api.ward.now().wall.0 - 3_600_000;
    for (verb, fields) in [
        ("person", p001()),
        ("record", p001()),
        ("people", json!({"all": true})),
        ("find_patients", json!({"text": "erika"})),
        ("similar_patients", json!({"fields": {"name": "Erika Müller"}})),
        ("handover", json!({"since_ms": since_ms})),
    ] {
        assert!(clinic.ask(verb, fields.clone()).await.to_string().contains("penicillin"), "{verb}");
        let seen = clinic
            .try_as(&member("Tom", Role::Technician), verb, fields)
            .await
            .unwrap()
            .to_string()
            .to_lowercase();
        assert!(
            seen.contains("p001") && !["copd", "penicillin", "dnacpr"].iter().any(|text| seen.contains(text)),
            "{verb}: {seen}"
        );
    }
}

#[tokio::test]
async fn nurse_on_duty_monitors_a_restricted_patient_without_the_conversation() {
    let clinic = Clinic::new().await;
    for (name, role) in [("Ann", "nurse"), ("Bea", "nurse"), ("Dr", "doctor")] {
        clinic.ask("add_staff", json!({"name": name, "role": role})).await;
    }
    clinic.ask("duty", json!({"name": "Ann", "on": true})).await;
    clinic.ask("grant_access", json!({"name": "Dr", "patient": "P001"})).await;
    let may = async |name, verb: &str| {
        clinic
            .try_as(
                &member(name, Role::Nurse),
                verb,
                if verb == "messages" { json!({"patient": "P001", "last": 1}) } else { p001() },
            )
            .await
            .is_ok()
    };
    assert_eq!(
        [may("Ann", "record").await, may("Ann", "messages").await, may("Bea", "record").await],
        [true, false, false]
    );
    // A restriction from an earlier release is in this state, and a further grant does not widen it.
    clinic.ask("duty_access", json!({"patient": "P001", "allowed": false})).await;
    clinic.ask("add_staff", json!({"name": "Dr2", "role": "doctor"})).await;
    clinic.ask("grant_access", json!({"name": "Dr2", "patient": "P001"})).await;
    assert!(!may("Ann", "record").await);
    let by_room = json!({"name": "room 12A", "reason": "collapsed in the corridor"});
    clinic.try_as(&member("Bea", Role::Nurse), "emergency_access_by_name", by_room).await.unwrap();
    assert!(may("Bea", "messages").await);
}

#[tokio::test]
async fn patient_import_needs_a_decision_for_each_possible_match() {
    let clinic = Clinic::new().await;
    clinic.ask("discharge", p001()).await;
    let table = |choice| {
        format!(
            "Bed,First name,Surname,DOB,Patient\n#12,John,Sample,13/02/1950,\n3,Erika,Mueller,01/02/1950,{choice}\n"
        )
    };
    let (is_applied, rows) = clinic.import("patients", &table("")).await;
    assert!(
        !is_applied && rows[0].starts_with("2 import John Sample") && rows[1].starts_with("3 error"),
        "{rows:?}"
    );
    assert_eq!(clinic.ask("people", json!({})).await, json!([]));
    assert!(clinic.import("patients", &table("P001")).await.0);
    let people = clinic.ask("people", json!({})).await;
    assert_eq!(
        json!([people[0]["room"], people[1]["room"], people[1]["born"]]),
        json!(["3", "#12", "1950-02-13"])
    );
    let (_, again) = clinic.import("patients", &table("P001")).await;
    assert!(again.iter().all(|row| row.contains(" skip ")), "{again:?}");
}

#[tokio::test]
async fn patient_import_refuses_totals_duplicates_and_unrecorded_allergies() {
    let clinic = Clinic::new().await;
    let table = "name,born,Patient ID,Drug allergies\nZoe R,1950-01-02,1,\nZoe R,1950-01-02,2,\nTotal: 2,,,\nErika Müller,1950-02-01,0042,morphine\n";
    let (_, rows) = clinic.import("patients", table).await;
    for (row, expected) in
        rows.iter().zip(["hospital number 1", "line 2", "a total", "without these allergies"])
    {
        assert!(row.contains(expected), "{row}");
    }
}

#[tokio::test]
async fn rota_import_names_doubtful_shifts() {
    let clinic = Clinic::new().await;
    assert!(clinic.import("staff", "Name;Job title\nAnn;Staff Nurse\n").await.0);
    let (is_applied, rows) = clinic
        .import("rota", "Name,Day,From,To\nAnn,Mon,9:00,5:00\nBob,Tue,7am,3pm\nann,Wed,7am,3pm\n")
        .await;
    assert!(!is_applied && rows[0].starts_with("2 error") && rows[1].contains("Bob is not"), "{rows:?}");
    assert!(rows[2].ends_with("07:00-15:00"), "{rows:?}");
    assert!(clinic.import("rota", "Name,Date,Shift\nAnn,2031-01-05,0700-1930\nAnn,2031-01-06,off\n").await.0);
    for (times, is_accepted) in
        [("09:00-05:00", false), ("8-8", false), ("10:00-10:00", true), ("9am-5am", true)]
    {
        let table = format!("Name,Date,Shift\nAnn,2031-01-07,{times}\n");
        assert_eq!(clinic.import("rota", &table).await.0, is_accepted, "{times}");
    }
    assert!(clinic.import("rota", "Name,Date,Shift\nAnn,2031-01-07,off\n").await.0);
    assert_eq!(clinic.api.ward.personnel().timetables()[0].hours, "2031-01-05 07:00-19:30");
    for (shift, is_on_duty) in [("00:00-24:00", true), ("off", false)] {
        let today = host::plain::local_datetime(clinic.api.ward.now().wall).unwrap().date();
        let table = format!("Name,Date,Shift\nAnn,{today},{shift}\nAnn,2031-01-05,off\n");
        assert!(clinic.import("rota", &table).await.0);
        assert_eq!(clinic.api.ward.personnel().is_on_duty("Ann", None), is_on_duty);
    }
}

#[tokio::test]
async fn handover_counts_the_patients_that_its_first_page_omits() {
    let clinic = Clinic::new().await;
    for number in 2..=33 {
        clinic.ask("admit_patient", json!({"fields": {"name": format!("Patient {number}")}})).await;
    }
    for name in ["Ann", "Bea"] {
        clinic.ask("add_staff", json!({"name": name, "role": "nurse"})).await;
    }
    clinic.ask("grant_access", json!({"name": "Bea", "patient": "P001"})).await;
    let shift = json!({"since_ms": clinic.api.ward.now().wall.0 - 3_600_000});
    let page = clinic.try_as(&member("Ann", Role::Nurse), "handover", shift).await.unwrap().to_string();
    let summary = page.split_once(r#"class=\"summary\""#).unwrap().1.split_once("</div>").unwrap().0;
    let warnings: Vec<_> = summary.split(r#"<p class=\"urgent\">"#).skip(1).collect();
    let count = |text: &&str| text.split("</p>").next().unwrap().replace(|c: char| !c.is_ascii_digit(), "");
    assert_eq!(Vec::from_iter(warnings.iter().map(count)), ["1", "2"], "{summary}");
    assert!(summary.matches("<tr>").count() == 31 && !page.contains("Erika"));
}

#[tokio::test]
async fn fhir_filters_are_applied_or_refused() {
    let clinic = Clinic::new().await;
    let now = clinic.api.ward.now().wall;
    for (systolic, ago) in [(120, 7_200_000), (70, 3_600_000)] {
        let observation = json!({"systolic": systolic, "diastolic": 40});
        clinic
            .ask(
                "record_observation",
                json!({"patient": "P001", "observation": observation, "at_ms": now.0 - ago}),
            )
            .await;
    }
    clinic.ask("withdraw_observation", json!({"patient": "P001", "number": 2})).await;
    let entered = format!("_lastUpdated=ge{}", gateway_model::event::rfc3339(now));
    for (filter, expected) in [
        ("status=final&_sort=-date&_count=1", json!([120.0])),
        ("status:not=entered-in-error", json!([120.0])),
        ("status=entered-in-error", json!([70.0])),
        ("combo-code=8480-6", json!([70.0, 120.0])),
        (&entered, json!([70.0, 120.0])),
        ("_lastUpdated=gt2100-01-01", json!([])),
        ("_tag=SIMULATED", json!([])),
    ] {
        let found = clinic.search(&format!("code=85354-9&{filter}")).await.unwrap();
        let values: Vec<_> =
            found.iter().map(|one| one["component"][0]["valueQuantity"]["value"].as_f64()).collect();
        assert_eq!(json!(values), expected, "{filter}");
    }
    for refused in ["_sort=date", "value-quantity=gt100", "_summary=count", "code:text=pulse", "encounter=1"]
    {
        assert!(clinic.search(refused).await.is_err(), "{refused}");
    }
}
