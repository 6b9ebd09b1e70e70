//! Reads PhysioNet WFDB records: the header, signal files in formats 16, 80 and 212, and annotations. Other formats are
//! rejected.
//!
//! Source: WFDB Applications Guide, header(5), signal(5) and annot(5).

use std::path::{Component, Path};

use super::{
    fault::Fault,
    file::{Kind, hold_invalid},
    signal_label::{SignalLabel, choose},
};

/// Maximum signals per record, more than any known database uses.
const MAX_SIGNALS: usize = 64;

/// A parsed WFDB header.
#[derive(Debug, PartialEq)]
pub struct Header {
    /// The record's frame rate, which is also the time base of its annotations.
    pub rate_hz: f64,
    pub signals: Vec<Signal>,
    /// The number of frames, if the header specifies it.
    samples: Option<usize>,
}

/// One of a record's signals.
#[derive(Debug, Clone, PartialEq)]
pub struct Signal {
    /// The signal's name, such as `MLII` or `PLETH`. May be empty.
    pub name: String,
    /// The physical unit, usually `mV`.
    pub unit: String,
    /// Name of the signal's data file, in the header's directory.
    pub file: String,
    /// The sample rate in Hz.
    pub rate_hz: f64,
    format: Format,
    /// Byte offset of the first sample in the data file.
    begin: usize,
    /// This signal's samples per frame. `place` is their offset within the frame.
    each: usize,
    place: usize,
    /// Total samples per frame, across all signals in the data file.
    all: usize,
    /// Number of frames before this signal's first sample.
    skew: usize,
    /// ADC counts per physical unit.
    pub(super) gain: f64,
    baseline: i32,
    /// The samples' checksum. Compared modulo 65536, because writers differ on whether it is signed.
    checksum: Option<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    /// Format 16: 16-bit little-endian samples.
    Words,
    /// Format 80: 8-bit samples offset by 128.
    Bytes,
    /// Format 212: two 12-bit samples in three bytes.
    Packed,
}

impl Header {
    /// Parses a WFDB header.
    ///
    /// # Errors
    /// [`Fault::Line`], [`Fault::Header`].
    pub fn parse(text: &str) -> Result<Self, Fault> {
        let mut lines = (1..)
            .zip(text.lines().map(str::trim))
            .filter(|(_, line)| !line.starts_with('#') && !line.is_empty());
        let (line, record) = lines.next().ok_or_else(|| Fault::Header("is an empty header".into()))?;
        let mut fields = record.split_whitespace();
        if fields.next().is_some_and(|name| name.contains('/')) {
            return Err(line_error(
                line,
                "a record of several segments is not supported; give the header of one segment",
            ));
        }
        let count = fields.next().and_then(|field| field.parse().ok());
        let count: usize = count
            .filter(|count| (1..=MAX_SIGNALS).contains(count))
            .ok_or_else(|| line_error(line, "the number of signals must be 1 to 64"))?;
        // The sample rate defaults to 250 Hz. Any counter frequency after it is ignored.
        let rate = fields.next().map_or(Some(250.0), |field| field.split(['/', '(']).next()?.parse().ok());
        let rate_hz = rate
            .filter(|rate: &f64| (1.0..=10_000.0).contains(rate))
            .ok_or_else(|| line_error(line, "the sample rate must be 1 to 10000 Hz"))?;
        let samples = match fields.next() {
            None | Some("0") => None,
            Some(field) => Some(
                field
                    .parse()
                    .map_err(|_| line_error(line, "the header's sample count must be a whole number"))?,
            ),
        };
        let described = lines.take(count).map(|(line, described)| Signal::parse(line, described, rate_hz));
        let mut signals: Vec<Signal> = described.collect::<Result<_, _>>()?;
        if signals.len() < count {
            return Err(Fault::Header(format!(
                "describes only {} of the {count} signals that it declares",
                signals.len()
            )));
        }
        for at in 0..signals.len() {
            let (before, rest) = signals.split_at_mut(at);
            let Some((signal, after)) = rest.split_first_mut() else { break };
            let each = |others: &[Signal]| -> usize {
                others.iter().filter(|other| other.file == signal.file).map(|other| other.each).sum()
            };
            (signal.place, signal.all) = (each(before), each(before) + signal.each + each(after));
        }
        Ok(Self { rate_hz, signals, samples })
    }

    /// Selects a signal by name or type (`ecg` or `ppg`), by default the first ECG or PPG, and returns it with its
    /// type.
    ///
    /// # Errors
    /// [`Fault::Header`], listing the available signals.
    pub fn signal(&self, wanted: Option<&str>) -> Result<(&Signal, Kind), Fault> {
        let names: Vec<SignalLabel> = self.signals.iter().map(Signal::named).collect();
        let (place, kind) = choose(&names.iter().collect::<Vec<_>>(), wanted)?;
        self.signals.get(place).map(|signal| (signal, kind)).ok_or(Fault::Empty)
    }

    /// Decodes a signal from its data file, in microvolts for voltages and otherwise in ADC counts. An invalid sample
    /// repeats the previous one.
    ///
    /// # Errors
    /// [`Fault::Header`] if the length or checksum does not match the header.
    pub fn samples(&self, signal: &Signal, bytes: &[u8]) -> Result<Vec<i32>, Fault> {
        let mut values = self.values(signal, bytes)?;
        hold_invalid(&mut values);
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast to i32 saturates only for values that no real amplifier produces"
        )]
        Ok(values.into_iter().map(|value| value.round() as i32).collect())
    }

    /// As [`Self::samples`], with NaN for an invalid sample.
    pub(super) fn values(&self, signal: &Signal, bytes: &[u8]) -> Result<Vec<f64>, Fault> {
        let bytes = bytes.get(signal.begin..).unwrap_or_default();
        let length = bytes.len();
        let times = self.samples.unwrap_or_else(|| signal.format.values_in(length) / signal.all);
        let needed = times
            .checked_mul(signal.all)
            .and_then(|values| signal.format.bytes_of(values))
            .unwrap_or(usize::MAX);
        // If the header has no sample count, its checksum is a placeholder. Otherwise a matching checksum shows that
        // extra bytes are padding.
        let checksum = self.samples.and(signal.checksum);
        if length < needed || length > needed && checksum.is_none() {
            let cause = if length < needed || self.samples.is_none() { "truncated" } else { "too long" };
            return Err(Fault::Header(format!(
                "is {cause}: {length} bytes do not match the {times} samples in the header"
            )));
        }
        let mut raw = Vec::new();
        for frame in signal.format.values(bytes).chunks(signal.all).take(times) {
            raw.extend_from_slice(frame.get(signal.place..signal.place + signal.each).unwrap_or_default());
        }
        let sum = raw.iter().fold(0_i32, |sum, value| sum.wrapping_add(*value));
        if checksum.is_some_and(|checksum| checksum << 16 != sum << 16) {
            return Err(Fault::Header(
                "is damaged: the samples do not add up to the header's checksum".into(),
            ));
        }
        let (per_unit, invalid) = (signal.per_unit(), signal.format.invalid());
        let physical = |value: &i32| {
            if *value == invalid {
                f64::NAN
            } else {
                f64::from(value - signal.baseline) * per_unit / signal.gain
            }
        };
        let mut values: Vec<f64> =
            raw.iter().skip(signal.skew.saturating_mul(signal.each)).map(physical).collect();
        values.resize(raw.len(), f64::NAN);
        Ok(values)
    }
}

impl Signal {
    pub(super) fn kind(&self) -> Option<Kind> {
        self.named().kind()
    }

    /// Returns the value that [`Header::values`] yields for one physical unit of this signal.
    pub(super) fn per_unit(&self) -> f64 {
        SignalLabel::new(&[&self.unit]).microvolts().unwrap_or(self.gain)
    }

    fn named(&self) -> SignalLabel {
        SignalLabel::new(&[&self.name, &self.unit])
    }

    fn parse(line: usize, described: &str, record_hz: f64) -> Result<Self, Fault> {
        let field = |place| described.split_whitespace().nth(place);
        let file = field(0).filter(|file| is_plain_name(file));
        let file = file
            .ok_or_else(|| {
                line_error(line, "the signal file must be a plain file name, without a directory")
            })?
            .to_owned();
        let (format, each, skew, begin) = field(1).and_then(layout).ok_or_else(|| {
            let format = field(1).unwrap_or_default();
            line_error(line, &format!("format {format:?} is not supported; use 16, 80 or 212"))
        })?;
        let (gain, baseline, unit) = gain_baseline_and_unit(field(2))
            .ok_or_else(|| line_error(line, "the gain must be a number from 0.001 to 1e9"))?;
        let integer = |place| field(place).and_then(|field| field.parse::<i32>().ok());
        let baseline = baseline.or_else(|| integer(4)).unwrap_or(0);
        if baseline.unsigned_abs() > 1 << 16 {
            return Err(line_error(line, "the signal's zero level exceeds 16 bits"));
        }
        let name = described.split_whitespace().skip(8).collect::<Vec<_>>().join(" ");
        let checksum = field(6).and_then(|field| field.parse().ok());
        let rate_hz = record_hz * f64::from(each);
        let (each, place, all) = (each.into(), 0, 0);
        Ok(Self {
            name,
            unit,
            file,
            rate_hz,
            format,
            begin,
            each,
            place,
            all,
            skew,
            gain,
            baseline,
            checksum,
        })
    }
}

impl Format {
    /// Returns the format's lowest value, which marks a sample that was not recorded.
    const fn invalid(self) -> i32 {
        match self {
            Self::Words => -32_768,
            Self::Bytes => -128,
            Self::Packed => -2_048,
        }
    }

    const fn values_in(self, bytes: usize) -> usize {
        match self {
            Self::Words => bytes / 2,
            Self::Bytes => bytes,
            Self::Packed => bytes / 3 * 2 + bytes % 3 / 2,
        }
    }

    fn bytes_of(self, values: usize) -> Option<usize> {
        match self {
            Self::Words => values.checked_mul(2),
            Self::Bytes => Some(values),
            Self::Packed => values.checked_mul(3).map(|thirds| thirds.div_ceil(2)),
        }
    }

    fn values(self, bytes: &[u8]) -> Vec<i32> {
        match self {
            Self::Words => {
                bytes.as_chunks::<2>().0.iter().map(|word| i16::from_le_bytes(*word).into()).collect()
            }
            Self::Bytes => bytes.iter().map(|byte| i32::from(*byte) - 128).collect(),
            Self::Packed => bytes.chunks(3).flat_map(unpacked).collect(),
        }
    }
}

/// Unpacks two 12-bit two's complement samples from three bytes: first low byte, both high nibbles, second low byte.
fn unpacked(group: &[u8]) -> [i32; 2] {
    let signed = |value: i32| (value << 20) >> 20;
    let [low, nibbles, second] = [0, 1, 2].map(|place| i32::from(group.get(place).copied().unwrap_or(0)));
    [signed((nibbles & 0x0f) << 8 | low), signed((nibbles & 0xf0) << 4 | second)]
}

/// Parses a format field, such as `212`, `16x4` (four samples per frame), `16:3` (skew of three frames) or `16+24`
/// (24-byte offset).
fn layout(field: &str) -> Option<(Format, u8, usize, usize)> {
    let (field, begin) = field.split_once('+').unwrap_or((field, "0"));
    let (field, skew) = field.split_once(':').unwrap_or((field, "0"));
    let (number, each) = field.split_once('x').unwrap_or((field, "1"));
    let format = match number {
        "16" => Format::Words,
        "80" => Format::Bytes,
        "212" => Format::Packed,
        _ => return None,
    };
    Some((format, each.parse().ok().filter(|each| *each > 0)?, skew.parse().ok()?, begin.parse().ok()?))
}

/// Parses a gain field such as `200(1024)/mV`: 200 counts per mV, with zero at 1024. The gain defaults to 200.
fn gain_baseline_and_unit(field: Option<&str>) -> Option<(f64, Option<i32>, String)> {
    let field = field.unwrap_or("200");
    let (number, unit) = field.split_once('/').unwrap_or((field, "mV"));
    let (gain, baseline) = match number.split_once('(') {
        Some((gain, rest)) => (gain, Some(rest.strip_suffix(')')?.parse().ok()?)),
        None => (number, None),
    };
    let gain = gain.parse().ok().map(|gain: f64| if gain == 0.0 { 200.0 } else { gain })?;
    (1e-3..=1e9).contains(&gain).then(|| (gain, baseline, unit.to_owned()))
}

fn is_plain_name(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!((parts.next(), parts.next()), (Some(Component::Normal(_)), None))
}

fn line_error(line: usize, what: &str) -> Fault {
    Fault::Line { line, what: what.into() }
}

/// Annotation symbols, indexed by annotation code.
const CODES: &str = " NLRaVFJASEj/Q~ | sT*D\"=pB^t+u?![]en@xf()r";
/// Pseudo-annotation codes: a time skip before the next annotation, and attributes or text for the previous one.
const SKIP: u16 = 59;
const ATTRIBUTE_CODES: std::ops::RangeInclusive<u16> = 60..=62;
const TEXT: u16 = 63;

/// Parses an annotation file such as `100.atr` into sample numbers and symbols (`N` is a normal beat).
///
/// # Errors
/// [`Fault::Header`] if the file is truncated or a sample number is negative.
pub fn annotations(bytes: &[u8]) -> Result<Vec<(u64, char)>, Fault> {
    Ok(annotations_with_text(bytes)?.into_iter().map(|(sample, code, _)| (sample, code)).collect())
}

/// Like [`annotations`], but includes each annotation's text. For a rhythm change (`+`), the text names the rhythm,
/// such as `(AFIB`.
///
/// # Errors
/// See [`annotations`].
pub fn annotations_with_text(bytes: &[u8]) -> Result<Vec<(u64, char, String)>, Fault> {
    let bad = || Fault::Header("is truncated or is not an annotation file".into());
    let mut words = bytes.as_chunks::<2>().0.iter().map(|word| u16::from_le_bytes(*word));
    let (mut found, mut at) = (Vec::new(), 0_i64);
    loop {
        let word = words.next().ok_or_else(bad)?;
        let (code, number) = (word >> 10, word & 0x3ff);
        match code {
            0 if number == 0 => return Ok(found),
            SKIP => {
                let (high, low) = words.next().zip(words.next()).ok_or_else(bad)?;
                at += i64::from((u32::from(high) << 16 | u32::from(low)).cast_signed());
            }
            TEXT => {
                let bytes: Vec<u8> =
                    words.by_ref().take(number.div_ceil(2).into()).flat_map(u16::to_le_bytes).collect();
                let bytes = bytes.get(..number.into()).ok_or_else(bad)?;
                if let Some((.., text)) = found.last_mut() {
                    *text = String::from_utf8_lossy(bytes).trim_end_matches('\0').to_owned();
                }
            }
            code if ATTRIBUTE_CODES.contains(&code) => {}
            code => {
                at += i64::from(number);
                let letter = CODES.chars().nth(code.into()).unwrap_or(' ');
                found.push((u64::try_from(at).map_err(|_| bad())?, letter, String::new()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "100 1 360 3\n100.dat 212 200(1024)/mV 12 0 995 6 0 MLII\n# comment\n";

    fn refused(text: &str) -> String {
        Header::parse(text).unwrap_err().to_string()
    }

    /// Decodes the signal at index `place` to microvolts, ignoring the checksum.
    fn microvolts(text: &str, place: usize, bytes: &[u8]) -> Result<Vec<i32>, Fault> {
        let header = Header::parse(text).unwrap();
        let signal = Signal { checksum: None, ..header.signals[place].clone() };
        header.samples(&signal, bytes)
    }

    #[test]
    fn samples_decode_to_microvolts() {
        let header = Header::parse(HEADER).unwrap();
        let signal = &header.signals[0];
        assert_eq!((signal.rate_hz, signal.file.as_str(), signal.name.as_str()), (360.0, "100.dat", "MLII"));
        // Three bytes encode 1024 and -1. The last two encode the unpaired sample -1017.
        let bytes = [0x00, 0xf4, 0xff, 0x07, 0x0c];
        let signal = Signal { checksum: Some(1024 - 1 - 1017), ..signal.clone() };
        assert_eq!(header.samples(&signal, &bytes).unwrap(), [0, -5125, -10205]);
    }

    #[test]
    fn every_format_and_every_lead_gives_the_same_samples() {
        let two = |format: &str| {
            format!("r 2 360/1(0) 2\nr.dat {format} 100 12 10 0 0 0 I\nr.dat {format} 100 12 10 0 0 0 V5\n")
        };
        for (format, bytes) in [
            ("212", &[20, 0, 99, 10, 0, 99][..]),
            ("16", &[20, 0, 99, 0, 10, 0, 99, 0]),
            ("16+3", &[7, 7, 7, 20, 0, 99, 0, 10, 0, 99, 0]),
            ("80", &[128 + 20, 128 + 99, 128 + 10, 128 + 99]),
        ] {
            assert_eq!(microvolts(&two(format), 0, bytes).unwrap(), [100, 0], "{format}");
            assert_eq!(microvolts(&two(format), 1, bytes).unwrap(), [890, 890], "{format}");
        }
    }

    #[test]
    fn signals_with_different_files_and_rates_decode() {
        let text = "r 3 100 2\na.dat 80 1000\nb.dat 80x2 1000/NU 8 0 0 0 0 PLETH\na.dat 80 1000\n";
        assert_eq!(microvolts(text, 2, &[128, 129, 128, 130]).unwrap(), [1, 2]);
        assert_eq!(microvolts(text, 1, &[129, 130, 131, 132]).unwrap(), [1, 2, 3, 4]);
        let header = Header::parse(text).unwrap();
        assert_eq!((header.signals[1].rate_hz, header.signals[1].unit.as_str()), (200.0, "NU"));
    }

    #[test]
    fn length_and_checksum_mismatches_are_rejected() {
        let header = Header::parse(HEADER).unwrap();
        for wrong in [&[][..], &[0; 4], &[0; 6], &[0; 7]] {
            assert!(microvolts(HEADER, 0, wrong).unwrap_err().to_string().contains("3 samples"), "{wrong:?}");
        }
        let sum = header.samples(&header.signals[0], &[0; 5]).unwrap_err().to_string();
        assert!(sum.contains("checksum"), "{sum}");
        let huge = HEADER.replace(" 3\n", " 18446744073709551615\n");
        assert!(microvolts(&huge, 0, &[0; 5]).is_err());
    }

    #[test]
    fn invalid_and_unsupported_headers_are_rejected() {
        assert!(refused("").contains("empty"));
        assert!(refused("100/3 1 360 9\n").contains("several segments"));
        assert!(refused("100 0 360 9\n").contains("1 to 64"));
        assert!(refused("100 99999999999999999999 360 9\n").contains("1 to 64"));
        assert!(refused("100 1 NaN 9\n").contains("rate"));
        assert!(refused("100 1 -5 9\n").contains("rate"));
        assert!(refused("100 1 360 x\n").contains("sample count"));
        assert!(refused("100 1 360 9\n").contains("0 of the 1 signals"));
        assert!(refused("100 1 360 9\n../a.dat 212\n").contains("plain"));
        assert!(refused("100 1 360 9\n/etc/passwd 212\n").contains("plain"));
        for format in ["310", "212:x", "16x0", "16x", "16+x", "-16", "x"] {
            assert!(refused(&format!("100 1 360 9\na.dat {format}\n")).contains("80 or 212"), "{format}");
        }
        for gain in ["x", "200(1024", "NaN", "-1", "1e-9"] {
            assert!(refused(&format!("100 1 360 9\na.dat 212 {gain}\n")).contains("gain"), "{gain}");
        }
        for zero in ["200(99999999)", "200(-2147483648)", "200 12 2147483647", "200 12 -2147483648"] {
            assert!(refused(&format!("100 1 360 9\na.dat 212 {zero}\n")).contains("zero"), "{zero}");
        }
    }

    #[test]
    fn annotations_with_text_and_skips_parse() {
        let words = |words: &[u16]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
        let (normal, ventricular) = (1 << 10, 5 << 10);
        let text = [TEXT << 10 | 3, u16::from_le_bytes(*b"(N"), 0];
        let file =
            [&[28 << 10 | 5], &text[..], &[normal | 95, SKIP << 10, 1, 0, ventricular | 4, 62 << 10 | 1, 0]];
        let found = annotations(&words(&file.concat())).unwrap();
        assert_eq!(found, [(5, '+'), (100, 'N'), (100 + 65_536 + 4, 'V')]);
        assert_eq!(annotations_with_text(&words(&file.concat())).unwrap()[0].2, "(N");
        for cut in [
            &[][..],
            &[normal | 95],
            &[SKIP << 10, 1],
            &[TEXT << 10 | 30, 0, 0],
            &[SKIP << 10, 0xffff, 0, normal],
        ] {
            assert!(annotations(&words(cut)).is_err(), "{cut:?}");
        }
    }
}
