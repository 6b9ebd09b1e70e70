//! The patient's side of a conversation, as a value. What it knows is made of [`Record`]s: its owner puts each on the disk, and only then
//! gives it to [`Thread::apply`], so nothing is confirmed that a crash would lose.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};

use crypto::identity::{SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::{
    Attachment, Author, Body, Chunk, Content, Cursor, Entry, Page, Parties, Private, Rejection, Reply,
    Request,
};
use crate::{
    codec,
    error::{Fault, Malformed},
    id::MessageId,
    opcode::Opcode,
    time::UnixMillis,
};

/// A change to a [`Thread`], for its owner's disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(Change);

/// The order of these is a format: new ones go to the end.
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
    /// As bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Reads what [`Self::encode`] wrote on this computer.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        codec::decode(bytes)
    }
}

/// How far a message has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The patient's, and only on this computer so far.
    Waiting,
    /// It is with the other side, and nobody has read it.
    Delivered,
    /// Somebody there has.
    Read,
    /// The gateway does not take it, or its file.
    Rejected(Rejection),
    /// Its author took it back.
    Withdrawn,
}

/// How far the file of a message has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileState {
    /// So many bytes are with the other side.
    Sending(u32),
    /// So many bytes are here.
    Receiving(u32),
    /// All of it.
    Whole,
}

/// What a screen shows of a message.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a> {
    /// The message.
    pub id: MessageId,
    /// When it was written, by its author's clock.
    pub time: UnixMillis,
    /// Who says it.
    pub author: &'a Author,
    /// [`Body::Text`] or [`Body::EmergencyAccess`]; absent: it was withdrawn.
    pub body: Option<&'a Body>,
    /// How far it has come.
    pub status: Status,
    /// How far its file has.
    pub file: Option<FileState>,
}

/// What the owner of a thread does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Say this.
    Say(Request),
    /// Say [`Request::Put`] with the chunk of this message's file at this offset; if that cannot be read, [`Thread::pause`].
    Upload(MessageId, u32),
}

/// What the owner of a thread does with a reply. If the disk does not take it: [`Thread::pause`].
#[derive(Debug, PartialEq, Eq)]
pub enum Heard {
    /// Keep these, all or none, and apply them.
    Records(Vec<Record>),
    /// Keep this, and say [`Thread::holds`]; of the last one only if the [`Attachment`] is what came.
    Chunk(Chunk),
}

/// The gateway's number, and the order in which those without one came.
type Place = (u64, u64);
const UNNUMBERED: u64 = u64::MAX;

/// What holds for one session.
#[derive(Debug, Default)]
struct Session {
    is_asking: bool,
    is_paused: bool,
    /// Whether the gateway has told all that it has, and knows how far this side is.
    is_level: bool,
    /// Whether it has news that the answer under way may lack.
    has_news: bool,
    no_file: BTreeSet<MessageId>,
    /// What the gateway had lost, and does not take back today.
    put_off: BTreeSet<MessageId>,
}

/// One patient's conversation with one gateway.
#[derive(Debug)]
pub struct Thread {
    parties: Parties,
    /// The gateway's earlier keys: the patient's own entries of their time name them.
    former: Vec<VerifyingKey>,
    entries: BTreeMap<Place, Entry>,
    places: BTreeMap<MessageId, Place>,
    turns: u64,
    cursor: Cursor,
    clinic_read: u64,
    unread: BTreeMap<Place, MessageId>,
    /// With whether the patient did it.
    withdrawn: BTreeSet<(MessageId, bool)>,
    rejected: BTreeMap<MessageId, Rejection>,
    /// What had a number before a gateway came back from its backup.
    rewound: BTreeSet<MessageId>,
    /// Bytes of each file that are on this computer.
    held: BTreeMap<MessageId, u32>,
    /// Bytes that the gateway has of those that it lacks.
    lacks: BTreeMap<MessageId, u32>,
    session: Session,
}

impl Thread {
    /// An empty one.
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

    /// From now on this is the gateway's alert key; those before it sign nothing any more.
    pub fn trust(&mut self, gateway: &VerifyingKey) {
        if self.parties.gateway != *gateway {
            self.former.push(core::mem::replace(&mut self.parties.gateway, gateway.clone()));
        }
    }

    /// Takes in what is on the disk.
    pub fn apply(&mut self, Record(change): Record) {
        match change {
            Change::Kept(bytes) => Entry::from_store(&bytes.0).into_iter().for_each(|entry| self.keep(entry)),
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
                self.strike(id);
                self.session.has_news = true;
            }
            Change::ClinicRead(number) => self.clinic_read = number,
            Change::Rejected(id, why) => {
                self.rejected.insert(id, why);
                self.lacks.remove(&id);
            }
        }
    }

    fn keep(&mut self, entry: Entry) {
        let content = entry.content();
        if self.places.contains_key(&content.id) {
            return;
        }
        if let Body::Withdrawal(of) = content.body {
            self.withdrawn.insert((of, content.is_patients()));
            if !content.is_patients() {
                self.strike(of);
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

    /// It is not unread any more; false if it was not before.
    fn strike(&mut self, id: MessageId) -> bool {
        self.places.get(&id).and_then(|place| self.unread.remove(place)).is_some()
    }

    fn is_unread(&self, id: MessageId) -> bool {
        self.places.get(&id).is_some_and(|place| self.unread.contains_key(place))
    }

    fn place(&mut self, entry: Entry, number: u64) {
        self.turns += 1;
        let (id, place) = (entry.content().id, (number, self.turns));
        if self.strike(id) {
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

    /// Whether the patient took it back before it had come anywhere, as far as this side knows. It is never sent.
    fn is_held_back(&self, id: MessageId) -> bool {
        let is_unnumbered = self.places.get(&id).is_some_and(|(number, _)| *number == UNNUMBERED);
        self.withdrawn.contains(&(id, true)) && is_unnumbered && !self.rewound.contains(&id)
    }

    /// What a message says of its file, unless it was withdrawn.
    #[must_use]
    pub fn attachment(&self, id: MessageId) -> Option<&Attachment> {
        self.get(id).filter(|content| !self.is_withdrawn(content))?.attachment()
    }

    /// So many bytes of a message's file are on this computer.
    pub fn holds(&mut self, id: MessageId, bytes: u32) {
        self.held.insert(id, bytes);
    }

    /// The patient says something. A file must be on the disk before the record is.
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

    /// The patient has seen a message; nothing if they had before.
    #[must_use]
    pub fn read(&self, id: MessageId) -> Option<Record> {
        self.is_unread(id).then_some(Record(Change::Read(id)))
    }

    /// What the clinic has written and the patient has not seen, in order.
    pub fn unread(&self) -> impl ExactSizeIterator<Item = MessageId> {
        self.unread.values().copied()
    }

    /// All messages in the gateway's order; last those that it does not have yet.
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
            (Some(held), _) if !is_own && *held < file.size() => FileState::Receiving(*held),
            _ => FileState::Whole,
        });
        Some(Line { body: Some(body), status, file, ..gone })
    }

    /// A session has begun with a gateway that takes CONSULT.
    pub fn begin(&mut self) {
        self.session = Session::default();
    }

    /// What was asked or heard last came to nothing: ask no more until [`Self::resume`].
    pub const fn pause(&mut self) {
        let session = &mut self.session;
        (session.is_asking, session.is_paused, session.is_level) = (false, true, false);
    }

    /// Some seconds have passed.
    pub const fn resume(&mut self) {
        self.session.is_paused = false;
    }

    /// What to ask now, if anything: words go before files.
    pub fn next_step(&mut self) -> Option<Step> {
        if self.session.is_asking || self.session.is_paused {
            return None;
        }
        let step = self.sync().or_else(|| self.post()).or_else(|| self.upload()).or_else(|| self.download());
        self.session.is_asking = step.is_some();
        step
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

    /// The size of a file that may travel.
    fn wanted(&self, id: MessageId) -> Option<u32> {
        self.attachment(id).filter(|_| !self.session.no_file.contains(&id)).map(Attachment::size)
    }

    fn upload(&self) -> Option<Step> {
        let is_here = |id| self.wanted(id).is_some_and(|size| self.held.get(&id) == Some(&size));
        self.lacks.iter().find(|(id, _)| is_here(**id)).map(|(id, there)| Step::Upload(*id, *there))
    }

    fn download(&self) -> Option<Step> {
        let is_due =
            |id, held| self.wanted(id).is_some_and(|size| held < size) && !self.lacks.contains_key(&id);
        let (id, held) = self.held.iter().find(|(id, held)| is_due(**id, **held))?;
        Some(Step::Say(Request::Get(*id, *held)))
    }

    /// Takes the body of a CONSULT.
    ///
    /// # Errors
    /// It is malformed, or not signed for this conversation: [`Self::pause`].
    pub fn hear(&mut self, body: &Private) -> Result<Heard, Fault> {
        let reply = codec::decode(&body.0).map_err(|_| Fault::PeerMalformed(Opcode::Consult))?;
        self.session.is_asking &= reply == Reply::News;
        let mut changes = Vec::new();
        match reply {
            // A number counts only below a cursor, which tells when the gateway has lost it.
            Reply::Posted(id, number) if number <= self.cursor.number => {
                changes.push(Change::Numbered(id, number));
            }
            Reply::News | Reply::Posted(..) => self.session.has_news = true,
            Reply::Page(page) => changes = self.hear_page(page)?,
            Reply::Stored(id, there) if self.attachment(id).is_some_and(|file| there < file.size()) => {
                self.lacks.insert(id, there);
            }
            // The gateway names only some that it lacks.
            Reply::Stored(..) => self.session.has_news = true,
            Reply::Chunk(chunk) if self.is_next(&chunk) => return Ok(Heard::Chunk(chunk)),
            Reply::Chunk(Chunk { message: id, .. }) | Reply::NoFile(id) => {
                self.session.no_file.extend(self.places.contains_key(&id).then_some(id));
            }
            // A withdrawal, and what was taken once, is never given up.
            Reply::Rejected(id, Rejection::TOO_MUCH)
                if self.rewound.contains(&id)
                    || self.get(id).is_some_and(|said| matches!(said.body, Body::Withdrawal(_))) =>
            {
                self.session.put_off.insert(id);
            }
            Reply::Rejected(id, why) => changes.push(Change::Rejected(id, why)),
            Reply::Busy => self.pause(),
        }
        Ok(Heard::Records(changes.into_iter().map(Record).collect()))
    }

    fn is_next(&self, Chunk { message, offset, bytes }: &Chunk) -> bool {
        let rest = self.attachment(*message).and_then(|file| file.size().checked_sub(*offset));
        self.held.get(message) == Some(offset)
            && rest.is_some_and(|rest| (1..=rest as usize).contains(&bytes.0.len()))
    }

    fn hear_page(&mut self, page: Page) -> Result<Vec<Change>, Fault> {
        let mut changes = if page.is_rewound { vec![Change::Rewound] } else { Vec::new() };
        for (number, entry) in &page.entries {
            let of_then = |gateway: &VerifyingKey| {
                entry.verify(&Parties { gateway: gateway.clone(), ..self.parties.clone() }).ok()
            };
            let entry = match entry.verify(&self.parties) {
                // It may name a key of the gateway that this computer has forgotten by a restore; that must not hold up what follows.
                Err(_) if entry.claims_the_patient() => self.former.iter().find_map(of_then),
                verified => Some(verified?),
            };
            let Some(entry) = entry else { continue };
            let id = entry.content().id;
            changes.extend((!self.places.contains_key(&id)).then(|| Change::Kept(Private(entry.encode()))));
            changes.push(Change::Numbered(id, *number));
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
    fn an_earlier_key_of_the_gateway_signs_nothing_but_the_patients_own_entries_may_name_it() {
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
                .map(|heard| heard != Heard::Records(Vec::new()))
        };
        assert_eq!(is_taken(Author::Patient, &old, &own), Some(true));
        assert_eq!(is_taken(Author::Patient, &own, &own), Some(false), "passed over");
        assert_eq!(is_taken(Author::Patient, &new, &new), Some(false), "nobody writes in the patient's name");
        assert_eq!(is_taken(Author::Staff("A".into()), &new, &new), Some(true));
        assert_eq!(is_taken(Author::Staff("A".into()), &old, &old), None);
    }
}
