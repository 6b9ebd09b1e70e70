//! The journal export format, which can be verified without the gateway. It is JSON lines: a header with the Merkle
//! tree's state before the first row, one line per row, and a signed tree head. Files of any size are streamed.

use std::{
    io,
    io::{BufRead, Read, Seek, SeekFrom, Write},
};

use audit::{
    Head, Row, bytes,
    tree::{Frontier, Hash},
};
use crypto::identity::VerifyingKey;
use gateway_model::view::AuditSlot;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{
    redactions::SignedRedactions,
    verify::{RowHashes, Verdict, Verifier},
};
use crate::json::write_line;

const FORMAT_NAME: &str = "vitalward audit";
const VERSION: u32 = 1;
/// Maximum line length in bytes.
const MAX_LINE_BYTES: u64 = 1 << 20;
/// The prefix of the file's last line, and how many trailing bytes are read to find that line.
const END: &str = "{\"head\":";
const TAIL: u64 = 2_048;

#[derive(Serialize, Deserialize)]
struct Begin {
    file: String,
    version: u32,
    /// Number of the journal row preceding the first exported row.
    after: u64,
    #[serde(with = "bytes")]
    frontier: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    n: u64,
    /// The row's leaf hash as stored in the Merkle tree.
    #[serde(with = "bytes")]
    leaf: Hash,
    /// Null if the row was missing from the database.
    row: Option<Row>,
}

#[derive(Serialize, Deserialize)]
struct End {
    head: Head,
    #[serde(with = "bytes")]
    key: [u8; 32],
    #[serde(default, skip_serializing_if = "Option::is_none")]
    redactions: Option<String>,
}

/// The reason a journal export cannot be verified.
#[derive(Debug, Error)]
pub enum AuditFileError {
    /// The file cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is not a journal export.
    #[error(
        "this file was not written by `gateway audit export`; to verify a receipts file: gateway alerts verify FILE"
    )]
    Form,
    /// The file uses the format of a later release.
    #[error("the file has format version {0}, but this program reads version {VERSION}; use a newer release")]
    Version(u32),
    /// The file is truncated.
    #[error("the journal export was cut off: its closing signature (the signed tree head) is missing")]
    CutOff,
    /// The tree head's signature is invalid.
    #[error("the signature on the file's tree head does not match its key: the file was changed")]
    Signature,
    /// A line cannot be read, or is out of order.
    #[error(
        "the line after row {0} is unreadable, out of order or beyond the signed head: the file was changed"
    )]
    Line(u64),
}

/// Writes the export's header. `frontier` is the Merkle frontier of the rows up to `after`.
///
/// # Errors
/// If the write fails.
pub fn begin(to: &mut impl Write, after: u64, frontier: Vec<u8>) -> io::Result<()> {
    write_line(to, &Begin { file: FORMAT_NAME.to_owned(), version: VERSION, after, frontier })
}

/// Writes one journal row.
///
/// # Errors
/// If the write fails.
pub fn row(to: &mut impl Write, AuditSlot { n, hashes, row, .. }: AuditSlot) -> io::Result<()> {
    write_line(to, &Line { n, leaf: hashes.first_chunk().copied().unwrap_or_default(), row })
}

/// Writes the export's last line: the signed tree head and its public key.
///
/// # Errors
/// If the write fails.
pub fn end(to: &mut impl Write, head: Head, key: [u8; 32]) -> io::Result<()> {
    end_with_redactions(to, head, key, None)
}

/// Like [`end`], with the gateway's signature of the redactions that no exported row authorises.
///
/// # Errors
/// If the write fails.
pub fn end_with_redactions(
    to: &mut impl Write,
    head: Head,
    key: [u8; 32],
    redactions: Option<String>,
) -> io::Result<()> {
    write_line(to, &End { head, key, redactions })
}

/// An open journal export whose tree head is signed by the key named in the file.
#[derive(Debug)]
pub struct Export<R> {
    /// The signed tree head from the file's last line.
    pub head: Head,
    /// The public key that verifies the tree head.
    pub key: VerifyingKey,
    redactions: Option<SignedRedactions>,
    before: Frontier,
    lines: R,
    /// Number of the last row read.
    at: u64,
}

impl<R: BufRead + Seek> Export<R> {
    /// Opens a journal export, validating its header and signed tree head.
    ///
    /// # Errors
    /// [`AuditFileError`].
    pub fn open(mut lines: R) -> Result<Self, AuditFileError> {
        let length = lines.seek(SeekFrom::End(0))?;
        lines.seek(SeekFrom::Start(length.saturating_sub(TAIL)))?;
        let mut tail = Vec::new();
        lines.by_ref().take(TAIL).read_to_end(&mut tail)?;
        lines.rewind()?;
        let begin: Begin =
            serde_json::from_slice(&next_line(&mut lines)?).map_err(|_| AuditFileError::Form)?;
        if begin.file != FORMAT_NAME {
            return Err(AuditFileError::Form);
        }
        if begin.version != VERSION {
            return Err(AuditFileError::Version(begin.version));
        }
        let last = tail.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let End { head, key, redactions } =
            serde_json::from_slice(last).map_err(|_| AuditFileError::CutOff)?;
        let key = VerifyingKey::from_bytes(&key).ok().filter(|key| head.is_signed_by(key));
        let before = Frontier::from_bytes(begin.after, &begin.frontier).filter(|_| begin.after <= head.size);
        let (key, before) = (key.ok_or(AuditFileError::Signature)?, before.ok_or(AuditFileError::Form)?);
        let redactions =
            redactions.map(|signature| SignedRedactions { root: head.root, key: key.clone(), signature });
        Ok(Self { head, key, redactions, before, lines, at: begin.after })
    }

    /// Number of the journal row preceding the first exported row.
    #[must_use]
    pub const fn after(&self) -> u64 {
        self.before.size()
    }

    /// Checks that the exported rows match the signed tree head.
    ///
    /// # Errors
    /// [`AuditFileError`].
    pub fn verify(mut self) -> Result<Verdict, AuditFileError> {
        let mut judge = self.verifier(Vec::new());
        while let Some(place) = self.next_slot()? {
            judge.take(&place, 0, &[]);
        }
        Ok(judge.finish())
    }

    /// Creates a verifier that checks the rows against the file's own tree head and against `heads` held by witnesses.
    pub fn verifier(&self, heads: Vec<(Head, String)>) -> Verifier {
        Verifier::of_file(self.before.clone(), &self.head, heads, self.redactions.clone())
    }

    /// Reads the next row in the form that the verifier accepts.
    ///
    /// # Errors
    /// If the file is unreadable or malformed.
    pub fn next_slot(&mut self) -> Result<Option<AuditSlot>, AuditFileError> {
        Ok(self.line()?.map(|Line { n, leaf, row }| {
            let mark = row.as_ref().map(|row| row.original(n).mark).unwrap_or_default();
            AuditSlot { n, hashes: leaf.to_vec(), mark, row, ..AuditSlot::default() }
        }))
    }

    /// Reads the next row's number and hashes. Trust the result only if the file has been verified.
    ///
    /// # Errors
    /// [`AuditFileError`].
    pub fn next_row(&mut self) -> Result<Option<(u64, RowHashes)>, AuditFileError> {
        let was = |Line { n, leaf, row }| {
            (n, RowHashes { leaf, mark: row.as_ref().map(|row| row.original(n).mark).unwrap_or_default() })
        };
        Ok(self.line()?.map(was))
    }

    /// Finds the next row matching `fits`, with its number. Trust the result only if the file has been verified.
    ///
    /// # Errors
    /// [`AuditFileError`].
    pub fn find(&mut self, fits: impl Fn(&Row) -> bool) -> Result<Option<(u64, Row)>, AuditFileError> {
        while let Some(Line { n, row, .. }) = self.line()? {
            if let Some(row) = row.filter(&fits) {
                return Ok(Some((n, row)));
            }
        }
        Ok(None)
    }

    fn line(&mut self) -> Result<Option<Line>, AuditFileError> {
        let text = next_line(&mut self.lines)?;
        // The signed head must be the last line, so that appended data is detected.
        if text.starts_with(END.as_bytes()) && next_line(&mut self.lines)?.is_empty() {
            return Ok(None);
        }
        let line = serde_json::from_slice::<Line>(&text).ok();
        let line =
            line.filter(|line| self.at < line.n && line.n <= self.head.size.min(audit::tree::MAX_LEAVES));
        let line = line.ok_or(AuditFileError::Line(self.at))?;
        self.at = line.n;
        Ok(Some(line))
    }
}

/// Reads a line including its newline. An overlong line is truncated, so it fails to parse as JSON.
fn next_line(lines: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    lines.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
    Ok(line)
}
