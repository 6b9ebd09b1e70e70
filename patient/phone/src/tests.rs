//! Tests the module through its byte interface, with a simulated browser. The browser tests cover whole sessions.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use crypto::{Secret, identity::SigningKey};
use patient_core::Credentials;
use protocol::{
    alert::{Alert, Audience, Draft, Priority},
    consult::{self, Attachment, Author, Body, Chunk, Content, Cursor, Page, Private, Reply},
    credential::{ClientIdentity, PinnedGateway},
    id::{AlertId, ClientId, GatewayId, MessageId},
    pairing::initiator::Granted,
    patient_info::OwnVitals,
    portal::{Statement, UnverifiedStatement},
    time::{Monotonic, Now, UnixMillis},
    vitals::KnownQuantity,
};
use serde_json::{Value, json};

use crate::{
    Phone, abi,
    conversation::{Conversation, Job},
    interface::{Change, Effect, Turn},
    readings::Readings,
    storage::{self, CredentialsEntry, Entries},
};

const START: UnixMillis = UnixMillis(1_800_000_000_000);
const ORIGIN: &str = "https://app.clinic.example";
const PNG: &[u8] = b"\x89PNG\r\n\x1a\n....";

static CREDENTIALS: LazyLock<Credentials> = LazyLock::new(|| {
    let keys = patient_core::candidate(&mut turn(0).rng).unwrap();
    let gateway = PinnedGateway {
        gateway: GatewayId::from_bytes([1; 16]),
        doctor: "D001".parse().unwrap(),
        login: keys.login.verifying_key(),
        alerts: key(1).verifying_key(),
        tls_spki: [0; 32],
    };
    let id = ClientId::Patient("P001".parse().unwrap());
    let identity = ClientIdentity { id, login: keys.login, receipts: keys.receipts };
    Credentials::granted(Granted { identity, gateway, network: None }).unwrap()
});

/// The gateway's alert key is number 1.
fn key(number: u8) -> SigningKey {
    SigningKey::from_secret(&Secret::new([number; 32]))
}

fn at(ms: u64) -> Now {
    Now { wall: UnixMillis(START.0 + ms), mono: Monotonic(ms) }
}

fn turn(ms: u64) -> Turn {
    Turn::new(at(ms), [9; 32])
}

fn emergency(audience: Audience, key: &SigningKey) -> Alert {
    let draft = Draft {
        id: AlertId::new(START, [1; 10]),
        sequence: 1,
        created: START,
        expires: START + Duration::from_secs(3_600),
        priority: Priority::High,
        audience,
        cancels: None,
        text: "Fire".into(),
    };
    draft.sign(key).unwrap()
}

/// A paired browser that never reaches its gateway.
struct Browser {
    phone: Phone,
    ms: u64,
    steps: u8,
    is_full: bool,
    stored: BTreeMap<String, Value>,
    view: BTreeMap<String, Value>,
    posted: Vec<Statement>,
    problems: Vec<Value>,
}

impl Browser {
    fn paired() -> Self {
        let credentials = storage::json(&CredentialsEntry::of(&CREDENTIALS));
        let stored = [(storage::CREDENTIALS.to_owned(), credentials.into())].into();
        let (phone, view, posted, problems) = Default::default();
        Self { phone, ms: 0, steps: 0, is_full: false, stored, view, posted, problems }
    }

    fn start(&mut self, command: &str) {
        self.run(&json!({command: {"origin": ORIGIN, "stored": self.stored}}), &[]);
    }

    /// Runs a command, and answers its storage requests afterwards.
    fn run(&mut self, command: &Value, payload: &[u8]) {
        let command = command.to_string();
        self.steps += 1;
        let request = [&[self.steps; 32][..], command.as_bytes(), payload].concat();
        let response = abi::respond(&mut self.phone, &request, command.len(), at(self.ms)).unwrap();
        let (mut rest, mut requests) = (part(&mut &*response), Vec::new());
        while !rest.is_empty() {
            let effect: Value = serde_json::from_slice(part(&mut rest)).unwrap();
            let payload = part(&mut rest);
            match effect["do"].as_str().unwrap() {
                "show" => self.view.extend(effect["view"].as_object().unwrap().clone()),
                "queued" | "paired" => self.problems.push(effect["problem"].clone()),
                "post" => {
                    let key = CREDENTIALS.parties().unwrap().computer;
                    self.posted.push(UnverifiedStatement::decode(payload).unwrap().verify(&key).unwrap());
                }
                "store" => requests.push(effect),
                _ => {}
            }
        }
        for effect in requests {
            for change in effect["changes"].as_array().unwrap().iter().filter(|_| !self.is_full) {
                let key = change["key"].as_str().unwrap().to_owned();
                match change["op"].as_str().unwrap() {
                    "delete" => self.stored.remove(&key),
                    _ => self.stored.insert(key, change["value"].as_str().unwrap_or_default().into()),
                };
            }
            self.run(&json!({"done": {"request": effect["request"], "ok": !self.is_full}}), &[]);
        }
    }

    /// Delivers a push message to a new worker, and returns whether its statement has a receipt.
    fn push(&mut self, alert: &[u8]) -> bool {
        self.start("start_worker");
        self.run(&json!({"pushed": {"sent": 7}}), alert);
        let [Statement::Pushed { sent: UnixMillis(7), receipt }] = &std::mem::take(&mut self.posted)[..]
        else {
            panic!("each push message gets exactly one statement")
        };
        receipt.is_some()
    }
}

fn part<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let length = u32::from_le_bytes(bytes.split_off(..4).unwrap().try_into().unwrap());
    bytes.split_off(..length as usize).unwrap()
}

#[test]
fn pushed_alert_gets_a_receipt_only_if_it_is_genuine_and_stored() {
    let mut browser = Browser::paired();
    let genuine = emergency(Audience::Ward, &key(1)).encode();
    for refused in [emergency(Audience::Ward, &key(2)), emergency(Audience::Drill, &key(1))] {
        assert!(!browser.push(&refused.encode()));
    }
    assert!(!browser.push(&[]));
    browser.is_full = true;
    assert!(!browser.push(&genuine));
    browser.is_full = false;
    assert!(browser.push(&genuine));
    browser.start("start");
    assert_eq!(browser.view["alerts"].as_array().unwrap().len(), 1);
    assert_eq!(browser.view["alerts"][0]["takesScreen"], true);
}

#[test]
fn repeated_push_leaves_a_read_alert_read() {
    let (mut browser, alert) = (Browser::paired(), emergency(Audience::Ward, &key(1)));
    browser.push(&alert.encode());
    browser.start("start");
    browser.run(&json!({"acknowledge": alert.id().to_string()}), &[]);
    assert!(browser.push(&alert.encode()));
    browser.start("start");
    assert_eq!(browser.view["alerts"][0]["unread"], false);
}

#[test]
fn alerts_are_deleted_after_their_retention() {
    let mut browser = Browser::paired();
    browser.push(&emergency(Audience::Ward, &key(1)).encode());
    for (days, entries) in [(29, 2), (31, 1)] {
        browser.ms = days * 86_400_000;
        browser.start("start");
        assert_eq!(browser.stored.len(), entries, "after {days} days");
    }
}

#[test]
fn revision_increases_even_if_the_clock_is_set_back() {
    let mut browser = Browser::paired();
    let revisions = [5_000, 0].map(|ms| {
        browser.ms = ms;
        browser.start("start_worker");
        browser.run(&json!({"notifications": {"subscription": null, "language": "de"}}), &[]);
        match browser.posted.pop() {
            Some(Statement::Notifications { revision, subscription: None, language: [b'd', b'e'] }) => {
                revision
            }
            other => panic!("{other:?}"),
        }
    });
    assert!(revisions[0] < revisions[1]);
}

#[test]
fn unsent_call_for_help_survives_a_restart_and_prevents_sleep() {
    let mut browser = Browser::paired();
    browser.start("start");
    assert_eq!(browser.view["busy"], false);
    browser.run(&json!({"help": true}), &[]);
    browser.start("start");
    browser.ms = 2_000;
    browser.run(&json!("tick"), &[]);
    assert_eq!((&browser.view["call"]["stage"], &browser.view["busy"]), (&json!("unsent"), &json!(true)));
}

#[test]
fn damaged_credentials_ask_for_pairing() {
    let mut browser = Browser::paired();
    browser.stored.insert(storage::CREDENTIALS.to_owned(), "{}".into());
    browser.start("start");
    assert_eq!(browser.view["paired"], false);
}

#[test]
fn failed_pairing_keeps_the_old_keys() {
    let mut browser = Browser::paired();
    let before = browser.stored.clone();
    for code in ["ABC-0", "abc def gh2"] {
        browser.run(&json!({"pair": {"origin": ORIGIN, "code": code}}), &[]);
    }
    for event in ["opened", "closed"] {
        browser.run(&json!(event), &[]);
    }
    assert_eq!(browser.problems, ["malformed", "unreachable"]);
    assert_eq!(browser.stored, before);
}

#[test]
fn refused_message_is_not_listed() {
    let mut browser = Browser::paired();
    browser.start("start");
    for (text, file) in [(" ", None), (&*"a".repeat(3_501), None), ("", Some("a.png"))] {
        browser.run(&json!({"send": {"text": text, "file": file}}), b"<script>");
    }
    browser.is_full = true;
    browser.run(&json!({"send": {"text": "Hello", "file": null}}), &[]);
    assert_eq!(browser.problems, ["empty", "long", "kind", "storage"]);
    assert_eq!(browser.view["messages"], json!([]));
}

#[test]
fn withdrawal_deletes_the_text_and_the_file() {
    let mut browser = Browser::paired();
    let traces = |browser: &Browser| {
        let stored = json!(browser.stored).to_string();
        [stored.contains(&hex::encode("It itches")), stored.contains(storage::FILE)]
    };
    browser.start("start");
    browser.run(&json!({"send": {"text": "It itches", "file": "rash.png"}}), PNG);
    browser.start("start");
    assert_eq!((&browser.view["messages"][0]["status"], traces(&browser)), (&json!("waiting"), [true; 2]));
    browser.run(&json!({"withdraw": browser.view["messages"][0]["id"]}), &[]);
    browser.start("start");
    assert_eq!((&browser.view["messages"][0]["status"], traces(&browser)), (&json!("withdrawn"), [false; 2]));
}

#[test]
fn download_that_keeps_arriving_damaged_is_abandoned_and_never_stored() {
    let (id, turn) = (MessageId::from_bytes([7; 16]), &mut turn(0));
    let body = Body::Text { text: String::new(), attachment: Some(Attachment::of("a.png", PNG).unwrap()) };
    let content = Content { id, time: START, author: Author::Staff("A".into()), body };
    let entry = content.sign(&key(1).verifying_key(), &CREDENTIALS.patient, &key(1)).unwrap();
    let mut unsent = vec![(1, (&entry).into())];
    let mut conversation = Conversation::open(&CREDENTIALS, &Entries::default(), turn).unwrap();
    conversation.queue(Job::Begin(key(1).verifying_key()));
    let mut downloads = 0;
    for _ in 0..20 {
        let reply = conversation.advance(turn).map(|request| match request {
            consult::Request::Get(message, offset) => {
                downloads += 1;
                Reply::Chunk(Chunk { message, offset, bytes: Private(vec![0; PNG.len()]) })
            }
            _ => {
                let (entries, cursor) = (std::mem::take(&mut unsent), Cursor::default().after(id));
                Reply::Page(Page {
                    is_rewound: false,
                    entries,
                    cursor,
                    has_more: false,
                    read: 0,
                    lacks: vec![],
                })
            }
        });
        conversation.queue(
            reply.map_or(Job::Retry, |reply| Job::Heard(Private(postcard::to_allocvec(&reply).unwrap()))),
        );
        for (effect, _) in std::mem::take(&mut turn.effects) {
            if let Effect::Store { request, changes } = effect {
                assert!(changes.iter().all(|change| matches!(change, Change::Put { .. })));
                conversation.finish(request, true, Vec::new(), turn);
            }
        }
    }
    assert_eq!(downloads, 3);
}

#[test]
fn readings_expire_and_the_trend_keeps_one_point_a_minute_for_a_day() {
    let quantities = vec![KnownQuantity::PULSE_RATE.measured(725, -1)];
    let vitals = OwnVitals { age_ms: Some(0), battery: None, simulated: true, quantities };
    let mut readings = Readings::open(&Entries::default(), &mut turn(0));
    let lengths = [0, 59_000, 60_000, 86_400_000].map(|ms| {
        let mut turn = turn(ms);
        readings.update(vitals.clone(), &mut turn);
        assert_eq!(
            readings.view(at(ms + 10_999)).unwrap()["values"],
            json!([{"sign": "pulse", "value": 72.5}])
        );
        assert_eq!(readings.view(at(ms + 11_000)), None);
        turn.effects.into_iter().find_map(|(effect, _)| match effect {
            Effect::Show { view } => view["trend"].as_array().map(Vec::len),
            _ => None,
        })
    });
    assert_eq!(lengths, [Some(1), None, Some(2), Some(2)]);
}
