//! Fuzzes frame parsing, whose result must not depend on how the stream is split into reads.

use arbitrary::Unstructured;
use hospital::{Bed, Envelope, envelope::Content, keyfile, score};
use pico::{Decoder, Encoding, Key, Record, stream::encode};
use protocol::{
    frame::{self, Frame, FrameError, FrameReader, HEADER_LEN, MAX_BODY, MAX_BODY_BEFORE_LOGIN},
    id::{BootId, Seq},
    reading::Method,
    vitals::{Sample, SampleTime, UnverifiedBatch},
};
use wearable::pico_box::form::Conf;

/// Checks that a stream yields the same frames and error whether it is read whole or in chunks. At most one frame and
/// one read are buffered, and frames re-encode to their original bytes.
pub fn frames(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let limit = match input.int_in_range(0..=2).unwrap_or(0) {
        0 => MAX_BODY,
        1 => MAX_BODY_BEFORE_LOGIN,
        _ => 16,
    };
    let cuts: Vec<u8> =
        (0..input.int_in_range(0..=8).unwrap_or(0)).filter_map(|_| input.arbitrary().ok()).collect();
    let stream = input.take_rest();

    pico(stream, cuts.first().map_or(1, |length| usize::from(*length) + 1));
    hospital(stream);
    let (whole, end, left) = parse_frames(limit, [stream]);
    let again: Vec<u8> = whole.iter().flat_map(|f| frame::encode(f.opcode, &f.body)).collect();
    assert_eq!(again, stream[..again.len()], "frames must re-encode to their original bytes");
    assert_eq!(again.len() + left, stream.len(), "every byte must be parsed or buffered exactly once");
    assert!(whole.iter().all(|frame| frame.body.len() <= limit));
    assert!(end.is_some() || left < HEADER_LEN + limit, "less than one frame may remain buffered");

    let mut rest = stream;
    let pieces = cuts.iter().map(|length| {
        let (piece, later) = rest.split_at(usize::from(*length).min(rest.len()));
        rest = later;
        piece
    });
    let mut pieces: Vec<&[u8]> = pieces.collect();
    pieces.push(rest);
    let (cut_whole, cut_end, _) = parse_frames(limit, pieces);
    assert_eq!(
        (cut_whole, cut_end),
        (whole, end),
        "frame parsing must not depend on how the input is split into reads"
    );
}

/// Feeds the bytes to the MQTT monitor parsers, as a whole message and as individual fields. Any accepted message must
/// yield a valid sample.
fn hospital(bytes: &[u8]) {
    let (text, bed) = (String::from_utf8_lossy(bytes), Bed::new("h", "w", "p").unwrap());
    if let Ok(keys) = keyfile::parse(&text) {
        assert_eq!(keyfile::parse(&keyfile::write(&keys)), Ok(keys));
    }
    let topic = format!("hospital/{text}/ward/{text}/patient/{text}");
    assert!(Bed::of(topic.as_bytes()).is_none_or(|bed| bed.topic() == topic));
    let good =
        r#"{"device_id":"h_p","timestamp_us":1,"vitals":{"bp_systolic":3,"bp_diastolic":4,"timestamp":"5"}}"#;
    for part in [good, "1", "3", "5"] {
        if let Ok(Envelope { content: Content::Plain(vitals), .. }) =
            Envelope::read(good.replace(part, &text).as_bytes(), &bed)
        {
            let quantities = vitals.quantities(Method::DIRECT, score::of(&vitals.values));
            let taken = SampleTime { since_boot_ms: 0, wall: vitals.time };
            UnverifiedBatch::of(Sample { seq: Seq(1), boot: BootId(1), taken, simulated: false, quantities })
                .verify()
                .unwrap();
        }
    }
}

/// Feeds the bytes to the legacy device decoder, raw and encrypted. Read boundaries must not matter, and a following
/// valid record must still decode.
fn pico(bytes: &[u8], piece: usize) {
    let (key, text) = (Key::new([1; 16], [2; 16]), String::from_utf8_lossy(bytes));
    drop(pico::key::parse_file(&text));
    let forms = [Conf::parse(bytes), Conf::of_form(bytes, &key, ""), Conf::of_old_form(&text, &key)];
    for conf in forms.into_iter().flatten() {
        assert_eq!(Conf::parse(conf.json().as_bytes()), Ok(conf));
    }
    let good = Record([protocol::vitals::Decimal { mantissa: 1, exponent: 0 }; 7]);
    for encoding in [Encoding::Device, Encoding::Simulator] {
        let records =
            [good.json().replacen('1', &text, 1), good.json()].map(|json| encode(&json, &key, encoding));
        let stream = [bytes, records.concat().as_bytes()].concat();
        let whole = Decoder::new(key.clone()).read(&stream);
        let mut decoder = Decoder::new(key.clone());
        assert_eq!(stream.chunks(piece).flat_map(|piece| decoder.read(piece)).collect::<Vec<_>>(), whole);
        assert_eq!(whole.last(), Some(&Ok((good, encoding))));
        for (record, _) in whole.into_iter().flatten() {
            assert_eq!(Record::parse(record.json().as_bytes()), Ok(record));
        }
    }
}

/// Parses a stream and returns its frames, any error that ended it, and the number of bytes left over.
fn parse_frames<'a>(
    limit: usize,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Frame>, Option<FrameError>, usize) {
    let mut reader = FrameReader::new(limit);
    let (mut frames, mut end) = (Vec::new(), None);
    for piece in pieces {
        reader.push(piece);
        while end.is_none() {
            match reader.next_frame() {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(error) => end = Some(error),
            }
        }
    }
    (frames, end, reader.buffered())
}
