//! A simulated patient's conversation with staff: the real client's [`Thread`] with in-memory storage.

use std::{collections::BTreeMap, sync::Arc};

use crypto::identity::VerifyingKey;
use protocol::{
    consult::{Attachment, Body, Chunk, Parties, Private, Record, ReplyAction, Request, Step, Thread},
    credential::ClientIdentity,
    endpoint::client::{ClientEndpoint, Event},
    id::{MessageId, PatientId},
    message::FromClient,
    opcode::Opcode,
    time::{Now, UnixMillis},
};

use crate::{Index, Sim, now_at};

/// The patient client's copy of a conversation.
#[derive(Debug)]
pub struct Conversation {
    /// The messages as the patient would see them.
    pub thread: Thread,
    /// The contents of complete and partly downloaded attachments.
    pub files: BTreeMap<MessageId, Vec<u8>>,
    /// The number of attachment chunks sent and received.
    pub chunks: usize,
    /// Overrides the size of uploaded chunks, to simulate a released client.
    pub fixed_chunk: Option<u32>,
    records: Vec<Vec<u8>>,
    parties: Parties,
    identity: Arc<ClientIdentity>,
}

impl Conversation {
    pub(crate) fn new(identity: &Arc<ClientIdentity>, gateway: &VerifyingKey, patient: &PatientId) -> Self {
        let computer = identity.receipts.as_ref().unwrap().verifying_key();
        let parties = Parties { gateway: gateway.clone(), patient: patient.clone(), computer };
        let (thread, identity) = (Thread::new(parties.clone()), Arc::clone(identity));
        Self {
            thread,
            files: BTreeMap::new(),
            chunks: 0,
            fixed_chunk: None,
            records: Vec::new(),
            parties,
            identity,
        }
    }

    fn store_record(&mut self, record: Record) {
        self.records.push(record.encode());
        self.thread.apply(record);
    }

    fn store_bytes(&mut self, id: MessageId, bytes: &[u8]) {
        let file = self.files.entry(id).or_default();
        file.extend_from_slice(bytes);
        self.thread.holds(id, file.len().try_into().unwrap());
    }

    fn write(&mut self, id: MessageId, time: UnixMillis, body: Body) {
        self.store_record(
            self.thread.write(id, time, body, self.identity.receipts.as_ref().unwrap()).unwrap(),
        );
    }

    /// Rebuilds the conversation from its stored records and files, as after a restart.
    pub(crate) fn restart(&mut self) {
        self.thread = Thread::new(self.parties.clone());
        self.records.iter().for_each(|record| self.thread.apply(Record::decode(record).unwrap()));
        self.files.iter().for_each(|(id, file)| self.thread.holds(*id, file.len().try_into().unwrap()));
    }

    pub(crate) fn handle_event(&mut self, event: &Event) {
        match event {
            Event::Established { .. } => self.thread.begin(),
            Event::GatewayTime(_) => self.thread.resume(),
            Event::Consult(body) => match self.thread.hear(body).unwrap() {
                ReplyAction::Records(records) => {
                    records.into_iter().for_each(|record| self.store_record(record));
                }
                ReplyAction::Chunk(chunk) => {
                    self.chunks += 1;
                    self.store_bytes(chunk.message, &chunk.bytes.0);
                }
            },
            _ => {}
        }
    }

    pub(crate) fn send_next_request(&mut self, endpoint: &mut ClientEndpoint, now: Now) {
        let request = match endpoint.takes(Opcode::Consult).then(|| self.thread.next_step()).flatten() {
            Some(Step::Say(request)) => request,
            Some(Step::Upload(message, offset)) => {
                let size = self.fixed_chunk.unwrap_or_else(|| self.thread.next_chunk_size(now.mono));
                let bytes =
                    self.files[&message].iter().skip(offset as usize).take(size as usize).copied().collect();
                self.chunks += 1;
                Request::Put(Chunk { message, offset, bytes: Private(bytes) })
            }
            None => return,
        };
        endpoint.say(&FromClient::Consult(&request), now).unwrap();
    }
}

impl Sim {
    /// Sends a message from a patient, with an optional attachment.
    pub fn write(&mut self, client: Index, id: MessageId, text: &str, file: Option<&[u8]>) {
        let attachment = file.map(|file| Attachment::of("file", file).unwrap());
        self.with_conversation(client, |conversation, time| {
            file.into_iter().for_each(|file| conversation.store_bytes(id, file));
            conversation.write(id, time, Body::Text { text: text.into(), attachment });
        });
    }

    /// Sends a call for help from a patient client.
    pub fn call_for_help(&mut self, client: Index) {
        let time = self.time();
        self.clients[client].call_for_help(time);
        self.collect();
    }

    /// Withdraws the message `of` on behalf of a patient.
    pub fn withdraw(&mut self, client: Index, id: MessageId, of: MessageId) {
        self.with_conversation(client, |conversation, time| {
            conversation.write(id, time, Body::Withdrawal(of));
        });
    }

    /// Marks all messages that a patient has received as read.
    pub fn read(&mut self, client: Index) {
        self.with_conversation(client, |conversation, _| {
            let read: Vec<Record> =
                conversation.thread.unread().filter_map(|id| conversation.thread.read(id)).collect();
            read.into_iter().for_each(|record| conversation.store_record(record));
        });
    }

    fn with_conversation(&mut self, client: Index, act: impl FnOnce(&mut Conversation, UnixMillis)) {
        let (time, client) = (self.time(), &mut self.clients[client]);
        let wall = now_at(time, client.skew_ms).wall;
        act(client.converse(), wall);
        client.consult(time);
        self.collect();
    }
}
