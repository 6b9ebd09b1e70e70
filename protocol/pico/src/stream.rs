//! The stream encoding of legacy devices. A record's JSON is padded with `&`, encrypted, and sent as blocks of 32
//! hexadecimal digits joined by `+`.
//!
//! Records have no length or delimiter, so each block is decrypted on arrival and a record ends where its JSON ends.

use crate::{
    Block, Key, Record,
    record::{self, LegacyRecordError},
};

/// The number of hexadecimal digits in a block.
pub const DIGITS: usize = 32;
/// The maximum length of a record's JSON, in bytes. Real devices send at most 144.
const MAX_JSON_LEN: usize = 512;
const PADDING: u8 = b'&';

/// How the cipher blocks of a record are chained. The first block is identical in both modes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// One CBC chain per record, as real devices send.
    Device,
    /// Each block is encrypted separately with the IV. Only simulators do this.
    Simulator,
}

/// Pads, encrypts and hex-encodes a record's JSON for transmission.
#[must_use]
pub fn encode(json: &str, key: &Key, encoding: Encoding) -> String {
    let mut plain = json.as_bytes().to_vec();
    plain.resize((plain.len() + 1).next_multiple_of(16), PADDING);
    let mut before = *key.iv();
    let blocks = plain.as_chunks().0.iter().map(|plain| {
        let block = key.encrypt(plain, &before);
        if encoding == Encoding::Device {
            before = block;
        }
        hex::encode(block)
    });
    blocks.collect::<Vec<_>>().join("+")
}

/// Decodes a connection's first block, for [`Key::opens`]. Returns `None` if it is not hexadecimal, which indicates
/// another protocol.
#[must_use]
pub fn first_block(digits: &[u8; DIGITS]) -> Option<Block> {
    let mut block = [0; 16];
    hex::decode_to_slice(digits, &mut block).ok().map(|()| block)
}

/// A decoded record and its encoding, or the reason for rejecting it.
pub type Decoded = Result<(Record, Encoding), LegacyRecordError>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DecoderState {
    Within,
    /// A complete record has been returned. A padding block may follow.
    After,
    /// Skipping unreadable data, for which an error has already been returned.
    Lost,
}

/// Decodes one device's records from arbitrarily split input. After lost or garbled bytes, it resynchronises at the
/// next record.
#[derive(Debug)]
pub struct Decoder {
    key: Key,
    /// The last 32 hexadecimal digits, and the number received since the last block.
    digits: (u128, usize),
    /// Whether a `+` has been received since the last block.
    is_joined: bool,
    last: Block,
    encoding: Encoding,
    json: Vec<u8>,
    place: DecoderState,
}

impl Decoder {
    /// Creates a decoder for the start of a stream.
    #[must_use]
    pub const fn new(key: Key) -> Self {
        let (encoding, place) = (Encoding::Device, DecoderState::After);
        Self { key, digits: (0, 0), is_joined: false, last: [0; 16], encoding, json: Vec::new(), place }
    }

    /// Consumes `bytes` and returns the records that they complete.
    pub fn read(&mut self, bytes: &[u8]) -> Vec<Decoded> {
        let mut decoded = Vec::new();
        for byte in bytes {
            if let Some(digit) = char::from(*byte).to_digit(16) {
                self.digits = (self.digits.0 << 4 | u128::from(digit), self.digits.1 + 1);
                if self.digits.1 == DIGITS {
                    self.decode_block(&mut decoded);
                }
            } else if *byte == b'+' {
                // Some digits were lost. The 32 digits before a `+` still form a block, which may start a record.
                if self.digits.1 > 0 {
                    self.is_joined = false;
                    self.decode_block(&mut decoded);
                }
                self.is_joined = true;
            } else if !byte.is_ascii_whitespace() {
                self.lose_sync(LegacyRecordError::Garbled, &mut decoded);
            }
        }
        decoded
    }

    /// Whether ending the stream now would truncate a record.
    #[must_use]
    pub fn is_within_record(&self) -> bool {
        self.place == DecoderState::Within
            || (self.place == DecoderState::After && !self.is_joined && self.digits.1 > 0)
    }

    fn decode_block(&mut self, decoded: &mut Vec<Decoded>) {
        let block = self.digits.0.to_be_bytes();
        let (is_joined, last) = (self.is_joined, self.last);
        (self.digits.1, self.is_joined, self.last) = (0, false, block);
        let alone = self.key.decrypt(&block, self.key.iv());
        if record::starts_record(&alone) {
            decoded.extend((self.place == DecoderState::Within).then_some(Err(LegacyRecordError::CutOff)));
            self.place = DecoderState::Within;
            self.json.clear();
            return self.append_plaintext(&alone, decoded);
        }
        if !is_joined {
            return self.lose_sync(LegacyRecordError::Garbled, decoded);
        }
        if self.place != DecoderState::Within {
            return;
        }
        let plain = |encoding| match encoding {
            Encoding::Device => self.key.decrypt(&block, &last),
            Encoding::Simulator => alone,
        };
        let other = if self.encoding == Encoding::Device { Encoding::Simulator } else { Encoding::Device };
        // The second block reveals the chaining mode, because the wrong mode decrypts it to noise.
        let possible = [self.encoding, other].into_iter().take(if self.json.len() == 16 { 2 } else { 1 });
        let is_text = |plain: &Block| plain.iter().all(|byte| (b' '..=b'~').contains(byte));
        match possible.map(|encoding| (encoding, plain(encoding))).find(|(_, plain)| is_text(plain)) {
            Some((encoding, plain)) => {
                self.encoding = encoding;
                self.append_plaintext(&plain, decoded);
            }
            None => self.lose_sync(LegacyRecordError::Garbled, decoded),
        }
    }

    fn append_plaintext(&mut self, plain: &Block, decoded: &mut Vec<Decoded>) {
        self.json.extend(plain);
        if plain.iter().rfind(|byte| **byte != PADDING) == Some(&b'}') {
            while self.json.pop_if(|byte| *byte == PADDING).is_some() {}
            decoded.push(Record::parse(&self.json).map(|record| (record, self.encoding)));
            self.place = DecoderState::After;
        } else if self.json.len() >= MAX_JSON_LEN {
            self.lose_sync(LegacyRecordError::CutOff, decoded);
        }
    }

    fn lose_sync(&mut self, why: LegacyRecordError, decoded: &mut Vec<Decoded>) {
        if std::mem::replace(&mut self.place, DecoderState::Lost) != DecoderState::Lost {
            decoded.push(Err(why));
        }
    }
}
