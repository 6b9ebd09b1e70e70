//! Reads a message's header, and divides its segments among its beds. Segments are parsed one by one, so that a bad
//! one costs only itself.

use std::borrow::Cow;

use jiff::tz::TimeZone;
use thiserror::Error;

use crate::{
    CodeMap, MonitorAlarm, Observation, Refused, Time,
    segment::{Fields, lines, printable},
};

/// A segment is read up to this many bytes. Longer ones hold waveforms or documents.
const MAX_SEGMENT: usize = 4_096;
const MAX_SEGMENTS: usize = 5_000;
/// The most patient or equipment ids that are read for one bed.
const MAX_IDS: usize = 8;
/// What monitors send while no patient is admitted on them.
const PLACEHOLDERS: [&str; 9] = ["", "UNKNOWN", "UNK", "NONE", "NULL", "NA", "DEFAULT", "ANONYMOUS", "NOID"];

/// The fields of the MSH segment that an acknowledgement needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Header {
    /// The sending application and facility.
    pub sender: [String; 2],
    /// The message type and its trigger event, such as `ORU` and `R01`.
    pub kind: [String; 2],
    pub control_id: String,
    pub processing_id: String,
    pub version: String,
    pub time: Option<Time>,
}

/// What a message says about one bed.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Bed {
    /// The patient's ids from PID-3 and PID-2, without placeholders.
    pub patient_ids: Vec<String>,
    /// The point of care, room, bed and facility from PV1-3.
    pub location: String,
    /// The equipment ids from OBX-18.
    pub equipment: Vec<String>,
    /// Whether the monitor is in a demonstration or test mode.
    pub simulated: bool,
    pub observations: Vec<Observation>,
    pub refused: Vec<Refused>,
    pub alarms: Vec<MonitorAlarm>,
}

/// Why a message as a whole is not used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Rejection {
    #[error("the message does not begin with an MSH segment")]
    NoHeader,
    #[error("the message has more than {MAX_SEGMENTS} segments")]
    TooLong,
    #[error("ADT is not supported: admit and discharge patients at the gateway")]
    Adt,
    #[error("only ORU R01 and ORU R40 messages are supported")]
    Unsupported,
}

/// A decoded message.
#[derive(Debug, Clone, PartialEq)]
pub struct Message {
    pub header: Header,
    pub beds: Result<Vec<Bed>, Rejection>,
}

/// A patient id for comparison: its letters and digits in upper case, without leading zeros.
#[must_use]
pub fn normalised_id(id: &str) -> String {
    let kept = id.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_uppercase);
    kept.skip_while(|c| *c == '0').collect()
}

impl Message {
    /// Decodes a message in UTF-8 or Latin-1. Times without an offset are in `zone`.
    #[must_use]
    pub fn decode(bytes: &[u8], zone: &TimeZone, codes: &CodeMap) -> Self {
        let latin_1 = |_| Cow::Owned(bytes.iter().copied().map(char::from).collect());
        let text = str::from_utf8(bytes).map_or_else(latin_1, Cow::Borrowed);
        let lines = lines(&text).map(|line| line.trim_matches([' ', '\u{feff}']));
        let lines = lines.filter(|line| !line.is_empty());
        let mut lines =
            lines.map(|line| line.get(..line.floor_char_boundary(MAX_SEGMENT)).unwrap_or_default());
        // Version 2.7 added a fifth encoding character, which the parser would read as a field.
        let first = lines.next().unwrap_or_default().replacen("&#|", "&|", 1);
        let Some(msh) = Fields::header(&first) else {
            return Self { header: Header::default(), beds: Err(Rejection::NoHeader) };
        };
        let text = |field, number| printable(msh.part(field, number));
        let header = Header {
            sender: [text(3, 1), text(4, 1)],
            kind: [text(9, 1), text(9, 2)],
            control_id: msh.whole(10).chars().take(199).collect(),
            processing_id: text(11, 1),
            version: text(12, 1),
            time: Time::parse(msh.part(7, 1), zone),
        };
        let is_too_long = bytes.len() > MAX_SEGMENTS && lines.clone().nth(MAX_SEGMENTS).is_some();
        let segments = lines.map(|line| Fields::new(line, msh.separators));
        let beds = match header.kind.each_ref().map(String::as_str) {
            ["ADT", _] => Err(Rejection::Adt),
            _ if is_too_long => Err(Rejection::TooLong),
            ["ORU", "R01" | "R40" | ""] => Ok(read_beds(&header, segments, zone, codes)),
            _ => Err(Rejection::Unsupported),
        };
        Self { header, beds }
    }
}

fn read_beds<'m>(
    header: &Header,
    segments: impl Iterator<Item = Fields<'m>>,
    zone: &TimeZone,
    codes: &CodeMap,
) -> Vec<Bed> {
    let new = || Bed { simulated: ["T", "D"].contains(&header.processing_id.as_str()), ..Bed::default() };
    let (mut beds, mut bed) = (Vec::new(), new());
    let (mut time, mut has_waveforms, mut alarm) = (header.time, false, Vec::new());
    for segment in segments {
        if ["PID", "PV1", "OBR"].contains(&segment.name) {
            bed.alarms.extend(MonitorAlarm::read_all(&std::mem::take(&mut alarm)));
            (time, has_waveforms) = (header.time, false);
        }
        match segment.name {
            "PID" => {
                beds.push(std::mem::replace(&mut bed, new()));
                let ids = segment.repeats(3, 1).chain(segment.repeats(2, 1));
                let ids = ids.filter(|id| !PLACEHOLDERS.contains(&normalised_id(id).as_str()));
                bed.patient_ids = ids.take(MAX_IDS).map(printable).collect();
            }
            "PV1" => {
                if bed.has_content() {
                    beds.push(std::mem::replace(&mut bed, new()));
                }
                bed.location =
                    segment.words(3, 4).take(MAX_IDS * 2).map(printable).collect::<Vec<_>>().join(" ");
            }
            "OBR" => time = Time::parse(segment.part(7, 1), zone).or(header.time),
            "OBX" => {
                bed.add_source(&segment);
                has_waveforms |= ["NA", "CD", "ED"].contains(&segment.part(2, 1));
                if header.kind[1] == "R40" {
                    alarm.push(segment);
                } else if let Some(text) = MonitorAlarm::read_text(&segment) {
                    bed.alarms.push(text);
                } else {
                    bed.add(&segment, (Time::parse(segment.part(14, 1), zone), time), has_waveforms, codes);
                }
            }
            _ => {}
        }
    }
    bed.alarms.extend(MonitorAlarm::read_all(&alarm));
    beds.into_iter().chain([bed]).filter(Bed::has_content).collect()
}

impl Bed {
    const fn has_content(&self) -> bool {
        !(self.observations.is_empty() && self.refused.is_empty() && self.alarms.is_empty())
    }

    fn add_source(&mut self, obx: &Fields<'_>) {
        self.simulated |= obx.repeats(8, 1).any(|flag| ["DEMO", "TEST"].contains(&flag));
        for id in obx.repeats(18, 1).filter(|id| !id.is_empty()).map(printable) {
            if self.equipment.len() < MAX_IDS && !self.equipment.contains(&id) {
                self.equipment.push(id);
            }
        }
    }

    /// Adds an observation. Beside waveforms, only vital signs count: the other rows are their samples and attributes.
    fn add(
        &mut self,
        obx: &Fields<'_>,
        times: (Option<Time>, Option<Time>),
        has_waveforms: bool,
        codes: &CodeMap,
    ) {
        for read in Observation::read(obx, times, codes) {
            if read.as_ref().is_ok_and(|one| one.known.is_some() && one.value.is_none()) {
                self.alarms.extend(MonitorAlarm::read_value(obx));
            }
            match read {
                Ok(one) if one.known.is_some() || !has_waveforms => self.observations.push(one),
                Err(refused) if refused.is_vital_sign || !has_waveforms => self.refused.push(refused),
                _ => {}
            }
        }
    }
}
