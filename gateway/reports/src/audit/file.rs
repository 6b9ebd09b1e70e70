//! Rows of the journal in a file that is proved without the gateway. It is JSON lines: a beginning with the tree before the first row,
//! a line for each row, and the signed head of all that. Files of any length are read line by line.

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

use super::verify::{Verdict, Verifier, Was};
use crate::json::write_line;

const FORM: &str = "vitalward audit";
const VERSION: u32 = 1;
/// Longest line, in bytes.
const LONGEST: u64 = 1 << 20;
/// How the last line begins, and how many bytes at the end have all of it.
const END: &str = "{\"head\":";
const TAIL: u64 = 2_048;

#[derive(Serialize, Deserialize)]
struct Begin {
    file: String,
    version: u32,
    /// The first row is the one after this.
    after: u64,
    #[serde(with = "bytes")]
    frontier: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    n: u64,
    /// As the tree had it.
    #[serde(with = "bytes")]
    leaf: Hash,
    /// Null: it was not on the disk.
    row: Option<Row>,
}

#[derive(Serialize, Deserialize)]
struct End {
    head: Head,
    #[serde(with = "bytes")]
    key: [u8; 32],
}

/// Why a file says nothing.
#[derive(Debug, Error)]
pub enum Unfit {
    /// The disk's.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It is something else.
    #[error("this is no file of `gateway audit export`; one of receipts is for: gateway alerts verify FILE")]
    Form,
    /// Of a later release.
    #[error("it has the form {0}, and this program reads {VERSION}; use a newer one")]
    Version(u32),
    /// Its end is missing.
    #[error("it does not end with a signed head: it was cut off")]
    CutOff,
    /// Somebody changed the head.
    #[error("its head is not signed by the key beside it: it was changed")]
    Signature,
    /// A line cannot be read, or is out of order.
    #[error("the line after row {0} is not a later row under its head: it was changed")]
    Line(u64),
}

/// Writes the first line; `frontier`: of the rows up to `after`.
///
/// # Errors
/// The disk's.
pub fn begin(to: &mut impl Write, after: u64, frontier: Vec<u8>) -> io::Result<()> {
    write_line(to, &Begin { file: FORM.to_owned(), version: VERSION, after, frontier })
}

/// Writes a row.
///
/// # Errors
/// The disk's.
pub fn row(to: &mut impl Write, AuditSlot { n, hashes, row, .. }: AuditSlot) -> io::Result<()> {
    write_line(to, &Line { n, leaf: hashes.first_chunk().copied().unwrap_or_default(), row })
}

/// Writes the last line.
///
/// # Errors
/// The disk's.
pub fn end(to: &mut impl Write, head: Head, key: [u8; 32]) -> io::Result<()> {
    write_line(to, &End { head, key })
}

/// A file whose head is signed by the key that it names.
#[derive(Debug)]
pub struct Export<R> {
    /// The head.
    pub head: Head,
    /// That key.
    pub key: VerifyingKey,
    before: Frontier,
    lines: R,
    /// The last row that was read.
    at: u64,
}

impl<R: BufRead + Seek> Export<R> {
    /// Reads its first and its last line.
    ///
    /// # Errors
    /// [`Unfit`].
    pub fn open(mut lines: R) -> Result<Self, Unfit> {
        let length = lines.seek(SeekFrom::End(0))?;
        lines.seek(SeekFrom::Start(length.saturating_sub(TAIL)))?;
        let mut tail = Vec::new();
        lines.by_ref().take(TAIL).read_to_end(&mut tail)?;
        lines.rewind()?;
        let begin: Begin = serde_json::from_slice(&next_line(&mut lines)?).map_err(|_| Unfit::Form)?;
        if begin.file != FORM {
            return Err(Unfit::Form);
        }
        if begin.version != VERSION {
            return Err(Unfit::Version(begin.version));
        }
        let last = tail.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let End { head, key } = serde_json::from_slice(last).map_err(|_| Unfit::CutOff)?;
        let key = VerifyingKey::from_bytes(&key).ok().filter(|key| head.is_signed_by(key));
        let before = Frontier::from_bytes(begin.after, &begin.frontier).filter(|_| begin.after <= head.size);
        let (key, before) = (key.ok_or(Unfit::Signature)?, before.ok_or(Unfit::Form)?);
        Ok(Self { head, key, before, lines, at: begin.after })
    }

    /// Its rows are those after this one.
    #[must_use]
    pub const fn after(&self) -> u64 {
        self.before.size()
    }

    /// Whether its rows give its head.
    ///
    /// # Errors
    /// [`Unfit`].
    pub fn verify(mut self) -> Result<Verdict, Unfit> {
        let mut judge = self.judge(Vec::new());
        while let Some(place) = self.next_place()? {
            judge.take(&place, 0, &[]);
        }
        Ok(judge.finish())
    }

    /// Who judges its rows by its own head, and by those that others have.
    pub fn judge(&self, heads: Vec<(Head, String)>) -> Verifier {
        Verifier::of_file(self.before.clone(), &self.head, heads)
    }

    /// Its next row, as a judge takes it.
    ///
    /// # Errors
    /// If the file is unreadable or malformed.
    pub fn next_place(&mut self) -> Result<Option<AuditSlot>, Unfit> {
        Ok(self.line()?.map(|Line { n, leaf, row }| {
            let mark = row.as_ref().map(Row::mark).unwrap_or_default();
            AuditSlot { n, hashes: leaf.to_vec(), mark, row, ..AuditSlot::default() }
        }))
    }

    /// What its next row was. Believe it only of a file that was verified.
    ///
    /// # Errors
    /// [`Unfit`].
    pub fn next_row(&mut self) -> Result<Option<(u64, Was)>, Unfit> {
        let was =
            |Line { n, leaf, row }| (n, Was { leaf, mark: row.as_ref().map(Row::mark).unwrap_or_default() });
        Ok(self.line()?.map(was))
    }

    /// Its next row that `fits`, with the number. Believe it only of a file that was verified.
    ///
    /// # Errors
    /// [`Unfit`].
    pub fn find(&mut self, fits: impl Fn(&Row) -> bool) -> Result<Option<(u64, Row)>, Unfit> {
        while let Some(Line { n, row, .. }) = self.line()? {
            if let Some(row) = row.filter(&fits) {
                return Ok(Some((n, row)));
            }
        }
        Ok(None)
    }

    fn line(&mut self) -> Result<Option<Line>, Unfit> {
        let text = next_line(&mut self.lines)?;
        // Nothing may hide behind the head.
        if text.starts_with(END.as_bytes()) && next_line(&mut self.lines)?.is_empty() {
            return Ok(None);
        }
        let line = serde_json::from_slice::<Line>(&text).ok();
        let line = line.filter(|line| self.at < line.n && line.n <= self.head.size.min(audit::tree::MOST));
        let line = line.ok_or(Unfit::Line(self.at))?;
        self.at = line.n;
        Ok(Some(line))
    }
}

/// With its line break; one that is too long is cut, and so no JSON.
fn next_line(lines: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    lines.take(LONGEST).read_until(b'\n', &mut line)?;
    Ok(line)
}
