//! Stores conversations with patients: signed entries in arrival order, with their delivery and read status.

use protocol::{
    consult::{Attachment, Body, Cursor, Entry},
    id::{MessageId, PatientId},
    time::UnixMillis,
};
use rusqlite::{Row, params, types::FromSqlError};

use crate::{
    ReadTx, Result, StoreError, WriteTx,
    column::{Millis, Text, integer, optional_time, text, time, unsigned},
};

/// Placeholder client key for a message delivered as a notice, to a patient client that does not support conversations.
pub const NOTICE: &[u8] = &[];

/// A conversation entry with its delivery and read status.
#[derive(Debug, Clone)]
pub struct Message {
    pub cursor: Cursor,
    /// When the gateway stored the message.
    pub time: UnixMillis,
    pub entry: Entry,
    /// The key of the only patient client allowed to receive the message, or [`NOTICE`].
    pub computer: Option<Vec<u8>>,
    pub delivered: Option<UnixMillis>,
    pub read: Option<UnixMillis>,
    pub read_by: Option<String>,
    pub waits: bool,
    pub withdrawn: Option<UnixMillis>,
}

/// How far a patient client has received and read a conversation, for [`WriteTx::mark`].
#[derive(Debug, Clone, Copy)]
pub struct ReadPositions<'a> {
    pub computer: &'a [u8],
    /// The first message number that the update applies to.
    pub first: u64,
    pub delivered: u64,
    pub read: u64,
}

impl ReadTx<'_> {
    /// Returns the cursor of the last entry in a patient's conversation.
    ///
    /// # Errors
    /// If the store fails.
    pub fn last_message(&self, patient: &PatientId) -> Result<Cursor> {
        let sql = "SELECT number, chain FROM messages WHERE patient = ?1 ORDER BY number DESC LIMIT 1";
        Ok(self.first(sql, [Text(patient)], cursor)?.unwrap_or_default())
    }

    /// # Errors
    /// If the store fails.
    pub fn message(&self, patient: &PatientId, number: u64) -> Result<Option<Message>> {
        let sql = "SELECT * FROM messages WHERE patient = ?1 AND number = ?2";
        self.first(sql, params![Text(patient), integer(number)], message)
    }

    /// # Errors
    /// If the store fails.
    pub fn message_of_id(&self, patient: &PatientId, id: MessageId) -> Result<Option<Message>> {
        let sql = "SELECT * FROM messages WHERE patient = ?1 AND id = ?2";
        self.first(sql, params![Text(patient), id.as_bytes()], message)
    }

    /// Returns up to `most` of a patient's messages numbered below `before`, newest first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn messages_before(&self, patient: &PatientId, before: u64, most: u32) -> Result<Vec<Message>> {
        let sql = "SELECT * FROM messages WHERE patient = ?1 AND number < ?2 ORDER BY number DESC LIMIT ?3";
        self.all(sql, params![Text(patient), integer(before), most], message)
    }

    /// Returns the next messages for a patient client. Messages delivered to another client are excluded, so that
    /// pairing a new one does not expose the history, unless staff have allowed that.
    ///
    /// # Errors
    /// If the store fails.
    pub fn messages_for(
        &self,
        patient: &PatientId,
        computer: &[u8],
        after: u64,
        most: u32,
    ) -> Result<Vec<Message>> {
        let sql = "SELECT * FROM messages WHERE patient = ?1 AND number > ?2 AND withdrawn IS NULL AND (?5 OR coalesce(computer, ?3) = ?3)
                   ORDER BY number LIMIT ?4";
        let restores = self.restores_conversation(patient)?;
        self.all(sql, params![Text(patient), integer(after), computer, most, restores], message)
    }

    /// Returns the oldest message from `since` onwards that has not reached any of the patient's clients.
    ///
    /// # Errors
    /// If the store fails.
    pub fn undelivered_message(&self, patient: &PatientId, since: UnixMillis) -> Result<Option<Message>> {
        let sql = "SELECT * FROM messages INDEXED BY undelivered_messages
                   WHERE patient = ?1 AND delivered IS NULL AND withdrawn IS NULL AND time >= ?2 ORDER BY number LIMIT 1";
        self.first(sql, params![Text(patient), Millis(since)], message)
    }

    /// Returns the numbers and ids of unread messages from the patient or from staff, in order.
    ///
    /// # Errors
    /// If the store fails.
    pub fn unread_messages(&self, patient: &PatientId, from_patient: bool) -> Result<Vec<(u64, MessageId)>> {
        let sql = "SELECT number, id FROM messages INDEXED BY unread_messages
                   WHERE patient = ?1 AND from_patient = ?2 AND read IS NULL AND withdrawn IS NULL ORDER BY number";
        self.all(sql, params![Text(patient), from_patient], |row| {
            Ok((unsigned(row, "number")?, MessageId::from_bytes(row.get("id")?)))
        })
    }

    /// Returns the number of the patient's first message that staff have not read.
    ///
    /// # Errors
    /// If the store fails.
    pub fn first_unread(&self, patient: &PatientId) -> Result<Option<u64>> {
        let sql = "SELECT number FROM messages INDEXED BY unread_messages
                   WHERE patient = ?1 AND from_patient = 1 AND read IS NULL AND withdrawn IS NULL ORDER BY number LIMIT 1";
        self.number(sql, [Text(patient)])
    }

    /// Returns the time of the oldest unanswered question, for one patient or for each.
    ///
    /// # Errors
    /// If the store fails.
    pub fn open_questions(&self, of: Option<&PatientId>) -> Result<Vec<(PatientId, UnixMillis)>> {
        let sql = "SELECT patient, min(time) AS time FROM messages INDEXED BY open_questions
                   WHERE answer IS NULL AND withdrawn IS NULL AND patient BETWEEN ?1 AND ?2 GROUP BY patient";
        let between = of.map_or(["", "~"], |patient| [patient.as_str(); 2]);
        self.all(sql, between, |row| Ok((text(row, "patient")?, time(row, "time")?)))
    }

    /// Returns the time of the latest staff message if the patient has not read it. Earlier ones are ignored, because
    /// those sent to a replaced computer would stay unread forever.
    ///
    /// # Errors
    /// If the store fails.
    pub fn last_unread(&self, patient: &PatientId) -> Result<Option<UnixMillis>> {
        /// Number of entries searched at the end of the conversation.
        const SEARCH_DEPTH: u32 = 20;
        let sql = "SELECT number FROM messages INDEXED BY unread_messages
                   WHERE patient = ?1 AND from_patient = 0 AND read IS NULL AND withdrawn IS NULL LIMIT 1";
        if self.number(sql, [Text(patient)])?.is_none() {
            return Ok(None);
        }
        let is_clinics = |one: &Message| {
            let content = one.entry.content();
            !content.is_patients() && matches!(content.body, Body::Text { .. }) && one.withdrawn.is_none()
        };
        let last = self.messages_before(patient, u64::MAX, SEARCH_DEPTH)?.into_iter().find(is_clinics);
        Ok(last.filter(|last| last.read.is_none()).map(|last| last.entry.content().time))
    }

    /// Counts a patient's messages after `since`, up to `most`, and sums their attachment sizes.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sent_by_patient(&self, patient: &PatientId, since: UnixMillis, most: u32) -> Result<(u32, u64)> {
        let sql = "SELECT count(*), coalesce(sum(size), 0) AS bytes FROM
                   (SELECT size FROM messages INDEXED BY messages_of_patients WHERE patient = ?1 AND from_patient AND time > ?2 LIMIT ?3)";
        let sent = self.first(sql, params![Text(patient), Millis(since), most], |row| {
            Ok((row.get(0)?, unsigned(row, "bytes")?))
        });
        Ok(sent?.unwrap_or_default())
    }

    /// Whether [`WriteTx::mark`] would change something.
    ///
    /// # Errors
    /// If the store fails.
    pub fn lacks_marks(&self, patient: &PatientId, marks: ReadPositions<'_>) -> Result<bool> {
        let has = "SELECT 1 FROM messages INDEXED BY undelivered_messages
                   WHERE patient = ?1 AND number <= ?2 AND delivered IS NULL AND withdrawn IS NULL";
        let saw = "SELECT 1 FROM messages INDEXED BY unread_messages
                   WHERE patient = ?1 AND from_patient = 0 AND number <= ?2 AND computer = ?3 AND read IS NULL AND withdrawn IS NULL";
        Ok(self.exists(has, params![Text(patient), integer(marks.delivered)])?
            || self.exists(saw, params![Text(patient), integer(marks.read), marks.computer])?)
    }
}

impl WriteTx<'_> {
    /// Appends a new conversation entry, applies its attachment or withdrawal, and returns its number. `computer` is
    /// the sending patient client, if any.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add_message(
        &self,
        patient: &PatientId,
        entry: &Entry,
        computer: Option<&[u8]>,
        now: UnixMillis,
    ) -> Result<u64> {
        let content = entry.content();
        let (Cursor { number, chain }, from_patient) =
            (self.last_message(patient)?.after(content.id), content.is_patients());
        let (is_text, size) =
            (matches!(content.body, Body::Text { .. }), content.attachment().map(Attachment::size));
        self.execute(
            "INSERT INTO messages (patient, number, chain, id, time, from_patient, size, entry, computer, delivered, answer, read, version)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, (SELECT coalesce(max(version), 0) + 1 FROM messages))",
            params![
                Text(patient),
                integer(number),
                chain,
                content.id.as_bytes(),
                Millis(now),
                from_patient,
                size.unwrap_or_default(),
                entry.encode(),
                computer,
                computer.map(|_| Millis(now)),
                (!(from_patient && is_text)).then_some(0),
                (from_patient && !is_text).then_some(Millis(now)),
            ],
        )?;
        size.map_or(Ok(()), |size| self.expect_file(patient, content.id, size, None))?;
        if let Body::Withdrawal(of) = content.body {
            self.withdraw(patient, of, now)?;
        }
        Ok(number)
    }

    fn withdraw(&self, patient: &PatientId, id: MessageId, now: UnixMillis) -> Result<()> {
        let sql = "UPDATE messages SET withdrawn = ?3, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND id = ?2 AND withdrawn IS NULL RETURNING number";
        let number = self.value::<i64>(sql, params![Text(patient), id.as_bytes(), Millis(now)])?;
        let sql = "UPDATE messages INDEXED BY answered_questions SET answer = NULL, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND answer = ?2 AND answer > 0";
        self.execute(sql, params![Text(patient), number])?;
        let unfinished = self.upload(patient, id)?.filter(|upload| !upload.is_complete());
        unfinished.map_or(Ok(()), |upload| self.give_up_file(&upload))
    }

    /// Marks the patient's read questions up to `seen` as answered by message `number`, or as needing no answer if that
    /// is 0. Returns how many changed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn mark_answered(&self, patient: &PatientId, number: u64, seen: u64) -> Result<usize> {
        let sql = "UPDATE messages INDEXED BY open_questions SET answer = ?2, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND answer IS NULL AND withdrawn IS NULL AND read IS NOT NULL AND number <= ?3";
        self.execute(sql, params![Text(patient), integer(number), integer(seen)])
    }

    /// Marks messages as delivered to and read on a patient client. Returns whether any were newly marked as delivered,
    /// and whether any were newly marked as read.
    ///
    /// # Errors
    /// If the store fails.
    pub fn mark(&self, patient: &PatientId, marks: ReadPositions<'_>, now: UnixMillis) -> Result<[bool; 2]> {
        let ReadPositions { computer, first, delivered, read } = marks;
        let has_changed = |sql, last| {
            Ok::<_, StoreError>(
                self.execute(
                    sql,
                    params![Text(patient), integer(first), integer(last), computer, Millis(now)],
                )? > 0,
            )
        };
        let has = "UPDATE messages INDEXED BY undelivered_messages SET computer = ?4, delivered = ?5, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND number BETWEEN ?2 AND ?3 AND delivered IS NULL AND withdrawn IS NULL";
        let saw = "UPDATE messages INDEXED BY unread_messages SET read = ?5, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND from_patient = 0 AND number BETWEEN ?2 AND ?3 AND computer = ?4 AND read IS NULL AND withdrawn IS NULL";
        Ok([has_changed(has, delivered)?, has_changed(saw, read)?])
    }

    /// Marks the clinic's unread messages as undelivered, so that a replacement phone receives them as new.
    pub(crate) fn redeliver_unread(&self, patient: &PatientId) -> Result<()> {
        let sql = "UPDATE messages INDEXED BY unread_messages SET computer = NULL, delivered = NULL, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND from_patient = 0 AND read IS NULL AND withdrawn IS NULL";
        self.run(sql, [Text(patient)])
    }

    /// Marks a range of the patient's messages as read by a staff member. Returns false if all were already read.
    ///
    /// # Errors
    /// If the store fails.
    pub fn mark_read(
        &self,
        patient: &PatientId,
        [first, last]: [u64; 2],
        by: &str,
        now: UnixMillis,
    ) -> Result<bool> {
        let sql = "UPDATE messages INDEXED BY unread_messages SET read = ?5, read_by = ?4, version = (SELECT max(version) + 1 FROM messages)
                   WHERE patient = ?1 AND from_patient = 1 AND number BETWEEN ?2 AND ?3 AND read IS NULL AND withdrawn IS NULL";
        Ok(self.execute(sql, params![Text(patient), integer(first), integer(last), by, Millis(now)])? > 0)
    }
}

fn cursor(row: &Row<'_>) -> rusqlite::Result<Cursor> {
    Ok(Cursor { number: unsigned(row, "number")?, chain: row.get("chain")? })
}

fn message(row: &Row<'_>) -> rusqlite::Result<Message> {
    Ok(Message {
        cursor: cursor(row)?,
        time: time(row, "time")?,
        entry: Entry::from_store(row.get_ref("entry")?.as_blob()?).map_err(|_| FromSqlError::InvalidType)?,
        computer: row.get("computer")?,
        delivered: optional_time(row, "delivered")?,
        read: optional_time(row, "read")?,
        read_by: row.get("read_by")?,
        waits: row.get::<_, Option<i64>>("answer")?.is_none(),
        withdrawn: optional_time(row, "withdrawn")?,
    })
}
