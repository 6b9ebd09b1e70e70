//! Tests of the ward's in-memory state, without a database, runtime or clock.

use std::time::Duration;

use gateway_model::actor::Role;
use gateway_store::staff::{Duty, Member};
use host::entropy::system_rng;
use protocol::{
    id::{BootId, GatewayId, KeyId, Seq},
    time::Monotonic,
    vitals::{KnownQuantity, SampleTime},
};

use super::{directory::StaffRecords, *};

const DEVICE: DeviceId = DeviceId::from_bytes([1; 16]);

fn at(second: u64) -> Now {
    Now { wall: UnixMillis(1_800_000_000_000 + second * 1_000), mono: Monotonic(second * 1_000) }
}

fn id(text: &str) -> PatientId {
    text.parse().unwrap()
}

/// P001 has had an SpO2 of 70 for 20 seconds.
fn desaturated() -> State {
    let mut state =
        State::new(Roster::new(GatewayId::from_bytes(Default::default()), 1, at(0).mono, &mut system_rng()));
    state.directory.insert(Person::new(id("P001"), at(0).wall));
    state.assign_source(&id("P001"), DEVICE, None, at(0));
    desaturate(&mut state, 0);
    state
}

fn desaturate(state: &mut State, start: u64) {
    for now in (start + 1..=start + 20).map(at) {
        let sample = Sample {
            seq: Seq(now.mono.0 / 1_000),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: now.mono.0, wall: Some(now.wall) },
            simulated: true,
            quantities: vec![KnownQuantity::SPO2.measured(70, 0)],
        };
        state.receive(DEVICE, &id("P001"), at(0).wall, &[sample], true, now);
    }
}

#[test]
fn samples_in_flight_do_not_reach_the_former_wearer() {
    for is_reassigned in [false, true] {
        let mut state = desaturated();
        if is_reassigned {
            state.assign_source(&id("P002"), DEVICE, None, at(21));
        } else {
            state.load_assignments(&[], state.devices.version(), at(21));
        }
        let is_in_alarm = |state: &State| state.monitor.alarms().iter().any(|alarm| alarm.latch.is_none());
        desaturate(&mut state, 21);
        assert!(!is_in_alarm(&state));
        state.assign_source(&id("P001"), DEVICE, None, at(42));
        desaturate(&mut state, 42);
        assert!(is_in_alarm(&state));
    }
}

#[test]
fn alarm_is_queued_for_the_journal_with_its_events() {
    let state = desaturated();
    assert!(state.journal.patients_in_alarm().eq([&id("P001")]));
    assert!(!state.journal.alarm_events(&id("P001")).is_empty());
}

#[test]
fn revocation_unassigns_the_device_and_latches_its_alarm() {
    let mut state = desaturated();
    let (client, key) = (ClientId::Wearable(DEVICE), KeyId::from_bytes(Default::default()));
    state.revoke(
        &Revoked {
            client: client.clone(),
            patient: id("P001"),
            key,
            by: None,
            at: at(21).wall,
            is_lost: false,
        },
        at(21),
    );
    assert!(state.sessions.is_revoked(&client, key) && !state.is_paired(&client));
    assert!(state.monitor.alarms().iter().map(|alarm| alarm.latch).eq([Some(alarms::Latch::DeviceRemoved)]));
}

#[test]
fn device_has_one_wearer() {
    let mut state = desaturated();
    state.assign_source(&id("P002"), DEVICE, None, at(21));
    assert!(state.devices.worn_devices().eq([(&id("P002"), DEVICE)]));
}

#[test]
fn unassignment_concerns_only_its_own_patient() {
    let mut state = desaturated();
    state.assign_source(&id("P002"), DEVICE, None, at(21));
    let version = state.devices.version();
    state.unassign_source(&id("P002"), DEVICE, None, at(22));
    let has_ended = |patient| state.devices.was_unassigned_since(version, &id(patient), DEVICE);
    assert_eq!(["P001", "P002"].map(has_ended), [false, true]);
}

#[test]
fn lost_link_does_not_replace_a_sign_out() {
    let mut sessions = desaturated().sessions;
    sessions.mark_absent(&id("P001"), Absence::SignedOut);
    sessions.mark_absent(&id("P001"), Absence::LinkLost);
    assert_eq!(sessions.absence(&id("P001")), Some(Absence::SignedOut));
}

#[test]
fn patients_own_nurse_is_asked_before_the_wards() {
    let (mut directory, since) = (Directory::default(), at(0).wall);
    let member = |name: &str| {
        (name.into(), Member { name: name.into(), role: Role::Nurse, pin: None, added: since, removed: None })
    };
    let duties = [("a", None), ("b", Some(id("P001")))].map(|(member, patient)| Duty {
        member: member.into(),
        patient,
        since,
    });
    directory.load_staff(StaffRecords {
        members: ["a", "b"].map(member).into(),
        duties: duties.into(),
        ..StaffRecords::default()
    });
    assert_eq!(directory.on_duty(Some(&id("P001"))), ["b", "a"]);
    assert_eq!(directory.on_duty(Some(&id("P002"))), ["a"]);
}

#[test]
fn question_keeps_its_age_when_the_clock_is_set() {
    let (mut messaging, patient) = (Messaging::default(), id("P001"));
    for now in [at(10), Now { wall: at(9_000).wall, ..at(20) }] {
        messaging.load_questions(Some(&patient), [(patient.clone(), at(10).wall)], now);
    }
    assert_eq!(messaging.has_waited(&patient, at(30).mono), Some(Duration::from_secs(20)));
}

#[test]
fn alert_numbers_grow_while_the_store_is_behind() {
    let mut broadcasts = Broadcasts::default();
    assert_eq!([5, 5, 9].map(|stored| broadcasts.next_sequence(stored)), [5, 6, 9]);
}
