//! Drives the conversation's [`Thread`] on asynchronous storage. One job runs at a time, and its records apply only
//! once they are stored.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    sync::Arc,
};

use crypto::identity::VerifyingKey;
use patient_core::{Credentials, DamagedDownloads, DraftError, Withdrawals};
use protocol::{
    consult::{
        self, Attachment, AttachmentError, Body, Chunk, FileState, Private, Record, ReplyAction, Status,
        Step, Thread,
    },
    credential::ClientIdentity,
    id::MessageId,
};
use rand_core::Rng;

use crate::{
    interface::{Change, Effect, Request, Turn},
    storage::{self, Entries, FILE, Hex, RECORD},
    view,
};

pub(crate) enum Job {
    /// A session began, with this alert key.
    Begin(VerifyingKey),
    /// A few seconds have passed, so a failed step may be tried again.
    Retry,
    Heard(Private),
    /// A text, with the name and content of any attachment.
    Send(String, Option<(String, Vec<u8>)>),
    Withdraw(MessageId),
    Read(Vec<MessageId>),
}

/// The storage request on which the conversation waits.
enum Awaited {
    /// Writing these records under these keys. If they are a new message, with its ID.
    Records(Vec<(String, Record)>, Option<MessageId>),
    /// Writing a downloaded file.
    Download(MessageId),
    /// Reading a file in order to upload it from this offset.
    Upload(MessageId, u32),
}

pub(crate) struct Conversation {
    identity: Arc<ClientIdentity>,
    thread: Thread,
    /// The stored records, by key.
    log: BTreeMap<String, Record>,
    withdrawals: Withdrawals,
    damaged: DamagedDownloads,
    jobs: VecDeque<Job>,
    awaited: Option<(Request, Awaited)>,
    /// The content of the files in transfer. An unfinished download starts again after the app has slept.
    transfers: BTreeMap<MessageId, Vec<u8>>,
    /// A request that had to wait for its file.
    ready: Option<consult::Request>,
    is_online: bool,
    has_changed: bool,
    cannot_store: bool,
}

impl Conversation {
    pub(crate) fn open(credentials: &Credentials, stored: &Entries, turn: &mut Turn) -> Option<Self> {
        let mut conversation = Self {
            identity: Arc::clone(&credentials.identity),
            thread: Thread::new(credentials.parties()?),
            log: BTreeMap::new(),
            withdrawals: Withdrawals::default(),
            damaged: DamagedDownloads::default(),
            jobs: VecDeque::new(),
            awaited: None,
            transfers: BTreeMap::new(),
            ready: None,
            is_online: false,
            has_changed: true,
            cannot_store: false,
        };
        for key in credentials.former.iter().chain([&credentials.gateway.alerts]) {
            conversation.thread.trust(key);
        }
        let record = |key: &String| Some((key.clone(), Record::decode(&stored.get::<Hex>(key)?.0).ok()?));
        conversation.apply(stored.keys(RECORD).filter_map(record).collect(), turn);
        for id in stored.keys(FILE).filter_map(|key| key.trim_start_matches(FILE).parse().ok()) {
            conversation.holds_file(id);
        }
        Some(conversation)
    }

    pub(crate) fn queue(&mut self, job: Job) {
        self.jobs.push_back(job);
    }

    /// Forgets what belongs to the session that has ended.
    pub(crate) fn lost(&mut self) {
        self.jobs.retain(|job| !matches!(job, Job::Begin(_) | Job::Heard(_)));
        (self.is_online, self.ready) = (false, None);
    }

    pub(crate) const fn cannot_store(&self) -> bool {
        self.cannot_store
    }

    /// Whether sleeping now would interrupt a write, or a message on its way to the gateway.
    pub(crate) fn is_busy(&self) -> bool {
        let is_leaving = |line: consult::Line<'_>| match line.status {
            Status::Waiting => true,
            Status::Rejected(_) => false,
            _ => matches!(line.file, Some(FileState::Sending(_))),
        };
        self.awaited.is_some() || self.thread.lines().any(is_leaving)
    }

    /// Runs the queued jobs, and returns the next request for the gateway.
    pub(crate) fn advance(&mut self, turn: &mut Turn) -> Option<consult::Request> {
        while self.awaited.is_none()
            && let Some(job) = self.jobs.pop_front()
        {
            self.run(job, turn);
        }
        if mem::take(&mut self.has_changed) {
            turn.show(view::messages(&self.thread, &self.damaged));
        }
        if self.awaited.is_some() || !self.is_online {
            return None;
        }
        self.ready.take().or_else(|| match self.thread.next_step()? {
            Step::Say(request) => Some(request),
            Step::Upload(id, offset) if self.transfers.contains_key(&id) => self.upload(id, offset, turn),
            Step::Upload(id, offset) => {
                self.awaited = Some((turn.load(file_key(id)), Awaited::Upload(id, offset)));
                None
            }
        })
    }

    /// Continues after a storage request, if it is the awaited one.
    pub(crate) fn finish(&mut self, request: Request, ok: bool, file: Vec<u8>, turn: &mut Turn) {
        let Some((_, awaited)) = self.awaited.take_if(|(awaited, _)| *awaited == request) else { return };
        self.has_changed = true;
        match awaited {
            Awaited::Records(records, sent) => {
                self.cannot_store = !ok;
                if ok {
                    self.apply(records, turn);
                }
                if let Some(id) = sent {
                    self.holds_file(id);
                    turn.emit(Effect::Queued { problem: (!ok).then_some("storage") });
                }
            }
            Awaited::Download(id) => {
                self.cannot_store = !ok;
                if ok { self.holds_file(id) } else { self.thread.holds(id, 0) }
            }
            Awaited::Upload(id, offset) if ok => {
                self.transfers.insert(id, file);
                self.ready = self.upload(id, offset, turn).filter(|_| self.is_online);
            }
            // A missing file must not block other uploads.
            Awaited::Upload(id, _) => self.thread.holds(id, 0),
        }
        if !ok {
            self.thread.pause();
        }
    }

    fn run(&mut self, job: Job, turn: &mut Turn) {
        match job {
            Job::Begin(key) => {
                self.thread.trust(&key);
                self.thread.begin();
                (self.is_online, self.ready) = (true, None);
            }
            Job::Retry => self.thread.resume(),
            Job::Heard(body) => {
                self.has_changed = true;
                match self.thread.hear(&body) {
                    Ok(ReplyAction::Records(records)) => self.store(records, turn),
                    Ok(ReplyAction::Chunk(chunk)) => self.download(chunk, turn),
                    Err(_) => self.thread.pause(),
                }
            }
            Job::Send(text, file) => {
                if let Err(problem) = self.send(text, file, turn) {
                    turn.emit(Effect::Queued { problem: Some(problem) });
                }
            }
            Job::Withdraw(id) => {
                let body = patient_core::withdrawal(&self.thread, id).ok().flatten();
                let record = body.and_then(|body| self.write(new_id(turn), body, turn));
                self.store(record.into_iter().collect(), turn);
            }
            Job::Read(ids) => {
                self.store(ids.into_iter().filter_map(|id| self.thread.read(id)).collect(), turn);
            }
        }
    }

    /// Stores a new message and its attachment in one transaction.
    fn send(
        &mut self,
        text: String,
        file: Option<(String, Vec<u8>)>,
        turn: &mut Turn,
    ) -> Result<(), &'static str> {
        patient_core::check_draft(&text, file.is_some()).map_err(|error| match error {
            DraftError::Empty => "empty",
            DraftError::TooLong => "long",
        })?;
        let attachment = file.as_ref().map(|(name, content)| Attachment::of(name, content)).transpose();
        let attachment = attachment.map_err(|error| match error {
            AttachmentError::Large => "large",
            AttachmentError::Empty | AttachmentError::Kind => "kind",
        })?;
        let id = new_id(turn);
        let record = self.write(id, Body::Text { text, attachment }, turn).ok_or("storage")?;
        let (records, mut changes) = self.changes(vec![record], turn);
        changes.extend(file.is_some().then(|| Change::PutFile { key: file_key(id) }));
        let request = turn.store_with(changes, file.map(|(_, content)| content).unwrap_or_default());
        self.awaited = Some((request, Awaited::Records(records, Some(id))));
        Ok(())
    }

    fn write(&self, id: MessageId, body: Body, turn: &Turn) -> Option<Record> {
        self.thread.write(id, turn.now.wall, body, self.identity.receipts.as_ref()?).ok()
    }

    fn store(&mut self, records: Vec<Record>, turn: &mut Turn) {
        if !records.is_empty() {
            let (records, changes) = self.changes(records, turn);
            self.awaited = Some((turn.store(changes), Awaited::Records(records, None)));
        }
    }

    /// Gives each record a key that sorts after the stored ones. The random suffix prevents a tab that has just lost
    /// the app from overwriting its successor's record.
    fn changes(&self, records: Vec<Record>, turn: &mut Turn) -> (Vec<(String, Record)>, Vec<Change>) {
        let number = |key: &String| key.trim_start_matches(RECORD).split_once('-')?.0.parse::<u64>().ok();
        let last = self.log.keys().next_back().and_then(number).unwrap_or_default();
        let keys = (last + 1..).map(|number| format!("{RECORD}{number:012}-{:08x}", turn.rng.next_u32()));
        let records: Vec<_> = keys.zip(records).collect();
        let changes = records.iter().map(|(key, record)| storage::put(key, &Hex(record.encode()))).collect();
        (records, changes)
    }

    /// Applies stored records, and deletes the text and file of each withdrawn message. A failed deletion is repeated
    /// at the next start.
    fn apply(&mut self, records: Vec<(String, Record)>, turn: &mut Turn) {
        for (key, record) in records {
            self.withdrawals.add(&record);
            self.thread.apply(record.clone());
            self.log.insert(key, record);
        }
        if self.withdrawals.is_due() {
            let mut changes = Vec::new();
            for (key, record) in self.log.extract_if(.., |_, record| self.withdrawals.covers(record)) {
                changes.push(storage::delete(&key));
                changes.extend(record.entry().map(|entry| storage::delete(&file_key(entry.content().id))));
            }
            turn.store(changes);
            self.withdrawals.mark_deleted();
        }
    }

    fn holds_file(&mut self, id: MessageId) {
        if let Some(size) = self.thread.attachment(id).map(Attachment::size) {
            self.thread.holds(id, size);
        }
    }

    fn upload(&mut self, id: MessageId, offset: u32, turn: &Turn) -> Option<consult::Request> {
        let size = self.thread.next_chunk_size(turn.now.mono) as usize;
        let content = self.transfers.get(&id)?;
        let bytes: Vec<u8> = content.iter().skip(offset as usize).take(size).copied().collect();
        if offset as usize + size >= content.len() {
            self.transfers.remove(&id);
        }
        Some(consult::Request::Put(Chunk { message: id, offset, bytes: Private(bytes) }))
    }

    fn download(&mut self, Chunk { message: id, bytes, .. }: Chunk, turn: &mut Turn) {
        let Some(attachment) = self.thread.attachment(id) else { return };
        let mut content = self.transfers.remove(&id).unwrap_or_default();
        content.extend(bytes.0);
        let held = u32::try_from(content.len()).unwrap_or(u32::MAX);
        if held < attachment.size() {
            self.transfers.insert(id, content);
            self.thread.holds(id, held);
        } else if attachment.is(&content) {
            let request = turn.store_with(vec![Change::PutFile { key: file_key(id) }], content);
            self.awaited = Some((request, Awaited::Download(id)));
        } else {
            self.thread.holds(id, 0);
            if !self.damaged.record(id, &mut self.thread) {
                self.thread.pause();
            }
        }
    }
}

pub(crate) fn file_key(id: MessageId) -> String {
    format!("{FILE}{id}")
}

fn new_id(turn: &mut Turn) -> MessageId {
    let mut bytes = [0; 16];
    turn.rng.fill_bytes(&mut bytes);
    MessageId::from_bytes(bytes)
}
