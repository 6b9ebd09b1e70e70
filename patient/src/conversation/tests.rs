//! Tests of the conversation worker without a gateway.

use std::sync::Arc;

use host::Clock;
use protocol::consult::{Parties, Thread};
use tokio::sync::mpsc;

use super::{
    files::Files,
    log::Log,
    worker::{Output, WorkerCommand, WorkerContext},
    *,
};
use crate::{
    agent::AgentEvent,
    store::{
        Binding, Store,
        tests::{NOW, binding},
    },
};

/// Runs a conversation worker on these actions and returns the events that it emits.
fn run_worker(store: &Arc<Store>, binding: &Binding, wishes: Vec<ConversationAction>) -> Vec<AgentEvent> {
    let ((orders, taken), (output, mut receiver)) = (mpsc::channel(16), mpsc::channel(64));
    wishes.into_iter().for_each(|wish| orders.try_send(WorkerCommand::Wish(wish)).unwrap());
    drop(orders);
    let (store, binding) = (Arc::clone(store), binding.clone());
    WorkerContext { store, binding, clock: Clock::start(), reads_all: false, output }.work(taken);
    let events = std::iter::from_fn(|| receiver.try_recv().ok());
    events.filter_map(|output| if let Output::Tell(event) = output { Some(event) } else { None }).collect()
}

fn paired() -> (tempfile::TempDir, Arc<Store>, Binding, Parties) {
    let (parent, binding) = (tempfile::tempdir().unwrap(), binding("P001", "D001"));
    let store = Arc::new(Store::open(&parent.path().join("patient")).unwrap());
    let computer = binding.identity.receipts.as_ref().unwrap().verifying_key();
    let parties =
        Parties { gateway: binding.gateway.alerts.clone(), patient: binding.patient.clone(), computer };
    (parent, store, binding, parties)
}

fn send_action() -> ConversationAction {
    let file = Some(Source::Bytes("a.txt".into(), Private(b"a".to_vec())));
    ConversationAction::Say(Draft { text: "a".into(), file })
}

#[test]
fn long_history_is_loaded_in_batches_from_newest() {
    let (_parent, store, binding, parties) = paired();
    let (thread, key) = (Thread::new(parties.clone()), binding.identity.receipts.as_ref().unwrap());
    let record = |number: u128| {
        let body = Body::Text { text: number.to_string(), attachment: None };
        thread.write(MessageId::from_bytes(number.to_be_bytes()), NOW, body, key).unwrap()
    };
    let mut log = Log::open(&Files::of(store.path(), &parties).folder, drop).unwrap();
    log.append(&(1..=10_000).map(record).collect::<Vec<_>>()).unwrap();
    let events = run_worker(&store, &binding, vec![ConversationAction::Older]);
    let [AgentEvent::Conversation(first), AgentEvent::Conversation(more)] = &*events else {
        panic!("{events:?}")
    };
    assert_eq!(
        (first.shown.len(), first.older, first.changed.len()),
        (MESSAGE_BATCH, 10_000 - MESSAGE_BATCH, 0)
    );
    assert_eq!((first.shown[MESSAGE_BATCH - 1].text(), more.shown.len()), (Some("10000"), 2 * MESSAGE_BATCH));
}

#[test]
fn unreadable_log_is_reported_and_not_overwritten() {
    let (_parent, store, binding, parties) = paired();
    std::fs::create_dir_all(Files::of(store.path(), &parties).folder.join("log")).unwrap();
    let events = run_worker(&store, &binding, vec![send_action()]);
    assert!(
        matches!(&*events, [AgentEvent::ConversationFault(Some(_)), AgentEvent::MessageRefused { .. }]),
        "{events:?}"
    );
}

#[test]
fn factory_reset_erases_messages_and_attachments() {
    let (_parent, store, binding, parties) = paired();
    run_worker(&store, &binding, vec![send_action()]);
    let folder = Files::of(store.path(), &parties).folder;
    assert_eq!(folder.read_dir().unwrap().count(), 2);
    store.erase().unwrap();
    assert!(!folder.exists());
}

fn losses(events: &[AgentEvent]) -> usize {
    events.iter().filter(|event| matches!(event, AgentEvent::MessagesLost { .. })).count()
}

#[test]
fn corrupt_log_is_reported_and_backed_up() {
    let (_parent, store, binding, parties) = paired();
    run_worker(&store, &binding, vec![send_action(), send_action()]);
    let folder = Files::of(store.path(), &parties).folder;
    let mut bytes = std::fs::read(folder.join("log")).unwrap();
    bytes[1] ^= 0x40;
    std::fs::write(folder.join("log"), &bytes).unwrap();
    assert_eq!(losses(&run_worker(&store, &binding, vec![send_action()])), 1);
    assert!(folder.read_dir().unwrap().any(|entry| std::fs::read(entry.unwrap().path()).unwrap() == bytes));
    assert_eq!(losses(&run_worker(&store, &binding, Vec::new())), 0);
}

#[test]
fn unsent_messages_are_reported_once_after_new_pairing() {
    let (_parent, store, before, _) = paired();
    run_worker(&store, &before, vec![send_action()]);
    let after = binding("P001", "D001");
    assert_eq!([(); 2].map(|()| losses(&run_worker(&store, &after, Vec::new()))), [1, 0]);
}

#[test]
fn withdrawn_text_is_deleted_from_an_existing_log_and_its_copies() {
    let (_parent, store, binding, parties) = paired();
    let (thread, key) = (Thread::new(parties.clone()), binding.identity.receipts.as_ref().unwrap());
    let id = |number| MessageId::from_bytes([number; 16]);
    let text = |text: &str| Body::Text { text: text.into(), attachment: None };
    let records = [(1, text("a mistake")), (2, text("correct")), (3, Body::Withdrawal(id(1)))]
        .map(|(number, body)| thread.write(id(number), NOW, body, key).unwrap());
    let folder = Files::of(store.path(), &parties).folder;
    Log::open(&folder, drop).unwrap().append(&records).unwrap();
    std::fs::copy(folder.join("log"), folder.join("log-damaged-0")).unwrap();
    run_worker(&store, &binding, vec![send_action()]);
    for name in ["log", "log-damaged-0"] {
        let bytes = std::fs::read(folder.join(name)).unwrap();
        let stored = String::from_utf8_lossy(&bytes);
        assert!(!stored.contains("a mistake") && stored.contains("correct"), "{name}");
    }
    let events = run_worker(&store, &binding, Vec::new());
    let [AgentEvent::Conversation(reopened)] = &*events else { panic!("{events:?}") };
    let texts: Vec<_> = reopened.shown.iter().map(ChatMessage::text).collect();
    assert_eq!(texts, [Some("correct"), None, Some("a")]);
}
