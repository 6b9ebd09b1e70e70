//! Generates `refused.json`: messages that a client must reject and errors that it may receive, for testing third-party
//! clients without a gateway. Each expected result is checked against this crate's client.

use super::*;

/// A test case: the client kind, the opcode, a change to the golden body, whether the session continues, and the
/// reason.
type Case = (ClientKind, Opcode, fn(&mut Vec<u8>), bool, &'static str);

const PATIENT: ClientKind = ClientKind::Patient;
const WEARABLE: ClientKind = ClientKind::Wearable;

const CASES: &[Case] = &[
    (WEARABLE, Opcode::VitalsAck, |body| *body = vec![0xe7, 7], true, "never sent: forget nothing for it"),
    (WEARABLE, Opcode::VitalsAck, |body| *body = vec![0xff; 10], false, "a number of more than 64 bits"),
    (WEARABLE, Opcode::VitalsAck, Vec::clear, false, "empty"),
    (
        WEARABLE,
        Opcode::Settings,
        |body| body[..2].copy_from_slice(&[0xe7, 7]),
        false,
        "a sample every 999 ms",
    ),
    (WEARABLE, Opcode::Settings, |body| body.rotate_left(2), false, "more uploads than samples"),
    (
        WEARABLE,
        Opcode::WaveformRequest,
        |body| body[0] = 200,
        true,
        "a signal that this version does not know",
    ),
    (WEARABLE, Opcode::WaveformRequest, |body| *body = vec![0, 0xd9, 4], false, "601 s"),
    (WEARABLE, Opcode::FirmwareOffer, |body| *body = vec![1, 0, 1], false, "no header"),
    (WEARABLE, Opcode::FirmwareOffer, |body| *body = vec![1, 1, 7, 0], false, "an image of no bytes"),
    (WEARABLE, Opcode::FirmwareChunk, |body| body[3] = 8, false, "8 bytes announced, 7 there"),
    (WEARABLE, Opcode::Disconnect, |body| body[0] = 6, false, "no such reason"),
    (WEARABLE, Opcode::Heartbeat, Vec::clear, false, "a gateway's heartbeat has its time"),
    (WEARABLE, Opcode::KeyUpdate, |body| body.push(0), false, "a key update is empty"),
    (WEARABLE, Opcode::Vitals, |_| (), false, "only a wearable says this"),
    (WEARABLE, Opcode::Abilities, |body| *body = vec![99], true, "a message that this version does not know"),
    (WEARABLE, Opcode::Abilities, |body| *body = vec![51; 65], false, "more than 64"),
    (WEARABLE, Opcode::Life, |body| body[20] ^= 1, false, "its signature is wrong"),
    (PATIENT, Opcode::Settings, |_| (), false, "only for wearables"),
    (PATIENT, Opcode::GroupKey, |_| (), false, "sealed for another session"),
    (PATIENT, Opcode::DirectMsg, |body| body[40] ^= 1, false, "one letter changed: the signature is wrong"),
    (PATIENT, Opcode::DirectMsg, |body| body[29] = 3, false, "no such priority"),
    (PATIENT, Opcode::Notice, |body| body[0] = 99, false, "no such refusal"),
    (PATIENT, Opcode::Names, |body| body[1] = 0xff, false, "not UTF-8"),
    (PATIENT, Opcode::HelpState, |body| body[0] = 99, true, "a stage that this version does not know"),
    (
        PATIENT,
        Opcode::HelpState,
        |body| *body = [&[1, 0xc9, 1][..], &[b'A'; 201]].concat(),
        false,
        "a name of 201 bytes",
    ),
];

/// Messages that are tested intact, one byte too short and one byte too long.
const LENGTH_CASES: &[(ClientKind, Opcode)] = &[
    (WEARABLE, Opcode::SessionToken),
    (WEARABLE, Opcode::VitalsAck),
    (WEARABLE, Opcode::Settings),
    (WEARABLE, Opcode::WaveformRequest),
    (WEARABLE, Opcode::FirmwareOffer),
    (WEARABLE, Opcode::FirmwareChunk),
    (WEARABLE, Opcode::Heartbeat),
    (WEARABLE, Opcode::Clock),
    (WEARABLE, Opcode::Disconnect),
    (PATIENT, Opcode::DirectMsg),
    (PATIENT, Opcode::Notice),
    (PATIENT, Opcode::Names),
    (PATIENT, Opcode::OwnVitals),
    (PATIENT, Opcode::HelpState),
];

fn golden_plaintext(opcode: Opcode) -> Vec<u8> {
    // The golden HEARTBEAT is a client's. A gateway's heartbeat carries the time, so use the body of CLOCK.
    let opcode = if opcode == Opcode::Heartbeat { Opcode::Clock } else { opcode };
    let file = folder().join(format!("{:02}-{opcode:?}.hex", opcode as u8));
    let text = fs::read_to_string(file).unwrap();
    hex::decode(text.lines().find_map(|line| line.strip_prefix("plain ")).unwrap()).unwrap()
}

/// Whether a client's session survives receiving this message from its gateway.
fn is_accepted(kind: ClientKind, opcode: Opcode, plaintext: &[u8]) -> bool {
    let mut studio = Recorder::new(20);
    let receipts = (kind == PATIENT).then(receipt_key);
    let identity = Arc::new(ClientIdentity { id: id_of(kind), login: client_login(kind), receipts });
    let login = identity.login.verifying_key();
    studio.pinned = Some(PinnedClient { id: identity.id.clone(), login, receipts: None });
    let gateway = GatewayEndpoint::new(kind, channel_of(kind), studio.now);
    let suite = if kind == PATIENT { Suite::Patient } else { Suite::Wearable };
    let mut session = studio.log_in(&identity, gateway, &[suite], None);
    session.gateway.say_bytes(opcode, plaintext, studio.now).unwrap();
    let record = session.gateway.poll_transmit().unwrap();
    !studio.deliver_to_client(&mut session, record).iter().any(|event| matches!(event, Event::Closed(_)))
}

fn messages() -> Vec<Value> {
    let cut = LENGTH_CASES.iter().flat_map(|(kind, opcode)| -> [Case; 3] {
        [
            (*kind, *opcode, |_| (), true, "as it should be"),
            (*kind, *opcode, |body| body.truncate(body.len() - 1), false, "its last byte is missing"),
            (*kind, *opcode, |body| body.push(0), false, "a byte too many"),
        ]
    });
    let lines = cut.chain(CASES.iter().copied()).map(|(kind, opcode, change, goes_on, why)| {
        let mut plaintext = golden_plaintext(opcode);
        change(&mut plaintext);
        assert_eq!(is_accepted(kind, opcode, &plaintext), goes_on, "{opcode:?} to a {kind}: {why}");
        json!({
            "to": kind.to_string(), "message": format!("{opcode:?}"), "opcode": opcode as u8,
            "plain": hex::encode(plaintext), "goes_on": goes_on, "why": why,
        })
    });
    lines.collect()
}

/// Builds a wearable's HELLO and several replies, of which only the first must be accepted.
fn replies() -> Value {
    let identity =
        Arc::new(ClientIdentity { id: id_of(WEARABLE), login: client_login(WEARABLE), receipts: None });
    let greet = || {
        let mut tape = RecordingRng::new(40);
        let terms = ClientOptions {
            suites: vec![Suite::Wearable],
            abilities: Abilities::default(),
            ..ClientOptions::of(WEARABLE, Channel::Plain, ClockFlag::None)
        };
        let pinned = gateway_identity().pinned(WEARABLE);
        let client = ClientEndpoint::connect(Arc::clone(&identity), pinned, None, terms, START, &mut tape);
        let mut client = client.unwrap();
        let hello = client.poll_transmit().unwrap();
        (client, hello, tape)
    };
    let (_, hello, tape) = greet();
    let answer = |named: &GatewayIdentity, signer: &LoginKey| {
        let login = Login::parse(hello[HEADER_LEN..].to_vec(), WEARABLE, Channel::Plain).unwrap();
        login.answer_as(named, signer, START, &mut RecordingRng::new(41)).unwrap().1
    };
    let ours = gateway_identity();
    let good = answer(&ours, &ours.wearable_login);
    let changed = |at: usize, to: u8| {
        let mut reply = good.clone();
        reply[at] = to;
        reply
    };
    let other_id = GatewayIdentity { gateway: GatewayId::from_random([9; 16]), ..gateway_identity() };
    // The key share follows the frame header, suite, nonce and length.
    let share = HEADER_LEN + 34;
    let no_share = [&good[..share], &[0; 32], &good[share + 32..]].concat();
    let answers = [
        (good.clone(), true, "the paired gateway"),
        (answer(&ours, &client_login(WEARABLE)), false, "the right ids, signed with another key"),
        (answer(&other_id, &ours.wearable_login), false, "the right key, and the id of another gateway"),
        (changed(HEADER_LEN, 3), false, "a suite that was not offered"),
        (no_share, false, "a share of zeros"),
        (changed(good.len() - 1, good[good.len() - 1] ^ 1), false, "one bit changed in the sealed part"),
    ];
    let answers = answers.map(|(reply, goes_on, why)| {
        let (mut client, _, mut tape) = greet();
        client.handle_bytes(&reply, START, &mut tape);
        let next = client.poll_transmit();
        assert_eq!((next.is_some(), client.is_closed()), (goes_on, !goes_on), "{why}");
        let mut entry = json!({ "frame": hex::encode(reply), "goes_on": goes_on, "why": why });
        if let Some(proof) = next {
            entry["client_answers"] = hex::encode(proof).into();
        }
        entry
    });
    let draws: Vec<String> = tape.draws.iter().map(hex::encode).collect();
    let id = postcard::to_allocvec(&identity.id).unwrap();
    json!({ "client id": hex::encode(id), "random client": draws, "hello": hex::encode(hello), "answers": answers })
}

fn errors() -> Vec<Value> {
    let since = START.wall;
    let clock = Fault::DeniedClock { client: UnixMillis(1), gateway: START.wall, tolerance: TOLERANCE };
    let faults = [
        Fault::PeerVersion(9),
        Fault::PeerSuite,
        Fault::DeniedOtherGateway,
        Fault::DeniedUnknown,
        clock,
        Fault::DeniedToken,
        Fault::DeniedCodeUnknown,
        Fault::DeniedCodeWrong { tries_left: 2 },
        Fault::DeniedCodeForAnother,
        Fault::DeniedPairedElsewhere { since, last_seen: None },
        Fault::DeniedBusy,
        Fault::LocalStorage,
        Fault::PeerLimit("any"),
        Fault::DeniedNotPostQuantum,
        Fault::DeniedOldCopy { since },
    ];
    let named = faults.map(|fault| {
        let refusal = format!("{:?}", fault.refusal().unwrap());
        let name = refusal.split(' ').next().unwrap().to_owned();
        (name, error_frame(fault))
    });
    let later = ("one of a later version; take it for Protocol".to_owned(), vec![0, 0, 0, 2, 90, 99]);
    let entry = |(refusal, frame)| json!({ "refusal": refusal, "frame": hex::encode::<Vec<u8>>(frame) });
    named.into_iter().chain([later]).map(entry).collect()
}

fn impossible_frames() -> Vec<Value> {
    let cases = [
        ("00000000", "a length of zero"),
        ("0000000163", "an opcode that there is not"),
        ("00001002", "a body of 4097 bytes before a session"),
        ("48545450", "\"HTTP\": another server"),
    ];
    let entry = |(start, why): (&str, &str)| {
        let mut reader = FrameReader::new(MAX_BODY_BEFORE_LOGIN);
        reader.push(&hex::decode(start).unwrap());
        assert!(reader.next_frame().is_err(), "{why}");
        json!({ "begins": start, "why": why })
    };
    cases.map(entry).into()
}

#[test]
fn rejection_vectors_match_golden_file() {
    let json = json!({
        "protocol": VERSION,
        "errors": errors(),
        "impossible frames": impossible_frames(),
        "hello replies": replies(),
        "messages": messages(),
    });
    matches_golden("refused.json", &(serde_json::to_string_pretty(&json).unwrap() + "\n"));
}
