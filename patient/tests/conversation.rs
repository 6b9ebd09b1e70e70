//! Integration tests of the patient's side of a conversation, against the real gateway.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "unwrap, expect and indexing are acceptable in tests"
)]

mod support;

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::atomic::Ordering,
};

use gateway::{api::By, ward::view::MessageState};
use patient::{
    agent::{AgentCommand, AgentEvent},
    conversation::{ChatMessage, Conversation, ConversationAction, Draft, Source},
};
use protocol::{
    alert::Stage,
    consult::{FileState, Private, Status},
};

use crate::support::{Patient, Ward, config, folder};

const MB: usize = 1 << 20;

impl Patient {
    async fn submit(&self, wish: ConversationAction) {
        self.send_command(AgentCommand::Talk(wish)).await;
    }

    async fn send_message(&self, text: &str, file: Option<Source>) {
        self.submit(ConversationAction::Say(Draft { text: text.to_owned(), file })).await;
    }

    async fn conversation(&mut self) -> Conversation {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::Conversation(conversation) => Some(conversation.clone()),
            _ => None,
        };
        self.next("the conversation", pick).await
    }

    async fn until(&mut self, is: impl Fn(&ChatMessage) -> bool) -> ChatMessage {
        loop {
            if let Some(letter) = self.conversation().await.shown.into_iter().find(&is) {
                return letter;
            }
        }
    }

    async fn refusal(&mut self) -> String {
        let pick = |event: &AgentEvent| match event {
            AgentEvent::MessageRefused { reason } => Some(reason.clone()),
            _ => None,
        };
        self.next("a refusal", pick).await
    }
}

fn is(text: &str, status: Status) -> impl Fn(&ChatMessage) -> bool {
    move |letter| letter.text() == Some(text) && letter.status == status
}

fn is_whole(letter: &ChatMessage) -> bool {
    letter.file.as_ref().is_some_and(|file| file.state == FileState::Whole)
}

fn picture(size: usize) -> Vec<u8> {
    b"\x89PNG\r\n\x1a\n".iter().copied().chain((0..=250).cycle()).take(size).collect()
}

/// Lists the files of the only conversation in a data directory.
fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths(folder).filter(|path| path.is_dir()).flat_map(|path| paths(&path)).collect()
}

/// Binds a local address that never responds.
fn silent() -> (std::net::TcpListener, SocketAddr) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_flow_both_ways_and_need_explicit_read() {
    let (ward, (_parent, folder)) = (Ward::start().await, folder());
    let mut patient = Patient::paired(&ward, &folder).await;
    patient.send_message("It itches", None).await;
    patient.until(is("It itches", Status::Waiting)).await;
    patient.until(is("It itches", Status::Delivered)).await;
    ward.write("Do not scratch", None).await;
    let answer = patient.until(ChatMessage::is_new).await;
    ward.until("the message to be delivered", async |_| {
        ward.messages().await[1].state == MessageState::Delivered
    })
    .await;
    patient.until(is("It itches", Status::Read)).await;
    assert_eq!(ward.messages().await[1].state, MessageState::Delivered);
    patient.submit(ConversationAction::Read(vec![answer.id])).await;
    ward.until("the message to be read", async |_| ward.messages().await[1].state == MessageState::Read)
        .await;
    patient.submit(ConversationAction::Withdraw(answer.id)).await;
    assert!(patient.refusal().await.contains("that you wrote"));
    let events = format!("{:?}", patient.stop().await);
    assert!(!events.contains("itches") && !events.contains("scratch"), "{events}");
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_messages_are_sent_later_despite_torn_log_tail() {
    let (ward, (parent, folder), (_held, nowhere)) = (Ward::start().await, folder(), silent());
    Patient::paired(&ward, &folder).await.stop().await;
    let original = parent.path().join("rash.png");
    fs::write(&original, picture(50_000)).unwrap();
    let mut away = Patient::start(config(None), &folder, nowhere);
    away.send_message("first", Some(Source::Path(original.clone()))).await;
    away.send_message("torn", None).await;
    away.until(is("torn", Status::Waiting)).await;
    away.stop().await;
    fs::remove_file(original).unwrap();
    for file in files(&folder) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    let log = files(&folder).into_iter().find(|path| path.ends_with("log")).unwrap();
    let mut bytes = fs::read(&log).unwrap();
    // Simulate a torn write: the file has its full length, but its last bytes are zero.
    bytes.iter_mut().rev().take(20).for_each(|byte| *byte = 0);
    fs::write(&log, bytes).unwrap();

    let mut back = Patient::start(config(None), &folder, ward.address);
    back.until(is_whole).await;
    back.send_message("second", None).await;
    back.until(is("second", Status::Delivered)).await;
    back.stop().await;
    assert_eq!(ward.texts().await, ["first", "second"]);
    let kept = Patient::start(config(None), &folder, nowhere).conversation().await.shown;
    assert_eq!(kept.iter().filter_map(ChatMessage::text).collect::<Vec<_>>(), ["first", "second"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_resumes_after_disconnect_without_delaying_alerts() {
    let (ward, (_parent, folder)) = (Ward::start().await, folder());
    let mut patient = Patient::paired(&ward, &folder).await;
    patient.send_message("", Some(Source::Bytes("rash.png".into(), Private(picture(20 * MB))))).await;
    let heard = || ward.heard.load(Ordering::SeqCst);
    ward.until("a partial upload", async |_| heard() > 4 * MB).await;
    ward.cut();
    patient.next_session().await;
    let alert = ward.raise("Fire", None).await;
    ward.until_receipt(alert, Stage::Decrypted).await;
    assert!(heard() < 20 * MB, "the upload delayed the alert's receipt");
    patient.until(is_whole).await;
    assert!(heard() < 22 * MB, "the upload restarted instead of resuming: {} bytes sent", heard());
    assert_eq!(ward.messages().await[0].attachment.as_ref().unwrap().received, Some(20 << 20));
}

#[tokio::test(flavor = "multi_thread")]
async fn download_resumes_is_verified_and_is_deleted_on_withdrawal() {
    let (ward, (_parent, folder), bytes) = (Ward::start().await, folder(), picture(16 * MB));
    let mut patient = Patient::paired(&ward, &folder).await;
    let number = ward.write("Look", Some(&bytes)).await;
    let path = patient.until(ChatMessage::is_new).await.file.unwrap().path;
    let part =
        || files(&folder).into_iter().find(|path| path.metadata().is_ok_and(|file| file.len() > MB as u64));
    ward.until("a partial download", async |_| part().is_some()).await;
    patient.stop().await;
    assert!(!path.exists(), "an incomplete file must not have its final name");
    // Corrupt the partial file. Detecting this proves that the download resumed instead of restarting.
    let mut spoilt = fs::read(part().unwrap()).unwrap();
    spoilt[100] ^= 1;
    fs::write(part().unwrap(), spoilt).unwrap();

    let mut patient = Patient::start(config(None), &folder, ward.address);
    let is_damaged = |event: &AgentEvent| matches!(event, AgentEvent::ConversationFault(Some(why)) if why.contains("damaged"));
    patient.next("the corruption report", |event| is_damaged(event).then_some(())).await;
    patient.until(is_whole).await;
    assert!(fs::read(&path).unwrap() == bytes);
    ward.inner()
        .messaging()
        .withdraw(&"P001".parse().unwrap(), number, &By::program("a test"))
        .await
        .unwrap();
    let gone = patient.until(|letter| letter.status == Status::Withdrawn).await;
    assert_eq!((gone.text(), files(&folder).len()), (None, 1), "only the log is left");
    let log = fs::read(&files(&folder)[0]).unwrap();
    assert!(!String::from_utf8_lossy(&log).contains("Look"), "the text is still on the disk");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_pairing_neither_shows_nor_sends_old_messages() {
    let (ward, other, (_parent, folder), (_held, nowhere)) =
        (Ward::start().await, Ward::start().await, folder(), silent());
    Patient::paired(&ward, &folder).await.stop().await;
    let mut away = Patient::start(config(None), &folder, nowhere);
    away.send_message("for the first gateway", None).await;
    away.conversation().await;
    away.stop().await;
    let mut patient = Patient::paired(&other, &folder).await;
    patient.send_message("new", None).await;
    assert_eq!(patient.conversation().await.shown.len(), 1);
    patient.until(is("new", Status::Delivered)).await;
    assert_eq!(other.texts().await, ["new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_message_is_rejected_and_not_stored() {
    let (ward, (parent, folder)) = (Ward::start().await, folder());
    let mut patient = Patient::paired(&ward, &folder).await;
    let program = Source::Bytes("a.png".into(), Private(b"\x7fELF\x02".to_vec()));
    for (text, file, why) in [
        (" ", None, "empty"),
        (&*"a".repeat(3_501), None, "too long"),
        ("a", Some(program), "Unsupported file type"),
        ("a", Some(Source::Path(parent.path().to_owned())), "not a file"),
        ("a", Some(Source::Path(parent.path().join("none"))), "cannot be read"),
    ] {
        patient.send_message(text, file).await;
        let refusal = patient.refusal().await;
        assert!(refusal.contains(why), "{refusal}");
    }
    assert!(files(&folder).is_empty() && ward.messages().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_messages_are_reported_again_after_restart() {
    let (ward, (_parent, folder), (_held, nowhere)) = (Ward::start().await, folder(), silent());
    let mut patient = Patient::paired(&ward, &folder).await;
    ward.write("Look", None).await;
    let letter = patient.until(ChatMessage::is_new).await;
    patient.stop().await;
    assert_eq!(Patient::start(config(None), &folder, nowhere).conversation().await.changed, [letter]);
}
