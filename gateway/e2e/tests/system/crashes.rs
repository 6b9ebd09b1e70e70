//! A short crash campaign for CI, and tests that the campaign's checks detect failures.

use std::{collections::BTreeSet, sync::Mutex};

use serde_json::{Value, json};

use crate::{
    campaign::{
        Campaign,
        evaluation::{Count, GatewayRecord, find_discrepancies},
        history::{AlertOutcome, Emergency, ExpectedHistory},
        plan::KINDS,
    },
    support::{Ward, ward::wait_for_group_key},
};

fn counts(account: &ExpectedHistory, record: &GatewayRecord) -> BTreeSet<Count> {
    find_discrepancies(account, record).iter().map(|finding| finding.count).collect()
}

#[test]
fn no_kind_of_fault_loses_samples_alerts_or_alarms() {
    let rounds = Mutex::new(Vec::new());
    let campaign = Campaign { seed: 1, cycles: 1..1 + u32::try_from(KINDS.len()).unwrap(), jobs: 4 };
    let report = campaign.run(|_, round| rounds.lock().unwrap().extend(round.cloned()));
    assert!(report.failures.is_empty(), "{report}");
    assert_eq!((report.cycles as usize, report.faults.len()), (KINDS.len(), KINDS.len()));
    // Remove real samples, alerts and alarms from the results, to prove that the checks would notice their loss.
    for (mut account, mut record) in rounds.into_inner().unwrap() {
        record.samples[0].truncate(record.samples[0].len() - 2);
        account.patients[0].shown.clear();
        record.offered = Default::default();
        let wanted = [Count::SamplesLost, Count::AlertsNeverShown, Count::EpisodesWithoutAlarm];
        assert!(counts(&account, &record).is_superset(&wanted.into()));
    }
}

/// Simulates measuring these samples and, if `is_stored`, storing and acknowledging them.
fn measure(account: &mut ExpectedHistory, record: &mut GatewayRecord, numbers: &[u64], is_stored: bool) {
    for seq in numbers {
        let value = account.wearables[0].samples.len().to_string();
        account.wearables[0].record_event(1, &json!({"event": "taken", "seq": seq, "values": [value]}));
        if is_stored {
            account.wearables[0].record_event(1, &json!({"event": "acknowledged", "seq": seq}));
            record.samples[0].push((*seq, value));
        }
    }
}

fn fire() -> Value {
    json!({"event": "alert", "text": "Fire", "repeated": false})
}

/// A fault-free history of five samples and one alert. The backup and copies were made after the third sample.
fn fault_free_history() -> (ExpectedHistory, GatewayRecord) {
    let (mut account, mut record) = Default::default();
    measure(&mut account, &mut record, &[1, 2, 3], true);
    account.record_backup();
    account.wearables[0].record_copy();
    measure(&mut account, &mut record, &[4, 5], true);
    account.emergencies.insert("Fire".into(), Emergency::raised(1));
    account.emergencies.get_mut("Fire").unwrap().answer = AlertOutcome::Recorded;
    account.patients.iter_mut().for_each(|patient| patient.record_event(1, &fire()));
    (account, record)
}

#[track_caller]
fn assert_counts(wanted: &[Count], tamper: impl FnOnce(&mut ExpectedHistory, &mut GatewayRecord)) {
    let (mut account, mut record) = fault_free_history();
    tamper(&mut account, &mut record);
    assert_eq!(counts(&account, &record), wanted.iter().copied().collect());
}

/// Removes a sample from the gateway's record, optionally adding a gap event to the journal.
fn lose(record: &mut GatewayRecord, seq: u64, is_reported: bool) {
    record.samples[0].retain(|(stored, _)| *stored != seq);
    let gap = json!({"event": "gap", "patient": "P001", "first": seq, "last": seq});
    record.journal.extend(is_reported.then_some(gap));
}

#[test]
fn each_failure_count_detects_its_discrepancy() {
    assert_counts(&[], |_, _| ());
    assert_counts(&[Count::EpisodesWithoutAlarm], |account, _| account.wearables[0].episodes.push(3));
    assert_counts(&[Count::SamplesLost], |_, record| lose(record, 2, true));
    assert_counts(&[Count::SamplesLost, Count::SamplesUntold], |_, record| lose(record, 2, false));
    assert_counts(&[Count::SamplesDoubled], |_, record| record.samples[0].extend_from_within(..1));
    assert_counts(&[Count::SamplesDisordered], |_, record| record.samples[0].swap(1, 2));
    assert_counts(&[Count::SamplesAltered], |_, record| record.samples[0].push((6, "made up".into())));
    assert_counts(&[Count::SamplesGivenUp], |account, record| {
        account.wearables[0].record_event(1, &json!({"event": "gap", "first": 2, "last": 2, "lost": 1}));
        lose(record, 2, true);
    });
    assert_counts(&[Count::AlertsShownTwice], |account, _| account.patients[0].record_event(2, &fire()));
    assert_counts(&[Count::AlertsNeverShown], |account, _| account.patients[1].shown.clear());
}

#[test]
fn faults_excuse_only_unavoidable_and_reported_losses() {
    let restored = |account: &mut ExpectedHistory, record: &mut GatewayRecord| {
        account.record_gateway_restore(&record.samples);
        record.journal.push(json!({"event": "restored", "reaches": "2026-01-01T00:00:00Z"}));
    };
    for (seq, is_reported, wanted) in [
        (4, true, &[Count::SamplesAfterBackup][..]),
        (4, false, &[Count::SamplesAfterBackup, Count::SamplesUntold]),
        (3, true, &[Count::SamplesLost]),
    ] {
        assert_counts(wanted, |account, record| {
            restored(account, record);
            lose(record, seq, is_reported);
        });
    }
    assert_counts(&[Count::SamplesLost, Count::SamplesUntold], |account, record| {
        measure(account, record, &[6], false);
        restored(account, record);
    });
    // A sample lost before the restore must still count as a failure.
    assert_counts(&[Count::SamplesLost], |account, record| {
        lose(record, 4, true);
        restored(account, record);
    });
    assert_counts(&[Count::SamplesAfterBackup], |account, record| {
        account.wearables[0].record_rollback(2);
        measure(account, record, &[4], true);
        restored(account, record);
        record.samples[0].pop();
    });
    for (sequence, wanted) in [
        (2, &[Count::SamplesOnReplacedFlash][..]),
        (1, &[Count::SamplesOnReplacedFlash, Count::SamplesUntold]),
    ] {
        assert_counts(wanted, |account, record| {
            measure(account, record, &[6], false);
            account.wearables[0].record_rollback(2);
            record.renumbered[0].push(sequence);
        });
    }
    assert_counts(&[Count::SamplesWithoutTrace], |account, record| {
        account.wearables[0].record_copy();
        measure(account, record, &[6], false);
        account.wearables[0].record_rollback(2);
    });
    assert_counts(&[Count::AlertsAfterBackup], |account, record| {
        restored(account, record);
        account.patients[1].shown.clear();
    });
    for (answer, wanted) in [
        (AlertOutcome::NotRecorded, Count::AlertsUnrecorded),
        (AlertOutcome::Recorded, Count::AlertsNeverShown),
    ] {
        assert_counts(&[wanted], |account, _| {
            account.emergencies.get_mut("Fire").unwrap().answer = answer;
            account.record_gateway_kill();
            account.patients[1].shown.clear();
        });
    }
    for (is_set_back, wanted) in [(true, Count::AlertsForgotten), (false, Count::AlertsShownTwice)] {
        assert_counts(&[wanted], |account, _| {
            account.patients[0].record_kill();
            if is_set_back {
                account.patients[0].record_rollback();
            }
            account.patients[0].record_event(2, &fire());
        });
    }
}

#[test]
fn unread_alert_is_reported_after_a_client_crash() {
    let ward = Ward::open();
    let patient = ward.pair("P001", &[]);
    // The gateway never resends an alert once it has a receipt, so the restarted client must report it as unread.
    let (exit, report) = ward.alert(&["Leave the building", "--wait", "30s"]);
    assert_eq!(exit, 0, "{report:#}");
    patient.kill();
    let patient = ward.patient("P001", &[]);
    patient.wait(&json!({"event": "unread", "alert": report["alert"], "text": "Leave the building"}));
    wait_for_group_key(&patient);
    assert!(patient.all(&json!({"event": "alert"})).is_empty());
}

#[test]
fn unread_alert_is_resent_to_a_rolled_back_client() {
    let ward = Ward::open();
    let [own, copy] = ["patient-P001", "copy"].map(|name| ward.spot.path().join(name).display().to_string());
    ward.pair("P001", &[]).kill();
    ward.spot.run("cp", &["-a", &own, &copy]).assert_exit(0, &[]);
    let reader = ward.patient("P001", &["--acknowledge"]);
    assert_eq!(ward.alert(&["Read", "--wait", "60s"]).0, 0);
    ward.gateway().wait(&json!({"event": "receipt", "stage": "acknowledged"}));
    reader.kill();
    let patient = ward.patient("P001", &[]);
    assert_eq!(ward.alert(&["Unread", "--wait", "60s"]).0, 0);
    patient.kill();

    std::fs::remove_dir_all(&own).unwrap();
    std::fs::rename(&copy, &own).unwrap();
    assert_eq!(ward.patient("P001", &[]).wait(&json!({"event": "alert"}))["text"], "Unread");
}
