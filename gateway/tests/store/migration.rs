//! Tests migrating a populated database from the first schema version.

use protocol::{
    cadence::Settings,
    credential::ClientKind,
    id::{ClientId, Seq},
    time::UnixMillis,
    vitals::VitalsBatch,
};

use crate::support::*;

const WITHOUT_OBSERVATIONS: &str = "
    ALTER TABLE patients DROP COLUMN low_oxygen;
    DROP VIEW observed;
    DROP TABLE withdrawals;
    DROP TABLE observations;";

/// Undoes the record's migration and the later ones, except that the view `observed` becomes a placeholder.
pub(crate) const WITHOUT_RECORD: &str = "
    DROP INDEX paired_patients;
    DROP TABLE home_uploads;
    DROP TABLE hl7_monitors; DROP TABLE hl7_patient_ids; DROP TABLE hl7_held; DROP TABLE hl7_marks;
    DROP TABLE clinic_settings;
    DROP VIEW observed; CREATE VIEW observed AS SELECT 1;
    DROP TRIGGER hour_added; DROP TRIGGER hour_deleted;
    DROP TABLE record_entries; DROP TABLE measured; DROP TABLE unindexed;
    ALTER TABLE alarms DROP COLUMN ecg_stored;
    ALTER TABLE observations DROP COLUMN entered; ALTER TABLE observations DROP COLUMN stored;
    ALTER TABLE observations DROP COLUMN oxygen_flow; ALTER TABLE observations DROP COLUMN typed_score;";
const WITHOUT_RECONCILIATION: &str = "
    DROP TABLE patient_identities; DROP TABLE fork; DROP TABLE reconciled_devices; DROP TABLE proposed_erasures;
    ALTER TABLE identity DROP COLUMN patient_series;";
const WITHOUT_PARTNERS: &str = "DROP TABLE partners;";
const WITHOUT_CHANNELS: &str = "DROP TABLE channels; DROP TABLE timetables;";
const WITHOUT_KEYS: &str = "
    DROP TABLE own_keys;
    ALTER TABLE bindings DROP COLUMN pins_login;
    ALTER TABLE bindings DROP COLUMN pins_tls;
    ALTER TABLE bindings DROP COLUMN takes_keys;";
/// Undoes the audit migration. The triggers keep their names but become no-ops.
const WITHOUT_AUDIT: &str = "
    DROP TRIGGER journal_appends; DROP TRIGGER journal_stays; DROP TRIGGER audit_stays;
    CREATE TRIGGER journal_appends BEFORE INSERT ON journal WHEN 0 BEGIN SELECT 1; END;
    CREATE TRIGGER journal_stays BEFORE DELETE ON journal WHEN 0 BEGIN SELECT 1; END;
    CREATE TRIGGER audit_stays BEFORE DELETE ON audit WHEN 0 BEGIN SELECT 1; END;
    DROP TABLE restores; DROP TABLE tree; DROP TABLE segments; DROP TABLE disputes;";
const WITHOUT_CONSULTATIONS: &str =
    "DROP TABLE messages; DROP TABLE attachments; DROP TABLE chunks; DROP TABLE grants;";
const WITHOUT_HOSPITAL: &str = "
    DROP VIEW hospital_devices_with_keys;
    DROP TABLE hospital_devices; DROP TABLE hospital_keys; DROP TABLE hospital_marks;";
const WITHOUT_LEGACY: &str = "DROP TABLE legacy_devices; DROP TABLE legacy_connections;";

const WITHOUT_PROVISIONING: &str = "
    DROP VIEW security_audit_log;
    DROP VIEW provisioning_events;
    DROP TABLE certificates;
    DROP TABLE manifests;
    ALTER TABLE identity DROP COLUMN authority_key;";

const WITHOUT_PAGES: &str = "
    DROP TRIGGER hour_comes;
    DROP TRIGGER hour_goes;
    DROP TABLE drawn;
    DROP TABLE undrawn;
    ALTER TABLE identity DROP COLUMN on_network;
    ALTER TABLE identity DROP COLUMN certificates;";

pub(crate) const WITHOUT_DRILLS: &str = "DROP TABLE drills;";

pub(crate) const WITHOUT_ALARMS: &str = "
    DROP TABLE alarms;
    ALTER TABLE patients DROP COLUMN limits;
    ALTER TABLE identity DROP COLUMN alarm_times;
    CREATE INDEX journal_of_hearts ON journal (doctor, n);";

pub(crate) const WITHOUT_STAFF: &str = "DROP TABLE staff; DROP TABLE duty; DROP TABLE access;";

pub(crate) const WITHOUT_PATIENTS: &str = "
    DROP INDEX journal_of_hearts;
    DROP TABLE patients;
    ALTER TABLE identity DROP COLUMN clinic;
    ALTER TABLE identity DROP COLUMN phone;";

pub(crate) const WITHOUT_BACKUP: &str = "DROP TABLE copied_files; DROP TABLE backup;";

pub(crate) const WITHOUT_BLOCKS: &str = "
    DROP VIEW places;
    ALTER TABLE identity DROP COLUMN latest_life;
    DROP TABLE hours;
    DROP TABLE blocks;
    DROP TABLE files;
    DROP TABLE in_files;
    DROP TABLE holds;
    DROP TABLE recent;
    DROP TABLE senders;
    DROP TABLE sample_keys;
    DROP INDEX wearables_of_patient;
    ALTER TABLE identity DROP COLUMN life;";

pub(crate) const WITHOUT_JOURNAL: &str = "
    DROP TABLE readers;
    DROP TABLE journal;
    DROP TRIGGER audit_is_closed;
    CREATE TRIGGER audit_appends BEFORE INSERT ON audit
    WHEN NEW.n IS NOT (SELECT coalesce(max(n), 0) + 1 FROM audit)
    BEGIN SELECT RAISE(ABORT, 'audit rows follow one another'); END;";

/// Undoes the oldest migrations, down to schema version 1.
const TO_FIRST_SCHEMA: &str = "
    PRAGMA foreign_keys = OFF;
    DROP INDEX audit_of_updates;
    DROP INDEX alerts_by_expiry;
    CREATE INDEX recipients_by_patient ON recipients (doctor, patient);
    ALTER TABLE high_water DROP COLUMN batch;
    ALTER TABLE samples DROP COLUMN dated;
    CREATE TABLE first (
    batch    INTEGER PRIMARY KEY,
    doctor   TEXT NOT NULL,
    device   TEXT NOT NULL,
    previous BLOB NOT NULL CHECK (length(previous) = 32),
    hash     BLOB NOT NULL CHECK (length(hash) = 32),
    chain_ok INTEGER NOT NULL CHECK (chain_ok IN (0, 1)),
    received INTEGER NOT NULL,
    UNIQUE (doctor, device, hash)
) STRICT;
    INSERT INTO first SELECT batch, doctor, device, previous, hash, chain_ok, received FROM batches;
    DROP TABLE batches;
    ALTER TABLE first RENAME TO batches;
    CREATE INDEX batches_by_previous ON batches (doctor, device, previous);
    DROP INDEX bindings_of_client;
    ALTER TABLE bindings DROP COLUMN suite;
    ALTER TABLE tokens DROP COLUMN abilities;
    DROP TABLE settings;
    DROP TABLE firmware;
    ALTER TABLE offers DROP COLUMN passphrase;
    ALTER TABLE offers DROP COLUMN ssid;
    PRAGMA user_version = 1;";

#[expect(clippy::cast_possible_wrap, reason = "test values are small")]
/// Downgrades a closed database to the first release's schema, and stores `batches` in that format for device 1 of
/// `P001`. Add the undo SQL of a new migration at the top of the list.
pub(crate) fn downgrade_to_first_schema(folder: &Folder, batches: &[VitalsBatch]) {
    let db = folder.raw_connection();
    db.execute_batch(
        &[
            WITHOUT_RECORD,
            "DROP TABLE phones; DROP TABLE portal_secrets; ALTER TABLE bindings DROP COLUMN is_phone;",
            "ALTER TABLE offers DROP COLUMN restores;",
            WITHOUT_RECONCILIATION,
            "ALTER TABLE patients DROP COLUMN monitoring; ALTER TABLE identity DROP COLUMN alarm_reminders;",
            "DROP TABLE sign_in_records;",
            "ALTER TABLE bindings DROP COLUMN is_lost;",
            WITHOUT_PARTNERS,
            WITHOUT_CHANNELS,
            WITHOUT_KEYS,
            "DROP TABLE erased; DROP INDEX journal_of_records;",
            WITHOUT_AUDIT,
            WITHOUT_CONSULTATIONS,
            WITHOUT_HOSPITAL,
            WITHOUT_LEGACY,
            WITHOUT_PROVISIONING,
            WITHOUT_PAGES,
            WITHOUT_DRILLS,
            WITHOUT_OBSERVATIONS,
            WITHOUT_ALARMS,
            WITHOUT_STAFF,
            WITHOUT_PATIENTS,
            WITHOUT_BACKUP,
            WITHOUT_BLOCKS,
            WITHOUT_JOURNAL,
            TO_FIRST_SCHEMA,
        ]
        .concat(),
    )
    .unwrap();
    let device = device(1).to_string();
    db.execute_batch("BEGIN").unwrap();
    for batch in batches {
        let sql = "INSERT INTO batches (doctor, device, previous, hash, chain_ok, received) VALUES ('D001', ?1, ?2, ?3, 1, ?4)";
        let row =
            db.prepare(sql).unwrap().insert((&device, batch.previous, batch.hash(), NOW.0 as i64)).unwrap();
        for sample in &batch.samples {
            let (quantities, boot) =
                (serde_json::to_string(&sample.quantities).unwrap(), format!("{:016x}", sample.boot.0));
            let taken = sample.taken.wall.map(|wall| wall.0 as i64);
            let (seq, since) = (sample.seq.0 as i64, sample.taken.since_boot_ms as i64);
            db.execute(
                "INSERT INTO samples (doctor, patient, device, seq, batch, boot, since_boot_ms, taken, received, simulated, quantities)
                 VALUES ('D001', 'P001', ?1, ?2, ?3, ?4, ?5, ?6, ?7, 1, ?8)",
                (&device, seq, row, boot, since, taken, NOW.0 as i64, quantities),
            )
            .unwrap();
            db.execute("INSERT OR REPLACE INTO high_water VALUES ('D001', ?1, ?2)", (&device, seq)).unwrap();
        }
    }
    db.execute_batch("COMMIT").unwrap();
}

#[tokio::test]
async fn migration_from_the_first_schema_preserves_all_data() {
    let folder = Folder::new();
    let store = with_wearable(&folder).await;
    let other = client(ClientId::Patient(patient("P002")), 5);
    enrol(&store, &other, &patient("P002")).await;
    let gone = client(ClientId::Patient(patient("P003")), 6);
    enrol(&store, &gone, &patient("P003")).await;
    store.write(move |ledger| ledger.revoke(&gone.id, NOW)).await.unwrap();
    let open = offer("JKM-NPQ-RST", ClientKind::Wearable, &patient("P001"));
    store.write(move |ledger| ledger.create_offer(&open)).await.unwrap();
    store.write(|ledger| ledger.append_vitals(device(1), &batch([0; 32], 1..=3), None, NOW)).await.unwrap();
    let all = async |store: &gateway_store::Store| {
        let found = store.read(|view| {
            view.verify_journal()?;
            Ok((view.clients()?, view.open_offers(NOW)?, view.last_vitals(&patient("P001"), 9)?))
        });
        found.await.unwrap()
    };
    let before = all(&store).await;
    assert_eq!((before.0.len(), before.1.len(), before.2.len()), (3, 1, 3));
    store.close().await;

    downgrade_to_first_schema(&folder, &[batch([0; 32], 1..=3)]);
    let store = folder.open();
    assert_eq!(all(&store).await, before);
    // In the first schema, revoking a patient's client meant discharging the patient.
    let people = store.read(|view| view.people_after("", 9)).await.unwrap();
    let people = people.iter().map(|person| (person.patient.as_str(), person.discharged));
    assert_eq!(people.collect::<Vec<_>>(), [("P001", None), ("P002", None), ("P003", Some(NOW))]);
    store.write(|ledger| ledger.set(device(1), Settings::LIVE)).await.unwrap();
    // The device resends its last batch, whose acknowledgement was lost, and then sends the next.
    let last = batch([0; 32], 1..=3);
    let next = batch(last.hash(), 3..=4);
    let again = store.write(move |ledger| ledger.append_vitals(device(1), &last, None, NOW)).await.unwrap();
    assert!(!again.is_new && again.chain_ok, "{again:?}");
    let more = store.write(move |ledger| ledger.append_vitals(device(1), &next, None, NOW)).await.unwrap();
    assert_eq!((more.acknowledged, more.duplicates, more.chain_ok), (Seq(4), 1, true));
    store.close().await;
    let version: u32 =
        folder.raw_connection().query_row("PRAGMA user_version", [], |row| row.get(0)).unwrap();
    let migrations = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/store/src/migrations")).unwrap();
    assert_eq!(version as usize, migrations.count());
    let db = folder.raw_connection();
    let indexes = "SELECT count(*) FROM sqlite_schema WHERE type = 'index' AND tbl_name = 'batches'";
    for (question, answer) in [("PRAGMA integrity_check", "ok"), (indexes, "0")] {
        let found = db.query_row(question, [], |row| row.get::<_, rusqlite::types::Value>(0)).unwrap();
        let found = match found {
            rusqlite::types::Value::Integer(count) => count.to_string(),
            rusqlite::types::Value::Text(text) => text,
            other => panic!("{other:?}"),
        };
        assert_eq!(found, answer, "{question}");
    }
    assert!(!db.prepare("PRAGMA foreign_key_check").unwrap().exists([]).unwrap());
}

#[tokio::test]
async fn binding_lookups_use_an_index_for_every_state() {
    let folder = Folder::new();
    folder.open().close().await;
    let db = folder.raw_connection();
    for state in ["= ?3", "= 'active'", "!= 'pending' ORDER BY binding"] {
        let sql = format!(
            "EXPLAIN QUERY PLAN SELECT * FROM bindings WHERE doctor = ?1 AND kind = 'wearable' AND client = ?2 AND state {state}"
        );
        let mut plan = db.prepare(&sql).unwrap();
        let steps =
            plan.raw_query().mapped(|row| row.get::<_, String>(3)).collect::<Result<Vec<_>, _>>().unwrap();
        assert!(steps[0].starts_with("SEARCH bindings USING INDEX bindings_of_client"), "{steps:?}");
    }
}

#[tokio::test]
async fn earlier_stays_are_recovered_from_the_journal() {
    use gateway_model::{
        actor::Actor,
        event::rfc3339,
        journal::{JournalEvent, Stay},
        person::Person,
    };
    let folder = Folder::new();
    let store = folder.open();
    let times = [1, 2, 3].map(|day| UnixMillis(NOW.0 + day * 86_400_000));
    let written = store.write(move |ledger| {
        let first = ledger.admit(&patient("P007"), times[0])?;
        ledger.keep_person(&Person { admitted: times[2], ..first })?;
        let steps = [Stay::Admitted {}, Stay::Discharged {}, Stay::Admitted {}].into_iter().zip(times);
        steps
            .map(|(step, time)| {
                (JournalEvent::Patient { step, patient: patient("P007"), by: Actor::program("a test") }, time)
            })
            .try_for_each(|(event, time)| ledger.note(&event, time))
    });
    written.await.unwrap();
    store.close().await;
    folder.raw_connection().execute_batch(&format!("{WITHOUT_RECORD} PRAGMA user_version = 36")).unwrap();
    let stays =
        folder.open().read(|view| view.stays(&view.person(&patient("P007"))?.unwrap())).await.unwrap();
    let stays: Vec<_> = stays.into_iter().map(|(stay, _)| (stay.admitted, stay.discharged)).collect();
    assert_eq!(stays, [(rfc3339(times[0]), Some(rfc3339(times[1]))), (rfc3339(times[2]), None)]);
}
