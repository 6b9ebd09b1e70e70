//! The file of a message on its way between this machine's disk and the gateway, for verbs and screens.

use std::{
    fs,
    fs::File,
    io,
    io::{ErrorKind, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{arguments::PIECE, exit, request::Request, view::PieceView};
use host::{entropy::random_bytes, exit::Stop};
use protocol::{
    consult::{Attachment, BadFile, MAX_FILE},
    id::MessageId,
};

use crate::client::Client;

/// The id of a message that is yet to be sent.
pub fn message_id() -> String {
    MessageId::from_bytes(random_bytes()).to_string()
}

/// A file that can be attached.
#[expect(missing_debug_implementations, reason = "its content must not reach a log")]
pub struct Outgoing {
    pub(crate) checked: Attachment,
    bytes: Vec<u8>,
}

impl Outgoing {
    /// Reads it, and refuses what the gateway would refuse only after all of it has come.
    ///
    /// # Errors
    /// If the file is unreadable, too large or of an unsupported type.
    pub fn read(path: &Path) -> Result<Self, Stop> {
        let refused = |why: String| exit::usage(format!("{} cannot be attached: {why}", path.display()));
        let unread = |error: io::Error| match error.kind() {
            ErrorKind::FileTooLarge => refused(BadFile::Large.to_string()),
            ErrorKind::NotFound => refused("there is no such file".into()),
            _ => refused(error.to_string()),
        };
        // A pipe or a device may never end, and a screen must not wait for it.
        if !fs::metadata(path).map_err(unread)?.is_file() {
            return Err(refused("that is no file".into()));
        }
        let bytes = host::file::read(path, MAX_FILE as usize).map_err(unread)?;
        let checked = Attachment::of(&path.to_string_lossy(), &bytes);
        Ok(Self { checked: checked.map_err(|bad| refused(bad.to_string()))?, bytes })
    }

    /// Brings it to the gateway for the message of this id; `progress` hears how many bytes of how many are there. The name to send it by.
    ///
    /// # Errors
    /// If the gateway rejects the upload.
    pub async fn attach(
        &self,
        client: &mut Client,
        patient: &str,
        id: &str,
        mut progress: impl FnMut(u32, u32),
    ) -> Result<String, Stop> {
        let (size, mut offset) = (self.checked.size(), 0);
        while let Some(piece) = self.piece(offset) {
            progress(offset, size);
            let (patient, id, data) = (patient.to_owned(), id.to_owned(), STANDARD.encode(piece));
            let held = client.ask(&Request::Attach { patient, id, size: size.into(), offset, data }).await?;
            if held <= offset {
                return Err(exit::failed("the gateway does not take the file; send it again"));
            }
            offset = held;
        }
        Ok(self.checked.file_name())
    }

    fn piece(&self, offset: u32) -> Option<&[u8]> {
        self.bytes.get(offset as usize..)?.chunks(PIECE as usize).next()
    }
}

/// Saves the file of a message, for this user alone and over nothing that is there. `to`: a file or a folder; without it, under its own
/// name where the program was started. Where it is now, and its bytes.
///
/// # Errors
/// If the download or the write fails.
pub async fn save(
    client: &mut Client,
    patient: &str,
    message: u64,
    to: Option<&Path>,
) -> Result<(PathBuf, u32), Stop> {
    let broken = || exit::failed("the file did not come whole from the gateway; try again");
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

fn write_new(path: &Path, bytes: &[u8]) -> Result<(), Stop> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::AlreadyExists => {
            let said = format!("not saved: {} is there already; give another name", path.display());
            exit::failed(said).coded("exists")
        }
        _ => exit::failed(format!("not saved: {}: {error}", path.display())),
    };
    let mut file = File::options().create_new(true).write(true).mode(0o600).open(path).map_err(failed)?;
    // Half a picture must not be taken for all of it.
    file.write_all(bytes).inspect_err(|_| drop(fs::remove_file(path))).map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_saved_file_is_private_and_takes_the_place_of_none() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("wound.png");
        write_new(&path, b"first").unwrap();
        assert_eq!(write_new(&path, b"second").unwrap_err().code(), Some("exists"));
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn what_cannot_be_attached_is_refused_before_anything_is_sent() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("run.png"), "#!/bin/sh\n").unwrap();
        fs::write(path("empty.txt"), "").unwrap();
        File::create(path("large.pdf")).unwrap().set_len(u64::from(MAX_FILE) + 1).unwrap();
        for (name, why) in [
            ("run.png", "no picture"),
            ("empty.txt", "is empty"),
            ("large.pdf", "larger than 20 MB"),
            ("none.png", "no such file"),
            ("", "that is no file"),
        ] {
            let said = Outgoing::read(&path(name)).err().unwrap().to_string();
            assert!(said.contains(why), "{said}");
        }
    }

    #[test]
    fn a_file_goes_in_pieces_from_where_the_gateway_is() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.txt");
        fs::write(&path, vec![b'a'; PIECE as usize + 5]).unwrap();
        let file = Outgoing::read(&path).unwrap();
        let lengths = [0, PIECE, PIECE + 5].map(|offset| file.piece(offset).map(<[u8]>::len));
        assert_eq!(lengths, [Some(PIECE as usize), Some(5), None]);
    }
}
