//! The simulator's command language, shared by scenario files, the control socket, the command line and the menu.
//!
//! This module defines the syntax and value ranges. Other modules execute the commands.

use std::{borrow::Cow, fmt, str::FromStr};

use clap::ValueEnum;
use protocol::pairing::code::PairingCode;
use provision::device::Action;
use serde::{Deserialize, Serialize};
use thiserror::Error;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{
    COMMAND_HELP as WORDS, NetworkFault as Wire, ParseCommandError as Unclear, SimCommand as Act,
    UserInput as Person,
};

/// Help text that lists the simulator commands.
pub const COMMAND_HELP: &str = "\
temperature +0.5 | -0.5 | 39.5 [over SECONDS] | usual [over SECONDS]   body temperature, C
mcu +0.5 | -0.5            mpu +0.5 | -0.5            device temperatures, C
x +0.1 | y -0.1 | z +0.1   acceleration, g
spo2 -2 | 84 [over SECONDS] | usual [over SECONDS]    %
heart-rate +10 | 150 | usual    % of the recorded rate, 50 to 200
heart stop | beat          shake on | off             finger on | off          leads on | off
heart vf | vt | af | p-waves | sinus RATE             a synthetic rhythm; end it with: heart beat
nack optical | motion | temperature | ecg on | off    a sensor stops responding
bus stuck | free           block the optical, motion and temperature sensors
reads late | prompt        read sensors only once per second, so that FIFOs overflow
button press | twice (calls for help) | hold [SECONDS]   slide working | configuration
code ABC-DEF-GH2           confirm                    enter a pairing code; confirm a factory reset
hotspot                    open the hotspot for Wi-Fi setup from a phone
provision show | start | regenerate | cancel          the QR code for a technician
network on | off | delay MILLISECONDS | corrupt       gateway wrong | right
flash flip [BIT]           power-cut N                flip one bit; cut power during the Nth write from now
clock skew SECONDS (ahead)   reboot                     battery PERCENT
scenario NAME              retry                      finish | stop";

/// A simulator command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum SimCommand {
    /// Changes the simulated patient.
    Body(Body),
    /// Makes a sensor stop or resume responding.
    Nack {
        sensor: Sensor,
        /// Whether the sensor stops responding.
        on: bool,
    },
    /// Blocks or releases the I2C bus shared by the optical, motion and temperature sensors.
    Bus {
        /// Whether a bus line is held low.
        stuck: bool,
    },
    /// Makes the firmware read its sensors too slowly, or at the normal rate again.
    Reads {
        /// Whether sensor reads are delayed.
        late: bool,
    },
    /// Simulates user input on the device.
    Person(UserInput),
    /// Changes the network between device and gateway.
    Wire(NetworkFault),
    /// Simulates a hardware event or fault.
    Board(Board),
    /// Starts another scenario.
    Scenario(Name),
    /// Presses the Wi-Fi setup button.
    Hotspot,
    /// Performs a provisioning action.
    Provision(Action),
    /// Retries the connection immediately.
    Retry,
    /// Stops sampling, and exits once all samples are acknowledged.
    Finish,
    /// Exits the program.
    Stop,
}

/// A change to the simulated patient or sensor inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    /// Body temperature, in units of 0.01 C.
    Temperature(Change),
    /// Microcontroller temperature, in units of 0.01 C.
    Mcu(Change),
    /// Motion sensor temperature, in units of 0.01 C.
    Imu(Change),
    /// Offset in mg for one accelerometer axis (0 to 2).
    Acceleration(usize, Change),
    /// True oxygen saturation, in units of 0.1 %.
    Spo2(Change),
    /// Heart rate, as a percentage of the recorded rate.
    HeartRate(Change),
    /// Whether the heart is beating.
    Heart(bool),
    /// Whether the arm shakes.
    Shake(bool),
    /// Whether a finger is on the SpO2 sensor.
    Finger(bool),
    /// Whether the ECG electrodes are attached.
    Leads(bool),
    /// Replaces the recorded ECG and pulse wave with a synthetic rhythm until the next [`Self::Heart`] command.
    Rhythm(Rhythm),
}

/// A synthetic heart rhythm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rhythm {
    /// Regular sinus rhythm at this rate per minute.
    Sinus(u32),
    /// Atrial fibrillation: irregular beats at about 85 /min, without P waves.
    AtrialFibrillation,
    /// Ventricular tachycardia: wide QRS complexes at 170 /min, with a pulse.
    VentricularTachycardia,
    /// Ventricular fibrillation: an oscillation of about 5 Hz and 0.9 mV peak to peak, without a pulse.
    VentricularFibrillation,
    /// Ventricular standstill, without a pulse.
    PWavesOnly,
}

/// A change to a simulated value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Adds this amount immediately.
    By(i32),
    /// Ramps linearly to a target (first field) over a number of seconds (second field).
    To(i32, u32),
    /// Ramps linearly back to the patient's baseline over this many seconds.
    Usual(u32),
}

/// A sensor of the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Sensor {
    /// The MAX30102 pulse oximeter.
    Optical,
    /// The MPU6050 motion sensor.
    Motion,
    /// The `TMP10x` temperature sensor.
    Temperature,
    /// The ECG's analogue-to-digital converter.
    Ecg,
}

/// User input on the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserInput {
    /// Holds the button for this many milliseconds.
    Press(u32),
    /// Double-presses the button, which calls for help.
    Twice,
    /// Moves the slide switch.
    Slide {
        /// True for the Configuration position, false for Working.
        configuration: bool,
    },
    /// Enters a pairing code issued by the gateway.
    Code(PairingCode),
    /// Confirms a factory reset.
    Confirm,
}

/// A simulated network condition between device and gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkFault {
    /// Connects the network, or cuts it without closing the session.
    Network(bool),
    /// Delays traffic in both directions by this many milliseconds.
    Delay(u32),
    /// Flips one bit in the next data sent to the gateway.
    Corrupt,
    /// Whether an impostor responds instead of the paired gateway.
    WrongGateway(bool),
}

/// A simulated hardware event or fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Board {
    /// Flips the given flash bit, or a random one for `None`.
    Flip(Option<u32>),
    /// Cuts power during the nth flash write from now, then restarts immediately.
    PowerCut(u32),
    /// Moves the device's clock forward by this many seconds.
    ClockSkew(u32),
    /// Power-cycles the device, which clears RAM and preserves flash.
    Reboot,
    /// Sets the battery charge in percent.
    Battery(u8),
}

/// A scenario's name: 1 to 32 letters, digits and hyphens.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Name(Cow<'static, str>);

impl Name {
    /// Wraps a built-in scenario name without validating it.
    pub(crate) const fn of(name: &'static str) -> Self {
        Self(Cow::Borrowed(name))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Name {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        let good = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if (1..=32).contains(&text.len()) && text.bytes().all(good) {
            Ok(Self(Cow::Owned(text.to_owned())))
        } else {
            Err(ParseCommandError(text.chars().take(80).collect()))
        }
    }
}

/// Error for text that is not a valid simulator command.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0:?} is not a valid command; `wearable ctl words` lists the commands")]
pub struct ParseCommandError(String);

impl FromStr for SimCommand {
    type Err = ParseCommandError;

    fn from_str(text: &str) -> Result<Self, ParseCommandError> {
        let words: Vec<&str> = text.split_whitespace().take(6).collect();
        parse(&words).ok_or_else(|| ParseCommandError(text.chars().take(80).collect()))
    }
}

impl TryFrom<String> for SimCommand {
    type Error = ParseCommandError;

    fn try_from(text: String) -> Result<Self, ParseCommandError> {
        text.parse()
    }
}

fn parse(words: &[&str]) -> Option<SimCommand> {
    let (first, rest) = words.split_first()?;
    Some(match (*first, rest) {
        ("temperature", how) => SimCommand::Body(Body::Temperature(change(how, 2, 2_000..=4_500)?)),
        ("mcu", how) => SimCommand::Body(Body::Mcu(change(how, 2, -4_000..=12_500)?)),
        ("mpu", how) => SimCommand::Body(Body::Imu(change(how, 2, -4_000..=8_500)?)),
        ("x", how) => SimCommand::Body(Body::Acceleration(0, change(how, 3, -2_000..=2_000)?)),
        ("y", how) => SimCommand::Body(Body::Acceleration(1, change(how, 3, -2_000..=2_000)?)),
        ("z", how) => SimCommand::Body(Body::Acceleration(2, change(how, 3, -2_000..=2_000)?)),
        ("spo2", how) => SimCommand::Body(Body::Spo2(change(how, 1, 500..=1_000)?)),
        ("heart-rate", how) => SimCommand::Body(Body::HeartRate(change(how, 0, 50..=200)?)),
        ("heart", ["af"]) => SimCommand::Body(Body::Rhythm(Rhythm::AtrialFibrillation)),
        ("heart", ["vt"]) => SimCommand::Body(Body::Rhythm(Rhythm::VentricularTachycardia)),
        ("heart", ["vf"]) => SimCommand::Body(Body::Rhythm(Rhythm::VentricularFibrillation)),
        ("heart", ["p-waves"]) => SimCommand::Body(Body::Rhythm(Rhythm::PWavesOnly)),
        ("heart", ["sinus", rate]) => {
            SimCommand::Body(Body::Rhythm(Rhythm::Sinus(number(rate, 0, 10..=200)?)))
        }
        ("heart", [what]) => SimCommand::Body(Body::Heart(either(what, "beat", "stop")?)),
        ("shake", [what]) => SimCommand::Body(Body::Shake(on(what)?)),
        ("finger", [what]) => SimCommand::Body(Body::Finger(on(what)?)),
        ("leads", [what]) => SimCommand::Body(Body::Leads(on(what)?)),
        ("nack", [sensor, what]) => SimCommand::Nack { sensor: Sensor::named(sensor)?, on: on(what)? },
        ("bus", [what]) => SimCommand::Bus { stuck: either(what, "stuck", "free")? },
        ("reads", [what]) => SimCommand::Reads { late: either(what, "late", "prompt")? },
        ("button", ["press"]) => SimCommand::Person(UserInput::Press(PRESS_MS)),
        ("button", ["twice"]) => SimCommand::Person(UserInput::Twice),
        ("button", ["hold"]) => SimCommand::Person(UserInput::Press(HOLD_MS)),
        ("button", ["hold", seconds]) => {
            SimCommand::Person(UserInput::Press(number(seconds, 3, 1..=60_000)?))
        }
        ("slide", [what]) => {
            SimCommand::Person(UserInput::Slide { configuration: either(what, "configuration", "working")? })
        }
        ("code", [code]) => SimCommand::Person(UserInput::Code(code.parse().ok()?)),
        ("confirm", []) => SimCommand::Person(UserInput::Confirm),
        ("network", ["corrupt"]) => SimCommand::Wire(NetworkFault::Corrupt),
        ("network", ["delay", millis]) => {
            SimCommand::Wire(NetworkFault::Delay(number(millis, 0, 0..=60_000)?))
        }
        ("network", [what]) => SimCommand::Wire(NetworkFault::Network(on(what)?)),
        ("gateway", [what]) => SimCommand::Wire(NetworkFault::WrongGateway(either(what, "wrong", "right")?)),
        ("flash", ["flip"]) => SimCommand::Board(Board::Flip(None)),
        ("flash", ["flip", bit]) => SimCommand::Board(Board::Flip(Some(bit.parse().ok()?))),
        ("power-cut", [write]) => SimCommand::Board(Board::PowerCut(number(write, 0, 1..=1_000_000)?)),
        ("clock", ["skew", seconds]) => SimCommand::Board(Board::ClockSkew(number(seconds, 0, 1..=999_999)?)),
        ("reboot", []) => SimCommand::Board(Board::Reboot),
        ("battery", [percent]) => {
            SimCommand::Board(Board::Battery(percent.parse().ok().filter(|percent| *percent <= 100)?))
        }
        ("scenario", [name]) => SimCommand::Scenario(name.parse().ok()?),
        ("hotspot", []) => SimCommand::Hotspot,
        ("provision", [action]) => SimCommand::Provision(Action::from_str(action, false).ok()?),
        ("retry", []) => SimCommand::Retry,
        ("finish", []) => SimCommand::Finish,
        ("stop", []) => SimCommand::Stop,
        _ => return None,
    })
}

const PRESS_MS: u32 = 200;
/// Default button hold, long enough to open the pairing window.
const HOLD_MS: u32 = 2_500;

fn either(word: &str, yes: &str, no: &str) -> Option<bool> {
    (word == yes || word == no).then(|| word == yes)
}

fn on(word: &str) -> Option<bool> {
    either(word, "on", "off")
}

/// Parses a decimal as an integer scaled by 10^`digits`, and checks that it is within `range`.
fn number(text: &str, digits: usize, range: std::ops::RangeInclusive<u32>) -> Option<u32> {
    let scaled = u32::try_from(fixed(text, digits)?).ok()?;
    range.contains(&scaled).then_some(scaled)
}

/// Parses a fixed-point decimal without floating point, so the result is the same on every platform.
fn fixed(text: &str, digits: usize) -> Option<i32> {
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    if part.len() > digits || whole.len() > 6 || !part.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    format!("{whole}{part:0<digits$}").parse().ok()
}

fn change(words: &[&str], digits: usize, range: std::ops::RangeInclusive<i32>) -> Option<Change> {
    let (value, over) = match words {
        [value] => (value, 0),
        [value, "over", seconds] => (value, number(seconds, 0, 0..=86_400)?),
        _ => return None,
    };
    if *value == "usual" {
        return Some(Change::Usual(over));
    }
    let size = fixed(value, digits)?;
    if value.starts_with(['+', '-']) && !(value.starts_with('-') && *range.start() < 0 && words.len() > 1) {
        let reach = range.end() - range.start();
        return (size.abs() <= reach && words.len() == 1).then_some(Change::By(size));
    }
    range.contains(&size).then_some(Change::To(size, over))
}

impl Sensor {
    pub const ALL: [Self; 4] = [Self::Optical, Self::Motion, Self::Temperature, Self::Ecg];

    /// Returns the sensor's name in simulator commands.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Optical => "optical",
            Self::Motion => "motion",
            Self::Temperature => "temperature",
            Self::Ecg => "ecg",
        }
    }

    fn named(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|sensor| sensor.word() == word)
    }
}

/// Formats an integer scaled by 10^`digits` as a decimal.
fn decimal(size: i32, digits: usize) -> String {
    let sign = if size < 0 { "-" } else { "" };
    let digits_of = format!("{:0>1$}", size.unsigned_abs(), digits + 1);
    let (whole, part) = digits_of.split_at(digits_of.len() - digits);
    match part.trim_end_matches('0') {
        "" => format!("{sign}{whole}"),
        part => format!("{sign}{whole}.{part}"),
    }
}

struct DisplayChange(Change, usize);

impl fmt::Display for DisplayChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(change, digits) = *self;
        let over = match change {
            Change::By(size) => {
                return write!(f, "{}{}", if size < 0 { "" } else { "+" }, decimal(size, digits));
            }
            // A negative target always needs `over`, or it would be parsed as a decrement.
            Change::To(size, over) => {
                f.write_str(&decimal(size, digits))?;
                (over > 0 || size < 0).then_some(over)
            }
            Change::Usual(over) => {
                f.write_str("usual")?;
                (over > 0).then_some(over)
            }
        };
        over.map_or(Ok(()), |over| write!(f, " over {over}"))
    }
}

impl fmt::Display for SimCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = |on: &bool| if *on { "on" } else { "off" };
        match self {
            Self::Body(Body::Temperature(change)) => write!(f, "temperature {}", DisplayChange(*change, 2)),
            Self::Body(Body::Mcu(change)) => write!(f, "mcu {}", DisplayChange(*change, 2)),
            Self::Body(Body::Imu(change)) => write!(f, "mpu {}", DisplayChange(*change, 2)),
            Self::Body(Body::Acceleration(axis, change)) => {
                write!(f, "{} {}", ["x", "y", "z"].get(*axis).unwrap_or(&"z"), DisplayChange(*change, 3))
            }
            Self::Body(Body::Spo2(change)) => write!(f, "spo2 {}", DisplayChange(*change, 1)),
            Self::Body(Body::HeartRate(change)) => write!(f, "heart-rate {}", DisplayChange(*change, 0)),
            Self::Body(Body::Heart(beats)) => write!(f, "heart {}", if *beats { "beat" } else { "stop" }),
            Self::Body(Body::Rhythm(Rhythm::AtrialFibrillation)) => f.write_str("heart af"),
            Self::Body(Body::Rhythm(Rhythm::VentricularTachycardia)) => f.write_str("heart vt"),
            Self::Body(Body::Rhythm(Rhythm::VentricularFibrillation)) => f.write_str("heart vf"),
            Self::Body(Body::Rhythm(Rhythm::PWavesOnly)) => f.write_str("heart p-waves"),
            Self::Body(Body::Rhythm(Rhythm::Sinus(rate))) => write!(f, "heart sinus {rate}"),
            Self::Body(Body::Shake(shakes)) => write!(f, "shake {}", on(shakes)),
            Self::Body(Body::Finger(is_on)) => write!(f, "finger {}", on(is_on)),
            Self::Body(Body::Leads(are_on)) => write!(f, "leads {}", on(are_on)),
            Self::Nack { sensor, on: mute } => write!(f, "nack {} {}", sensor.word(), on(mute)),
            Self::Bus { stuck } => write!(f, "bus {}", if *stuck { "stuck" } else { "free" }),
            Self::Reads { late } => write!(f, "reads {}", if *late { "late" } else { "prompt" }),
            Self::Person(UserInput::Press(PRESS_MS)) => f.write_str("button press"),
            Self::Person(UserInput::Twice) => f.write_str("button twice"),
            Self::Person(UserInput::Press(millis)) => {
                let millis = i32::try_from(*millis).unwrap_or(i32::MAX);
                write!(f, "button hold {}", decimal(millis, 3))
            }
            Self::Person(UserInput::Slide { configuration }) => {
                write!(f, "slide {}", if *configuration { "configuration" } else { "working" })
            }
            Self::Person(UserInput::Code(code)) => write!(f, "code {code}"),
            Self::Person(UserInput::Confirm) => f.write_str("confirm"),
            Self::Wire(NetworkFault::Network(plugged)) => write!(f, "network {}", on(plugged)),
            Self::Wire(NetworkFault::Delay(millis)) => write!(f, "network delay {millis}"),
            Self::Wire(NetworkFault::Corrupt) => f.write_str("network corrupt"),
            Self::Wire(NetworkFault::WrongGateway(wrong)) => {
                write!(f, "gateway {}", if *wrong { "wrong" } else { "right" })
            }
            Self::Board(Board::Flip(None)) => f.write_str("flash flip"),
            Self::Board(Board::Flip(Some(bit))) => write!(f, "flash flip {bit}"),
            Self::Board(Board::PowerCut(write)) => write!(f, "power-cut {write}"),
            Self::Board(Board::ClockSkew(seconds)) => write!(f, "clock skew {seconds}"),
            Self::Board(Board::Reboot) => f.write_str("reboot"),
            Self::Board(Board::Battery(percent)) => write!(f, "battery {percent}"),
            Self::Scenario(name) => write!(f, "scenario {}", name.as_str()),
            Self::Hotspot => f.write_str("hotspot"),
            Self::Provision(action) => {
                write!(f, "provision {}", action.to_possible_value().ok_or(fmt::Error)?.get_name())
            }
            Self::Retry => f.write_str("retry"),
            Self::Finish => f.write_str("finish"),
            Self::Stop => f.write_str("stop"),
        }
    }
}

impl From<SimCommand> for String {
    fn from(act: SimCommand) -> Self {
        act.to_string()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn commands_round_trip_through_text() {
        let written = [
            ("temperature +0.5", SimCommand::Body(Body::Temperature(Change::By(50)))),
            ("temperature 39.5 over 360", SimCommand::Body(Body::Temperature(Change::To(3_950, 360)))),
            ("mpu -0.5", SimCommand::Body(Body::Imu(Change::By(-50)))),
            ("y -0.1", SimCommand::Body(Body::Acceleration(1, Change::By(-100)))),
            ("spo2 usual over 60", SimCommand::Body(Body::Spo2(Change::Usual(60)))),
            ("heart-rate 150", SimCommand::Body(Body::HeartRate(Change::To(150, 0)))),
            ("heart stop", SimCommand::Body(Body::Heart(false))),
            ("heart vf", SimCommand::Body(Body::Rhythm(Rhythm::VentricularFibrillation))),
            ("heart sinus 24", SimCommand::Body(Body::Rhythm(Rhythm::Sinus(24)))),
            ("nack optical on", SimCommand::Nack { sensor: Sensor::Optical, on: true }),
            ("bus stuck", SimCommand::Bus { stuck: true }),
            ("reads prompt", SimCommand::Reads { late: false }),
            ("button press", SimCommand::Person(UserInput::Press(200))),
            ("button twice", SimCommand::Person(UserInput::Twice)),
            ("button hold 10.5", SimCommand::Person(UserInput::Press(10_500))),
            ("slide configuration", SimCommand::Person(UserInput::Slide { configuration: true })),
            ("code ABC-DEF-GH2", SimCommand::Person(UserInput::Code("ABC-DEF-GH2".parse().unwrap()))),
            ("network delay 250", SimCommand::Wire(NetworkFault::Delay(250))),
            ("gateway wrong", SimCommand::Wire(NetworkFault::WrongGateway(true))),
            ("flash flip 77", SimCommand::Board(Board::Flip(Some(77)))),
            ("power-cut 3", SimCommand::Board(Board::PowerCut(3))),
            ("clock skew 90", SimCommand::Board(Board::ClockSkew(90))),
            ("provision regenerate", SimCommand::Provision(Action::Regenerate)),
            ("battery 4", SimCommand::Board(Board::Battery(4))),
            ("scenario finger-off", SimCommand::Scenario("finger-off".parse().unwrap())),
        ];
        for (text, act) in written {
            assert_eq!(act.to_string(), text);
            assert_eq!(text.parse(), Ok(act));
        }
        assert_eq!("button hold".parse::<SimCommand>().unwrap().to_string(), "button hold 2.5");
    }

    #[test]
    fn malformed_and_out_of_range_commands_are_rejected() {
        for text in [
            "",
            "temperature",
            "temperature 60",
            "temperature +0.005",
            "temperature 39.5 over",
            "temperature +0.5 over 10",
            "spo2 20",
            "spo2 +60",
            "heart-rate 300",
            "heart sinus 0",
            "nack nose on",
            "button hold 61",
            "clock skew -90",
            "battery 101",
            "battery -1",
            "power-cut 0",
            "code ABC",
            "scenario ../x",
            "finger maybe",
            "finger on now",
            "x 0.1.2",
            "x 99999999999",
            "reboot now",
        ] {
            assert!(text.parse::<SimCommand>().is_err(), "{text}");
        }
    }

    #[test]
    fn commands_listed_in_help_parse() {
        for action in
            ["temperature usual", "mcu +0.5", "x +0.1", "retry", "finish", "stop", "confirm", "flash flip"]
        {
            assert!(action.parse::<SimCommand>().is_ok(), "{action}");
            let first = action.split(' ').next().unwrap();
            assert!(COMMAND_HELP.contains(first), "{first}");
        }
    }

    proptest! {
        #[test]
        fn generated_commands_round_trip_without_panic(
            text in "(temperature|mcu|x|spo2|heart-rate|button hold|clock skew|battery|flash flip) [-+]?[0-9]{0,4}\\.?[0-9]{0,3}( over [0-9]{1,6})?"
        ) {
            if let Ok(act) = text.parse::<SimCommand>() {
                prop_assert_eq!(act.to_string().parse::<SimCommand>(), Ok(act));
            }
        }
    }
}
