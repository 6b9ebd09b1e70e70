//! The conversation worker: drives one conversation's [`Thread`] and stores each change before reporting it. It blocks
//! on the disk, so it runs on its own OS thread.

use std::{collections::HashMap, io, path::Path, sync::Arc, time::Duration};

use crypto::identity::{SigningKey, VerifyingKey};
use host::{Clock, entropy::system_rng, exit::without_numbers};
use protocol::{
    consult::{
        Author, Body, FileState, Heard, Line, MAX_TEXT, PAGE, Parties, Private, Record, Request, Status,
        Step, Thread,
    },
    id::MessageId,
    time::Monotonic,
};
use rand_core::Rng;
use tokio::sync::mpsc;

use super::{
    AT_ONCE, Conversation, Draft, Enclosure, Letter, Wish,
    files::{self, Files},
    log::Log,
};
use crate::{
    agent::AgentEvent,
    store::{Binding, Store},
    wording::sentence,
};

/// Minimum interval between progress updates while transferring a file or a long history.
const PROGRESS: Duration = Duration::from_millis(250);
/// The number of corrupt downloads of an attachment after which it is abandoned until the next start.
const TRIES: u8 = 3;

/// An input to the conversation worker.
#[derive(Debug)]
pub(crate) enum Order {
    /// The session with this number started, with a gateway that supports conversations.
    Begin(u64, VerifyingKey),
    /// The body of a CONSULT message received from the gateway.
    Heard(Private),
    /// A periodic tick, every few seconds, that triggers retries.
    Tick,
    Wish(Wish),
}

/// An output of the conversation worker or the audit task.
#[derive(Debug)]
pub(crate) enum Output {
    /// A request to send to the gateway, if the session with this number is still open.
    Ask(u64, Request),
    /// A request from the audit task, which may be sent in any session.
    Audit(Private),
    Tell(AgentEvent),
}

/// The resources and settings of the conversation worker.
pub(crate) struct Desk {
    /// The data directory, held so that it stays locked while the worker may write.
    pub(crate) store: Arc<Store>,
    pub(crate) binding: Binding,
    pub(crate) clock: Clock,
    /// Whether to mark incoming messages as read automatically.
    pub(crate) reads_all: bool,
    pub(crate) output: mpsc::Sender<Output>,
}

impl Desk {
    /// Runs the conversation worker until its command channel closes.
    pub(crate) fn work(self, mut orders: mpsc::Receiver<Order>) {
        let Binding { patient, identity, gateway, former, .. } = &self.binding;
        let Some(key) = &identity.receipts else { return };
        let parties = Parties {
            // Use the gateway's key from pairing time, so that key rotation does not change the directory name.
            gateway: former.first().unwrap_or(&gateway.alerts).clone(),
            patient: patient.clone(),
            computer: key.verifying_key(),
        };
        let (mut begun, mut is_faulty) = (Vec::new(), false);
        let mut scribe = loop {
            let error = match Scribe::open(&self, self.store.path(), &parties, key) {
                Ok(scribe) => break scribe,
                Err(error) => format!("your messages cannot be read on this computer: {error}"),
            };
            if !std::mem::replace(&mut is_faulty, true) {
                self.tell(AgentEvent::ConversationFault(Some(said(&error))));
            }
            match orders.blocking_recv() {
                Some(Order::Begin(number, key)) => {
                    begun.retain(|(_, earlier)| *earlier != key);
                    begun.push((number, key));
                }
                Some(Order::Wish(Wish::Say(_) | Wish::Withdraw(_))) => self.refuse(&error),
                Some(_) => {}
                None => return,
            }
        };
        if is_faulty {
            self.tell(AgentEvent::ConversationFault(None));
        }
        self.binding.alert_keys().for_each(|key| scribe.thread.trust(key));
        begun.into_iter().for_each(|(number, key)| scribe.obey(Order::Begin(number, key)));
        scribe.go_on();
        while let Some(order) = orders.blocking_recv() {
            scribe.obey(order);
            scribe.go_on();
        }
        if scribe.has_untold {
            scribe.tell();
        }
    }

    fn tell(&self, event: AgentEvent) {
        // Ignore a closed channel, which means that the agent has stopped.
        self.output.blocking_send(Output::Tell(event)).ok();
    }

    fn lose(&self, reason: &str) {
        self.tell(AgentEvent::MessagesLost { reason: reason.to_owned() });
    }

    fn refuse(&self, why: &str) {
        self.tell(AgentEvent::MessageRefused { reason: said(why) });
    }
}

struct Scribe<'a> {
    desk: &'a Desk,
    key: &'a SigningKey,
    thread: Thread,
    log: Log,
    files: Files,
    session: Option<u64>,
    /// How many of the newest messages to include in each snapshot.
    window: usize,
    /// The last reported status of each message, and whether its attachment was complete.
    told: HashMap<MessageId, (Status, bool)>,
    told_at: Monotonic,
    has_untold: bool,
    /// Whether a messaging fault has been reported to the patient and not yet cleared.
    is_faulty: bool,
    /// The number of corrupt downloads of each message's attachment.
    damaged: HashMap<MessageId, u8>,
}

impl<'a> Scribe<'a> {
    fn open(desk: &'a Desk, store: &Path, parties: &Parties, key: &'a SigningKey) -> io::Result<Self> {
        let (files, mut thread) = (Files::of(store, parties), Thread::new(parties.clone()));
        let log = Log::open(&files.folder, |record| thread.apply(record))?;
        let with_file: Vec<_> =
            thread.lines().filter(|line| line.file.is_some()).map(|line| line.id).collect();
        let mut scribe = Self {
            desk,
            key,
            thread,
            log,
            files,
            session: None,
            window: AT_ONCE,
            told: HashMap::new(),
            told_at: desk.clock.now().mono,
            has_untold: false,
            is_faulty: false,
            damaged: HashMap::new(),
        };
        with_file.into_iter().for_each(|id| scribe.look_at_file(id));
        scribe.told = scribe.thread.lines().map(|line| (line.id, state(&line))).collect();
        let gone = scribe.told.iter().filter(|(_, (status, _))| *status == Status::Withdrawn);
        scribe.files.delete(&gone.map(|(id, _)| *id).collect::<Vec<_>>());
        if !scribe.told.is_empty() {
            // Report unread messages again, in case the client crashed after storing them but before reporting them.
            for id in scribe.thread.unread() {
                scribe.told.remove(&id);
            }
            scribe.tell();
        }
        if scribe.log.is_damaged() {
            desk.lose(
                "The conversation saved on this computer is damaged; a copy is kept. Messages will be \
                 downloaded from the clinic again. Unsent messages may be missing: please check, and write \
                 them again.",
            );
        }
        if scribe.files.newly_left().iter().any(|folder| has_unsent(folder, parties)) {
            desk.lose(
                "Messages that were still unsent when this computer was set up again will not be sent. \
                Please write them again.",
            );
        }
        Ok(scribe)
    }

    fn look_at_file(&mut self, id: MessageId) {
        let held = self.thread.attachment(id).map_or(0, |file| self.files.held(id, file));
        self.thread.holds(id, held);
    }

    fn obey(&mut self, order: Order) {
        let done = match order {
            Order::Begin(session, key) => {
                self.thread.trust(&key);
                self.session = Some(session);
                return self.thread.begin();
            }
            Order::Tick => {
                // Publish any changes left unreported when a session dropped during a transfer.
                if self.has_untold {
                    self.tell();
                }
                return self.thread.resume();
            }
            Order::Heard(body) => self.hear(&body),
            Order::Wish(Wish::Say(draft)) => match self.say(draft) {
                Ok(()) => return self.desk.tell(AgentEvent::MessageKept),
                Err(why) => return self.desk.refuse(&why),
            },
            Order::Wish(Wish::Withdraw(id)) => {
                return self.withdraw(id).unwrap_or_else(|why| self.desk.refuse(&why));
            }
            Order::Wish(Wish::Read(ids)) => self.read(ids),
            Order::Wish(Wish::ReadAll) => self.read(self.thread.unread().collect()),
            Order::Wish(Wish::Older) => {
                self.window += AT_ONCE;
                return self.tell();
            }
        };
        if let Err(error) = done {
            self.fail(&error);
        }
    }

    /// Pauses messaging and reports the error. The session stays open, because it also carries emergency alerts.
    fn fail(&mut self, error: &io::Error) {
        self.thread.pause();
        if !std::mem::replace(&mut self.is_faulty, true) {
            let why = format!("messages are delayed by a problem on this computer ({error}); trying again");
            self.desk.tell(AgentEvent::ConversationFault(Some(said(&why))));
        }
    }

    fn hear(&mut self, body: &Private) -> io::Result<()> {
        match self.thread.hear(body).map_err(|fault| io::Error::other(fault.to_string()))? {
            Heard::Records(records) => {
                // Publishing a snapshot scans every message, so avoid doing it for each page of a long history.
                let is_news = (1..=PAGE as usize).contains(&records.len());
                // A response without records may still carry upload progress.
                self.has_untold |= !records.is_empty() || !self.told.is_empty();
                self.keep(records)?;
                if is_news {
                    self.tell();
                }
            }
            Heard::Chunk(chunk) => {
                let Some(file) = self.thread.attachment(chunk.message) else { return Ok(()) };
                match self.files.add(&chunk, file) {
                    Ok(held) => self.thread.holds(chunk.message, held),
                    Err(error) => self.miss(chunk.message, error)?,
                }
                self.has_untold = true;
            }
        }
        Ok(())
    }

    /// Handles a chunk that could not be stored or verified. Returns the error unless the download is now abandoned.
    fn miss(&mut self, id: MessageId, error: io::Error) -> io::Result<()> {
        self.look_at_file(id);
        let tries = self.damaged.entry(id).or_default();
        *tries += u8::from(error.kind() == io::ErrorKind::InvalidData);
        if *tries < TRIES {
            return Err(error);
        }
        // Mark the file as complete so that synchronisation moves on to other files. The interface still shows it as
        // not received.
        self.thread.holds(id, u32::MAX);
        if std::mem::take(&mut self.is_faulty) {
            self.desk.tell(AgentEvent::ConversationFault(None));
        }
        self.desk.lose(
            "A file keeps arriving damaged and will not be downloaded again until this app \
            restarts. Ask your clinic to resend it.",
        );
        Ok(())
    }

    fn keep(&mut self, records: Vec<Record>) -> io::Result<()> {
        if !records.is_empty() {
            self.log.append(&records)?;
            records.into_iter().for_each(|record| self.thread.apply(record));
        }
        Ok(())
    }

    fn read(&mut self, ids: Vec<MessageId>) -> io::Result<()> {
        let records: Vec<_> = ids.into_iter().filter_map(|id| self.thread.read(id)).collect();
        if !records.is_empty() {
            self.keep(records)?;
            self.tell();
        }
        Ok(())
    }

    fn say(&mut self, Draft { text, file }: Draft) -> Result<(), String> {
        if text.len() > MAX_TEXT {
            return Err("this is too long for one message; send it in parts".to_owned());
        }
        if text.trim().is_empty() && file.is_none() {
            return Err("the message is empty; write something first".to_owned());
        }
        let file =
            file.map(files::load).transpose().inspect_err(|_| self.desk.tell(AgentEvent::FileRefused))?;
        let id = new_id();
        let attachment = file.as_ref().map(|(attachment, _)| attachment.clone());
        let copied = file.map_or(Ok(()), |(attachment, bytes)| self.files.keep(id, &attachment, &bytes));
        let written = copied.and_then(|()| self.write(id, Body::Text { text, attachment }));
        written.inspect_err(|_| self.files.delete(&[id])).map_err(|error| unkept(&error))?;
        self.look_at_file(id);
        self.tell();
        Ok(())
    }

    fn withdraw(&mut self, id: MessageId) -> Result<(), String> {
        let line = self.thread.lines().rfind(|line| line.id == id && *line.author == Author::Patient);
        if line.ok_or("only a message that you wrote can be withdrawn")?.status != Status::Withdrawn {
            self.write(new_id(), Body::Withdrawal(id)).map_err(|error| unkept(&error))?;
            self.tell();
        }
        Ok(())
    }

    fn write(&mut self, id: MessageId, body: Body) -> io::Result<()> {
        let record = self.thread.write(id, self.desk.clock.now().wall, body, self.key);
        self.keep(vec![record.map_err(|fault| io::Error::other(fault.to_string()))?])
    }

    /// Sends the next request to the gateway, and publishes pending changes when idle or when a progress update is due.
    fn go_on(&mut self) {
        let request = self.session.and_then(|session| Some((session, self.next_request()?)));
        let is_idle = request.is_none();
        if let Some((session, request)) = request {
            self.desk.output.blocking_send(Output::Ask(session, request)).ok();
        }
        if self.has_untold && (is_idle || self.desk.clock.now().mono.since(self.told_at) >= PROGRESS) {
            self.tell();
        }
    }

    fn next_request(&mut self) -> Option<Request> {
        if self.desk.reads_all && self.thread.unread().len() > 0 {
            // Report each message as delivered before reporting it as read.
            self.tell();
            self.obey(Order::Wish(Wish::ReadAll));
        }
        match self.thread.next_step()? {
            Step::Say(request) => Some(request),
            Step::Upload(id, offset) => {
                let chunk = self.files.chunk(id, self.thread.attachment(id)?, offset);
                let chunk = chunk.inspect_err(|error| {
                    // Recheck the attachment, so that a missing file is not retried and does not block other uploads.
                    self.look_at_file(id);
                    self.fail(error);
                });
                chunk.ok().map(Request::Put)
            }
        }
    }

    fn tell(&mut self) {
        let (mut changed, mut all) = (Vec::new(), 0_usize);
        for line in self.thread.lines() {
            all += 1;
            if self.told.insert(line.id, state(&line)) != Some(state(&line)) {
                changed.push(self.letter(&line));
            }
        }
        let gone = changed.iter().filter(|letter| letter.status == Status::Withdrawn);
        self.files.delete(&gone.map(|letter| letter.id).collect::<Vec<_>>());
        let mut shown: Vec<_> =
            self.thread.lines().rev().take(self.window).map(|line| self.letter(&line)).collect();
        shown.reverse();
        let (older, unread) = (all - shown.len(), self.thread.unread().len());
        // Clear the fault only when a message has made progress, which shows that messaging works again.
        if !changed.is_empty() && std::mem::take(&mut self.is_faulty) {
            self.desk.tell(AgentEvent::ConversationFault(None));
        }
        self.desk.tell(AgentEvent::Conversation(Conversation { changed, shown, older, unread }));
        (self.has_untold, self.told_at) = (false, self.desk.clock.now().mono);
    }

    fn letter(&self, line: &Line<'_>) -> Letter {
        let is_given_up = self.damaged.get(&line.id).is_some_and(|tries| *tries >= TRIES);
        let file = self.thread.attachment(line.id).zip(line.file).map(|(attachment, state)| Enclosure {
            attachment: attachment.clone(),
            state: if is_given_up { FileState::Receiving(0) } else { state },
            path: self.files.path(line.id, attachment),
        });
        let Line { id, time, author, body, status, .. } = *line;
        Letter { id, time, author: author.clone(), body: body.cloned(), status, file }
    }
}

/// Whether the conversation in `folder` has unsent messages. Loading verifies no signatures, so `parties` need not
/// match.
fn has_unsent(folder: &Path, parties: &Parties) -> bool {
    let mut thread = Thread::new(parties.clone());
    Log::open(folder, |record| thread.apply(record)).is_ok()
        && thread.lines().any(|line| line.status == Status::Waiting)
}

fn state(line: &Line<'_>) -> (Status, bool) {
    (line.status, line.file == Some(FileState::Whole))
}

fn new_id() -> MessageId {
    let mut bytes = [0; 16];
    system_rng().fill_bytes(&mut bytes);
    MessageId::from_bytes(bytes)
}

fn unkept(error: &io::Error) -> String {
    format!("this computer cannot store the message ({error}); free some space and try again")
}

fn said(why: &str) -> String {
    sentence(&without_numbers(why))
}
