//! The protocol exchanges recorded as test vectors.

use super::*;

pub(super) struct Recording {
    pub(super) json: Value,
    /// One frame per opcode, with its plaintext if it is a record.
    pub(super) frames: BTreeMap<u8, (Vec<u8>, Option<Vec<u8>>)>,
}

pub(super) fn alert_of(identity: &GatewayIdentity) -> vitalward_protocol::alert::Alert {
    let draft = Draft {
        id: AlertId::new(START.wall, [0x21; 10]),
        sequence: 1,
        created: START.wall,
        expires: START.wall + Duration::from_secs(24 * 3_600),
        priority: Priority::High,
        audience: Audience::Ward,
        cancels: None,
        text: "Leave the building by the stairs.".into(),
    };
    draft.sign(&identity.alerts).unwrap()
}

/// Runs an audit in which a patient client with a one-row tree head requests the newest head, then the second row.
pub(super) fn audited(studio: &mut Recorder, session: &mut InSession) {
    use audit::{Head, Row, tree::Frontier, wire};
    let row = |salt| Row { doctor: "D001".into(), time: START.wall, salt: [salt; 16], text: "{}".into() };
    let (identity, mut tree, leaves) =
        (gateway_identity(), Frontier::default(), [row(1).leaf(1), row(2).leaf(2)]);
    leaves.into_iter().for_each(|leaf| drop(tree.push(leaf)));
    let head =
        Head::new(identity.gateway, UnixMillis(0), 2, tree.root(), START.wall).signed(&identity.alerts);
    let entries = vec![wire::Entry { n: 2, row: Some(row(2)), path: leaves[0].to_vec() }];
    for (request, reply) in [
        (wire::Request::Prove { since: 1 }, wire::Reply::Head { since: 1, head, proof: leaves[1].to_vec() }),
        (
            wire::Request::Rows { after: 1, size: 2 },
            wire::Reply::Page { after: 1, size: 2, archived: 0, entries, has_more: false },
        ),
    ] {
        let events = studio.send_from_client(session, &FromClient::Audit(&wire::encode(&request)));
        assert!(
            matches!(&events[..], [gateway::Event::Audit(got)] if wire::decode(got).ok() == Some(request))
        );
        let events = studio.send_from_gateway(session, &FromGateway::Audit(&wire::encode(&reply)));
        assert!(matches!(&events[..], [Event::Audit(got)] if wire::decode(got).ok() == Some(reply)));
    }
}

/// Logs in a client that announces these abilities.
fn announcing(kind: ClientKind, abilities: Abilities) -> (Recorder, InSession) {
    let suite = kind.suites()[0];
    let mut studio = Recorder::new(5 + u64::from(suite.number()));
    studio.abilities = abilities;
    let receipts = (kind == ClientKind::Patient).then(receipt_key);
    let identity = Arc::new(ClientIdentity { id: id_of(kind), login: client_login(kind), receipts });
    let login = identity.login.verifying_key();
    studio.pinned = Some(PinnedClient { id: identity.id.clone(), login, receipts: None });
    let gateway = GatewayEndpoint::new(kind, channel_of(kind), studio.now);
    let session = studio.log_in(&identity, gateway, &[suite], None);
    (studio, session)
}

/// Uploads a typed pulse, and confirms it.
fn home_reading(studio: &mut Recorder, session: &mut InSession) {
    use vitalward_protocol::home::{Field, HomeReading, HomeStatus, Upload, Values};
    let values = Values([(Field::Pulse, 7_200)].into());
    let upload = Upload(vec![HomeReading { id: 7, age_ms: 2_000, dated: None, is_typed: true, values }]);
    studio.send_from_gateway(session, &FromGateway::Abilities(Abilities::default().and(Opcode::Home)));
    let events = studio.send_from_client(session, &FromClient::Home(&upload.encode()));
    assert!(matches!(&events[..], [gateway::Event::Home(got)] if Upload::decode(got) == Ok(upload)));
    let status = HomeStatus { stored: vec![7], ..HomeStatus::default() };
    let events = studio.send_from_gateway(session, &FromGateway::Home(&status.encode()));
    assert!(matches!(&events[..], [Event::Home(got)] if HomeStatus::decode(got) == Some(status)));
}

/// Sends a test broadcast and the patient's receipt for it.
pub(super) fn probe(studio: &mut Recorder, session: &mut InSession) {
    let patient: PatientId = "P001".parse().unwrap();
    let (identity, key) = (gateway_identity(), gateway_identity().alerts.verifying_key());
    let mut owner =
        GroupOwner::new(identity.gateway, START.wall.0, START.mono, &mut ReplayRng([0x25; 32].to_vec()));
    let wrap = session.wrap.take().unwrap();
    let rekeys = owner.join(&patient, session.id, wrap, START.mono, &mut ReplayRng(Vec::new()));
    studio.send_from_gateway(session, &FromGateway::GroupKey(&rekeys[0].key));
    let draft = Draft {
        id: AlertId::new(START.wall, [0x24; 10]),
        sequence: 0,
        created: START.wall,
        expires: START.wall + Duration::from_secs(20),
        priority: Priority::Low,
        audience: Audience::Drill,
        cancels: None,
        text: "probe".into(),
    };
    let probe = draft.sign(&identity.alerts).unwrap();
    let sealed = owner.seal(&probe, START.mono, &mut ReplayRng(Vec::new())).unwrap();
    let events = studio.deliver_to_client(session, sealed.frame);
    assert!(matches!(&events[..], [Event::Probe(opened)] if *opened == probe));
    let answer = Receipt::sign(&probe, Stage::Decrypted, START.wall, &patient, &key, &receipt_key());
    studio.send_from_client(session, &FromClient::Receipt(&answer));
}

/// Adds the sent records and their independently decrypted plaintexts to a section of the vectors.
pub(super) fn records(
    scene: &mut Scene,
    sent: &[Sent],
    client: &mut Records,
    gateway: &mut Records,
    seen: &mut Frames,
) {
    for sent in sent {
        scene.frame(sent);
        for bytes in split(&sent.bytes) {
            let opcode = Opcode::from_number(bytes[4]).unwrap();
            if matches!(opcode, Opcode::EncMsg | Opcode::Probe) {
                seen.entry(bytes[4]).or_insert((bytes, None));
                continue;
            }
            let plaintext = if sent.from == "client" { client.open(&bytes) } else { gateway.open(&bytes) };
            scene.value(&format!("{opcode:?} opened"), &plaintext);
            seen.entry(bytes[4]).or_insert((bytes, Some(plaintext)));
        }
    }
}

pub(super) type Frames = BTreeMap<u8, (Vec<u8>, Option<Vec<u8>>)>;

/// Splits one transmission into its encoded frames.
pub(super) fn split(bytes: &[u8]) -> Vec<Vec<u8>> {
    frames(bytes).into_iter().map(|f| vitalward_protocol::frame::encode(f.opcode, &f.body)).collect()
}

pub(super) fn play() -> Recording {
    let mut seen = Frames::new();
    let mut scenes = Vec::new();
    let mut add = |title: &str, scene: Scene, seen: &mut Frames| {
        for entry in &scene.0 {
            if let (Some(opcode), Some(text)) = (entry["opcode"].as_u64(), entry["hex"].as_str()) {
                let bytes = hex::decode(text).unwrap();
                if split(&bytes).len() == 1 {
                    seen.entry(u8::try_from(opcode).unwrap()).or_insert((bytes, None));
                }
            }
        }
        scenes.push(json!({ "scene": title, "entries": scene.0 }));
    };

    let identity = gateway_identity();
    let mut keys = Scene::default();
    keys.value("gateway id", identity.gateway.as_bytes());
    keys.value("gateway's private ElGamal key x", &[0x02; 32]);
    keys.value("gateway's ElGamal key y", &identity.patient_login.verifying_key().to_bytes());
    keys.value("gateway's Ed25519 login seed", &[0x03; 32]);
    keys.value("gateway's Ed25519 login key", &identity.wearable_login.verifying_key().to_bytes());
    keys.value("gateway's alert seed", &[0x04; 32]);
    keys.value("gateway's alert key", &identity.alerts.verifying_key().to_bytes());
    keys.value("patient's private ElGamal key x", &[0x11; 32]);
    keys.value("patient's ElGamal key y", &client_login(ClientKind::Patient).verifying_key().to_bytes());
    keys.value("patient's receipt seed", &[0x12; 32]);
    keys.value("patient's receipt key", &receipt_key().verifying_key().to_bytes());
    keys.value("wearable's seed", &[0x13; 32]);
    keys.value("wearable's key", &client_login(ClientKind::Wearable).verifying_key().to_bytes());
    for (name, key) in [
        ("key id of the gateway's ElGamal key", identity.patient_login.verifying_key().key_id()),
        ("key id of the gateway's Ed25519 login key", identity.wearable_login.verifying_key().key_id()),
        (
            "key id of the gateway's alert key",
            vitalward_protocol::alert::key_id(&identity.alerts.verifying_key()),
        ),
    ] {
        keys.value(name, key.as_bytes());
    }
    add("keys", keys, &mut seen);

    // Record a patient's pairing and login, one alert and its receipt.
    let kind = ClientKind::Patient;
    let mut studio = Recorder::new(1);
    let (identity, gateway) = studio.pair(kind);
    add("patient pairing", pairing_scene(kind, studio.take()), &mut seen);
    let mut session = studio.log_in(&identity, gateway, &[Suite::Patient], None);
    let (scene, keys, mut from_client, mut from_gateway) = login_scene(Suite::Patient, studio.take());
    assert_eq!((session.id.as_bytes(), session.resume.expose()), (&keys.session, &keys.resume));
    seen.insert(Opcode::KeyVerification as u8, proof_frame(&scene));
    add("patient login", scene, &mut seen);

    let mut scene = Scene::default();
    let patient_id: PatientId = "P001".parse().unwrap();
    let token = [0x22; 16];
    studio.send_from_gateway(&mut session, &FromGateway::Token(token, studio.now.wall + TOKEN_LIFETIME));
    let mut owner = GroupOwner::new(
        studio.identity.gateway,
        START.wall.0,
        START.mono,
        &mut ReplayRng([0x23; 32].to_vec()),
    );
    let wrap = session.wrap.take().unwrap();
    let rekeys = owner.join(&patient_id, session.id, wrap, START.mono, &mut ReplayRng(Vec::new()));
    studio.send_from_gateway(&mut session, &FromGateway::GroupKey(&rekeys[0].key));
    let alert = alert_of(&studio.identity);
    let broadcast = owner.seal(&alert, START.mono, &mut ReplayRng(Vec::new())).unwrap();
    let events = studio.deliver_to_client(&mut session, broadcast.frame.clone());
    assert!(matches!(&events[..], [Event::Alert { epoch: Some(_), .. }]));
    let alerts_key = studio.identity.alerts.verifying_key();
    let receipt =
        Receipt::sign(&alert, Stage::Decrypted, START.wall, &patient_id, &alerts_key, &receipt_key());
    studio.send_from_client(&mut session, &FromClient::Receipt(&receipt));
    studio.send_from_gateway(&mut session, &FromGateway::DirectMsg(&alert));
    scene.value("first group key of the generation", &[0x23; 32]);
    let epoch = [&START.wall.0.to_be_bytes()[..], &1_u32.to_be_bytes()].concat();
    let (generation, step) = epoch.split_at(8);
    let key: [u8; 32] = expand(&prk_of(&[0x23; 32]), "group step", &[generation, step]);
    scene.value("group key after the patient's join", &key);
    let wrapped = sized_key(&rekeys[0].key, &keys.wrap, &epoch, studio.identity.gateway.as_bytes());
    assert_eq!(wrapped, key);
    let aead: [u8; 32] = expand(&prk_of(&key), "group aead", &[]);
    scene.value("group aead", &aead);
    let body = &broadcast.frame[HEADER_LEN..];
    let (found_generation, rest) = varint(body);
    let (found_step, rest) = varint(rest);
    let (counter, sealed) = varint(rest);
    assert_eq!((found_generation, found_step, counter), (START.wall.0, 1, 0));
    let header = &body[..body.len() - sealed.len()];
    let aad = [&[Opcode::EncMsg as u8][..], studio.identity.gateway.as_bytes(), header].concat();
    let opened = open(&aead, &[0; 12], &aad, sealed);
    assert_eq!(opened, alert.encode());
    scene.value("EncMsg opened", &opened);
    scene.value("content hash", &alert.content_hash());
    records(&mut scene, &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);
    add("patient session: token, group key, alert, receipt, alert again", scene, &mut seen);

    // Record a wearable's pairing, login, three vitals batches, remaining opcodes and resumption.
    let kind = ClientKind::Wearable;
    let mut studio = Recorder::new(2);
    let (identity, gateway) = studio.pair(kind);
    add("wearable pairing", pairing_scene(kind, studio.take()), &mut seen);
    let mut session = studio.log_in(&identity, gateway, &[Suite::Wearable], None);
    let (scene, keys, mut from_client, mut from_gateway) = login_scene(Suite::Wearable, studio.take());
    add("wearable login", scene, &mut seen);

    let token = [0x32; 16];
    studio.send_from_gateway(&mut session, &FromGateway::Token(token, studio.now.wall + TOKEN_LIFETIME));
    let update = FirmwareStatus {
        state: UpdateState::REFUSED,
        version: 2,
        received: 0,
        length: 70_000,
        refusal: Some(Refusal::OTHER_HARDWARE),
    };
    let status = DeviceStatus {
        cadence: Cadence { sample_ms: 1_000, upload_ms: 60_000 },
        battery: Some(Battery { percent: 80, charging: Some(false) }),
        link: LinkQuality { signal_dbm: Some(-61), reconnects: 3 },
        waiting: 59,
        lost: 0,
        firmware: Firmware {
            name: "golden 1.0".into(),
            version: 1,
            hardware: "golden-board".parse().unwrap(),
        },
        update: Some(update),
    };
    studio.send_from_client(&mut session, &FromClient::Status(&status));
    let settings = Settings::new(Interval::LIVE, Interval::LONGEST).unwrap();
    let ecg = WaveformRequest { signal: Signal::ECG, seconds: 10 };
    let offer = FirmwareOffer { image: 1, header: b"a signed header".to_vec(), length: 70_000 };
    let chunk = FirmwareChunk { image: 1, offset: 1_024, bytes: b"a piece".to_vec() };
    for instruction in [
        Instruction::Settings(settings),
        Instruction::Waveform(ecg),
        Instruction::Offer(offer),
        Instruction::Chunk(chunk),
    ] {
        let events = studio.send_from_gateway(&mut session, &FromGateway::Instruction(&instruction));
        assert!(matches!(&events[..], [Event::Instruction(got)] if *got == instruction));
    }
    let wave = waveform(&[1_000, 1_001, 1_003, 1_002, 998, 990, 985, 983]);
    let events = studio.send_from_client(&mut session, &FromClient::Waveform(&wave));
    assert!(matches!(&events[..], [gateway::Event::Waveform(got)] if *got == wave));
    let piece = FirmwareRequest { image: 1, offset: 1_024, length: 1_024 };
    studio.send_from_client(&mut session, &FromClient::FirmwareRequest(piece));
    studio.send_from_client(&mut session, &FromClient::FirmwareStatus(update));
    let mut previous = [0; 32];
    for seq in 1..=3 {
        let mut batch = batch(seq..=seq);
        batch.previous = previous;
        previous = batch.hash();
        let events = studio.send_from_client(&mut session, &FromClient::Vitals(&batch));
        assert!(matches!(&events[..], [gateway::Event::Vitals(got)] if *got == batch));
        studio.send_from_gateway(&mut session, &FromGateway::VitalsAck(Seq(seq)));
    }
    studio.send_from_client(&mut session, &FromClient::Heartbeat);
    studio.send_from_gateway(&mut session, &FromGateway::Heartbeat(studio.now.wall));
    studio.now = later(studio.now, Duration::from_secs(3_600));
    studio.send_from_client(&mut session, &FromClient::Heartbeat);
    studio.send_from_gateway(&mut session, &FromGateway::Disconnect(DisconnectReason::Shutdown));
    let mut scene = Scene::default();
    records(&mut scene, &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);
    add(
        "wearable session: token, status, instructions, a waveform, an update refused, three vitals, heartbeats, an hour later key updates and the end",
        scene,
        &mut seen,
    );

    let suite = Suite::Wearable;
    let ticket = Ticket { token, suite, key: Secret::new(keys.resume) };
    let record = ResumeRecord {
        client: identity.id.clone(),
        suite,
        key_id: session.key,
        key: Secret::new(keys.resume),
        abilities: Abilities::default(),
    };
    let gateway = GatewayEndpoint::new(kind, channel_of(kind), studio.now);
    let resumed = studio.log_in(&identity, gateway, &[suite], Some((ticket, record)));
    let (mut scene, _) = resume_scene(kind, &keys.resume, studio.take());
    assert_eq!(
        scene.0.iter().find(|e| e["name"] == "session id").unwrap()["hex"],
        hex::encode(resumed.id.as_bytes())
    );
    scene.value("token hash in the store", &token_hash(&token));
    add("wearable resumption", scene, &mut seen);

    let gateway_takes =
        |opcodes: &[Opcode]| FromGateway::Abilities(Abilities::from_iter(opcodes.iter().copied()));
    let life = SignedIncarnation::sign(START.wall, &gateway_identity().alerts);
    // Record clients that announce optional messages, and each of those messages.
    for kind in [ClientKind::Patient, ClientKind::Wearable] {
        let suite = kind.suites()[0];
        let (mut studio, mut session) = announcing(kind, Abilities::of(kind));
        let (scene, _, mut from_client, mut from_gateway) = login_scene(suite, studio.take());
        add(&format!("{kind} login, with abilities"), scene, &mut seen);
        if kind == ClientKind::Patient {
            studio.send_from_gateway(&mut session, &gateway_takes(&[Opcode::NoReceipt, Opcode::Help]));
            let events = studio.send_from_gateway(&mut session, &FromGateway::Life(life.clone()));
            assert!(matches!(&events[..], [Event::Life(got)] if *got == life));
            let clock =
                Fault::DeniedClock { client: UnixMillis(1), gateway: START.wall, tolerance: TOLERANCE };
            studio.send_from_gateway(&mut session, &FromGateway::Notice(clock.refusal().unwrap()));
            let names =
                Names { clinic: "Clinic".into(), phone: "+49 30 1234".into(), patient: "Patient A".into() };
            let events = studio.send_from_gateway(&mut session, &FromGateway::Names(&names));
            assert!(matches!(&events[..], [Event::Names(got)] if *got == names));
            let vitals = OwnVitals {
                age_ms: Some(2_000),
                battery: Some(80),
                simulated: true,
                quantities: batch(7..=7).samples[0].quantities.clone(),
            };
            let events = studio.send_from_gateway(&mut session, &FromGateway::OwnVitals(&vitals));
            assert!(matches!(&events[..], [Event::OwnVitals(got)] if *got == vitals));
            let alert = alert_of(&studio.identity).id();
            studio.send_from_client(&mut session, &FromClient::NoReceipt(alert, NoReceipt::NOT_KEPT));
            let help = Help { is_needed: true, ms_ago: 2_000 };
            let events = studio.send_from_client(&mut session, &FromClient::Help(help));
            assert!(matches!(&events[..], [gateway::Event::Help(got)] if *got == help));
            let state = HelpState { stage: HelpStage::COMING, by: "Ann".into() };
            let events = studio.send_from_gateway(&mut session, &FromGateway::HelpState(&state));
            assert!(matches!(&events[..], [Event::HelpState(got)] if *got == state));
            studio.send_from_gateway(
                &mut session,
                &gateway_takes(&[Opcode::NoReceipt, Opcode::Help, Opcode::Consult, Opcode::Audit]),
            );
            let body = consult::Body::Text { text: "Hello".into(), attachment: None };
            let (id, author) = (MessageId::from_bytes([0x4d; 16]), consult::Author::Patient);
            let entry = consult::Content { id, time: START.wall, author, body }.sign(
                &gateway_identity().alerts.verifying_key(),
                &"P001".parse().unwrap(),
                &receipt_key(),
            );
            let post = consult::Request::Post((&entry.unwrap()).into());
            let events = studio.send_from_client(&mut session, &FromClient::Consult(&post));
            assert!(matches!(&events[..], [gateway::Event::Consult(got)] if *got == post));
            let events =
                studio.send_from_gateway(&mut session, &FromGateway::Consult(&consult::Reply::Posted(id, 1)));
            assert!(matches!(&events[..], [Event::Consult(_)]));
            audited(&mut studio, &mut session);
        } else {
            studio.send_from_gateway(&mut session, &gateway_takes(&[Opcode::LiveSample, Opcode::Life]));
            studio.send_from_gateway(&mut session, &FromGateway::Life(SignedIncarnation::default()));
            let events = studio.send_from_client(&mut session, &FromClient::Life(&life));
            assert!(matches!(&events[..], [gateway::Event::Life(got)] if *got == life));
            studio.send_from_client(&mut session, &FromClient::LiveSample(&batch(7..=7).samples[0]));
            studio
                .send_from_gateway(&mut session, &FromGateway::Instruction(&Instruction::Clock(START.wall)));
            let present = gateway_identity();
            let login = LoginKey::from_secret(kind, [0x6b; 32]).unwrap().verifying_key();
            let next = PinnedGateway { login, ..present.pinned(kind) };
            let events =
                studio.send_from_gateway(&mut session, &FromGateway::Keys(&NextKeys::sign(&present, &next)));
            assert!(matches!(&events[..], [Event::Keys(got)] if **got == next));
        }
        let mut scene = Scene::default();
        records(&mut scene, &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);
        add(&format!("{kind} session, with abilities"), scene, &mut seen);
        if kind == ClientKind::Patient {
            probe(&mut studio, &mut session);
            let mut scene = Scene::default();
            records(&mut scene, &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);
            add("patient probe: group key, probe, answer", scene, &mut seen);
        }
    }

    let (mut studio, mut session) =
        announcing(ClientKind::Patient, Abilities::of(ClientKind::Patient).and(Opcode::Home));
    let (_, _, mut from_client, mut from_gateway) = login_scene(Suite::Patient, studio.take());
    home_reading(&mut studio, &mut session);
    records(&mut Scene::default(), &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);

    let (mut studio, mut session) = announcing(ClientKind::Wearable, Abilities::of(ClientKind::Wearable));
    let (_, _, mut from_client, mut from_gateway) = login_scene(Suite::Hybrid, studio.take());
    delta_batch(&mut studio, &mut session);
    records(&mut Scene::default(), &studio.take().0, &mut from_client, &mut from_gateway, &mut seen);

    // A provisioning call for the code ABC-...; `vitalward-provision` has the golden tests for the contents of such
    // frames.
    seen.insert(
        Opcode::Provision as u8,
        (vitalward_protocol::frame::encode(Opcode::Provision, b"\x01ABC\x00"), None),
    );
    seen.insert(Opcode::Error as u8, (error_frame(Fault::DeniedCodeWrong { tries_left: 2 }), None));
    Recording { json: json!({ "protocol": VERSION, "now_ms": START.wall.0, "scenes": scenes }), frames: seen }
}

/// Sends a batch before and after the gateway announces DELTA.
fn delta_batch(studio: &mut Recorder, session: &mut InSession) {
    let (mut batch, mut codec) = (batch(1..=2), vitalward_protocol::delta::DeltaCodec::default());
    let changed = &mut batch.samples[1].quantities;
    changed[0].reading.as_mut().unwrap().quality = Some(90);
    changed[3].reading.as_mut().unwrap().value.mantissa -= 1;
    for opcode in [Opcode::Vitals, Opcode::Delta] {
        session.client.send_vitals(&batch, &mut codec, START).unwrap();
        assert!(
            matches!(&studio.deliver_to_gateway(session)[..], [gateway::Event::Vitals(got)] if *got == batch)
        );
        assert_eq!(studio.sent.last().unwrap().bytes[4], opcode as u8);
        studio.send_from_gateway(session, &FromGateway::Abilities(Abilities::default().and(Opcode::Delta)));
    }
}

/// Records a wearable's login, traffic, key update and resumption with one suite.
pub(super) fn play_suite(suite: Suite, offered: &[Suite]) -> Vec<Value> {
    let number = suite.number();
    let mut scenes = Vec::new();
    let mut add = |title: &str, scene: Scene| {
        scenes.push(json!({ "scene": title, "suite": number, "entries": scene.0 }));
    };
    let kind = ClientKind::Wearable;
    let mut studio = Recorder::new(u64::from(number));
    let identity = Arc::new(ClientIdentity { id: id_of(kind), login: client_login(kind), receipts: None });
    studio.pinned =
        Some(PinnedClient { id: identity.id.clone(), login: identity.login.verifying_key(), receipts: None });
    let gateway = GatewayEndpoint::new(kind, channel_of(kind), studio.now);
    let mut session = studio.log_in(&identity, gateway, offered, None);
    let (scene, keys, mut from_client, mut from_gateway) = login_scene(suite, studio.take());
    assert_eq!((session.id.as_bytes(), session.resume.expose()), (&keys.session, &keys.resume));
    add("login", scene);

    let token = [0x42; 16];
    studio.send_from_gateway(&mut session, &FromGateway::Token(token, studio.now.wall + TOKEN_LIFETIME));
    studio.send_from_client(&mut session, &FromClient::Vitals(&batch(1..=1)));
    studio.send_from_gateway(&mut session, &FromGateway::VitalsAck(Seq(1)));
    studio.now = later(studio.now, Duration::from_secs(3_600));
    studio.send_from_client(&mut session, &FromClient::Heartbeat);
    let mut scene = Scene::default();
    let sent = studio.take().0;
    records(&mut scene, &sent, &mut from_client, &mut from_gateway, &mut Frames::new());
    add("session", scene);

    let ticket = Ticket { token, suite, key: Secret::new(keys.resume) };
    let record = ResumeRecord {
        client: identity.id.clone(),
        suite,
        key_id: session.key,
        key: Secret::new(keys.resume),
        abilities: Abilities::default(),
    };
    let gateway = GatewayEndpoint::new(kind, channel_of(kind), studio.now);
    let mut resumed = studio.log_in(&identity, gateway, offered, Some((ticket, record)));
    let (mut scene, keys) = resume_scene(kind, &keys.resume, studio.take());
    assert_eq!(resumed.id.as_bytes(), &keys.session);
    studio.send_from_client(&mut resumed, &FromClient::Heartbeat);
    let mut from_client = Records::new(Sealing::of(suite), keys.c2g, keys.session);
    let mut from_gateway = Records::new(Sealing::of(suite), keys.g2c, keys.session);
    let sent = studio.take().0;
    records(&mut scene, &sent, &mut from_client, &mut from_gateway, &mut Frames::new());
    add("resumption, and a heartbeat", scene);
    scenes
}

pub(super) fn proof_frame(scene: &Scene) -> (Vec<u8>, Option<Vec<u8>>) {
    let find =
        |key: &str, name: &str| scene.0.iter().find(|e| e[key] == name).unwrap()["hex"].as_str().unwrap();
    let bytes = hex::decode(find("frame", "KeyVerification")).unwrap();
    let opened = hex::decode(find("name", "KEY_VERIFICATION of the client opened")).unwrap();
    (bytes, Some(opened))
}

pub(super) fn sized_key(
    key: &vitalward_protocol::group::WrappedKey,
    wrap: &[u8; 32],
    epoch: &[u8],
    aad: &[u8],
) -> Vec<u8> {
    let bytes = postcard::to_allocvec(key).unwrap();
    let (_, rest) = varint(&bytes);
    let (_, rest) = varint(rest);
    open(wrap, epoch.try_into().unwrap(), aad, sized(rest).0)
}

/// The ERROR frame with which a gateway refuses for this fault.
pub(super) fn error_frame(fault: Fault) -> Vec<u8> {
    let mut endpoint = GatewayEndpoint::new(ClientKind::Wearable, Channel::Plain, START);
    endpoint.refuse(fault, START);
    endpoint.poll_transmit().unwrap()
}
