//! Fuzzes the messages between gateways and the central server.

use std::fmt::Debug;

use protocol::{
    id::{BootId, DeviceId, Seq},
    vitals::{KnownQuantity, Sample, SampleTime},
};
use region::{
    Alarm, Batch, Bed, ClinicSnapshot, MAX_MESSAGE_BYTES, Name, PerStream, Priority, Record, Row,
    SnapshotReply,
};

use crate::fixture::{GATEWAY, NOW};

/// The first input byte that selects central server messages in the `messages` fuzz target.
pub(crate) const SELECTOR: u8 = u8::MAX;

/// Checks that messages round-trip, a batch's records lie between its cursors, and a NATS subject resolves only to its
/// own clinic.
pub(crate) fn messages(bytes: &[u8]) {
    // Mutated bytes rarely decompress, so also compress them here to reach the inner decoders.
    let packed = [&[1], &zstd::bulk::compress(bytes, 1).unwrap()[..]].concat();
    for message in [bytes, &packed] {
        assert_round_trip(message, ClinicSnapshot::decode, ClinicSnapshot::encode);
        assert_round_trip(message, SnapshotReply::decode, SnapshotReply::encode);
        if let Some(Batch { after, until, samples, rows, .. }) =
            assert_round_trip(message, Batch::decode, Batch::encode)
        {
            assert!(
                samples.iter().all(|record| after.samples < record.cursor && record.cursor <= until.samples)
            );
            assert!(rows.iter().all(|row| after.journal < row.n && row.n <= until.journal));
        }
    }
    let subject = String::from_utf8_lossy(bytes);
    if let Some(name) = Name::of_subject(&subject) {
        assert_eq!(subject.split('.').nth(2), Some(name.as_str()));
        assert_eq!(Name::of_subject(&name.records()), Some(name));
    }
}

fn assert_round_trip<T: PartialEq + Debug>(
    message: &[u8],
    decode: fn(&[u8]) -> Result<T, String>,
    encode: fn(&T) -> Result<Vec<u8>, String>,
) -> Option<T> {
    let read = decode(message).ok()?;
    assert_eq!(decode(&encode(&read).unwrap()).as_ref(), Ok(&read));
    Some(read)
}

/// Returns fuzzing seeds: one message of each type, compressed and uncompressed.
pub(crate) fn genuine() -> Vec<Vec<u8>> {
    let (gateway, one) = (GATEWAY.gateway, PerStream { samples: 1, journal: 1 });
    let record = Record {
        cursor: 1,
        patient: "P001".parse().unwrap(),
        device: DeviceId::from_bytes([7; 16]),
        received: NOW.wall,
        dated: None,
        sample: Sample {
            seq: Seq(1),
            boot: BootId(1),
            taken: SampleTime { since_boot_ms: 1_000, wall: Some(NOW.wall) },
            simulated: true,
            quantities: vec![KnownQuantity::HEART_RATE.measured(70, 0)],
        },
    };
    let batch = Batch {
        gateway,
        life: 1,
        parent: Some((0, one)),
        round: 1,
        made: NOW.wall,
        after: PerStream::default(),
        until: one,
        gone: PerStream::default(),
        samples: vec![record],
        rows: vec![Row { n: 1, time: NOW.wall, happening: r#"{"event":"started"}"#.into() }],
    };
    let signs = [Some("70".into()), None, None, None];
    let alarm = Alarm {
        patient: None,
        priority: Priority::Low,
        text: "disk".into(),
        owner: None,
        with: None,
        for_ms: 1,
    };
    let picture = ClinicSnapshot {
        gateway,
        life: 1,
        is_replaced: false,
        clock: NOW.wall,
        title: Some("Clinic".into()),
        behind: one,
        trouble: None,
        patients: 1,
        beds: vec![Bed { patient: "P001".into(), signs, age_ms: Some(1), notes: vec!["SIMULATED".into()] }],
        open_alarms: 1,
        alarms: vec![alarm],
    };
    let answer = SnapshotReply { gateway, life: 1, has: Some(one), hole: Some(1), refusal: None };
    let packed = [batch.encode(), picture.encode(), answer.encode()].map(Result::unwrap);
    let plain =
        packed.each_ref().map(|message| zstd::bulk::decompress(&message[1..], MAX_MESSAGE_BYTES).unwrap());
    let all = packed.into_iter().chain(plain).chain([b"vitalward.from.north-2.records".to_vec()]);
    all.map(|bytes| [&[SELECTOR], &bytes[..]].concat()).collect()
}
