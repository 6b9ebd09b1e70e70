//! Reads one OBX segment of an ORU^R01 message.

use std::borrow::Cow;

use protocol::vitals::{Code, Decimal, KnownQuantity, MAX_TEXT};

use crate::{
    codes::{self, CodeMap, Meaning, Mode},
    segment::{Fields, printable},
    time::Time,
    unmapped::may_be_pressure,
};

/// The numbers with which monitors say that they have no value.
const NO_VALUE: [f64; 8] =
    [-100.0, -1_000.0, -32_767.0, -32_768.0, 32_767.0, 65_535.0, 8_388_607.0, 8_388_608.0];
/// Further such markers, which are real values of other measurements, such as a volume.
const NO_VITAL_SIGN: [f64; 2] = [999.0, 9_999.0];
/// The lower end of a pressure transducer's range, in mmHg.
const LOWEST_ARTERIAL: f64 = -50.0;

/// One numeric observation.
#[derive(Debug, Clone, PartialEq)]
pub struct Observation {
    /// The sender's code, and its name for it.
    pub code: Code,
    pub label: String,
    /// A hash of the sender's identifier, which mapping does not change.
    pub(crate) key: u64,
    /// The gateway's quantity; `None` for a code that is kept but not evaluated.
    pub known: Option<&'static KnownQuantity>,
    pub(crate) rank: usize,
    /// The value in `unit`; `None` if the monitor reports that it has none.
    pub value: Option<Decimal>,
    /// The unit of the gateway's quantity, or else the sender's.
    pub unit: String,
    pub mode: Mode,
    /// The time from OBX-14, or else OBR-7 or MSH-7.
    pub time: Option<Time>,
    pub(crate) has_own_time: bool,
    /// Whether the code map has an entry for it.
    pub(crate) is_declared: bool,
}

/// An observation that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    pub label: String,
    pub(crate) key: u64,
    pub reason: String,
    /// Whether it is a vital sign, which then raises no alarm.
    pub is_vital_sign: bool,
}

/// A number as it was written: its value and its decimal places.
type Number = (f64, usize);

/// Parses a plain decimal number. `<30` reads as 30, so that a value beyond the monitor's range still raises an alarm.
fn number(text: &str) -> Option<Number> {
    let text = text.trim_start_matches(['<', '>', '=', ' ']);
    let (whole, places) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    // Three digits after a comma could be thousands.
    let is_plain = is_digits(whole.trim_start_matches(['+', '-']))
        && is_digits(places)
        && !(text.contains(',') && places.len() > 2);
    let value = text.parse().or_else(|_| text.replace(',', ".").parse());
    Some((value.ok().filter(|_| is_plain)?, places.len().min(4)))
}

#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
fn decimal((value, places): Number) -> Option<Decimal> {
    let exponent = -i8::try_from(places).ok()?;
    let mantissa = (value * 10_f64.powi(-i32::from(exponent))).round();
    (mantissa.abs() <= f64::from(i32::MAX)).then_some(Decimal { mantissa: mantissa as i32, exponent })
}

/// The code of an observation: the first one that the gateway knows, or else the first standard one, or a local one.
fn code([id, _, system, other_id, _, other_system]: [&str; 6], map: &CodeMap) -> Code {
    let mapped = map.get(id).and_then(|mapping| mapping.code).map(Code::Mdc);
    let all = [mapped, codes::standard(id, system), codes::standard(other_id, other_system)];
    let found = all
        .into_iter()
        .flatten()
        .reduce(|best, next| std::cmp::min_by_key(best, next, |code| codes::meaning(code, "").is_none()));
    found.unwrap_or_else(|| Code::local(&format!("{id}/{system}")))
}

/// The value, with the components of a structured numeric joined, such as `< 30` or `120/80`.
fn value_text<'m>(obx: &Fields<'m>) -> Cow<'m, str> {
    let mut parts = obx.parts::<4>(5).into_iter().filter(|part| !part.is_empty());
    parts.next().map_or(Cow::Borrowed(""), |first| {
        parts.fold(first.into(), |text, part| {
            format!("{text}{}{part}", if number(first).is_some() { '/' } else { ' ' }).into()
        })
    })
}

/// Whether the status or a flag says that the value must not be used.
fn is_invalid(obx: &Fields<'_>) -> bool {
    ["X", "I", "D", "W", "N"].contains(&obx.part(11, 1))
        || obx.repeats(8, 1).any(|flag| ["INV", "NAV", "CAL"].contains(&flag))
}

impl Observation {
    /// Reads an observation, or two for a blood pressure such as `120/80`. Rows without a numeric meaning give none.
    pub(crate) fn read(
        obx: &Fields<'_>,
        (own_time, default_time): (Option<Time>, Option<Time>),
        map: &CodeMap,
    ) -> Vec<Result<Self, Refused>> {
        let identifier @ [id, name, ..] = obx.parts::<6>(3);
        let (code, label) = (code(identifier, map), if name.is_empty() { id } else { name });
        let key = id.bytes().fold(0_u64, |hash, byte| hash.wrapping_mul(257).wrapping_add(byte.into()));
        let is_spot = obx.repeats(17, 1).chain(obx.repeats(17, 2)).any(|method| {
            ["APERIODIC", "Manual", "MMEAS"].iter().any(|spot| spot.eq_ignore_ascii_case(method))
        });
        let one = |code: Code, text: &str| {
            let meaning = codes::meaning(&code, label);
            let is_declared = map.contains_key(id);
            let refuse = |reason| {
                let is_vital_sign = meaning.is_some() || !is_declared && may_be_pressure(text);
                Refused { label: printable(label), key, reason, is_vital_sign }
            };
            let has_digits = text.bytes().any(|byte| byte.is_ascii_digit());
            let found = if is_invalid(obx) || !has_digits {
                None
            } else {
                Some(number(text).ok_or_else(|| refuse(format!("\"{}\" is not a number", printable(text))))?)
            };
            let found = found.filter(|(value, _)| !NO_VALUE.contains(value));
            let (value, unit) = match meaning {
                Some(meaning) => {
                    (in_own_unit(obx, map, meaning, found).map_err(refuse)?, meaning.known.unit.into())
                }
                None => (found, senders_unit(obx)),
            };
            let mode = meaning.map_or(Mode::Continuous, |meaning| meaning.mode);
            Ok(Self {
                code,
                label: printable(label),
                key,
                known: meaning.map(|meaning| meaning.known),
                rank: meaning.map_or(usize::MAX, |meaning| meaning.rank),
                value: value.and_then(decimal),
                unit,
                mode: if is_spot && mode == Mode::Continuous { Mode::Spot } else { mode },
                time: own_time.or(default_time),
                has_own_time: own_time.is_some() && own_time != default_time,
                is_declared,
            })
        };
        if codes::is_pressure_panel(&code) {
            // An empty position stays empty, so that no value takes another's place.
            let is_structured = obx.part(5, 3) == "/";
            let whole = if is_structured {
                format!("{}/{}", obx.part(5, 2), obx.part(5, 4))
            } else {
                obx.whole(5).into()
            };
            let values = whole.split(['/', '^', '(']).map(|part| part.trim_matches([' ', ')']));
            let codes = [KnownQuantity::SYSTOLIC, KnownQuantity::DIASTOLIC, KnownQuantity::MEAN_PRESSURE];
            return codes.iter().zip(values).map(|(known, text)| one(known.code.into(), text)).collect();
        }
        match one(code, &value_text(obx)) {
            Ok(Self { known: None, value: None, .. }) => Vec::new(),
            read => vec![read],
        }
    }
}

fn known_unit(obx: &Fields<'_>) -> Option<&'static str> {
    let [id, name, system, other_id, _, other_system] = obx.parts(6);
    codes::unit(if id.is_empty() { name } else { id }, system).or_else(|| codes::unit(other_id, other_system))
}

fn unit_name<'m>(obx: &Fields<'m>) -> &'m str {
    let [id, name] = obx.parts(6);
    if name.is_empty() { id } else { name }
}

/// The unit of an unknown code. One that is not UCUM becomes an annotation, such as `{MDC_DIM_HZ}`.
fn senders_unit(obx: &Fields<'_>) -> String {
    let name = || {
        let allowed = unit_name(obx).chars().filter(|c| c.is_ascii_graphic() && !"{}:".contains(*c));
        format!("{{{}}}", allowed.take(MAX_TEXT - 2).collect::<String>())
    };
    known_unit(obx).map_or_else(name, Into::into)
}

/// Converts a value to its quantity's unit. The unit may be omitted only if the quantity has no other, or the
/// map declares it.
fn in_own_unit(
    obx: &Fields<'_>,
    map: &CodeMap,
    meaning: Meaning,
    found: Option<Number>,
) -> Result<Option<Number>, String> {
    let (own, name) = (meaning.known.unit, unit_name(obx));
    // Only an arterial line can measure a negative value, and a cuff cannot measure zero.
    let is_value = |(value, _): &Number| match meaning.mode {
        _ if NO_VITAL_SIGN.contains(value) && *meaning.known != KnownQuantity::WEIGHT => false,
        Mode::Arterial => *value >= LOWEST_ARTERIAL,
        Mode::Cuff => *value > 0.0,
        Mode::Spot | Mode::Continuous => *value >= 0.0,
    };
    let Some((value, places)) = found.filter(is_value) else { return Ok(None) };
    let is_only_unit = own == "/min" || *meaning.known == KnownQuantity::SPO2;
    let declared = || map.get(obx.part(3, 1)).filter(|_| name.is_empty())?.unit;
    match known_unit(obx).or_else(declared) {
        Some(unit) if unit == own => Ok(Some((value, places))),
        None if name.is_empty() && is_only_unit => Ok(Some((value, places))),
        None if name.is_empty() => Err("the unit is missing".into()),
        unit => match unit.and_then(|unit| codes::convert(value, unit, own)) {
            Some(value) => Ok(Some((value, if own == "kg" { 3 } else { 1 }))),
            None => {
                let name = unit.filter(|_| name.is_empty()).unwrap_or(name);
                Err(format!("the unit \"{}\" cannot be converted to {own}", printable(name)))
            }
        },
    }
}
