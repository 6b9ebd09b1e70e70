//! Renders the wearable's screen from its state. Each reading has its unit and quality, or `--` and the reason it is
//! missing. Stale values are never shown.

use std::time::Duration;

use protocol::{
    reading::{Measurement, Reason},
    rhythm::Rhythm,
    time::Readable,
    vitals::{KnownQuantity, Quantity},
};
use provision::state::State;
use ratatui::{
    Frame,
    layout::{Constraint, Layout},
    style::{Color, Modifier, Style},
    text::{Line, Span},
    widgets::{Block, Paragraph, Wrap},
};
use wearable_core::{
    mode::{Link, Mode, Switch},
    sensing::quantities,
};

use super::{input::InputBuffer, menu, provisioning, trace::trace};
use crate::agent::DeviceState;

/// All the state needed to draw the screen.
#[derive(Debug, Clone, PartialEq)]
pub struct Screen {
    pub state: DeviceState,
    /// The latest status message, or empty if there is none.
    pub message: String,
    /// The user's unfinished input.
    pub typed: InputBuffer,
    /// Whether the provisioning page is open.
    pub is_provisioning: bool,
    /// Whether to use colours.
    pub colours: bool,
}

/// Minimum height in rows of a legible ECG trace.
pub(super) const MIN_TRACE_HEIGHT: u16 = 6;
/// Width of the readings column.
const READINGS_WIDTH: u16 = 34;
/// Height of the menu in rows.
const MENU_HEIGHT: u16 = 13;

pub fn draw(frame: &mut Frame<'_>, screen: &Screen) {
    let title = format!(" SIMULATED wearable {} - not a medical device ", screen.state.name);
    let title = Line::styled(title, screen.style(Color::Yellow));
    let offer = match &screen.state.provisioning {
        Some(view) if screen.is_provisioning => return provisioning::draw(frame, title, screen, view),
        Some(view) => format!(" {} ", provisioning::menu_hint(view)),
        None => String::new(),
    };
    let block = Block::bordered().title(title).title_bottom(offer);
    let inner = block.inner(frame.area());
    frame.render_widget(block, frame.area());
    let notice = screen.notice();
    let notice_height = notice.iter().map(|line| wrapped(&line.to_string(), inner.width)).sum();
    let notice = Paragraph::new(notice).wrap(Wrap { trim: true });
    // Notices and rhythm findings take priority over the menu when space is short.
    let heights = [
        Constraint::Length(3),
        Constraint::Length(notice_height),
        Constraint::Length(u16::from(inner.height > 5 + notice_height + MENU_HEIGHT || screen.has_finding())),
        Constraint::Max(MENU_HEIGHT),
        Constraint::Min(0),
        Constraint::Length(2),
    ];
    let [head, middle, rhythm, body, curve, foot] = Layout::vertical(heights).areas(inner);
    frame.render_widget(Paragraph::new(screen.head()), head);
    frame.render_widget(notice, middle);
    frame.render_widget(screen.rhythm().unwrap_or_default(), rhythm);
    let [numbers, menu] =
        Layout::horizontal([Constraint::Length(READINGS_WIDTH), Constraint::Min(0)]).areas(body);
    frame.render_widget(Paragraph::new(screen.numbers()), numbers);
    let lines = menu::lines(&screen.state).into_iter().map(Line::from).collect::<Vec<_>>();
    frame.render_widget(Paragraph::new(lines), menu);
    if curve.height >= MIN_TRACE_HEIGHT && !screen.state.trace.is_empty() {
        frame.render_widget(trace(&screen.state.trace, screen.colour(Color::Green)), curve);
    }
    frame.render_widget(Paragraph::new(screen.foot()), foot);
}

/// Returns the number of lines that `text` occupies when wrapped to `width`.
fn wrapped(text: &str, width: u16) -> u16 {
    let mut column = 0;
    text.split(' ').fold(1, |lines: u16, word| {
        let begins = column + word.chars().count() > usize::from(width) && column > 0;
        column = if begins { 0 } else { column } + word.chars().count() + 1;
        lines.saturating_add(begins.into())
    })
}

impl Screen {
    fn style(&self, colour: Color) -> Style {
        Style::new().add_modifier(Modifier::BOLD).fg(self.colour(colour))
    }

    const fn colour(&self, colour: Color) -> Color {
        if self.colours { colour } else { Color::Reset }
    }

    pub(super) fn head(&self) -> Vec<Line<'static>> {
        let state = &self.state;
        let colour = match state.mode {
            Mode::Working(Link::Online) => Color::Green,
            Mode::Error => Color::Red,
            _ => Color::Yellow,
        };
        let with = state.doctor.as_ref().map_or_else(String::new, |doctor| format!(" with {doctor}"));
        let switch = if state.switch == Switch::Configuration { "Configuration" } else { "Working" };
        let button = if state.pressed { ", button DOWN" } else { "" };
        let mut counts = vec![Span::raw(format!(
            "taken {}  acknowledged {}  waiting {}",
            state.taken.0, state.acknowledged.0, state.waiting
        ))];
        let lost = format!("  {} LOST", state.lost);
        counts.push(if state.lost > 0 {
            Span::styled(lost, self.style(Color::Red))
        } else {
            "  lost 0".into()
        });
        let cadence = state.settings.cadence();
        counts.push(Span::raw(format!(
            "  every {} s, sent every {} s",
            cadence.sample_ms / 1_000,
            cadence.upload_ms / 1_000
        )));
        let battery = format!("battery {} %", state.battery);
        let battery_style = if state.battery < 15 { self.style(Color::Red) } else { Style::new() };
        vec![
            Line::from(vec![
                Span::styled(format!("{}{with}", state.mode), self.style(colour)),
                Span::raw(format!("  slide {switch}{button}  ")),
                Span::styled(battery, battery_style),
                Span::raw(format!("  scenario {}", state.scenario.as_str())),
            ]),
            Line::from(counts),
            Line::from(format!("device  {}{}", state.id, self.active_faults())),
        ]
    }

    fn analysis(&self) -> Option<Result<Rhythm, Reason>> {
        Rhythm::of(&quantities(&self.state.step.as_ref()?.sensed.second))
    }

    fn has_finding(&self) -> bool {
        matches!(self.analysis(), Some(Ok(rhythm)) if rhythm != Rhythm::NO_FINDING)
    }

    pub(super) fn rhythm(&self) -> Option<Line<'static>> {
        let (text, colour) = match self.analysis()? {
            Ok(rhythm @ Rhythm::NO_FINDING) => (rhythm.to_string(), Color::Green),
            Ok(rhythm @ Rhythm::ATRIAL_FIBRILLATION) => (rhythm.to_string(), Color::Yellow),
            Ok(rhythm) => (rhythm.to_string().to_uppercase(), Color::Red),
            Err(reason) => (format!("-- {reason}"), Color::Yellow),
        };
        Some(Line::from(vec![Span::raw("rhythm  "), Span::styled(text, self.style(colour))]))
    }

    /// Lists the active network and sensor faults for the status line.
    fn active_faults(&self) -> String {
        let condition = self.state.condition;
        let mut text = String::new();
        if !condition.plugged {
            text += "  NETWORK OFF";
        }
        if condition.delay > Duration::ZERO {
            text += &format!("  DELAY {}", Readable(condition.delay));
        }
        if condition.wrong_gateway {
            text += "  FAKE GATEWAY";
        }
        for sensor in self.state.faults.mute() {
            text += &format!("  {} NACKS", sensor.word());
        }
        if self.state.faults.stuck {
            text += "  BUS STUCK";
        }
        if self.state.faults.late {
            text += "  READS LATE";
        }
        text
    }

    /// Returns the notices to show: pairing code, refusal, pairing hint and disconnection reason.
    pub(super) fn notice(&self) -> Vec<Line<'static>> {
        let state = &self.state;
        let code = state.code.map(|code| {
            let message = format!("On the gateway, run: gateway pair PATIENT --wearable --code {code}");
            Line::styled(message, self.style(Color::Cyan))
        });
        let refusal = state.refusal.clone().map(|refusal| Line::styled(refusal, self.style(Color::Red)));
        let is_idle =
            state.provisioning.as_ref().is_none_or(|view| view.provisioning_state == State::NotProvisioned);
        let todo = (state.mode == Mode::Unprovisioned && is_idle && state.refusal.is_none()).then(|| {
            Line::styled(
                "Not paired: hold the button (j) to open a pairing window.",
                self.style(Color::Yellow),
            )
        });
        let lost = state
            .lost_because
            .as_ref()
            .filter(|_| state.refusal.is_none())
            .map(|why| Line::styled(format!("{why}; samples are kept"), self.style(Color::Yellow)));
        [code, refusal, todo, lost].into_iter().flatten().collect()
    }

    /// Returns one line per vital sign, followed by the device's technical readings in compact form.
    pub(super) fn numbers(&self) -> Vec<Line<'static>> {
        let Some(step) = &self.state.step else { return vec![Line::from("no sample yet")] };
        let all = quantities(&step.sensed.second);
        let (device, patient): (Vec<_>, Vec<_>) = all.iter().partition(|quantity| is_of_device(quantity));
        let rhythm = [KnownQuantity::RHYTHM, KnownQuantity::RHYTHM_RATE];
        let patient =
            patient.iter().filter(|quantity| rhythm.iter().all(|known| quantity.code != known.code));
        let mut lines: Vec<Line<'static>> = patient.map(|quantity| self.number(quantity)).collect();
        let value = |known: KnownQuantity| {
            let found = device.iter().find(|quantity| quantity.code == known.code);
            found
                .and_then(|quantity| quantity.reading.ok())
                .map_or_else(|| "--".into(), |at| at.value.to_string())
        };
        use KnownQuantity as Known;
        lines.push(Line::from(format!(
            "MCU {} C  MPU {} C",
            value(Known::MCU_TEMPERATURE),
            value(Known::IMU_TEMPERATURE)
        )));
        lines.push(Line::from(format!(
            "x {}  y {}  z {} g",
            value(Known::ACCELERATION_X),
            value(Known::ACCELERATION_Y),
            value(Known::ACCELERATION_Z)
        )));
        lines.push(Line::from(format!(
            "quality ECG {}  PPG {}",
            value(Known::ECG_QUALITY),
            value(Known::PPG_QUALITY)
        )));
        lines.push(Line::from(format!("raw pulse {} counts", value(Known::RAW_PULSE))));
        lines
    }

    fn number(&self, quantity: &Quantity) -> Line<'static> {
        let known = KnownQuantity::of(&quantity.code);
        let named = known.map_or_else(|| quantity.code.to_string(), |known| known.name.into());
        let (shown, note, colour) = match quantity.reading {
            Ok(measured) => (
                format!("{:>10}", shown(quantity, &measured)),
                measured.quality.map_or_else(String::new, |quality| format!(" q{quality}")),
                known.map_or(Color::White, colour_of),
            ),
            Err(reason) => ("--".into(), format!(" {}", reason_text(reason)), Color::Yellow),
        };
        Line::from(vec![
            Span::raw(format!("{named:<17}")),
            Span::styled(shown, self.style(colour)),
            Span::raw(note),
        ])
    }

    fn foot(&self) -> Vec<Line<'static>> {
        let InputBuffer(typed) = &self.typed;
        vec![
            Line::from(vec![
                Span::raw("Insert your option (number, Enter; letter; :command): "),
                Span::styled(format!("{typed}_"), self.style(Color::Cyan)),
            ]),
            Line::styled(self.message.clone(), self.style(Color::Yellow)),
        ]
    }
}

fn is_of_device(quantity: &Quantity) -> bool {
    let device = [
        KnownQuantity::ECG_QUALITY,
        KnownQuantity::PPG_QUALITY,
        KnownQuantity::MCU_TEMPERATURE,
        KnownQuantity::IMU_TEMPERATURE,
        KnownQuantity::ACCELERATION_X,
        KnownQuantity::ACCELERATION_Y,
        KnownQuantity::ACCELERATION_Z,
        KnownQuantity::RAW_PULSE,
    ];
    device.iter().any(|known| quantity.code == known.code)
}

/// Formats a measurement with a conventional unit instead of its UCUM code.
fn shown(quantity: &Quantity, measured: &Measurement) -> String {
    let unit = match quantity.unit.as_str() {
        "Cel" => "C",
        "[g]" => "g",
        _ if quantity.code == KnownQuantity::MOTION.code => {
            return if measured.value.mantissa == 0 { "still" } else { "moving" }.into();
        }
        unit => unit,
    };
    format!("{} {unit}", measured.value)
}

fn colour_of(known: &KnownQuantity) -> Color {
    match *known {
        KnownQuantity::HEART_RATE | KnownQuantity::PULSE_RATE => Color::Green,
        KnownQuantity::SPO2 => Color::Cyan,
        _ => Color::White,
    }
}

fn reason_text(reason: Reason) -> String {
    match reason {
        Reason::NO_BEAT => "NO BEAT 4 s".into(),
        reason => reason.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use protocol::id::{DeviceId, Seq};
    use ratatui::{Terminal, backend::TestBackend, buffer::Buffer, crossterm::event::KeyCode};

    use super::*;
    use crate::{
        act::Name,
        agent::Speed,
        patient::Patient,
        sampling::Wearer,
        scenario::Scenario,
        screen::{Input, InputAction},
    };

    fn screen(scenario: &str, seconds: usize) -> Screen {
        let scenario = Scenario::load(scenario).unwrap();
        let mut wearer = Wearer::new(Patient::new(None, scenario, Some(3)).unwrap()).unwrap();
        let id = DeviceId::from_random([5; 16]);
        let mode = Mode::Working(Link::Online);
        let mut state = DeviceState {
            taken: Seq(120),
            acknowledged: Seq(118),
            waiting: 2,
            doctor: Some("D001".parse().unwrap()),
            ..DeviceState::new("W001".parse().unwrap(), id, mode, Name::of("normal"), Speed::REAL)
        };
        (0..seconds).for_each(|_| state.push_step(wearer.next_second().1));
        Screen {
            state,
            message: String::new(),
            typed: InputBuffer::default(),
            is_provisioning: false,
            colours: true,
        }
    }

    fn drawn(screen: &Screen, width: u16, height: u16) -> (String, Buffer) {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(frame, screen)).unwrap();
        let buffer = terminal.backend().buffer().clone();
        let text: Vec<&str> = buffer.content().iter().map(|cell| cell.symbol()).collect();
        let lines = text.chunks(usize::from(width)).map(|row| row.concat());
        (lines.collect::<Vec<_>>().join("\n"), buffer)
    }

    #[test]
    fn essential_content_fits_80_by_24() {
        let (text, _) = drawn(&screen("normal", 60), 80, 24);
        for expected in [
            "SIMULATED wearable W001",
            "05050505-0505-4505-8505-050505050505",
            "Working/Online with D001",
            "slide Working",
            "battery 100 %",
            "scenario normal",
            "taken 120  acknowledged 118  waiting 2  lost 0  every 1 s, sent every 1 s",
            "/min",
            "skin temperature",
            "raw pulse",
            "1/2 body  +/- 0.5 C",
            "11/12 Z     +/- 0.1 g",
            "q quit",
            "Insert your option",
        ] {
            assert!(text.contains(expected), "{expected:?} in\n{text}");
        }
    }

    #[test]
    fn menu_is_not_cut_off_at_80_columns() {
        let mut screen = screen("normal", 1);
        // These two states have the longest labels.
        for (battery, late) in [(100, false), (4, true)] {
            (screen.state.battery, screen.state.faults.late) = (battery, late);
            let (text, _) = drawn(&screen, 80, 24);
            for line in menu::lines(&screen.state) {
                assert!(text.contains(&line), "{line:?} in\n{text}");
            }
            assert!(text.contains("e call for help  q quit"), "{text}");
        }
    }

    #[test]
    fn missing_reading_shows_dashes_and_reason() {
        let (text, _) = drawn(&screen("finger-off", 36), 90, 24);
        let line = text.lines().find(|line| line.contains("SpO2 ")).unwrap();
        assert!(line.contains("-- finger off"), "{line}");
        let (text, _) = drawn(&screen("normal", 1), 90, 24);
        assert!(text.lines().any(|line| line.contains("heart rate") && line.contains("settling")), "{text}");
    }

    #[test]
    fn ecg_trace_is_drawn_only_when_it_fits() {
        let screen = screen("normal", 3);
        assert_eq!(screen.state.trace.len(), 400);
        let (tall, _) = drawn(&screen, 100, 40);
        assert!(tall.contains("ECG, the last 400 samples"), "{tall}");
        let dots: Vec<usize> = (0..100)
            .map(|column| {
                let cells = tall.lines().filter_map(|line| line.chars().nth(column));
                cells.filter(|cell| ('\u{2801}'..='\u{28ff}').contains(cell)).count()
            })
            .collect();
        assert!(dots[1..99].iter().all(|dots| *dots > 0), "the trace must have no gaps: {dots:?}");
        assert!(dots.iter().any(|dots| *dots >= 5), "an R wave stands out: {dots:?}");
        let (low, _) = drawn(&screen, 80, 24);
        assert!(!low.contains("ECG, the last"), "{low}");
    }

    #[test]
    fn the_rhythm_is_shown_by_name() {
        for (seconds, expected) in [(55, "rhythm  no finding"), (75, "rhythm  VENTRICULAR FIBRILLATION")] {
            let (text, _) = drawn(&screen("vf", seconds), 80, 24);
            assert!(text.contains(expected) && text.contains("raw pulse"), "{text}");
        }
    }

    #[test]
    fn faults_are_shown_as_text() {
        let mut screen = screen("normal", 1);
        screen.state.mode = Mode::Working(Link::Offline);
        screen.state.lost_because = Some("no gateway there".into());
        screen.state.lost = 64;
        screen.state.condition.plugged = false;
        screen.state.condition.delay = Duration::from_millis(500);
        screen.state.condition.wrong_gateway = true;
        screen.state.faults.nack(crate::act::Sensor::Ecg, true);
        screen.state.pressed = true;
        screen.state.code = Some("ABC-DEF-GH2".parse().unwrap());
        screen.message = "z means nothing here".into();
        screen.typed = InputBuffer("12".into());
        let (text, _) = drawn(&screen, 100, 24);
        for expected in [
            "no gateway there; samples are kept",
            "64 LOST",
            "NETWORK OFF",
            "DELAY 0.5 s",
            "FAKE GATEWAY  ecg NACKS",
            "button DOWN",
            "n network on",
            "--code ABC-DEF-GH2",
            "z means nothing",
            ": 12_",
        ] {
            assert!(text.contains(expected), "{expected:?} in\n{text}");
        }
        screen.state.condition = crate::transport::NetworkCondition::GOOD;
        (screen.state.faults.stuck, screen.state.faults.late) = (true, true);
        let (text, _) = drawn(&screen, 100, 24);
        assert!(text.contains("ecg NACKS  BUS STUCK  READS LATE"), "{text}");
    }

    #[test]
    fn long_refusal_and_vitals_are_both_visible() {
        let mut screen = screen("normal", 60);
        let sentence = "This is NOT the gateway that you paired with. Nothing was sent. ".repeat(4);
        screen.state.refusal = Some(sentence.trim_end().into());
        let (text, _) = drawn(&screen, 80, 24);
        let words = text.replace(['\n', '\u{2502}'], " ");
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        for expected in [sentence.trim_end(), "heart rate", "SpO2", "skin temperature", "q quit"] {
            assert!(words.contains(expected), "{expected:?} in\n{text}");
        }
    }

    #[test]
    fn unpaired_device_shows_pairing_hint() {
        let mut screen = screen("normal", 1);
        screen.state.mode = Mode::Unprovisioned;
        screen.state.doctor = None;
        let (text, _) = drawn(&screen, 80, 24);
        assert!(text.contains("Unprovisioned") && text.contains("hold the button (j)"), "{text}");
    }

    #[test]
    fn provisioning_page_is_offered_and_handles_its_keys() {
        let view = provision::view::View {
            provisioning_state: State::Provisioned,
            pairing_code: None,
            qr_code_data: None,
            expiration_time: 0,
            error_message: None,
            is_provisioned: true,
            server_url: None,
            certificate_status: provision::certificate::Status::None,
            certificate_expires_at: None,
        };
        let mut screen = screen("normal", 1);
        screen.state.provisioning = Some(view.clone());
        assert!(drawn(&screen, 80, 24).0.contains("g provisioning: paired without a certificate"));
        screen.is_provisioning = true;
        assert!(drawn(&screen, 80, 24).0.contains("[s]"));
        let press = |letter| provisioning::handle_key(&Input::Key(KeyCode::Char(letter).into()), &view);
        let start = InputAction::Act("provision start".parse().unwrap());
        assert_eq!(
            press('e'),
            Some(InputAction::Act(crate::act::SimCommand::Person(crate::act::UserInput::Twice)))
        );
        assert_eq!(['s', 'c', 'g'].map(press), [Some(start), Some(InputAction::Nothing), None]);
    }

    #[test]
    fn colours_can_be_disabled() {
        let mut screen = screen("normal", 60);
        screen.colours = false;
        let (_, buffer) = drawn(&screen, 90, 24);
        assert!(buffer.content().iter().all(|cell| cell.fg == Color::Reset && cell.bg == Color::Reset));
    }

    #[test]
    fn tiny_terminal_does_not_panic() {
        for (width, height) in [(1, 1), (5, 3), (20, 8)] {
            drawn(&screen("normal", 3), width, height);
        }
    }
}
