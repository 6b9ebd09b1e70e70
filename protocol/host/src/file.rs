//! Reads user-supplied files and decodes their text: UTF-8 or UTF-16, with or without a byte-order mark, and with any
//! line endings. Does not interpret the content.

use std::{
    fs::File,
    io::{self, BufRead, ErrorKind, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use zeroize::Zeroizing;

/// Maximum length of a line read from a user or a pipe, in bytes.
const MAX_LINE: usize = 4_096;

/// Reads a whole file or named pipe.
///
/// # Errors
/// Fails on an I/O error or if the content exceeds `limit` bytes.
pub fn read(path: &Path, limit: usize) -> io::Result<Vec<u8>> {
    read_from(File::open(path)?, limit)
}

/// Like [`read`], for an input that is already open.
///
/// # Errors
/// As [`read`].
pub fn read_from(input: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        let size = if limit >= 1 << 20 { format!("{} MB", limit >> 20) } else { format!("{limit} bytes") };
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("longer than {size}")));
    }
    Ok(bytes)
}

/// Reads and decodes a whole text file.
///
/// # Errors
/// As [`read`] and [`text`].
pub fn read_text(path: &Path, limit: usize) -> io::Result<String> {
    text(&read(path, limit)?)
}

/// Reads one line, without its line ending.
///
/// # Errors
/// Fails on an I/O error or if [`text`] cannot decode the line.
pub fn read_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_LINE + 1));
    input.take(MAX_LINE as u64).read_until(b'\n', &mut bytes)?;
    // In UTF-16LE, reading stopped halfway through the newline, so add its second byte.
    if bytes.len() % 2 == 1 && (bytes.starts_with(&[0xff, 0xfe]) || bytes.get(1) == Some(&0)) {
        bytes.push(0);
    }
    let mut line = text(&bytes)?;
    line.truncate(line.find('\n').unwrap_or(line.len()));
    Ok(line)
}

/// Decodes UTF-8 or UTF-16 and normalises line endings to `\n`. It allocates only once, so the caller can wipe a secret
/// completely.
///
/// # Errors
/// Fails with the number of the first line that cannot be decoded.
pub fn text(bytes: &[u8]) -> io::Result<String> {
    match bytes {
        [0xff, 0xfe, units @ ..] => decode_utf16(units, u16::from_le_bytes),
        [0xfe, 0xff, units @ ..] => decode_utf16(units, u16::from_be_bytes),
        // Text contains no NUL, so a zero in the first two bytes indicates UTF-16 without a byte-order mark.
        [0, _, ..] => decode_utf16(bytes, u16::from_be_bytes),
        [_, 0, ..] => decode_utf16(bytes, u16::from_le_bytes),
        _ => {
            let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
            let text = str::from_utf8(bytes).map_err(|error| {
                let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
                not_text(1 + before.iter().filter(|byte| **byte == b'\n').count())
            })?;
            Ok(normalise_line_endings(text.chars(), bytes.len()))
        }
    }
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (units, rest) = bytes.as_chunks::<2>();
    let chars = || char::decode_utf16(units.iter().copied().map(unit));
    let text = normalise_line_endings(chars().map_while(Result::ok), units.len() * 3);
    let is_whole = rest.is_empty() && chars().all(|c| c.is_ok());
    if is_whole { Ok(text) } else { Err(not_text(1 + text.matches('\n').count())) }
}

fn normalise_line_endings(chars: impl Iterator<Item = char>, room: usize) -> String {
    let mut text = String::with_capacity(room);
    let mut after_return = false;
    for c in chars {
        if !(c == '\n' && after_return) {
            text.push(if c == '\r' { '\n' } else { c });
        }
        after_return = c == '\r';
    }
    text
}

fn not_text(line: usize) -> io::Error {
    let message = format!("line {line} is not UTF-8 text; save the file as UTF-8");
    io::Error::new(ErrorKind::InvalidData, message)
}

/// Writes an owner-only file (0600) atomically, by syncing a temporary file and renaming it.
///
/// # Errors
/// Fails on an I/O error or if the path exists and is not a regular file.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    if path.exists() && !path.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let draft = path.with_added_extension("new");
    // Remove any leftover temporary file, because other users may be able to read it.
    std::fs::remove_file(&draft).ok();
    let mut file = File::options().create_new(true).write(true).mode(0o600).open(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&draft, &path)?;
    File::open(path.with_file_name(""))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED: &str = "µ = 1\nsecond\n";

    #[test]
    fn all_encodings_and_line_endings_decode_alike() {
        let units = |text: &str, order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
        let marked = format!("\u{feff}{SAVED}").replace('\n', "\r\n");
        for file in [
            SAVED.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            SAVED.replace('\n', "\r").into_bytes(),
            units(&marked, u16::to_le_bytes),
            units(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(text(&file).unwrap(), SAVED, "{file:?}");
            assert_eq!(read_line(&mut &*file).unwrap(), "µ = 1", "{file:?}");
        }
        let bare: Vec<u8> = units("a\n", u16::to_le_bytes);
        assert_eq!(text(&bare).unwrap(), "a\n", "UTF-16 without a byte-order mark");
    }

    #[test]
    fn decoding_error_reports_line_number() {
        let refused = |bytes: &[u8]| text(bytes).unwrap_err().to_string();
        assert_eq!(refused(b"a\nb\nk\xfchl\n"), "line 3 is not UTF-8 text; save the file as UTF-8");
        assert!(refused(&[0xff, 0xfe, b'\n', 0, 0x00, 0xd8]).starts_with("line 2"));
        assert!(refused(&[0xff, 0xfe, b'\n']).starts_with("line 1"));
    }

    #[test]
    fn reads_stop_at_size_limit() {
        assert_eq!(read_from(&b"1234"[..], 4).unwrap(), b"1234");
        assert_eq!(read_from(&b"12345"[..], 4).unwrap_err().to_string(), "longer than 4 bytes");
        assert!(read(Path::new("/dev/zero"), 1_000).is_err() && read(Path::new("/"), 9).is_err());
        assert_eq!(read_line(&mut [b'x'; 9_000].as_slice()).unwrap().len(), MAX_LINE);
    }
}
