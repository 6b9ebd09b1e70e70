//! Stores a conversation's attachments in its directory. A file gets its final name only when it is complete and
//! verified.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use crypto::sha256;
use protocol::{
    consult::{Attachment, CHUNK, Chunk, MAX_FILE, Parties, Private},
    id::MessageId,
};

use super::Source;

/// Name prefix of conversation directories.
pub(crate) const FOLDER: &str = "conversation-";
/// An empty marker file in an earlier pairing's conversation directory, showing that any unsent messages have been
/// reported.
const LEFT: &str = "left";

pub(super) struct Files {
    pub(super) folder: PathBuf,
}

impl Files {
    /// Derives the conversation directory from both parties' keys, so that messages from an earlier pairing are neither
    /// shown nor sent.
    pub(super) fn of(store: &Path, Parties { gateway, patient, computer }: &Parties) -> Self {
        let parties = [&gateway.to_bytes()[..], patient.as_str().as_bytes(), &computer.to_bytes()];
        let store = std::path::absolute(store).unwrap_or_else(|_| store.to_owned());
        Self { folder: store.join(format!("{FOLDER}{}", short_hash(&parties))) }
    }

    /// Returns the conversation directories of earlier pairings, and marks them so that each is returned only once.
    pub(super) fn newly_abandoned(&self) -> Vec<PathBuf> {
        let beside = fs::read_dir(self.folder.with_file_name("")).into_iter().flatten().flatten();
        let named =
            beside.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(FOLDER.as_bytes()));
        let mut left: Vec<_> = named.map(|entry| entry.path()).collect();
        left.retain(|folder| *folder != self.folder && !folder.join(LEFT).exists());
        left.iter().for_each(|folder| drop(open_private(&folder.join(LEFT))));
        left
    }

    pub(super) fn path(&self, id: MessageId, file: &Attachment) -> PathBuf {
        self.folder.join(format!("{}-{}", short_hash(&[id.as_bytes()]), file.file_name()))
    }

    fn part(&self, id: MessageId) -> PathBuf {
        self.folder.join(format!("{}.part", short_hash(&[id.as_bytes()])))
    }

    /// Returns how many bytes of an attachment are stored. A partial file counts only whole chunks and never the final
    /// one, whose arrival triggers verification.
    pub(super) fn stored_bytes(&self, id: MessageId, file: &Attachment) -> u32 {
        let length = |path: PathBuf| path.metadata().ok().and_then(|found| u32::try_from(found.len()).ok());
        if length(self.path(id, file)) == Some(file.size()) {
            return file.size();
        }
        length(self.part(id)).unwrap_or(0).min(file.size().saturating_sub(1)) / CHUNK * CHUNK
    }

    /// Stores a copy of an outgoing attachment, because the original may change or be deleted before it is uploaded.
    pub(super) fn store_outgoing(&self, id: MessageId, file: &Attachment, bytes: &[u8]) -> io::Result<()> {
        let part = open_private(&self.part(id))?;
        part.write_all_at(bytes, 0)?;
        self.finish(&part, id, file)
    }

    /// Appends a downloaded chunk. The file is synced only when complete: if a power cut corrupts it, verification
    /// fails and it is downloaded again.
    pub(super) fn add(&self, chunk: &Chunk, file: &Attachment) -> io::Result<u32> {
        let (path, end) = (self.part(chunk.message), u64::from(chunk.offset) + chunk.bytes.0.len() as u64);
        let part = open_private(&path)?;
        part.write_all_at(&chunk.bytes.0, chunk.offset.into())?;
        part.set_len(end)?;
        if end < file.size().into() {
            return u32::try_from(end).map_err(io::Error::other);
        }
        if !file.is(&fs::read(&path)?) {
            fs::remove_file(&path)?;
            return Err(io::Error::new(ErrorKind::InvalidData, "a file arrived damaged"));
        }
        self.finish(&part, chunk.message, file).map(|()| file.size())
    }

    fn finish(&self, part: &File, id: MessageId, file: &Attachment) -> io::Result<()> {
        part.sync_all()?;
        fs::rename(self.part(id), self.path(id, file))?;
        File::open(&self.folder)?.sync_all()
    }

    pub(super) fn chunk(
        &self,
        id: MessageId,
        file: &Attachment,
        offset: u32,
        most: u32,
    ) -> io::Result<Chunk> {
        let mut bytes = vec![0; file.size().saturating_sub(offset).min(most) as usize];
        File::open(self.path(id, file))?.read_exact_at(&mut bytes, offset.into())?;
        Ok(Chunk { message: id, offset, bytes: Private(bytes) })
    }

    /// Deletes the attachments of these messages. Failed deletions are retried at the next start.
    pub(super) fn delete(&self, ids: &[MessageId]) {
        if ids.is_empty() {
            return;
        }
        let marks: Vec<_> = ids.iter().map(|id| short_hash(&[id.as_bytes()])).collect();
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let name = entry.file_name();
            if marks.iter().any(|mark| name.as_encoded_bytes().starts_with(mark.as_bytes()))
                && let Err(error) = fs::remove_file(entry.path())
            {
                tracing::warn!(%error, "cannot delete the attachment of a withdrawn message");
            }
        }
    }
}

/// Returns a hash short enough for a readable file name.
fn short_hash(parts: &[&[u8]]) -> String {
    hex::encode(sha256("conversation file", parts)).chars().take(12).collect()
}

/// Opens an owner-only file for writing, creating it and its directory if necessary.
pub(super) fn open_private(path: &Path) -> io::Result<File> {
    match DirBuilder::new().mode(0o700).create(path.with_file_name("")) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => File::options().create(true).truncate(false).write(true).mode(0o600).open(path),
    }
}

/// Loads a file to attach and returns its metadata and contents, or an error message for the patient.
pub(super) fn load(source: Source) -> Result<(Attachment, Vec<u8>), String> {
    let (name, bytes) = match source {
        Source::Bytes(name, Private(bytes)) => (name, bytes),
        Source::Path(path) => {
            let unread = |error: io::Error| format!("the file cannot be read: {error}");
            let found = path.metadata().map_err(unread)?;
            // Accept only regular files, because reading a pipe could block forever.
            if !found.is_file() {
                return Err("the path is not a file; choose a picture or a document".to_owned());
            }
            Attachment::size_of(found.len()).map_err(|why| why.to_string())?;
            (path.to_string_lossy().into_owned(), host::file::read(&path, MAX_FILE as usize).map_err(unread)?)
        }
    };
    Ok((Attachment::of(&name, &bytes).map_err(|why| why.to_string())?, bytes))
}
