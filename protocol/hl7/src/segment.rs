//! Reads the fields of a segment. An absent field and HL7's null value (`""`) both read as empty.
//!
//! `hl7-parser` parses the header and finds the separators. Other segments are split on demand, because its tree of
//! every component took a third of the gateway's CPU time. A property test compares the two.

use hl7_parser::parser::parse_msh;

/// The longest text that is taken from a message, in characters.
const MAX_TEXT: usize = 64;
/// The last field that is read of any segment is OBX-18.
const FIELDS: usize = 18;

/// A message's separators. One outside ASCII, such as a tilde copied from a PDF, separates nothing.
#[derive(Clone, Copy)]
pub(crate) struct Separators {
    field: u8,
    repetition: u8,
    component: u8,
    subcomponent: u8,
}

impl From<hl7_parser::message::Separators> for Separators {
    fn from(all: hl7_parser::message::Separators) -> Self {
        let [field, repetition, component, subcomponent] =
            [all.field, all.repetition, all.component, all.subcomponent]
                .map(|one| u8::try_from(one).ok().filter(u8::is_ascii).unwrap_or(u8::MAX));
        Self { field, repetition, component, subcomponent }
    }
}

pub(crate) struct Fields<'m> {
    pub(crate) name: &'m str,
    pub(crate) separators: Separators,
    fields: [&'m str; FIELDS],
}

/// Splits a text at the ASCII characters whose positions `find` returns. An empty last part is omitted.
fn split_at(
    mut text: &str,
    find: impl Fn(&[u8]) -> Option<usize> + Clone,
) -> impl Iterator<Item = &str> + Clone {
    std::iter::from_fn(move || {
        let end = (!text.is_empty()).then(|| find(text.as_bytes()).unwrap_or(text.len()))?;
        let (part, rest) = text.split_at_checked(end)?;
        text = rest.get(1..).unwrap_or_default();
        Some(part)
    })
}

pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> + Clone {
    split_at(text, |bytes| memchr::memchr2(b'\r', b'\n', bytes))
}

/// On texts this short, a loop is faster than a vectorised search.
fn split(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    split_at(text, move |bytes| bytes.iter().position(|byte| *byte == separator))
}

fn value(text: &str) -> &str {
    match text.as_bytes() {
        [] | [b'0'..=b'z'] | [b'0'..=b'z', .., b'0'..=b'z'] => text,
        _ => Some(text.trim()).filter(|text| *text != "\"\"").unwrap_or_default(),
    }
}

impl<'m> Fields<'m> {
    pub(crate) fn header(line: &'m str) -> Option<Self> {
        let (separators, msh) = parse_msh(line).ok().filter(|(found, _)| found.field.is_ascii())?;
        let fields = std::array::from_fn(|at| msh.field(at + 1).map_or("", |field| field.raw_value()));
        Some(Self { name: msh.name, separators: separators.into(), fields })
    }

    pub(crate) fn new(line: &'m str, separators: Separators) -> Self {
        let mut parts = split(line, separators.field);
        let mut next = || parts.next().unwrap_or_default();
        Self { name: next(), separators, fields: std::array::from_fn(|_| next()) }
    }

    /// A component of a field's first repetition. Both numbers begin at 1.
    pub(crate) fn part(&self, field: usize, number: usize) -> &'m str {
        self.fields
            .get(field - 1)
            .filter(|text| !text.is_empty())
            .map_or("", |text| self.component(text, number))
    }

    /// The first components of a field's first repetition.
    pub(crate) fn parts<const N: usize>(&self, field: usize) -> [&'m str; N] {
        let Separators { repetition, component, subcomponent, .. } = self.separators;
        let (mut parts, mut rest) = ([""; N], self.fields.get(field - 1).copied().unwrap_or_default());
        for part in &mut parts {
            let is_end = |byte| byte == component || byte == repetition;
            let end =
                rest.bytes().position(|byte| is_end(byte) || byte == subcomponent).unwrap_or(rest.len());
            *part = rest.get(..end).map_or("", value);
            match rest.bytes().enumerate().skip(end).find(|(_, byte)| is_end(*byte)) {
                Some((at, byte)) if byte == component => rest = rest.get(at + 1..).unwrap_or_default(),
                _ => break,
            }
        }
        parts
    }

    /// A component's first subcomponent in a text's first repetition.
    fn component(&self, text: &'m str, number: usize) -> &'m str {
        let Separators { repetition, component, subcomponent, .. } = self.separators;
        let (mut start, mut end, mut current) = (0, text.len(), 1);
        for (at, c) in text.bytes().enumerate() {
            if c == repetition || current == number && (c == component || c == subcomponent) {
                end = at;
                break;
            } else if c == component {
                (start, current) = (at + 1, current + 1);
            }
        }
        text.get(start..end).filter(|text| current == number && !text.is_empty()).map_or("", value)
    }

    /// A component of each of a field's repetitions.
    pub(crate) fn repeats(&self, field: usize, number: usize) -> impl Iterator<Item = &'m str> {
        split(self.fields.get(field - 1).copied().unwrap_or_default(), self.separators.repetition)
            .map(move |repeat| self.component(repeat, number))
    }

    /// The parts of a field's first components that are not empty.
    pub(crate) fn words(&self, field: usize, components: usize) -> impl Iterator<Item = &'m str> {
        let Separators { repetition, component, subcomponent, .. } = self.separators;
        let first = split(self.whole(field), repetition).next().unwrap_or_default();
        let parts = split(first, component).take(components).flat_map(move |part| split(part, subcomponent));
        parts.map(value).filter(|text| !text.is_empty())
    }

    pub(crate) fn whole(&self, field: usize) -> &'m str {
        self.fields.get(field - 1).map_or("", |field| field.trim())
    }
}

/// Shortens a sender's text and removes its control characters.
pub(crate) fn printable(text: &str) -> String {
    if text.len() <= MAX_TEXT && text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return text.into();
    }
    text.chars().filter(|c| !c.is_control()).take(MAX_TEXT).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn splitting_agrees_with_hl7_parser(line in r#"OBX\|[|^~&\\ "aé1]{0,80}"#) {
            let (own, tree) = (Fields::new(&line, hl7_parser::message::Separators::default().into()), hl7_parser::parser::parse_segment(&line).unwrap());
            for (number, field) in (1..=FIELDS).zip(&tree.fields) {
                for (at, repeat) in field.repeats.iter().enumerate() {
                    for part in 1..5 {
                        let expected = repeat.component(part).and_then(|one| one.subcomponents.first()).map_or("", |one| value(one.value));
                        assert_eq!(own.repeats(number, part).nth(at).unwrap_or_default(), expected);
                        assert!(at > 0 || [own.part(number, part), own.parts::<4>(number)[part - 1]] == [expected; 2]);
                    }
                }
            }
        }
    }
}
