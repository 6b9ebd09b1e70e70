//! The legacy device's interface: full-screen, plain text or JSON events. It uses a subset of the wearable's menu.

use std::{future::pending, io, time::Duration};

use anyhow::Context;
use host::{
    Clock,
    events::{EventLines, lines_lost},
    plain::{Lines, OutputMode, TimestampedPrinter, is_terminal, print},
    signals::Signals,
    terminal::{FullScreen, Input, has_colours, keys},
    text::wrap,
};
use ratatui::{
    Frame,
    layout::{Constraint, Layout},
    style::{Color, Style},
    text::{Line, Text},
    widgets::Block,
};
use serde_json::Value;
use tokio::{
    sync::{broadcast::error::RecvError, mpsc::Receiver, oneshot, watch},
    time::timeout,
};

use super::{
    InputAction, InputBuffer,
    menu::{self, Menu},
    plain::{HELP, parse_line},
    trace::trace,
    view::MIN_TRACE_HEIGHT,
};
use crate::{
    act::SimCommand,
    agent::CommandRequest,
    pico_box::{Running, Slide, State},
};

/// Screen refresh interval.
const REDRAW: Duration = Duration::from_millis(200);

impl Menu for State {
    const NUMBERS: usize = 12;

    fn number(&self, number: usize) -> Option<SimCommand> {
        menu::step(number).filter(|_| number <= Self::NUMBERS)
    }

    fn letter(&self, letter: char) -> Option<SimCommand> {
        (letter == 's').then(|| menu::slide(self.slide == Slide::Working).1)
    }
}

enum Frontend {
    Picture { page: FullScreen, keys: Receiver<Input>, typed: InputBuffer, message: String },
    Plain(Lines, TimestampedPrinter),
    Json(EventLines),
}

/// Runs the legacy device's interface until the device stops or the user quits.
///
/// # Errors
/// Fails on a terminal or device error.
pub async fn show(
    Running { orders, state, mut lines, mut task }: Running,
    form: OutputMode,
) -> anyhow::Result<()> {
    let mut signals = Signals::listen(form != OutputMode::Json && is_terminal())
        .context("cannot install the termination signal handlers")?;
    let mut face = Frontend::open(form).context("cannot use this terminal; try --plain or --headless")?;
    loop {
        // The select is biased so that all events are shown before the device's exit is handled.
        let wish = tokio::select! {
            biased;
            () = signals.next() => InputAction::Act(SimCommand::Stop),
            line @ (Ok(_) | Err(RecvError::Lagged(_))) = lines.recv() => {
                face.show_event(&if let Err(RecvError::Lagged(count)) = line { lines_lost(count) } else { line? })?;
                continue;
            }
            ended = &mut task => return ended.context("the box failed")?,
            wish = face.next_action(&state) => wish?,
        };
        match wish {
            InputAction::Act(act) => {
                let (done, outcome) = oneshot::channel();
                orders.send(CommandRequest { act, done: Some(done) }).await.ok();
                if let Ok(Err(why)) = outcome.await {
                    face.show_message(&why)?;
                }
            }
            InputAction::Wrong(why) => face.show_message(&why)?,
            InputAction::Nothing => {}
        }
    }
}

impl Frontend {
    fn open(form: OutputMode) -> io::Result<Self> {
        Ok(match form {
            OutputMode::Screen => Self::Picture {
                page: FullScreen::open()?,
                keys: keys(),
                typed: InputBuffer::default(),
                message: String::new(),
            },
            OutputMode::Plain => {
                print(HELP).map(|()| Self::Plain(Lines::typed(), TimestampedPrinter::default()))?
            }
            OutputMode::Json => Self::Json(EventLines::to_stdout()),
        })
    }

    fn show_event(&mut self, line: &Value) -> io::Result<()> {
        if let Self::Json(lines) = self {
            lines.emit(line);
        }
        line.get("text").and_then(Value::as_str).map_or(Ok(()), |text| self.show_message(text))
    }

    fn show_message(&mut self, text: &str) -> io::Result<()> {
        match self {
            Self::Picture { message, .. } => text.clone_into(message),
            Self::Plain(_, teller) => teller.say(Clock::start().now().wall, text)?,
            Self::Json(_) => {}
        }
        Ok(())
    }

    /// Waits for user input and returns the resulting action. Cancel-safe.
    async fn next_action(&mut self, state: &watch::Receiver<State>) -> io::Result<InputAction> {
        let now = || state.borrow().clone();
        let print_lines =
            |lines: Vec<String>| lines.iter().try_for_each(|line| print(line)).map(|()| InputAction::Nothing);
        match self {
            Self::Picture { page, keys, typed, message } => {
                page.draw(|frame| draw(frame, &now(), message, typed))?;
                let Ok(key) = timeout(REDRAW, keys.recv()).await else { return Ok(InputAction::Nothing) };
                Ok(key.map_or(InputAction::Act(SimCommand::Stop), |key| typed.take(&key, &now())))
            }
            Self::Plain(lines, _) => match lines.next().await.as_deref() {
                None | Some("quit") => Ok(InputAction::Act(SimCommand::Stop)),
                Some("") => print_lines([head(&now()), numbers(&now())].concat()),
                Some("?" | "help") => print_lines(options(&now())),
                Some(line) => Ok(parse_line(line, &now())),
            },
            Self::Json(_) => pending().await,
        }
    }
}

fn head(state: &State) -> Vec<String> {
    let mode = format!("{:?}, {} records sent", state.slide, state.sensors.sent);
    [mode, state.doing.clone()].into_iter().chain(state.advice.clone()).collect()
}

fn numbers(state: &State) -> Vec<String> {
    let [body, mcu, _, x, y, z, mpu] = state.sensors.record(0).0.map(|value| value.to_string());
    let rows = [("body", body, 'X', x), ("MCU", mcu, 'Y', y), ("MPU", mpu, 'Z', z)];
    rows.map(|(what, celsius, axis, g)| format!("{what:<4} {celsius:>7} C   {axis} {g:>6} g")).into()
}

fn options(state: &State) -> Vec<String> {
    let (slide, _) = menu::slide(state.slide == Slide::Working);
    (0..3)
        .map(|at| menu::steps(at, at + 3))
        .chain([format!("  s {slide:<21}{}", menu::SCREEN_KEYS)])
        .collect()
}

fn draw(frame: &mut Frame<'_>, state: &State, message: &str, typed: &InputBuffer) {
    let colour = |colour| if has_colours() { colour } else { Color::Reset };
    let title = format!(" SIMULATED Pico box {} - not a medical device ", state.name);
    let block = Block::bordered().title(Line::styled(title, Style::new().bold().fg(colour(Color::Yellow))));
    let inner = block.inner(frame.area());
    frame.render_widget(block, frame.area());
    let message = if message == state.doing { "" } else { message };
    let [head, foot] = [head(state).join("\n"), format!("{message}\nA number and Enter> {}", typed.0)]
        .map(|text| Text::from_iter(wrap(&text, inner.width.into())));
    let height = |text: &Text<'_>| Constraint::Length(u16::try_from(text.height()).unwrap_or_default());
    let heights = [height(&head), Constraint::Length(4), Constraint::Min(0), height(&foot)];
    let [top, body, curve, bottom] = Layout::vertical(heights).spacing(1).areas(inner);
    let [left, right] = Layout::horizontal([Constraint::Length(32), Constraint::Min(0)]).areas(body);
    frame.render_widget(head, top);
    frame.render_widget(Text::from_iter(numbers(state)), left);
    frame.render_widget(Text::from_iter(options(state)), right);
    if state.slide == Slide::Working && curve.height >= MIN_TRACE_HEIGHT {
        frame.render_widget(
            trace(&state.sensors.coming_ecg().collect::<Vec<_>>(), colour(Color::Green)),
            curve,
        );
    }
    frame.render_widget(foot, bottom);
}
