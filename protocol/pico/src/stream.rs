//! Records on a connection. Each is blocks of 32 hexadecimal digits joined by `+`, its JSON filled up with `&`. Nothing says how long
//! it is and nothing stands between two, so a block is decrypted as it comes, and a record is over where its JSON is.

use crate::{
    Block, Key, Record,
    record::{self, BadRecord},
};

/// Characters of a block.
pub const DIGITS: usize = 32;
/// Longest JSON of a record, in bytes; a box sends at most 144.
const LONGEST: usize = 512;
const FILL: u8 = b'&';

/// How the blocks of a record hang together. The first one is the same in both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// One CBC chain, as a box makes it.
    Device,
    /// Each block from the IV anew, as only simulators make it.
    Simulator,
}

/// A record's JSON as it travels.
#[must_use]
pub fn encode(json: &str, key: &Key, encoding: Encoding) -> String {
    let mut plain = json.as_bytes().to_vec();
    plain.resize((plain.len() + 1).next_multiple_of(16), FILL);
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

/// The block with which a connection begins, for [`Key::opens`]; `None`: it speaks something else.
#[must_use]
pub fn first_block(digits: &[u8; DIGITS]) -> Option<Block> {
    let mut block = [0; 16];
    hex::decode_to_slice(digits, &mut block).ok().map(|()| block)
}

/// What a stream gave.
pub type Decoded = Result<(Record, Encoding), BadRecord>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Within,
    /// After a record, which was told. A block of filling may follow.
    After,
    /// In what cannot be read, which was told.
    Lost,
}

/// Reads the records of one box, however the stream is cut. After bytes that were lost or garbled it finds the next record.
#[derive(Debug)]
pub struct Decoder {
    key: Key,
    /// The last 32 digits, and how many of them came since the last block.
    digits: (u128, usize),
    /// Whether a `+` came since the last block.
    is_joined: bool,
    last: Block,
    encoding: Encoding,
    json: Vec<u8>,
    place: Place,
}

impl Decoder {
    /// For a stream from its first byte.
    #[must_use]
    pub const fn new(key: Key) -> Self {
        let (encoding, place) = (Encoding::Device, Place::After);
        Self { key, digits: (0, 0), is_joined: false, last: [0; 16], encoding, json: Vec::new(), place }
    }

    /// The records that these bytes end.
    pub fn read(&mut self, bytes: &[u8]) -> Vec<Decoded> {
        let mut decoded = Vec::new();
        for byte in bytes {
            if let Some(digit) = char::from(*byte).to_digit(16) {
                self.digits = (self.digits.0 << 4 | u128::from(digit), self.digits.1 + 1);
                if self.digits.1 == DIGITS {
                    self.take_block(&mut decoded);
                }
            } else if *byte == b'+' {
                // Digits were lost. Those before a `+` are a block all the same, and it may begin a record.
                if self.digits.1 > 0 {
                    self.is_joined = false;
                    self.take_block(&mut decoded);
                }
                self.is_joined = true;
            } else if !byte.is_ascii_whitespace() {
                self.lose(BadRecord::Garbled, &mut decoded);
            }
        }
        decoded
    }

    /// Whether a record is cut off if the stream ends here.
    #[must_use]
    pub fn is_within_record(&self) -> bool {
        self.place == Place::Within || (self.place == Place::After && !self.is_joined && self.digits.1 > 0)
    }

    fn take_block(&mut self, decoded: &mut Vec<Decoded>) {
        let block = self.digits.0.to_be_bytes();
        let (is_joined, last) = (self.is_joined, self.last);
        (self.digits.1, self.is_joined, self.last) = (0, false, block);
        let alone = self.key.decrypt(&block, self.key.iv());
        if record::begins(&alone) {
            decoded.extend((self.place == Place::Within).then_some(Err(BadRecord::CutOff)));
            self.place = Place::Within;
            self.json.clear();
            return self.take_text(&alone, decoded);
        }
        if !is_joined {
            return self.lose(BadRecord::Garbled, decoded);
        }
        if self.place != Place::Within {
            return;
        }
        let plain = |encoding| match encoding {
            Encoding::Device => self.key.decrypt(&block, &last),
            Encoding::Simulator => alone,
        };
        let other = if self.encoding == Encoding::Device { Encoding::Simulator } else { Encoding::Device };
        // The second block decides: under the wrong rule it is noise.
        let possible = [self.encoding, other].into_iter().take(if self.json.len() == 16 { 2 } else { 1 });
        let is_text = |plain: &Block| plain.iter().all(|byte| (b' '..=b'~').contains(byte));
        match possible.map(|encoding| (encoding, plain(encoding))).find(|(_, plain)| is_text(plain)) {
            Some((encoding, plain)) => {
                self.encoding = encoding;
                self.take_text(&plain, decoded);
            }
            None => self.lose(BadRecord::Garbled, decoded),
        }
    }

    fn take_text(&mut self, plain: &Block, decoded: &mut Vec<Decoded>) {
        self.json.extend(plain);
        if plain.iter().rfind(|byte| **byte != FILL) == Some(&b'}') {
            while self.json.pop_if(|byte| *byte == FILL).is_some() {}
            decoded.push(Record::parse(&self.json).map(|record| (record, self.encoding)));
            self.place = Place::After;
        } else if self.json.len() >= LONGEST {
            self.lose(BadRecord::CutOff, decoded);
        }
    }

    fn lose(&mut self, why: BadRecord, decoded: &mut Vec<Decoded>) {
        if std::mem::replace(&mut self.place, Place::Lost) != Place::Lost {
            decoded.push(Err(why));
        }
    }
}
