//! Tests conversations under faults: simultaneous messages, clock skew, interrupted attachments, crashes and restores
//! from backup. `VITALWARD_SIM_RUNS` sets the number of runs; `VITALWARD_SEED` reproduces one.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    actor::Actor,
    view::{MessageState, MessageView},
};
use protocol::{
    consult::{Body, CHUNK, FileState, MAX_FILE, Rejection, Status},
    id::{MessageId, PatientId},
    pacing::{FAST_WINDOW, SLOW_WINDOW},
};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};
use simulation::Sim;

const PATIENTS: usize = 3;

fn by() -> Actor {
    Actor::program("a simulation")
}

fn id(n: usize) -> MessageId {
    MessageId::from_bytes((n as u128).to_be_bytes())
}

/// Returns random bytes with a JPEG signature, different for each `n`.
fn picture(n: usize, size: usize) -> Vec<u8> {
    let mut picture = vec![0; size.max(3)];
    ChaCha20Rng::seed_from_u64(n as u64).fill_bytes(&mut picture);
    picture[..3].copy_from_slice(b"\xff\xd8\xff");
    picture
}

fn ward(seed: u64, patients: usize, wearables: usize) -> Sim {
    let mut sim = Sim::ward(seed, patients, wearables);
    (0..patients).for_each(|client| sim.read(client));
    sim
}

fn patient(sim: &Sim, client: usize) -> PatientId {
    sim.clients[client].wearer.clone()
}

fn staff_write(sim: &mut Sim, client: usize, id: MessageId, text: &str, file: Option<&[u8]>) {
    let patient = patient(sim, client);
    sim.node.ask(async |ward| {
        let mut held = 0;
        for piece in file.into_iter().flat_map(|file| file.chunks(1 << 20)) {
            held = ward
                .messaging()
                .attach(&patient, id, file.unwrap().len() as u64, held, piece.into())
                .await
                .unwrap();
        }
        ward.messaging().send_message(&patient, id, text, file.map(|_| "file".into()), &by()).await.unwrap();
    });
}

/// Reads a whole conversation as a staff member, page by page.
fn staff_read(sim: &mut Sim, client: usize) -> Vec<MessageView> {
    let (patient, mut all, mut before) = (patient(sim, client), Vec::new(), None);
    loop {
        let page =
            sim.node.ask(async |ward| ward.messaging().messages(&patient, 7, before, &by()).await.unwrap());
        all.splice(..0, page.messages);
        before = page.before;
        if before.is_none() {
            return all;
        }
    }
}

fn staff_open(sim: &mut Sim, client: usize, number: u64) -> Option<Vec<u8>> {
    let (patient, mut bytes) = (patient(sim, client), Vec::new());
    loop {
        let offset = bytes.len().try_into().unwrap();
        let piece = sim
            .node
            .ask(async |ward| ward.messaging().attachment(&patient, number, offset, &by()).await)
            .ok()?;
        bytes.extend(STANDARD.decode(piece.data).unwrap());
        if bytes.len() == piece.of.size as usize {
            return Some(bytes);
        }
    }
}

/// Returns the ID and text of each message on the patient's screen, in order.
fn on_screen(sim: &mut Sim, client: usize) -> Vec<(String, String)> {
    let lines = sim.clients[client].converse().thread.lines();
    let text = |body: &Body| if let Body::Text { text, .. } = body { Some(text.clone()) } else { None };
    lines.filter_map(|line| Some((line.id.to_string(), text(line.body?)?))).collect()
}

struct Sent {
    client: usize,
    is_patients: bool,
    text: String,
    file: Option<Vec<u8>>,
    is_withdrawn: bool,
}

/// Runs one seed of random faults. Returns how many messages were missing from a restored backup but held by a patient
/// client.
fn run_with_faults(seed: u64) -> usize {
    let mut rng = ChaCha20Rng::seed_from_u64(seed);
    let mut below = |bound: usize| rng.next_u32() as usize % bound;
    let mut sim = ward(seed, PATIENTS, 0);
    let mut sent = BTreeMap::<MessageId, Sent>::new();
    sim.crash_gateway();
    let (mut backups, mut recovered) = (vec![sim.node.backup()], 0);
    sim.node.start();
    for step in 1..=120 {
        let client = below(PATIENTS);
        match below(20) {
            kind @ 0..9 => {
                let (text, is_patients) = (format!("{step} of {client}"), kind < 5);
                let file = (below(3) == 0)
                    .then(|| picture(step, [1 + below(200_000), 2 * CHUNK as usize][below(2)]));
                if is_patients {
                    sim.write(client, id(step), &text, file.as_deref());
                } else {
                    staff_write(&mut sim, client, id(step), &text, file.as_deref());
                }
                sent.insert(id(step), Sent { client, is_patients, text, file, is_withdrawn: false });
            }
            9 => {
                let at = below(sent.len() + 1);
                let Some((of, one)) = sent.iter_mut().nth(at) else { continue };
                if one.is_patients {
                    sim.withdraw(one.client, id(step), *of);
                } else if let Some(there) =
                    staff_read(&mut sim, one.client).iter().find(|there| there.id == of.to_string())
                {
                    let patient = patient(&sim, one.client);
                    sim.node.ask(async |ward| {
                        ward.messaging().withdraw(&patient, there.number, &by()).await.unwrap()
                    });
                } else {
                    continue;
                }
                one.is_withdrawn = true;
            }
            10 => sim.read(client),
            11 => drop(staff_read(&mut sim, client)),
            12 | 13 => sim.cut(client),
            14 => sim.crash_client(client),
            15 => sim.swallow(client),
            16 => sim.clients[client].skew_ms = [-25_000, 0, 25_000][below(3)],
            17 => {
                sim.crash_gateway();
                backups.push(sim.node.backup());
                sim.node.start();
            }
            18 => {
                sim.crash_gateway();
                sim.node.restore(&backups[below(backups.len())]);
                recovered += forget_unrecoverable(&mut sim, &mut sent);
            }
            _ => sim.run_for(Duration::from_secs(3)),
        }
        sim.run_for(Duration::from_millis(below(400) as u64));
    }
    sim.run_for(Duration::from_secs(15));
    sim.run_until_quiet();
    for client in 0..PATIENTS {
        check(&mut sim, client, &sent, seed);
    }
    assert_eq!(sim.check(), [""; 0], "seed {seed}");
    recovered
}

/// Removes from `sent` the only data that a restore may lose: staff messages and files that are in neither the backup
/// nor the patient client. Returns the number of messages that only a client holds.
fn forget_unrecoverable(sim: &mut Sim, sent: &mut BTreeMap<MessageId, Sent>) -> usize {
    let mut recovered = 0;
    for client in 0..PATIENTS {
        let restored = staff_read(sim, client);
        let conversation = sim.clients[client].converse();
        sent.retain(|id, one| {
            let there = restored.iter().find(|there| there.id == id.to_string());
            let here = conversation.thread.lines().find(|line| line.id == *id);
            recovered += usize::from(there.is_none() && here.is_some());
            if one.client != client || one.is_patients {
                return true;
            }
            let has_file = there.is_some_and(|there| {
                there.attachment.as_ref().is_some_and(|file| file.received == Some(file.size))
            });
            one.file.take_if(|file| !has_file && conversation.files.get(id) != Some(file));
            there.is_some() || here.is_some()
        });
    }
    recovered
}

fn check(sim: &mut Sim, client: usize, sent: &BTreeMap<MessageId, Sent>, seed: u64) {
    sim.read(client);
    staff_read(sim, client);
    sim.run_until_quiet();
    let stored = staff_read(sim, client);
    let standing = stored.iter().filter_map(|one| Some((one.id.clone(), one.text.clone()?)));
    assert_eq!(
        on_screen(sim, client),
        standing.collect::<Vec<_>>(),
        "seed {seed}: patient and staff must see the same messages in the same order"
    );
    for one in &stored {
        assert!(
            one.text.as_ref().is_none_or(|text| text.ends_with(&format!(" of {client}"))),
            "seed {seed}: found another patient's message"
        );
        assert!(matches!(one.state, MessageState::Read | MessageState::Withdrawn), "seed {seed}: {one:?}");
    }
    for (id, one) in sent.iter().filter(|(_, one)| one.client == client) {
        let found: Vec<_> = stored.iter().filter(|there| there.id == id.to_string()).collect();
        if one.is_withdrawn && one.is_patients && found.is_empty() {
            continue;
        }
        assert_eq!(found.len(), 1, "seed {seed}: {} must be stored exactly once", one.text);
        if one.is_withdrawn {
            assert!(!one.is_patients || found[0].text.is_none(), "seed {seed}: {} was withdrawn", one.text);
            continue;
        }
        assert_eq!(found[0].text.as_ref(), Some(&one.text), "seed {seed}");
        if let Some(file) = &one.file {
            let is_whole = staff_open(sim, client, found[0].number).as_ref() == Some(file);
            assert!(
                is_whole && sim.clients[client].converse().files[id] == *file,
                "seed {seed}: the attachment of {} differs",
                one.text
            );
        }
    }
    let patients_own = stored.iter().filter(|one| one.by.is_none()).map(|one| &one.id);
    assert!(patients_own.is_sorted(), "seed {seed}: the patient's messages must be in the order written");
    let is_read = |status| matches!(status, Status::Read | Status::Withdrawn);
    assert!(sim.clients[client].converse().thread.lines().all(|line| is_read(line.status)), "seed {seed}");
}

#[test]
fn random_faults_never_lose_duplicate_or_misroute_messages() {
    let number = |variable| std::env::var(variable).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = number("VITALWARD_SEED")
        .map_or_else(|| 0..number("VITALWARD_SIM_RUNS").unwrap_or(8), |seed| seed..seed + 1);
    let recovered: usize = seeds.map(run_with_faults).sum();
    println!("{recovered} messages were recovered from patient clients");
    assert!(recovered > 0);
}

#[test]
fn largest_upload_resumes_without_blocking_texts_or_alerts() {
    let mut sim = ward(1, 1, 0);
    let file = picture(1, MAX_FILE as usize);
    sim.write(0, id(1), "a picture", Some(&file));
    let is_sending = |sim: &mut Sim| {
        matches!(sim.clients[0].converse().thread.lines().next().unwrap().file, Some(FileState::Sending(_)))
    };
    for round in 2..6 {
        sim.run_for(Duration::from_secs(2));
        sim.write(0, id(round), "more", None);
        let alert = sim.raise("Fire", None, None);
        sim.run_for(Duration::from_millis(500));
        assert!(sim.receipts(alert).values().all(Option::is_some));
        assert_eq!(staff_read(&mut sim, 0).len(), round);
        assert!(is_sending(&mut sim) && staff_open(&mut sim, 0, 1).is_none());
        sim.cut(0);
    }
    while is_sending(&mut sim) {
        sim.run_for(Duration::from_secs(1));
    }
    assert!(staff_open(&mut sim, 0, 1) == Some(file));
    // Each of the five sessions starts with a short chunk.
    let needed = 5 + (MAX_FILE - 5 * SLOW_WINDOW).div_ceil(FAST_WINDOW);
    assert!(
        sim.clients[0].converse().chunks <= needed as usize + 4,
        "each disconnection may repeat at most one chunk"
    );
}

#[test]
fn mismatched_attachment_is_deleted_and_rejected() {
    let mut sim = ward(1, 1, 0);
    sim.switch_off(0);
    sim.write(0, id(1), "a picture", Some(&picture(1, 50_000)));
    sim.clients[0].converse().files.get_mut(&id(1)).unwrap()[..4].copy_from_slice(b"\x7fELF");
    sim.come_back(0);
    sim.run_until_quiet();
    assert_eq!(staff_read(&mut sim, 0)[0].attachment.as_ref().unwrap().received, None);
    assert_eq!(staff_open(&mut sim, 0, 1), None);
    assert_eq!(
        sim.clients[0].converse().thread.lines().next().unwrap().status,
        Status::Rejected(Rejection::WRONG_FILE)
    );
}

#[test]
fn new_client_receives_neither_withdrawn_nor_delivered_messages() {
    let mut sim = ward(1, 1, 0);
    staff_write(&mut sim, 0, id(1), "old", None);
    sim.write(0, id(2), "mine", None);
    sim.run_until_quiet();
    sim.withdraw(0, id(3), id(1));
    sim.run_until_quiet();
    assert_eq!(
        staff_read(&mut sim, 0).iter().filter(|one| one.text.is_some()).count(),
        2,
        "a patient cannot withdraw a staff message"
    );
    sim.switch_off(0);
    staff_write(&mut sim, 0, id(4), "for somebody else", None);
    staff_write(&mut sim, 0, id(5), "new", None);
    let patient = patient(&sim, 0);
    sim.node.ask(async |ward| ward.messaging().withdraw(&patient, 3, &by()).await.unwrap());
    let simulation::Role::Patient(memory) = &mut sim.clients[0].role else { unreachable!() };
    memory.conversation = None;
    sim.pair(0);
    sim.run_until_quiet();
    sim.read(0);
    sim.run_until_quiet();
    assert_eq!(on_screen(&mut sim, 0), [(id(5).to_string(), "new".into())]);
    let states: Vec<_> = sim.clients[0].converse().thread.lines().map(|line| line.status).collect();
    assert_eq!(states, [Status::Delivered, Status::Withdrawn]);
}

#[test]
fn flooding_client_is_rejected_until_the_next_day() {
    let mut sim = ward(1, 1, 0);
    sim.max_delay_ms = 1;
    sim.crash_gateway();
    let empty = sim.node.backup();
    sim.node.start();
    (1..=501).for_each(|n| sim.write(0, id(n), "again", None));
    sim.run_until_quiet();
    let last = |sim: &mut Sim| sim.clients[0].converse().thread.lines().next_back().unwrap().status;
    assert_eq!(last(&mut sim), Status::Rejected(Rejection::TOO_MUCH));
    sim.withdraw(0, id(600), id(1));
    sim.run_until_quiet();
    assert_eq!(staff_read(&mut sim, 0)[0].text, None, "withdrawals are exempt from the daily limit");
    let next_day = |sim: &mut Sim| {
        sim.cut(0);
        sim.node.sleep(24 * 3_600_000);
        sim.run_until_quiet();
    };
    next_day(&mut sim);
    sim.write(0, id(502), "tomorrow", None);
    sim.run_until_quiet();
    assert_eq!(staff_read(&mut sim, 0).len(), 501);

    sim.crash_gateway();
    sim.node.restore(&empty);
    sim.run_until_quiet();
    next_day(&mut sim);
    assert_eq!(
        staff_read(&mut sim, 0).len(),
        501,
        "the daily limit must not lose messages that are resent after a restore"
    );
}

#[test]
fn message_withdrawn_while_offline_is_never_sent() {
    let mut sim = ward(1, 1, 0);
    sim.switch_off(0);
    sim.write(0, id(1), "rather not", None);
    sim.withdraw(0, id(2), id(1));
    sim.write(0, id(3), "this", None);
    sim.come_back(0);
    sim.run_until_quiet();
    assert_eq!(staff_read(&mut sim, 0).len(), 1);
    let states: Vec<_> = sim.clients[0].converse().thread.lines().map(|line| line.status).collect();
    assert_eq!(states, [Status::Withdrawn, Status::Delivered]);
}
