//! Scenario files, which define a simulated patient and a timeline of commands, and the built-in scenarios.
//!
//! Any command in [`act`](crate::act) except `stop` can be scheduled. The same file, recordings and seed give the same
//! signals. The format is described in docs/reference/simulator.md.

use std::{
    error::Error as _,
    path::{Path, PathBuf},
};

use host::{
    exit::{Exit, ExitError},
    file,
};
use serde::Deserialize;
use thiserror::Error;

use crate::{
    act::{Name, SimCommand},
    recording::{BadFile, Hints, Kind, Recording},
};

/// The default scenario's name.
const NORMAL: &str = "normal";
/// The required value of a scenario file's `format` key.
pub const FORMAT: &str = "vitalward-scenario 1";
/// Maximum size of a scenario file in bytes.
const MAX_FILE: usize = 64 * 1_024;
/// Maximum number of timeline entries.
const MAX_EVENTS: usize = 1_000;
/// Maximum time value in a scenario: one week, in seconds.
const MAX_SECOND: u32 = 7 * 86_400;

/// The built-in scenarios other than the default.
const BUILT_IN: [(&str, &str); 15] = [
    ("desaturation", include_str!("../scenarios/desaturation.toml")),
    ("hypoxia", include_str!("../scenarios/hypoxia.toml")),
    ("fever", include_str!("../scenarios/fever.toml")),
    ("hypothermia", include_str!("../scenarios/hypothermia.toml")),
    ("motion", include_str!("../scenarios/motion.toml")),
    ("finger-off", include_str!("../scenarios/finger-off.toml")),
    ("lead-off", include_str!("../scenarios/lead-off.toml")),
    ("asystole", include_str!("../scenarios/asystole.toml")),
    ("tachycardia", include_str!("../scenarios/tachycardia.toml")),
    ("offline", include_str!("../scenarios/offline.toml")),
    ("sensor-fault", include_str!("../scenarios/sensor-fault.toml")),
    ("trouble", include_str!("../scenarios/trouble.toml")),
    ("vf", include_str!("../scenarios/vf.toml")),
    ("vt", include_str!("../scenarios/vt.toml")),
    ("af", include_str!("../scenarios/af.toml")),
];

/// Why a scenario cannot be loaded.
#[derive(Debug, Error)]
pub enum ScenarioError {
    /// The name is neither a built-in scenario nor a file path.
    #[error("there is no scenario {0:?}; choose from: {all}; or name a file (.toml)", all = names())]
    Unknown(String),
    /// The file is unreadable or too large.
    #[error("cannot read {path}")]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file has invalid TOML, an unknown key or an out-of-range value.
    #[error("{what}: {reason}")]
    Wrong {
        /// Identifies the scenario in the error message.
        what: String,
        reason: String,
    },
    /// A recording referenced by the scenario is unusable.
    #[error(transparent)]
    Recording(#[from] BadFile),
}

impl From<ScenarioError> for ExitError {
    /// Reports the error as a usage error of `--scenario`.
    fn from(error: ScenarioError) -> Self {
        let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
        Self::new(Exit::Usage, format!("--scenario: {error}{cause}"))
    }
}

/// A command scheduled in a scenario's timeline.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Event {
    /// When the command first runs, in seconds from the start.
    at: u32,
    /// Repeat interval in seconds.
    #[serde(default)]
    every: Option<u32>,
    #[serde(rename = "do")]
    act: SimCommand,
}

impl Event {
    fn is_due(&self, second: u32) -> bool {
        let passed = second.checked_sub(self.at);
        passed == Some(0)
            || self.every.zip(passed).is_some_and(|(every, passed)| passed.is_multiple_of(every.max(1)))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Channels {
    ecg: Option<PathBuf>,
    ppg: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    format: String,
    title: String,
    seed: Option<u64>,
    speed: Option<f64>,
    worn: Option<u32>,
    start: Option<u32>,
    length: Option<u32>,
    #[serde(default)]
    channels: Channels,
    #[serde(default)]
    timeline: Vec<Event>,
}

/// A parsed and validated scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct Scenario {
    /// The scenario's name.
    pub name: Name,
    /// A one-sentence description.
    pub title: String,
    /// The simulated patient's random seed, unless overridden by `--seed`.
    pub seed: Option<u64>,
    /// The simulation speed, unless overridden by `--speed`.
    pub speed: Option<f64>,
    /// Warm-up time in seconds, as if the device had already been worn that long.
    pub worn: u32,
    /// Start offset into the recordings, in seconds. Defaults to 0, or for bundled recordings to a position chosen by
    /// the seed.
    pub start: Option<u32>,
    /// Seconds of the recordings to loop, by default all. Without this or `start`, bundled recordings play a clean
    /// excerpt.
    pub length: Option<u32>,
    /// Recordings that replace the bundled ones.
    pub recordings: Vec<Recording>,
    timeline: Vec<Event>,
}

/// Returns the built-in scenarios, starting with the default.
pub fn built_in() -> impl Iterator<Item = Scenario> {
    let others = BUILT_IN.into_iter().filter_map(|(name, _)| Scenario::load(name).ok());
    std::iter::once(Scenario::default()).chain(others)
}

fn names() -> String {
    BUILT_IN.iter().fold(NORMAL.to_owned(), |names, (name, _)| names + ", " + name)
}

impl Default for Scenario {
    /// A patient at rest, with an empty timeline.
    fn default() -> Self {
        Self {
            name: Name::of(NORMAL),
            title: "At rest: SpO2 96 to 98 %, 36.4 to 37.0 C, 14 to 18 breaths/min (set by --seed)".into(),
            seed: None,
            speed: None,
            worn: 0,
            start: None,
            length: None,
            recordings: Vec::new(),
            timeline: Vec::new(),
        }
    }
}

impl Scenario {
    /// Looks up a built-in scenario by name.
    ///
    /// # Errors
    /// [`ScenarioError::Unknown`].
    pub fn named(name: &Name) -> Result<Self, ScenarioError> {
        if name.as_str() == NORMAL {
            return Ok(Self::default());
        }
        let found = BUILT_IN.into_iter().find(|(known, _)| *known == name.as_str());
        let (_, text) = found.ok_or_else(|| ScenarioError::Unknown(name.as_str().into()))?;
        Self::parse(name.clone(), text, Path::new("."))
    }

    /// Loads a scenario file if `text` contains a dot or slash, and otherwise a built-in scenario.
    ///
    /// # Errors
    /// [`ScenarioError`].
    pub fn load(text: &str) -> Result<Self, ScenarioError> {
        if !text.contains(['/', '.']) {
            let name = text.parse().map_err(|_| ScenarioError::Unknown(text.chars().take(80).collect()))?;
            return Self::named(&name);
        }
        let path = Path::new(text);
        let content = file::read_text(path, MAX_FILE)
            .map_err(|source| ScenarioError::Unreadable { path: path.to_owned(), source })?;
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        let name: String =
            stem.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(32).collect();
        let name = name.parse().map_err(|_| ScenarioError::Unknown(text.into()))?;
        Self::parse(name, &content, path.parent().unwrap_or_else(|| Path::new(".")))
    }

    /// Parses a scenario. Recording paths are relative to `folder`.
    ///
    /// # Errors
    /// [`ScenarioError`].
    pub fn parse(name: Name, text: &str, folder: &Path) -> Result<Self, ScenarioError> {
        let wrong =
            |reason: String| ScenarioError::Wrong { what: format!("scenario {}", name.as_str()), reason };
        let document: Document = toml::from_str(text).map_err(|error| wrong(error.to_string()))?;
        let Document { format, title, seed, speed, worn, start, length, channels, timeline } = document;
        if format != FORMAT {
            return Err(wrong(format!(
                "the scenario's format is {format:?}, but this program reads only {FORMAT:?}"
            )));
        }
        if timeline.len() > MAX_EVENTS {
            return Err(wrong(format!("the timeline has more than {MAX_EVENTS} entries")));
        }
        let seconds = timeline.iter().flat_map(|event| [Some(event.at), event.every]);
        let seconds = seconds.chain([worn, start, length]).flatten();
        if let Some(far) = seconds.into_iter().find(|second| *second > MAX_SECOND) {
            return Err(wrong(format!(
                "a time of {far} seconds exceeds the limit of one week for a scenario"
            )));
        }
        if timeline.iter().any(|event| event.every == Some(0)) || length == Some(0) {
            return Err(wrong("`every` and `length` must be 1 or more".into()));
        }
        if timeline.iter().any(|event| event.act == SimCommand::Stop) {
            return Err(wrong(
                "a timeline cannot stop the program with \"stop\"; use \"finish\", which exits once all samples are acknowledged"
                    .into(),
            ));
        }
        if let Some(speed) = speed.filter(|speed| crate::agent::Speed::new(*speed).is_none()) {
            return Err(wrong(format!("speed is {speed}; it must be 0.1 to 1000, or 0")));
        }
        let mut recordings = Vec::new();
        for (given, kind, name) in [(channels.ecg, Kind::Ecg, "ecg"), (channels.ppg, Kind::Ppg, "ppg")] {
            let Some(path) = given.map(|path| folder.join(path)) else { continue };
            let recording = Recording::open(&path, &Hints { signal: Some(name.into()), rate_hz: None })?;
            if recording.kind() != kind {
                return Err(wrong(format!("{} is not a recording of kind {kind:?}", path.display())));
            }
            recordings.push(recording);
        }
        let worn = worn.unwrap_or(0);
        Ok(Self { name, title, seed, speed, worn, start, length, recordings, timeline })
    }

    /// Returns the commands due at the start of `second`, in file order.
    pub fn due(&self, second: u32) -> impl Iterator<Item = SimCommand> {
        self.timeline.iter().filter(move |event| event.is_due(second)).map(|event| event.act.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Scenario, String> {
        Scenario::parse("test".parse().unwrap(), text, Path::new(".")).map_err(|error| error.to_string())
    }

    const HEAD: &str = "format = \"vitalward-scenario 1\"\ntitle = \"t\"\n";

    #[test]
    fn built_in_scenarios_parse_and_have_titles() {
        let all: Vec<Scenario> = built_in().collect();
        assert_eq!(all.len(), BUILT_IN.len() + 1);
        assert!(all.iter().all(|scenario| scenario.title.len() > 10));
        assert_eq!(all[0].name.as_str(), "normal");
        for wanted in ["desaturation", "motion", "fever", "asystole", "offline", "finger-off"] {
            assert!(all.iter().any(|scenario| scenario.name.as_str() == wanted), "{wanted}");
        }
    }

    #[test]
    fn timeline_commands_are_due_on_schedule() {
        let finger = Scenario::load("finger-off").unwrap();
        let due = |second| finger.due(second).map(|act| act.to_string()).collect::<Vec<_>>();
        assert_eq!((due(29), due(30), due(90)), (vec![], vec!["finger off".to_owned()], due(30)));
        assert_eq!(due(105), ["finger on"]);
    }

    #[test]
    fn all_scenario_fields_are_loaded() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("night 1.toml");
        let shipped = concat!(env!("CARGO_MANIFEST_DIR"), "/recordings/mitdb-208.rec");
        std::fs::copy(shipped, folder.path().join("own.rec")).unwrap();
        let text = "seed = 4\nspeed = 2.5\nworn = 75\nstart = 30\nlength = 60\n[channels]\necg = \"own.rec\"\n\
                    [[timeline]]\nat = 5\nevery = 10\ndo = \"button hold 3\"\n";
        std::fs::write(&path, [HEAD, text].concat()).unwrap();
        let scenario = Scenario::load(path.to_str().unwrap()).unwrap();
        assert_eq!(scenario.name.as_str(), "night-1");
        assert_eq!((scenario.seed, scenario.speed, scenario.worn), (Some(4), Some(2.5), 75));
        assert_eq!((scenario.start, scenario.length, scenario.recordings.len()), (Some(30), Some(60), 1));
        assert_eq!(scenario.due(25).next().unwrap().to_string(), "button hold 3");
        std::fs::write(&path, text.replace("ecg =", "ppg =")).unwrap();
        std::fs::write(&path, [HEAD, &text.replace("ecg =", "ppg =")].concat()).unwrap();
        let refused = Scenario::load(path.to_str().unwrap()).unwrap_err().to_string();
        assert!(refused.contains("not a recording of kind Ppg"), "{refused}");
    }

    #[test]
    fn invalid_scenarios_report_the_cause() {
        let event = |line: &str| parse(&format!("{HEAD}[[timeline]]\nat = 1\n{line}\n")).unwrap_err();
        assert!(event("do = \"fly\"").contains("\"fly\" is not a valid command"));
        assert!(event("do = \"stop\"").contains("use \"finish\", which exits"));
        assert!(event("do = \"reboot\"\nevery = 0").contains("1 or more"));
        assert!(event("do = \"reboot\"\nthen = 3").contains("then"));
        assert!(event("do = \"reboot\"\nevery = 700000").contains("exceeds the limit of one week"));
        assert!(
            parse("format = \"vitalward-scenario 2\"\ntitle = \"t\"")
                .unwrap_err()
                .contains("this program reads")
        );
        assert!(parse(&format!("{HEAD}speed = -1.0")).unwrap_err().contains("0.1 to 1000"));
        assert!(parse(&format!("{HEAD}patient = \"x\"")).unwrap_err().contains("patient"));
        assert!(parse("title = 1").is_err());
        let many = "[[timeline]]\nat = 1\ndo = \"reboot\"\n".repeat(1_001);
        assert!(parse(&format!("{HEAD}{many}")).unwrap_err().contains("1000"));
        assert!(Scenario::load("flood").unwrap_err().to_string().contains("desaturation"));
        assert!(Scenario::load("/dev/zero").is_err() && Scenario::load("/no/such.toml").is_err());
    }
}
