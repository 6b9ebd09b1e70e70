//! Pictures and documents attached to messages. The file type is detected from the content, never trusted from the name
//! or the sender.

use alloc::{format, string::String};

use crypto::sha256;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The maximum attachment size, in bytes.
pub const MAX_FILE: u32 = 20 << 20;
/// File names are truncated to this many characters.
const MAX_NAME_CHARS: usize = 50;

/// The allowed attachment types. Executables, archives and web pages are excluded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants are well-known file formats and need no documentation")]
pub enum FileKind {
    Jpeg,
    Png,
    Webp,
    Heic,
    Pdf,
    Text,
}

impl FileKind {
    fn of(bytes: &[u8]) -> Option<Self> {
        let has = |at: usize, mark: &[u8]| bytes.get(at..).is_some_and(|rest| rest.starts_with(mark));
        let is_text = |text: &str| !text.contains(|c: char| c.is_control() && !c.is_ascii_whitespace());
        Some(match () {
            () if has(0, b"\xff\xd8\xff") => Self::Jpeg,
            () if has(0, b"\x89PNG\r\n\x1a\n") => Self::Png,
            () if has(0, b"RIFF") && has(8, b"WEBP") => Self::Webp,
            () if has(4, b"ftypheic") || has(4, b"ftypheix") => Self::Heic,
            () if has(0, b"%PDF-") => Self::Pdf,
            () if str::from_utf8(bytes).is_ok_and(is_text) => Self::Text,
            () => return None,
        })
    }

    /// The file's MIME type.
    #[must_use]
    pub const fn media_type(self) -> &'static str {
        self.extension_and_media_type().1
    }

    /// Whether browsers can display this file type as an image.
    #[must_use]
    pub const fn is_drawn(self) -> bool {
        matches!(self, Self::Jpeg | Self::Png | Self::Webp)
    }

    /// The word for this file type in user-facing text: `picture` or `document`.
    #[must_use]
    pub const fn said(self) -> &'static str {
        if matches!(self, Self::Pdf | Self::Text) { "document" } else { "picture" }
    }

    const fn extension_and_media_type(self) -> (&'static str, &'static str) {
        match self {
            Self::Jpeg => ("jpg", "image/jpeg"),
            Self::Png => ("png", "image/png"),
            Self::Webp => ("webp", "image/webp"),
            Self::Heic => ("heic", "image/heic"),
            Self::Pdf => ("pdf", "application/pdf"),
            Self::Text => ("txt", "text/plain; charset=utf-8"),
        }
    }
}

/// Why a file cannot be attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum AttachmentError {
    /// The file is empty.
    #[error("the file is empty")]
    Empty,
    /// The file is larger than [`MAX_FILE`].
    #[error("the file is larger than 20 MB; make it smaller, or send it in parts")]
    Large,
    /// The file is not a supported [`FileKind`].
    #[error("unsupported file type; save it as a picture (JPEG, PNG, WebP, HEIC), PDF or .txt file in UTF-8")]
    Kind,
}

/// The metadata of a message's attachment. The file content is sent separately, in chunks.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The sender's unsanitised file name, without its extension. Show [`Self::file_name`] to users instead.
    name: String,
    kind: FileKind,
    size: u32,
    hash: [u8; 32],
}

// `Debug` omits the file name, which could reveal a medical condition.
impl core::fmt::Debug for Attachment {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Attachment({:?}, {} bytes)", self.kind, self.size)
    }
}

impl Attachment {
    /// Builds attachment metadata from a file's name or path and its content.
    ///
    /// # Errors
    /// [`AttachmentError`] if the file is empty, too large or of an unsupported type.
    pub fn of(name: &str, bytes: &[u8]) -> Result<Self, AttachmentError> {
        let size = Self::size_of(bytes.len() as u64)?;
        let name = name.rsplit(['/', '\\']).next().unwrap_or_default();
        let (name, ending) = name.rsplit_once('.').unwrap_or((name, ""));
        // Scripts and web pages are also valid text, so accept text only from `.txt` files.
        let is_meant = |kind: &FileKind| *kind != FileKind::Text || ending.eq_ignore_ascii_case("txt");
        let kind = FileKind::of(bytes).filter(is_meant).ok_or(AttachmentError::Kind)?;
        Ok(Self {
            name: name.chars().take(MAX_NAME_CHARS).collect(),
            kind,
            size,
            hash: sha256("attachment", &[bytes]),
        })
    }

    /// Checks that a file size is allowed, and returns it as a `u32`.
    ///
    /// # Errors
    /// [`AttachmentError::Empty`], [`AttachmentError::Large`].
    pub fn size_of(bytes: u64) -> Result<u32, AttachmentError> {
        let size =
            u32::try_from(bytes).ok().filter(|size| *size <= MAX_FILE).ok_or(AttachmentError::Large)?;
        if size == 0 { Err(AttachmentError::Empty) } else { Ok(size) }
    }

    pub(super) fn is_within_limits(&self) -> bool {
        Self::size_of(self.size.into()).is_ok() && self.name.chars().count() <= MAX_NAME_CHARS
    }

    /// Whether `bytes` match the attachment's declared size, hash and file type.
    #[must_use]
    pub fn is(&self, bytes: &[u8]) -> bool {
        bytes.len() as u64 == u64::from(self.size)
            && sha256("attachment", &[bytes]) == self.hash
            && FileKind::of(bytes) == Some(self.kind)
    }

    /// A file name that is safe to show and save: only letters, digits, `-` and `_`, plus the extension of the file
    /// type.
    #[must_use]
    pub fn file_name(&self) -> String {
        let safe = |c: char| if c.is_alphanumeric() || c == '-' { c } else { '_' };
        let name: String = self.name.chars().map(safe).collect();
        let name = Some(name.trim_matches(['_', '-'])).filter(|name| !name.is_empty());
        format!("{}.{}", name.unwrap_or_else(|| self.kind.said()), self.kind.extension_and_media_type().0)
    }

    /// The attachment's file type.
    #[must_use]
    pub const fn kind(&self) -> FileKind {
        self.kind
    }

    /// The file size in bytes, from 1 to [`MAX_FILE`].
    #[must_use]
    pub const fn size(&self) -> u32 {
        self.size
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const PNG: &[u8] = b"\x89PNG\r\n\x1a\n....";

    #[test]
    fn file_name_is_sanitised_and_extension_matches_content() {
        for (name, bytes, saved) in [
            ("/home/a/Wunde groß.PNG", PNG, "Wunde_groß.png"),
            ("..\\..\\run.exe.jpg", PNG, "run_exe.png"),
            ("-rf\u{202e}\"\r\n.sh", b"%PDF-1.7", "rf.pdf"),
            ("..", b"\xff\xd8\xff\xe0", "picture.jpg"),
            ("a.TXT", "\u{feff}<script>\r\n".as_bytes(), "a.txt"),
            ("a", b"RIFF....WEBPVP8 ", "a.webp"),
            ("a", b"\0\0\0\x18ftypheic", "a.heic"),
        ] {
            assert_eq!(Attachment::of(name, bytes).unwrap().file_name(), saved);
        }
    }

    #[test]
    fn executables_archives_and_web_pages_are_rejected() {
        for (name, bytes) in [
            ("a.png", &b"\x7fELF\x02\x01"[..]),
            ("a.txt", b"MZ\x90\0"),
            ("a.pdf", b"PK\x03\x04"),
            ("a.svg", b"<svg onload='x()'/>"),
            ("a.jpg", b"#!/bin/sh\n"),
            ("a.txt", b"\x1b[2J"),
        ] {
            assert_eq!(Attachment::of(name, bytes), Err(AttachmentError::Kind), "{name}");
        }
        assert_eq!(Attachment::of("a.txt", b""), Err(AttachmentError::Empty));
        assert_eq!(Attachment::of("a.txt", &vec![b'a'; MAX_FILE as usize + 1]), Err(AttachmentError::Large));
    }

    #[test]
    fn attachment_rejects_mismatched_content_or_type() {
        let picture = Attachment::of("a.png", PNG).unwrap();
        assert!(picture.is(PNG) && !picture.is(b"\x89PNG\r\n\x1a\n...!"));
        assert!(!Attachment { kind: FileKind::Pdf, ..picture }.is(PNG));
    }
}
