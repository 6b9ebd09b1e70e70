//! The patient client's state machine for a conversation. The caller must write each [`Record`] to disk before passing
//! it to [`Thread::apply`], so that nothing is acknowledged that a crash could lose.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};

use crypto::identity::{SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::{
    Attachment, Author, Body, CHUNK, Chunk, Content, Cursor, Entry, Page, Parties, Private, Rejection, Reply,
    Request,
};
use crate::{
    codec,
    error::{Fault, Malformed},
    id::MessageId,
    opcode::Opcode,
    pacing::Pacer,
    time::{Monotonic, UnixMillis},
};

/// A change to a [`Thread`], which the caller must store on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(Change);

/// The order of these variants is part of the storage format. Add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Change {
    Kept(Private),
    Numbered(MessageId, u64),
    Reached(Cursor),
    Rewound,
    Read(MessageId),
    ClinicRead(u64),
    Rejected(MessageId, Rejection),
}

impl Record {
    /// The conversation entry that this record stores, if any. The caller may delete the record of a withdrawn message.
    #[must_use]
    pub fn entry(&self) -> Option<Entry> {
        if let Change::Kept(bytes) = &self.0 { Entry::from_store(&bytes.0).ok() } else { None }
    }

    /// Encodes the record for storage.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes a locally stored record written by [`Self::encode`].
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not an encoded record.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        codec::decode(bytes)
    }
}

/// A message's delivery status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The patient's message has not reached the gateway yet.
    Waiting,
    /// The message has been delivered but not read.
    Delivered,
    /// The recipient has read the message.
    Read,
    /// The gateway rejected the message or its attachment.
    Rejected(Rejection),
    /// The author withdrew the message.
    Withdrawn,
}

/// The transfer progress of an attachment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    /// Uploading, with the number of bytes that the gateway has received.
    Sending(u32),
    /// Downloading, with the number of bytes received.
    Receiving(u32),
    /// The transfer is complete.
    Whole,
}

/// A message prepared for display.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a> {
    /// The message's ID.
    pub id: MessageId,
    /// When the message was written, by its author's clock.
    pub time: UnixMillis,
    /// The message's author.
    pub author: &'a Author,
    /// [`Body::Text`] or [`Body::EmergencyAccess`], or `None` if the message was withdrawn.
    pub body: Option<&'a Body>,
    /// The message's delivery status.
    pub status: Status,
    /// The transfer progress of the attachment, if any.
    pub file: Option<FileState>,
}

/// The next action that the caller must perform for a conversation.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Send this request to the gateway.
    Say(Request),
    /// Send [`Request::Put`] with [`Thread::next_chunk_size`] bytes of this message's attachment from this offset. If
    /// the file cannot be read, call [`Thread::pause`].
    Upload(MessageId, u32),
}

/// The data that the caller must store after a reply. If the write fails, call [`Thread::pause`].
#[derive(Debug, PartialEq, Eq)]
pub enum ReplyAction {
    /// Store these records atomically, then apply them.
    Records(Vec<Record>),
    /// Store this chunk, then call [`Thread::holds`]. After the last chunk, do so only if the file matches its
    /// [`Attachment`].
    Chunk(Chunk),
}

/// An entry's sort key: the number assigned by the gateway, then the local arrival order for unnumbered entries.
type SortKey = (u64, u64);
const UNNUMBERED: u64 = u64::MAX;

/// Conversation state that is reset for each session.
#[derive(Debug, Default)]
struct Session {
    is_asking: bool,
    is_paused: bool,
    /// Whether the client is in sync: the gateway has sent all its entries and knows the client's cursor.
    is_level: bool,
    /// Whether another sync is needed, for changes that the reply in flight may not include.
    has_news: bool,
    no_file: BTreeSet<MessageId>,
    /// Entries to retry in the next session, because the gateway's daily quota is used up.
    put_off: BTreeSet<MessageId>,
    pacer: Pacer,
    /// The chunk size that the gateway requires, if it has ignored a shorter chunk.
    required_chunk: Option<u32>,
}

/// One patient's conversation with one gateway.
#[derive(Debug)]
pub struct Thread {
    parties: Parties,
    /// The gateway's previous alert keys, needed to verify the patient's own older entries, whose signatures cover
    /// them.
    former: Vec<VerifyingKey>,
    entries: BTreeMap<SortKey, Entry>,
    places: BTreeMap<MessageId, SortKey>,
    turns: u64,
    cursor: Cursor,
    clinic_read: u64,
    unread: BTreeMap<SortKey, MessageId>,
    /// The IDs of withdrawn messages, each with whether the patient withdrew it.
    withdrawn: BTreeSet<(MessageId, bool)>,
    rejected: BTreeMap<MessageId, Rejection>,
    /// Entries that the gateway had numbered before it was restored from a backup.
    rewound: BTreeSet<MessageId>,
    /// The number of bytes stored locally for each attachment.
    held: BTreeMap<MessageId, u32>,
    /// The number of bytes that the gateway has received of each incomplete attachment.
    lacks: BTreeMap<MessageId, u32>,
    session: Session,
}

impl Thread {
    /// Creates an empty conversation.
    #[must_use]
    pub fn new(parties: Parties) -> Self {
        Self {
            parties,
            former: Vec::new(),
            entries: BTreeMap::new(),
            places: BTreeMap::new(),
            turns: 0,
            cursor: Cursor::default(),
            clinic_read: 0,
            unread: BTreeMap::new(),
            withdrawn: BTreeSet::new(),
            rejected: BTreeMap::new(),
            rewound: BTreeSet::new(),
            held: BTreeMap::new(),
            lacks: BTreeMap::new(),
            session: Session::default(),
        }
    }

    /// Sets the gateway's current alert key. Signatures by earlier keys are no longer accepted.
    pub fn trust(&mut self, gateway: &VerifyingKey) {
        if self.parties.gateway != *gateway {
            self.former.push(core::mem::replace(&mut self.parties.gateway, gateway.clone()));
        }
    }

    /// Applies a record that has already been stored on disk.
    pub fn apply(&mut self, Record(change): Record) {
        match change {
            Change::Kept(bytes) => {
                Entry::from_store(&bytes.0).into_iter().for_each(|entry| self.insert_entry(entry));
            }
            Change::Numbered(id, number) => {
                if let Some(entry) = self.places.get(&id).and_then(|place| self.entries.remove(place)) {
                    self.place(entry, number);
                }
            }
            Change::Reached(cursor) => (self.cursor, self.session.is_level) = (cursor, false),
            Change::Rewound => {
                (self.cursor, self.clinic_read) = (Cursor::default(), 0);
                self.rewound
                    .extend(self.entries.range(..(UNNUMBERED, 0)).map(|(_, entry)| entry.content().id));
                core::mem::take(&mut self.entries)
                    .into_values()
                    .for_each(|entry| self.place(entry, UNNUMBERED));
            }
            Change::Read(id) => {
                self.clear_unread(id);
                self.session.has_news = true;
            }
            Change::ClinicRead(number) => self.clinic_read = number,
            Change::Rejected(id, why) => {
                self.rejected.insert(id, why);
                self.lacks.remove(&id);
            }
        }
    }

    fn insert_entry(&mut self, entry: Entry) {
        let content = entry.content();
        if self.places.contains_key(&content.id) {
            return;
        }
        if let Body::Withdrawal(of) = content.body {
            self.withdrawn.insert((of, content.is_patients()));
            if !content.is_patients() {
                self.clear_unread(of);
            }
        }
        let is_news = !content.is_patients()
            && !self.is_withdrawn(content)
            && !matches!(content.body, Body::Withdrawal(_));
        let id = content.id;
        if content.attachment().is_some() {
            self.held.entry(content.id).or_default();
        }
        self.place(entry, UNNUMBERED);
        self.unread.extend(is_news.then_some(((UNNUMBERED, self.turns), id)));
    }

    /// Marks a message as read, and returns whether it was unread.
    fn clear_unread(&mut self, id: MessageId) -> bool {
        self.places.get(&id).and_then(|place| self.unread.remove(place)).is_some()
    }

    fn is_unread(&self, id: MessageId) -> bool {
        self.places.get(&id).is_some_and(|place| self.unread.contains_key(place))
    }

    fn place(&mut self, entry: Entry, number: u64) {
        self.turns += 1;
        let (id, place) = (entry.content().id, (number, self.turns));
        if self.clear_unread(id) {
            self.unread.insert(place, id);
        }
        self.places.insert(id, place);
        self.entries.insert(place, entry);
    }

    fn get(&self, id: MessageId) -> Option<&Content> {
        self.entries.get(self.places.get(&id)?).map(Entry::content)
    }

    fn is_withdrawn(&self, content: &Content) -> bool {
        self.withdrawn.contains(&(content.id, content.is_patients()))
    }

    /// Whether the patient withdrew the message before the gateway confirmed receiving it. Such a message is never
    /// sent.
    fn is_held_back(&self, id: MessageId) -> bool {
        let is_unnumbered = self.places.get(&id).is_some_and(|(number, _)| *number == UNNUMBERED);
        self.withdrawn.contains(&(id, true)) && is_unnumbered && !self.rewound.contains(&id)
    }

    /// Returns a message's attachment metadata, unless the message was withdrawn.
    #[must_use]
    pub fn attachment(&self, id: MessageId) -> Option<&Attachment> {
        self.get(id).filter(|content| !self.is_withdrawn(content))?.attachment()
    }

    /// Records how many bytes of a message's attachment are stored locally.
    pub fn holds(&mut self, id: MessageId, bytes: u32) {
        self.held.insert(id, bytes);
    }

    /// Signs a new entry by the patient and returns the record to store. Store any attachment before the record.
    ///
    /// # Errors
    /// [`Fault::PeerLimit`] for a text that is blank or too long.
    pub fn write(
        &self,
        id: MessageId,
        time: UnixMillis,
        body: Body,
        key: &SigningKey,
    ) -> Result<Record, Fault> {
        let Parties { gateway, patient, .. } = &self.parties;
        let entry = Content { id, time, author: Author::Patient, body }.sign(gateway, patient, key)?;
        Ok(Record(Change::Kept(Private(entry.encode()))))
    }

    /// Returns the record that marks a message as read by the patient, or `None` if it is already read.
    #[must_use]
    pub fn read(&self, id: MessageId) -> Option<Record> {
        self.is_unread(id).then_some(Record(Change::Read(id)))
    }

    /// The clinic's messages that the patient has not read, in order.
    pub fn unread(&self) -> impl ExactSizeIterator<Item = MessageId> {
        self.unread.values().copied()
    }

    /// All messages in the gateway's order, followed by those not yet delivered to the gateway.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = Line<'_>> {
        self.entries.iter().filter_map(|((number, _), entry)| self.line(*number, entry.content()))
    }

    fn line<'a>(&self, number: u64, content: &'a Content) -> Option<Line<'a>> {
        let Content { id, time, author, body } = content;
        let gone = Line { id: *id, time: *time, author, body: None, status: Status::Withdrawn, file: None };
        match body {
            Body::Withdrawal(of) => {
                return (!self.places.contains_key(of) || self.is_held_back(*of)).then_some(gone);
            }
            _ if self.is_held_back(*id) => return None,
            _ if self.is_withdrawn(content) => return Some(gone),
            _ => {}
        }
        let (is_own, is_there) = (content.is_patients(), number != UNNUMBERED);
        let is_read = if is_own { number <= self.clinic_read } else { !self.is_unread(*id) };
        let status = match self.rejected.get(id) {
            Some(why) if is_own => Status::Rejected(*why),
            _ if is_own && !is_there => Status::Waiting,
            _ if is_read => Status::Read,
            _ => Status::Delivered,
        };
        let file = content.attachment().map(|file| match (self.held.get(id), self.lacks.get(id)) {
            _ if is_own && !is_there => FileState::Sending(0),
            (_, Some(there)) if is_own => FileState::Sending(*there),
            (Some(held), _) if *held < file.size() => FileState::Receiving(*held),
            _ => FileState::Whole,
        });
        Some(Line { body: Some(body), status, file, ..gone })
    }

    /// Resets the session state. Call this when a session starts with a gateway that supports CONSULT.
    pub fn begin(&mut self) {
        self.session = Session::default();
    }

    /// Suspends requests after a failed request or reply, until [`Self::resume`] is called.
    pub const fn pause(&mut self) {
        let session = &mut self.session;
        (session.is_asking, session.is_paused, session.is_level) = (false, true, false);
    }

    /// Allows requests again. Call this a few seconds after pausing.
    pub const fn resume(&mut self) {
        self.session.is_paused = false;
    }

    /// Returns the next request to send, if any. Messages take priority over file transfers.
    pub fn next_step(&mut self) -> Option<Step> {
        if self.session.is_asking || self.session.is_paused {
            return None;
        }
        let step = self.sync().or_else(|| self.post()).or_else(|| self.upload()).or_else(|| self.download());
        self.session.is_asking = step.is_some();
        step
    }

    /// Returns the number of bytes to upload next. Call this once for each [`Step::Upload`].
    pub fn next_chunk_size(&mut self, now: Monotonic) -> u32 {
        self.session.pacer.advance(1, now);
        self.session.required_chunk.unwrap_or_else(|| self.session.pacer.window())
    }

    fn sync(&mut self) -> Option<Step> {
        let has_news = core::mem::take(&mut self.session.has_news);
        let first_unread = self.unread.keys().next().map(|(number, _)| *number);
        let read = first_unread.unwrap_or(UNNUMBERED).saturating_sub(1).min(self.cursor.number);
        (has_news || !self.session.is_level).then_some(Step::Say(Request::Sync { cursor: self.cursor, read }))
    }

    fn post(&self) -> Option<Step> {
        let mut unnumbered = self.entries.range((UNNUMBERED, 0)..).map(|(_, entry)| entry);
        let is_due = |id| {
            !self.rejected.contains_key(&id) && !self.session.put_off.contains(&id) && !self.is_held_back(id)
        };
        let entry = unnumbered.find(|entry| is_due(entry.content().id))?;
        Some(Step::Say(Request::Post(entry.into())))
    }

    /// Returns an attachment's size, unless it is withdrawn or cannot be transferred in this session.
    fn transferable_size(&self, id: MessageId) -> Option<u32> {
        self.attachment(id).filter(|_| !self.session.no_file.contains(&id)).map(Attachment::size)
    }

    fn upload(&self) -> Option<Step> {
        let is_here = |id| self.transferable_size(id).is_some_and(|size| self.held.get(&id) == Some(&size));
        self.lacks.iter().find(|(id, _)| is_here(**id)).map(|(id, there)| Step::Upload(*id, *there))
    }

    fn download(&self) -> Option<Step> {
        let is_due = |id, held| {
            self.transferable_size(id).is_some_and(|size| held < size) && !self.lacks.contains_key(&id)
        };
        let (id, held) = self.held.iter().find(|(id, held)| is_due(**id, **held))?;
        Some(Step::Say(Request::Get(*id, *held)))
    }

    /// Handles the body of a CONSULT message from the gateway.
    ///
    /// # Errors
    /// Fails if the body is malformed or not signed for this conversation. The caller must then call [`Self::pause`].
    pub fn hear(&mut self, body: &Private) -> Result<ReplyAction, Fault> {
        let reply = codec::decode(&body.0).map_err(|_| Fault::PeerMalformed(Opcode::Consult))?;
        self.session.is_asking &= reply == Reply::News;
        let mut changes = Vec::new();
        match reply {
            // Accept a posted entry's number only if the client has already synced that far. Beyond its cursor, the
            // client could not detect that a restored gateway had lost the entry.
            Reply::Posted(id, number) if number <= self.cursor.number => {
                changes.push(Change::Numbered(id, number));
            }
            Reply::News | Reply::Posted(..) => self.session.has_news = true,
            Reply::Page(page) => changes = self.handle_page(page)?,
            Reply::Stored(id, there) if self.attachment(id).is_some_and(|file| there < file.size()) => {
                if self.lacks.insert(id, there) == Some(there) {
                    self.session.required_chunk = Some(CHUNK);
                }
            }
            // Sync again, because a page lists only some of the attachments that the gateway lacks.
            Reply::Stored(..) => self.session.has_news = true,
            Reply::Chunk(chunk) if self.is_next(&chunk) => return Ok(ReplyAction::Chunk(chunk)),
            Reply::Chunk(Chunk { message: id, .. }) | Reply::NoFile(id) => {
                self.session.no_file.extend(self.places.contains_key(&id).then_some(id));
            }
            // Withdrawals and previously accepted entries are retried later instead of being marked as rejected.
            Reply::Rejected(id, Rejection::TOO_MUCH)
                if self.rewound.contains(&id)
                    || self.get(id).is_some_and(|target| matches!(target.body, Body::Withdrawal(_))) =>
            {
                self.session.put_off.insert(id);
            }
            Reply::Rejected(id, why) => changes.push(Change::Rejected(id, why)),
            Reply::Busy => self.pause(),
        }
        Ok(ReplyAction::Records(changes.into_iter().map(Record).collect()))
    }

    fn is_next(&self, Chunk { message, offset, bytes }: &Chunk) -> bool {
        let rest = self.attachment(*message).and_then(|file| file.size().checked_sub(*offset));
        self.held.get(message) == Some(offset)
            && rest.is_some_and(|rest| (1..=rest as usize).contains(&bytes.0.len()))
    }

    fn handle_page(&mut self, page: Page) -> Result<Vec<Change>, Fault> {
        let mut changes = if page.is_rewound { vec![Change::Rewound] } else { Vec::new() };
        for (number, entry) in &page.entries {
            let of_then = |gateway: &VerifyingKey| {
                entry.verify(&Parties { gateway: gateway.clone(), ..self.parties.clone() }).ok()
            };
            let mut is_restored = false;
            let restored = |_| entry.verify_restored(&self.parties).inspect(|_| is_restored = true);
            let entry = match entry.verify(&self.parties).or_else(restored) {
                // The patient's entry may refer to a gateway key that this client lost in a restore. Skip it then, so
                // that later entries still arrive.
                Err(_) if entry.claims_the_patient() => self.former.iter().find_map(of_then),
                verified => Some(verified?),
            };
            let Some(entry) = entry else { continue };
            let id = entry.content().id;
            changes.extend((!self.places.contains_key(&id)).then(|| Change::Kept(Private(entry.encode()))));
            changes.push(Change::Numbered(id, *number));
            changes.extend(is_restored.then_some(Change::Read(id)));
        }
        changes
            .extend((page.is_rewound || page.cursor != self.cursor).then_some(Change::Reached(page.cursor)));
        changes.extend(
            (page.is_rewound || page.read != self.clinic_read).then_some(Change::ClinicRead(page.read)),
        );
        (self.lacks, self.session.is_level) = (page.lacks.into_iter().collect(), !page.has_more);
        Ok(changes)
    }
}

#[cfg(test)]
mod tests {
    use crypto::Secret;

    use super::*;

    #[test]
    fn upload_uses_whole_chunks_if_the_gateway_ignores_a_short_one() {
        let (key, id) = (SigningKey::from_secret(&Secret::new([1; 32])), MessageId::from_bytes([7; 16]));
        let (gateway, computer) = (key.verifying_key(), key.verifying_key());
        let mut thread = Thread::new(Parties { gateway, patient: "P001".parse().unwrap(), computer });
        let attachment = Some(Attachment::of("a.txt", &vec![b'a'; 99_000]).unwrap());
        let body = Body::Text { text: "Hello".into(), attachment };
        thread.apply(thread.write(id, UnixMillis(1), body, &key).unwrap());
        let is_whole = [0, 3_072, 3_072].map(|stored| {
            thread.hear(&Private(codec::encode(&Reply::Stored(id, stored)))).unwrap();
            thread.next_chunk_size(Monotonic(0)) == CHUNK
        });
        assert_eq!(is_whole, [false, false, true]);
        thread.begin();
        assert!(thread.next_chunk_size(Monotonic(0)) < CHUNK, "the gateway may have been upgraded");
    }

    #[test]
    fn former_gateway_key_is_valid_only_in_patient_entries() {
        let [old, new, own] = [1, 2, 3].map(|n| SigningKey::from_secret(&Secret::new([n; 32])));
        let patient: crate::id::PatientId = "P001".parse().unwrap();
        let parties =
            Parties { gateway: old.verifying_key(), patient: patient.clone(), computer: own.verifying_key() };
        let mut thread = Thread::new(parties);
        thread.trust(&new.verifying_key());
        let mut is_taken = |author, named: &SigningKey, signer| {
            let body = Body::Text { text: "Hello".into(), attachment: None };
            let content = Content { id: MessageId::from_bytes([7; 16]), time: UnixMillis(1), author, body };
            let entry = content.sign(&named.verifying_key(), &patient, signer).unwrap();
            let (entries, cursor) = (vec![(1, (&entry).into())], Cursor::default());
            let page =
                Page { is_rewound: false, entries, cursor, has_more: false, read: 0, lacks: Vec::new() };
            thread
                .hear(&Private(codec::encode(&Reply::Page(page))))
                .ok()
                .map(|heard| heard != ReplyAction::Records(Vec::new()))
        };
        assert_eq!(is_taken(Author::Patient, &old, &own), Some(true));
        assert_eq!(is_taken(Author::Patient, &own, &own), Some(false), "an unknown gateway key is skipped");
        assert_eq!(
            is_taken(Author::Patient, &new, &new),
            Some(false),
            "the gateway cannot sign as the patient"
        );
        assert_eq!(is_taken(Author::Staff("A".into()), &new, &new), Some(true));
        assert_eq!(is_taken(Author::Staff("A".into()), &old, &old), None);
    }
}
