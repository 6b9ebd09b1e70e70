//! Localisation (i18n): the message catalogues with the translations in `messages/`, one per language. The browser
//! loads the same files.

use std::{collections::BTreeMap, sync::LazyLock};

use protocol::time::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    English,
    German,
}

impl Language {
    pub const ALL: [Self; 2] = [Self::English, Self::German];

    /// Converts the `german` flag, which existing APIs still use, to a language.
    pub const fn german_if(german: bool) -> Self {
        if german { Self::German } else { Self::English }
    }

    pub const fn code(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::German => "de",
        }
    }

    /// The catalogue as JSON.
    pub const fn catalogue(self) -> &'static str {
        match self {
            Self::English => include_str!("../messages/en.json"),
            Self::German => include_str!("../messages/de.json"),
        }
    }

    /// Looks up a message template, with its `{placeholders}` unfilled.
    pub fn get(self, code: &str) -> Option<&'static str> {
        static CATALOGUES: LazyLock<[BTreeMap<String, String>; Language::ALL.len()]> = LazyLock::new(|| {
            Language::ALL.map(|language| serde_json::from_str(language.catalogue()).unwrap_or_default())
        });
        CATALOGUES.get(self as usize)?.get(code).map(String::as_str)
    }
}

/// A message that each front end renders in its own language.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct Message {
    /// The message's key in the catalogue.
    pub code: String,
    /// The values of the message's placeholders. `time` is in RFC 3339.
    pub arguments: BTreeMap<String, String>,
}

impl Message {
    pub fn new(code: &str, arguments: &[(&str, &str)]) -> Self {
        Self {
            code: code.into(),
            arguments: arguments.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        }
    }

    pub fn in_english(&self, now: UnixMillis) -> String {
        let parts = Language::English.get(&self.code).unwrap_or(&self.code).split(['{', '}']);
        parts
            .map(|part| match self.arguments.get(part) {
                Some(value) if part == "time" => time::shortly(value, now),
                Some(value) => value.clone(),
                None => part.into(),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn catalogues_have_the_same_codes_and_placeholders() {
        let [english, german] = Language::ALL
            .map(|language| serde_json::from_str::<BTreeMap<String, String>>(language.catalogue()).unwrap());
        assert!(english.keys().eq(german.keys()));
        for (code, text) in &english {
            let [one, other] = [text, &german[code]]
                .map(|text| text.split(['{', '}']).skip(1).step_by(2).collect::<BTreeSet<_>>());
            assert_eq!(one, other, "{code}");
        }
    }
}
