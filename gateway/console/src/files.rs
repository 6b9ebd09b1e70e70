//! Uploads and downloads message attachments, for CLI commands and the console.

use std::{
    fs,
    fs::File,
    io,
    io::{ErrorKind, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{arguments::ATTACHMENT_CHUNK_BYTES, exit, request::Request, view::PieceView};
use host::{entropy::random_bytes, exit::ExitError};
use protocol::{
    consult::{Attachment, AttachmentError, MAX_FILE},
    id::MessageId,
};

use crate::client::Client;

/// Generates a random id for a new message.
pub fn message_id() -> String {
    MessageId::from_bytes(random_bytes()).to_string()
}

/// A validated file that is ready to be attached to a message.
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct Outgoing {
    pub(crate) checked: Attachment,
    bytes: Vec<u8>,
}

impl Outgoing {
    /// Reads and validates a file, so that an invalid one is rejected before the upload.
    ///
    /// # Errors
    /// If the file is unreadable, too large or of an unsupported type.
    pub fn read(path: &Path) -> Result<Self, ExitError> {
        let refused = |why: String| exit::usage(format!("{} cannot be attached: {why}", path.display()));
        let unread = |error: io::Error| match error.kind() {
            ErrorKind::FileTooLarge => refused(AttachmentError::Large.to_string()),
            ErrorKind::NotFound => refused("there is no such file".into()),
            _ => refused(error.to_string()),
        };
        // Reading a pipe or device file could block forever.
        if !fs::metadata(path).map_err(unread)?.is_file() {
            return Err(refused("it is not a regular file".into()));
        }
        let bytes = host::file::read(path, MAX_FILE as usize).map_err(unread)?;
        let checked = Attachment::of(&path.to_string_lossy(), &bytes);
        Ok(Self { checked: checked.map_err(|bad| refused(bad.to_string()))?, bytes })
    }

    /// Uploads the file for message `id`, and returns its attachment name. `progress` receives the uploaded and total
    /// byte counts.
    ///
    /// # Errors
    /// If the gateway rejects the upload.
    pub async fn attach(
        &self,
        client: &mut Client,
        patient: &str,
        id: &str,
        mut progress: impl FnMut(u32, u32),
    ) -> Result<String, ExitError> {
        let (size, mut offset) = (self.checked.size(), 0);
        while let Some(piece) = self.piece(offset) {
            progress(offset, size);
            let (patient, id, data) = (patient.to_owned(), id.to_owned(), STANDARD.encode(piece));
            let held = client.ask(&Request::Attach { patient, id, size: size.into(), offset, data }).await?;
            if held <= offset {
                return Err(exit::failed("the upload to the gateway stalled; send the file again"));
            }
            offset = held;
        }
        Ok(self.checked.file_name())
    }

    fn piece(&self, offset: u32) -> Option<&[u8]> {
        self.bytes.get(offset as usize..)?.chunks(ATTACHMENT_CHUNK_BYTES as usize).next()
    }
}

/// Downloads an attachment to a new file that only this user can read, and returns its path and size. `to` is a file or
/// directory, by default the current directory. Never overwrites a file.
///
/// # Errors
/// If the download or the write fails.
pub async fn save(
    client: &mut Client,
    patient: &str,
    message: u64,
    to: Option<&Path>,
) -> Result<(PathBuf, u32), ExitError> {
    let broken = || exit::failed("the download from the gateway was incomplete; try again");
    let mut bytes = Vec::new();
    let of = loop {
        let offset = u32::try_from(bytes.len()).map_err(|_| broken())?;
        let request = Request::Attachment { patient: patient.to_owned(), message, offset };
        let PieceView { of, data } = client.ask(&request).await?;
        let piece = STANDARD.decode(data).ok().filter(|piece| !piece.is_empty()).ok_or_else(broken)?;
        bytes.extend(piece);
        if bytes.len() >= of.size as usize {
            break of;
        }
    };
    let path = match to {
        Some(folder) if folder.is_dir() => folder.join(&of.name),
        Some(file) => file.to_owned(),
        None => PathBuf::from(&of.name),
    };
    let path = std::path::absolute(&path).unwrap_or(path);
    write_new(&path, &bytes)?;
    Ok((path, of.size))
}

fn write_new(path: &Path, bytes: &[u8]) -> Result<(), ExitError> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::AlreadyExists => {
            let message = format!("not saved: {} already exists; choose another name", path.display());
            exit::failed(message).coded("exists")
        }
        _ => exit::failed(format!("not saved: {}: {error}", path.display())),
    };
    let mut file = File::options().create_new(true).write(true).mode(0o600).open(path).map_err(failed)?;
    // Remove a partly written file, so that it is not mistaken for a complete one.
    file.write_all(bytes).inspect_err(|_| drop(fs::remove_file(path))).map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn saved_file_is_private_and_never_overwrites() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("wound.png");
        write_new(&path, b"first").unwrap();
        assert_eq!(write_new(&path, b"second").unwrap_err().code(), Some("exists"));
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn invalid_attachments_are_rejected_before_upload() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("run.png"), "#!/bin/sh\n").unwrap();
        fs::write(path("empty.txt"), "").unwrap();
        File::create(path("large.pdf")).unwrap().set_len(u64::from(MAX_FILE) + 1).unwrap();
        for (name, why) in [
            ("run.png", "unsupported file type"),
            ("empty.txt", "is empty"),
            ("large.pdf", "larger than 20 MB"),
            ("none.png", "no such file"),
            ("", "not a regular file"),
        ] {
            let error = Outgoing::read(&path(name)).err().unwrap().to_string();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn upload_chunks_start_at_the_given_offset() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.txt");
        fs::write(&path, vec![b'a'; ATTACHMENT_CHUNK_BYTES as usize + 5]).unwrap();
        let file = Outgoing::read(&path).unwrap();
        let lengths = [0, ATTACHMENT_CHUNK_BYTES, ATTACHMENT_CHUNK_BYTES + 5]
            .map(|offset| file.piece(offset).map(<[u8]>::len));
        assert_eq!(lengths, [Some(ATTACHMENT_CHUNK_BYTES as usize), Some(5), None]);
    }
}
