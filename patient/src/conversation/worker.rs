//! The conversation worker: drives one conversation's [`Thread`] and stores each change before reporting it. It blocks
//! on the disk, so it runs on its own OS thread.

use std::{collections::HashMap, io, path::Path, sync::Arc, time::Duration};

use crypto::identity::{SigningKey, VerifyingKey};
use host::{Clock, entropy::system_rng, exit::strip_os_error_codes};
use patient_core::{DamagedDownloads, DraftError};
use protocol::{
    consult::{
        Body, FileState, Line, PAGE, Parties, Private, Record, ReplyAction, Request, Status, Step, Thread,
    },
    id::MessageId,
    time::Monotonic,
};
use rand_core::Rng;
use tokio::sync::mpsc;

use super::{
    ChatMessage, Conversation, ConversationAction, Draft, LocalAttachment, MESSAGE_BATCH,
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

/// An input to the conversation worker.
#[derive(Debug)]
pub(crate) enum WorkerCommand {
    /// The session with this number started, with a gateway that supports conversations.
    Begin(u64, VerifyingKey),
    /// The body of a CONSULT message received from the gateway.
    Heard(Private),
    /// A periodic tick, every few seconds, that triggers retries.
    Tick,
    Wish(ConversationAction),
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
pub(crate) struct WorkerContext {
    /// The data directory, held so that it stays locked while the worker may write.
    pub(crate) store: Arc<Store>,
    pub(crate) binding: Binding,
    pub(crate) clock: Clock,
    /// Whether to mark incoming messages as read automatically.
    pub(crate) reads_all: bool,
    pub(crate) output: mpsc::Sender<Output>,
}

impl WorkerContext {
    /// Runs the conversation worker until its command channel closes.
    pub(crate) fn work(self, mut orders: mpsc::Receiver<WorkerCommand>) {
        let (Some(key), Some(parties)) =
            (&self.binding.identity.receipts, self.binding.credentials().parties())
        else {
            return;
        };
        let (mut begun, mut is_faulty) = (Vec::new(), false);
        let mut scribe = loop {
            let error = match ConversationWorker::open(&self, self.store.path(), &parties, key) {
                Ok(scribe) => break scribe,
                Err(error) => format!("your messages cannot be read on this computer: {error}"),
            };
            if !std::mem::replace(&mut is_faulty, true) {
                self.publish(AgentEvent::ConversationFault(Some(user_message(&error))));
            }
            match orders.blocking_recv() {
                Some(WorkerCommand::Begin(number, key)) => {
                    begun.retain(|(_, earlier)| *earlier != key);
                    begun.push((number, key));
                }
                Some(WorkerCommand::Wish(ConversationAction::Say(_) | ConversationAction::Withdraw(_))) => {
                    self.refuse(&error);
                }
                Some(_) => {}
                None => return,
            }
        };
        if is_faulty {
            self.publish(AgentEvent::ConversationFault(None));
        }
        self.binding.alert_keys().for_each(|key| scribe.thread.trust(key));
        begun.into_iter().for_each(|(number, key)| scribe.handle_command(WorkerCommand::Begin(number, key)));
        scribe.advance();
        while let Some(order) = orders.blocking_recv() {
            scribe.handle_command(order);
            scribe.advance();
        }
        if scribe.has_unreported {
            scribe.publish();
        }
    }

    fn publish(&self, event: AgentEvent) {
        // Ignore a closed channel, which means that the agent has stopped.
        self.output.blocking_send(Output::Tell(event)).ok();
    }

    fn report_loss(&self, reason: &str) {
        self.publish(AgentEvent::MessagesLost { reason: reason.to_owned() });
    }

    fn refuse(&self, why: &str) {
        self.publish(AgentEvent::MessageRefused { reason: user_message(why) });
    }
}

struct ConversationWorker<'a> {
    desk: &'a WorkerContext,
    key: &'a SigningKey,
    thread: Thread,
    log: Log,
    files: Files,
    session: Option<u64>,
    /// How many of the newest messages to include in each snapshot.
    window: usize,
    /// The last reported status of each message, and whether its attachment was complete.
    reported: HashMap<MessageId, (Status, bool)>,
    reported_at: Monotonic,
    has_unreported: bool,
    /// Whether a messaging fault has been reported to the patient and not yet cleared.
    is_faulty: bool,
    damaged: DamagedDownloads,
}

impl<'a> ConversationWorker<'a> {
    fn open(
        desk: &'a WorkerContext,
        store: &Path,
        parties: &Parties,
        key: &'a SigningKey,
    ) -> io::Result<Self> {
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
            window: MESSAGE_BATCH,
            reported: HashMap::new(),
            reported_at: desk.clock.now().mono,
            has_unreported: false,
            is_faulty: false,
            damaged: DamagedDownloads::default(),
        };
        with_file.into_iter().for_each(|id| scribe.refresh_attachment(id));
        scribe.reported = scribe.thread.lines().map(|line| (line.id, state(&line))).collect();
        let gone = scribe.reported.iter().filter(|(_, (status, _))| *status == Status::Withdrawn);
        scribe.files.delete(&gone.map(|(id, _)| *id).collect::<Vec<_>>());
        if !scribe.reported.is_empty() {
            // Report unread messages again, in case the client crashed after storing them but before reporting them.
            for id in scribe.thread.unread() {
                scribe.reported.remove(&id);
            }
            scribe.publish();
        }
        if scribe.log.is_damaged() {
            desk.report_loss(
                "The conversation saved on this computer is damaged; a copy is kept. Messages will be \
                 downloaded from the clinic again. Unsent messages may be missing: please check, and write \
                 them again.",
            );
        }
        if scribe.files.newly_abandoned().iter().any(|folder| has_unsent(folder, parties)) {
            desk.report_loss(
                "Messages that were still unsent when this computer was set up again will not be sent. \
                Please write them again.",
            );
        }
        Ok(scribe)
    }

    fn refresh_attachment(&mut self, id: MessageId) {
        let held = self.thread.attachment(id).map_or(0, |file| self.files.stored_bytes(id, file));
        self.thread.holds(id, held);
    }

    fn handle_command(&mut self, order: WorkerCommand) {
        let done = match order {
            WorkerCommand::Begin(session, key) => {
                self.thread.trust(&key);
                self.session = Some(session);
                return self.thread.begin();
            }
            WorkerCommand::Tick => {
                // Publish any changes left unreported when a session dropped during a transfer.
                if self.has_unreported {
                    self.publish();
                }
                self.delete_withdrawn();
                return self.thread.resume();
            }
            WorkerCommand::Heard(body) => self.handle_response(&body),
            WorkerCommand::Wish(ConversationAction::Say(draft)) => match self.send_message(draft) {
                Ok(()) => return self.desk.publish(AgentEvent::MessageKept),
                Err(why) => return self.desk.refuse(&why),
            },
            WorkerCommand::Wish(ConversationAction::Withdraw(id)) => {
                return self.withdraw(id).unwrap_or_else(|why| self.desk.refuse(&why));
            }
            WorkerCommand::Wish(ConversationAction::Read(ids)) => self.read(ids),
            WorkerCommand::Wish(ConversationAction::ReadAll) => self.read(self.thread.unread().collect()),
            WorkerCommand::Wish(ConversationAction::Older) => {
                self.window += MESSAGE_BATCH;
                return self.publish();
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
            self.desk.publish(AgentEvent::ConversationFault(Some(user_message(&why))));
        }
    }

    fn handle_response(&mut self, body: &Private) -> io::Result<()> {
        match self.thread.hear(body).map_err(|fault| io::Error::other(fault.to_string()))? {
            ReplyAction::Records(records) => {
                // Publishing a snapshot scans every message, so avoid doing it for each page of a long history.
                let is_news = (1..=PAGE as usize).contains(&records.len());
                // A response without records may still carry upload progress.
                self.has_unreported |= !records.is_empty() || !self.reported.is_empty();
                self.store_records(records)?;
                if is_news {
                    self.publish();
                }
            }
            ReplyAction::Chunk(chunk) => {
                let Some(file) = self.thread.attachment(chunk.message) else { return Ok(()) };
                match self.files.add(&chunk, file) {
                    Ok(held) => self.thread.holds(chunk.message, held),
                    Err(error) => self.handle_chunk_error(chunk.message, error)?,
                }
                self.has_unreported = true;
            }
        }
        Ok(())
    }

    /// Handles a chunk that could not be stored or verified. Returns the error unless the download is now abandoned.
    fn handle_chunk_error(&mut self, id: MessageId, error: io::Error) -> io::Result<()> {
        self.refresh_attachment(id);
        if error.kind() != io::ErrorKind::InvalidData || !self.damaged.record(id, &mut self.thread) {
            return Err(error);
        }
        if std::mem::take(&mut self.is_faulty) {
            self.desk.publish(AgentEvent::ConversationFault(None));
        }
        self.desk.report_loss(
            "A file keeps arriving damaged and will not be downloaded again until this app \
            restarts. Ask your clinic to resend it.",
        );
        Ok(())
    }

    fn store_records(&mut self, records: Vec<Record>) -> io::Result<()> {
        if !records.is_empty() {
            self.log.append(&records)?;
            records.into_iter().for_each(|record| self.thread.apply(record));
        }
        Ok(())
    }

    fn read(&mut self, ids: Vec<MessageId>) -> io::Result<()> {
        let records: Vec<_> = ids.into_iter().filter_map(|id| self.thread.read(id)).collect();
        if !records.is_empty() {
            self.store_records(records)?;
            self.publish();
        }
        Ok(())
    }

    fn send_message(&mut self, Draft { text, file }: Draft) -> Result<(), String> {
        patient_core::check_draft(&text, file.is_some()).map_err(|error| match error {
            DraftError::TooLong => "this is too long for one message; send it in parts",
            DraftError::Empty => "the message is empty; write something first",
        })?;
        let file =
            file.map(files::load).transpose().inspect_err(|_| self.desk.publish(AgentEvent::FileRefused))?;
        let id = new_id();
        let attachment = file.as_ref().map(|(attachment, _)| attachment.clone());
        let copied =
            file.map_or(Ok(()), |(attachment, bytes)| self.files.store_outgoing(id, &attachment, &bytes));
        let written = copied.and_then(|()| self.write(id, Body::Text { text, attachment }));
        written.inspect_err(|_| self.files.delete(&[id])).map_err(|error| storage_error(&error))?;
        self.refresh_attachment(id);
        self.publish();
        Ok(())
    }

    fn withdraw(&mut self, id: MessageId) -> Result<(), String> {
        let body = patient_core::withdrawal(&self.thread, id);
        if let Some(body) = body.map_err(|_| "only a message that you wrote can be withdrawn")? {
            self.write(new_id(), body).map_err(|error| storage_error(&error))?;
            self.publish();
        }
        Ok(())
    }

    fn write(&mut self, id: MessageId, body: Body) -> io::Result<()> {
        let record = self.thread.write(id, self.desk.clock.now().wall, body, self.key);
        self.store_records(vec![record.map_err(|fault| io::Error::other(fault.to_string()))?])
    }

    /// Sends the next request to the gateway, and publishes pending changes when idle or when a progress update is due.
    fn advance(&mut self) {
        let request = self.session.and_then(|session| Some((session, self.next_request()?)));
        let is_idle = request.is_none();
        if let Some((session, request)) = request {
            self.desk.output.blocking_send(Output::Ask(session, request)).ok();
        }
        if self.has_unreported && (is_idle || self.desk.clock.now().mono.since(self.reported_at) >= PROGRESS)
        {
            self.publish();
        }
    }

    fn next_request(&mut self) -> Option<Request> {
        if self.desk.reads_all && self.thread.unread().len() > 0 {
            // Report each message as delivered before reporting it as read.
            self.publish();
            self.handle_command(WorkerCommand::Wish(ConversationAction::ReadAll));
        }
        match self.thread.next_step()? {
            Step::Say(request) => Some(request),
            Step::Upload(id, offset) => {
                let size = self.thread.next_chunk_size(self.desk.clock.now().mono);
                let chunk = self.files.chunk(id, self.thread.attachment(id)?, offset, size);
                let chunk = chunk.inspect_err(|error| {
                    // Recheck the attachment, so that a missing file is not retried and does not block other uploads.
                    self.refresh_attachment(id);
                    self.fail(error);
                });
                chunk.ok().map(Request::Put)
            }
        }
    }

    fn publish(&mut self) {
        let (mut changed, mut all) = (Vec::new(), 0_usize);
        for line in self.thread.lines() {
            all += 1;
            if self.reported.insert(line.id, state(&line)) != Some(state(&line)) {
                changed.push(self.to_message(&line));
            }
        }
        let gone = changed.iter().filter(|letter| letter.status == Status::Withdrawn);
        self.files.delete(&gone.map(|letter| letter.id).collect::<Vec<_>>());
        self.delete_withdrawn();
        let mut shown: Vec<_> =
            self.thread.lines().rev().take(self.window).map(|line| self.to_message(&line)).collect();
        shown.reverse();
        let (older, unread) = (all - shown.len(), self.thread.unread().len());
        // Clear the fault only when a message has made progress, which shows that messaging works again.
        if !changed.is_empty() && std::mem::take(&mut self.is_faulty) {
            self.desk.publish(AgentEvent::ConversationFault(None));
        }
        self.desk.publish(AgentEvent::Conversation(Conversation { changed, shown, older, unread }));
        (self.has_unreported, self.reported_at) = (false, self.desk.clock.now().mono);
    }

    /// Deletes the text of withdrawn messages. Delete their attachments first, because only the log refers to them.
    fn delete_withdrawn(&mut self) {
        if let Err(error) = self.log.delete_withdrawn() {
            tracing::debug!(%error, "cannot delete a withdrawn message yet; retrying at the next tick");
        }
    }

    fn to_message(&self, line: &Line<'_>) -> ChatMessage {
        let is_given_up = self.damaged.is_abandoned(line.id);
        let file =
            self.thread.attachment(line.id).zip(line.file).map(|(attachment, state)| LocalAttachment {
                attachment: attachment.clone(),
                state: if is_given_up { FileState::Receiving(0) } else { state },
                path: self.files.path(line.id, attachment),
            });
        let Line { id, time, author, body, status, .. } = *line;
        ChatMessage { id, time, author: author.clone(), body: body.cloned(), status, file }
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

fn storage_error(error: &io::Error) -> String {
    format!("this computer cannot store the message ({error}); free some space and try again")
}

fn user_message(why: &str) -> String {
    sentence(&strip_os_error_codes(why))
}
