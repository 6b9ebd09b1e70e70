//! The simulator's menu. Options 1 to 12 keep the legacy simulator's numbers. The same tables define both the labels
//! and the key bindings.

use provision::device::Action;
use wearable_core::mode::Switch;

use crate::{
    act::{Board, Body, Change, Name, NetworkFault, Sensor, SimCommand, UserInput},
    agent::DeviceState,
    scenario,
};

/// Builds a numbered option's change from its direction, +1 or -1.
type Numbered = fn(i32) -> Body;

/// Pairs of increase and decrease options: label, step and change. The first six pairs match the legacy simulator.
const NUMBERED: [(&str, &str, Numbered); 8] = [
    ("body", "0.5 C", |sign| Body::Temperature(Change::By(50 * sign))),
    ("MCU", "0.5 C", |sign| Body::Mcu(Change::By(50 * sign))),
    ("MPU", "0.5 C", |sign| Body::Imu(Change::By(50 * sign))),
    ("X", "0.1 g", |sign| Body::Acceleration(0, Change::By(100 * sign))),
    ("Y", "0.1 g", |sign| Body::Acceleration(1, Change::By(100 * sign))),
    ("Z", "0.1 g", |sign| Body::Acceleration(2, Change::By(100 * sign))),
    ("heart", "10 %", |sign| Body::HeartRate(Change::By(10 * sign))),
    ("SpO2", "2 %", |sign| Body::Spo2(Change::By(20 * sign))),
];

/// Shortcut letters in display order, row by row.
const LETTERS: [char; 23] = [
    'b', 'n', 'h', 'j', 'd', 'f', 'z', 'x', 'l', 's', 'w', 'm', 'y', 'r', 'c', 'o', 'i', 'v', 'p', 't', 'u',
    'k', 'e',
];
/// Number of shortcuts per menu row.
const SHORTCUTS_PER_ROW: usize = 3;
/// Menu hint for the keys that the screen handles itself.
pub(super) const SCREEN_KEYS: &str = ":command  q quit";
/// Charge set by the "battery low" option, in percent.
const LOW_BATTERY_PERCENT: u8 = 9;
const DELAY_MS: u32 = 500;
const SKEW_SECONDS: u32 = 90;

/// Maps menu keys to commands, given a device's current state.
pub trait Menu {
    /// The highest menu number.
    const NUMBERS: usize;

    fn number(&self, number: usize) -> Option<SimCommand>;

    fn letter(&self, letter: char) -> Option<SimCommand>;
}

impl Menu for DeviceState {
    const NUMBERS: usize = 2 * NUMBERED.len() + Sensor::ALL.len();

    fn number(&self, number: usize) -> Option<SimCommand> {
        act_of_number(number, self)
    }

    fn letter(&self, letter: char) -> Option<SimCommand> {
        option(letter, self).map(|(_, act)| act)
    }
}

/// Formats two entries of [`NUMBERED`] side by side.
pub(super) fn steps(left: usize, right: usize) -> String {
    let pair = |at: usize| {
        NUMBERED.get(at).map_or_else(String::new, |(what, step, _)| {
            let numbers = format!("{}/{}", 2 * at + 1, 2 * at + 2);
            format!("{numbers:>5} {what:<5} +/- {step}")
        })
    };
    format!("{:<23}{}", pair(left), pair(right))
}

/// Returns the menu's lines. Each fits in the 44 columns that an 80-column terminal leaves beside the readings.
pub(super) fn lines(state: &DeviceState) -> Vec<String> {
    let mut lines = vec![steps(0, 3), steps(1, 4), steps(2, 5), steps(6, 7)];
    lines.push("NACK: 17 optical  18 motion  19 temp  20 ECG".into());
    let cell = |letter: &char| {
        let label = option(*letter, state).map(|(label, _)| label).unwrap_or_default();
        format!("{letter} {label:<13}")
    };
    // The label "e call for help" fills its whole column, so "q quit" needs leading spaces.
    let cells: Vec<String> = LETTERS.iter().map(cell).chain(["  q quit".to_owned()]).collect();
    lines.extend(cells.chunks(SHORTCUTS_PER_ROW).map(|row| row.concat().trim_end().to_owned()));
    lines
}

/// Returns the command for a menu number.
fn act_of_number(number: usize, state: &DeviceState) -> Option<SimCommand> {
    if let Some(sensor) = number.checked_sub(2 * NUMBERED.len() + 1).and_then(|at| Sensor::ALL.get(at)) {
        return Some(SimCommand::Nack {
            sensor: *sensor,
            on: state.faults.mute().all(|mute| mute != *sensor),
        });
    }
    step(number)
}

/// Returns the label and command that move the slide switch to Configuration or Working.
pub(super) const fn slide(configuration: bool) -> (&'static str, SimCommand) {
    (
        if configuration { "slide: Conf." } else { "slide: Work." },
        SimCommand::Person(UserInput::Slide { configuration }),
    )
}

/// Returns the command for an option number in [`NUMBERED`].
pub(super) fn step(number: usize) -> Option<SimCommand> {
    let (_, _, body) = NUMBERED.get(number.checked_sub(1)? / 2)?;
    Some(SimCommand::Body(body(if number % 2 == 1 { 1 } else { -1 })))
}

/// Returns a shortcut's current label and command. The input handler deals with `:` and `q`.
fn option(letter: char, state: &DeviceState) -> Option<(&'static str, SimCommand)> {
    let contact = state.contact;
    let choose = |now: bool, if_so: &'static str, if_not: &'static str| if now { if_so } else { if_not };
    let board = |fault| SimCommand::Board(fault);
    Some(match letter {
        'h' => (
            choose(contact.beats, "heart stops", "heart beats"),
            SimCommand::Body(Body::Heart(!contact.beats)),
        ),
        'f' => (
            choose(contact.finger, "finger off", "finger on"),
            SimCommand::Body(Body::Finger(!contact.finger)),
        ),
        'l' => (choose(contact.leads, "lead off", "lead on"), SimCommand::Body(Body::Leads(!contact.leads))),
        'm' => (
            choose(contact.shakes, "arm still", "arm shakes"),
            SimCommand::Body(Body::Shake(!contact.shakes)),
        ),
        'c' => ("new scenario", SimCommand::Scenario(next_scenario(&state.scenario))),
        'b' => ("button press", SimCommand::Person(UserInput::Press(200))),
        'e' => ("call for help", SimCommand::Person(UserInput::Twice)),
        'j' => ("hold 2.5 s", SimCommand::Person(UserInput::Press(2_500))),
        'z' => ("hold 10.5 s", SimCommand::Person(UserInput::Press(10_500))),
        's' => slide(state.switch == Switch::Working),
        'y' => ("confirm", SimCommand::Person(UserInput::Confirm)),
        super::provisioning::KEY => ("provisioning", SimCommand::Provision(Action::Show)),
        'r' => ("retry now", SimCommand::Retry),
        'n' => {
            let plugged = state.condition.plugged;
            (choose(plugged, "network off", "network on"), SimCommand::Wire(NetworkFault::Network(!plugged)))
        }
        'd' if state.condition.delay.is_zero() => {
            ("delay 500 ms", SimCommand::Wire(NetworkFault::Delay(DELAY_MS)))
        }
        'd' => ("no delay", SimCommand::Wire(NetworkFault::Delay(0))),
        'x' => ("corrupt", SimCommand::Wire(NetworkFault::Corrupt)),
        'w' => {
            let wrong = state.condition.wrong_gateway;
            (
                choose(wrong, "true gateway", "fake gateway"),
                SimCommand::Wire(NetworkFault::WrongGateway(!wrong)),
            )
        }
        'u' => {
            let stuck = !state.faults.stuck;
            (choose(stuck, "bus stuck", "bus free"), SimCommand::Bus { stuck })
        }
        'k' => {
            let late = !state.faults.late;
            (choose(late, "reads late", "reads prompt"), SimCommand::Reads { late })
        }
        'i' => ("flip a bit", board(Board::Flip(None))),
        'p' => ("power cut", board(Board::PowerCut(1))),
        't' => ("clock +90 s", board(Board::ClockSkew(SKEW_SECONDS))),
        'v' if state.battery > LOW_BATTERY_PERCENT => {
            ("battery low", board(Board::Battery(LOW_BATTERY_PERCENT)))
        }
        'v' => ("battery full", board(Board::Battery(100))),
        'o' => ("reboot", board(Board::Reboot)),
        _ => return None,
    })
}

fn next_scenario(now: &Name) -> Name {
    let mut all = scenario::built_in().map(|scenario| scenario.name);
    let first = all.next();
    let mut rest = first.iter().cloned().chain(all).skip_while(|name| name != now).skip(1);
    rest.next().or(first).unwrap_or_else(|| now.clone())
}

#[cfg(test)]
mod tests {
    use protocol::id::DeviceId;
    use wearable_core::mode::Mode;

    use super::*;
    use crate::agent::Speed;

    fn state() -> DeviceState {
        let id = DeviceId::from_random([5; 16]);
        DeviceState::new("W001".parse().unwrap(), id, Mode::Unprovisioned, Name::of("normal"), Speed::REAL)
    }

    #[test]
    fn options_1_to_12_match_the_legacy_simulator() {
        let expected = [
            "temperature +0.5",
            "temperature -0.5",
            "mcu +0.5",
            "mcu -0.5",
            "mpu +0.5",
            "mpu -0.5",
            "x +0.1",
            "x -0.1",
            "y +0.1",
            "y -0.1",
            "z +0.1",
            "z -0.1",
        ];
        for (number, words) in (1..).zip(expected) {
            assert_eq!(act_of_number(number, &state()).unwrap().to_string(), words);
        }
        assert_eq!(act_of_number(20, &state()).unwrap().to_string(), "nack ecg on");
        assert_eq!((act_of_number(0, &state()), act_of_number(21, &state())), (None, None));
    }

    #[test]
    fn shortcuts_are_listed_and_follow_device_state() {
        let mut state = state();
        let shown = lines(&state).join("\n");
        assert!(lines(&state).iter().all(|line| line.len() <= 44), "{shown}");
        for letter in LETTERS {
            let (label, _) = option(letter, &state).unwrap();
            assert!(shown.contains(&format!("{letter} {label}")), "{letter} in\n{shown}");
            assert!(label.len() <= 13 && !label.is_empty());
        }
        let words = |letter, state: &DeviceState| option(letter, state).unwrap().1.to_string();
        assert_eq!((words('n', &state), words('f', &state)), ("network off".into(), "finger off".into()));
        state.condition.plugged = false;
        state.contact.finger = false;
        state.battery = 4;
        assert_eq!((words('n', &state), words('f', &state)), ("network on".into(), "finger on".into()));
        assert_eq!(words('v', &state), "battery 100");
    }

    #[test]
    fn next_scenario_cycles_through_all_scenarios() {
        let mut name = Name::of("normal");
        let all = scenario::built_in().count();
        let seen: Vec<Name> = (0..all)
            .map(|_| {
                name = next_scenario(&name);
                name.clone()
            })
            .collect();
        assert_eq!((seen.len(), seen.last().unwrap().as_str()), (all, "normal"));
        assert_eq!(next_scenario(&Name::of("own")).as_str(), "normal");
    }
}
