//! One strip in flash: a header with its own checksum, then the codes of the [history](super::history).
//!
//! ```text
//! 0    six little-endian 32-bit numbers: CRC of the rest of the header, rank, count, level, age, CRC of the codes
//! 24   the sample that triggered the strip, as the uplink stores it
//! 160  the codes
//! ```

use crc::{CRC_32_ISO_HDLC, Crc, NoTable};
use protocol::vitals::Sample;

use crate::{
    flash::Flash,
    uplink::{decode_sample, encode_sample},
};

/// Every read and write is a multiple of this many bytes.
pub(super) const WORD: usize = 32;
const NUMBERS: usize = 24;
const HEADER: u32 = 160;
const CRC: Crc<u32, NoTable> = Crc::<u32, NoTable>::new(&CRC_32_ISO_HDLC);

#[derive(Debug)]
pub(super) struct Header {
    /// The strip's priority. A new strip can overwrite only one of lower rank.
    pub(super) rank: u32,
    /// The number of encoded ECG samples.
    pub(super) count: u32,
    /// The signal level before the first encoded sample, in microvolts.
    pub(super) level: i32,
    /// The time from the start of the ECG strip to the sample that triggered it, in milliseconds.
    pub(super) age_ms: u32,
    pub(super) checksum: u32,
    pub(super) sample: Sample,
}

pub(super) fn checksum(bytes: &[u8]) -> u32 {
    CRC.checksum(bytes)
}

/// The address of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slot(pub(super) u32);

impl Slot {
    pub(super) fn size<F: Flash>() -> u32 {
        u32::try_from(4_096_usize.next_multiple_of(F::ERASE_SIZE)).unwrap_or(u32::MAX)
    }

    /// Reads the strip's header, or returns `None` if the slot is empty, released or unreadable.
    pub(super) fn header<F: Flash>(self, flash: &mut F) -> Option<Header> {
        let mut bytes = [0; HEADER as usize];
        flash.read(self.0, &mut bytes).ok()?;
        let [own, rank, count, level, age_ms, codes] = *bytes.as_chunks().0.first_chunk()?;
        if u32::from_le_bytes(own) != checksum(&bytes[4..]) {
            return None;
        }
        Some(Header {
            rank: u32::from_le_bytes(rank),
            count: u32::from_le_bytes(count),
            level: i32::from_le_bytes(level),
            age_ms: u32::from_le_bytes(age_ms),
            checksum: u32::from_le_bytes(codes),
            sample: decode_sample(&bytes[NUMBERS..])?,
        })
    }

    pub(super) fn write<F: Flash>(
        self,
        flash: &mut F,
        header: &Header,
        codes: &[u8],
    ) -> Result<(), F::Error> {
        let mut bytes = [0; HEADER as usize];
        let numbers =
            [header.rank, header.count, header.level.cast_unsigned(), header.age_ms, header.checksum];
        for (place, number) in bytes[4..].as_chunks_mut().0.iter_mut().zip(&numbers) {
            *place = number.to_le_bytes();
        }
        for (place, byte) in bytes[NUMBERS..].iter_mut().zip(&encode_sample(&header.sample)) {
            *place = *byte;
        }
        let own = checksum(&bytes[4..]);
        bytes[..4].copy_from_slice(&own.to_le_bytes());
        flash.erase(self.0, self.0 + Self::size::<F>())?;
        flash.write(self.0, &bytes)?;
        flash.write(self.0 + HEADER, codes)
    }

    pub(super) fn read<F: Flash>(self, flash: &mut F, from: u32, codes: &mut [u8]) -> Result<(), F::Error> {
        flash.read(self.0 + HEADER + from, codes)
    }

    /// Returns whether the strip's ECG data matches its checksum.
    pub(super) fn is_intact<F: Flash>(self, flash: &mut F, header: &Header) -> Result<bool, F::Error> {
        let (mut digest, mut word) = (CRC.digest(), [0; WORD]);
        for from in (0..header.count).step_by(WORD) {
            self.read(flash, from, &mut word)?;
            digest.update(&word);
        }
        Ok(digest.finalize() == header.checksum)
    }

    /// Marks the strip slot as free without erasing it, to reduce flash wear.
    pub(super) fn release<F: Flash>(self, flash: &mut F) -> Result<(), F::Error> {
        flash.write(self.0, &[0; WORD])
    }

    /// Erases the slot if it was used.
    pub(super) fn wipe<F: Flash>(self, flash: &mut F) -> Result<(), F::Error> {
        let mut word = [0; WORD];
        flash.read(self.0, &mut word)?;
        if word.iter().all(|byte| *byte == 0xff) {
            Ok(())
        } else {
            flash.erase(self.0, self.0 + Self::size::<F>())
        }
    }
}
