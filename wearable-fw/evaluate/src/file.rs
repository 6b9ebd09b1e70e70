//! Reads untrusted files within a size limit, as bytes, text or interleaved samples. `record` interprets their
//! contents.

use std::path::Path;

use wearable::recording::MAX_FILE;
pub use wearable::recording::{BadFile, Fault};

/// Reads a whole regular file.
///
/// # Errors
/// [`Fault::Unreadable`] if reading fails, or [`Fault::Header`] for a directory, device or pipe.
pub fn read(path: &Path) -> Result<Vec<u8>, Fault> {
    // Check the file type first: the path comes from a directory scan, and opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(Fault::Header("is not a regular file".into()));
    }
    Ok(host::file::read(path, MAX_FILE)?)
}

/// Reads a whole text file.
///
/// # Errors
/// As [`read`], and [`Fault::Unreadable`] if the contents are not text.
pub fn read_text(path: &Path) -> Result<String, Fault> {
    Ok(host::file::text(&read(path)?)?)
}

/// Splits interleaved little-endian 16-bit data into samples, each with one value per channel.
///
/// # Errors
/// [`Fault::Torn`] if the data ends in the middle of a sample.
pub fn interleaved<const CHANNELS: usize>(bytes: &[u8]) -> Result<Vec<[[u8; 2]; CHANNELS]>, Fault> {
    let torn = Fault::Torn { bytes: bytes.len(), sample: 2 * CHANNELS };
    let (values, rest) = bytes.as_chunks::<2>();
    let (samples, others) = values.as_chunks::<CHANNELS>();
    if rest.is_empty() && others.is_empty() { Ok(samples.to_vec()) } else { Err(torn) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_samples_are_rejected() {
        assert_eq!(interleaved::<2>(&[1, 0, 2, 0]).unwrap(), [[[1, 0], [2, 0]]]);
        for torn in [&[1_u8][..], &[1, 0], &[1, 0, 2], &[1, 0, 2, 0, 3]] {
            assert!(matches!(interleaved::<2>(torn), Err(Fault::Torn { sample: 4, .. })), "{torn:?}");
        }
    }

    #[test]
    fn read_rejects_directories_missing_and_oversized_files() {
        let dir = tempfile::tempdir().unwrap();
        assert!(matches!(read(dir.path()), Err(Fault::Header(_))));
        assert!(matches!(read(&dir.path().join("none")), Err(Fault::Unreadable(_))));
        let long = dir.path().join("long");
        std::fs::File::create(&long).unwrap().set_len(MAX_FILE as u64 + 1).unwrap();
        assert!(read(&long).unwrap_err().to_string().contains("longer than"));
    }
}
