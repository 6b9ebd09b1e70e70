//! The legacy device's interface: full-screen, plain text or JSON events. It uses a subset of the wearable's menu.

use std::{future::pending, io, time::Duration};

use anyhow::Context;
use host::{
    Clock,
    events::{EventLines, lines_lost},
    plain::{Form, Lines, Teller, is_terminal, print},
    signals::Signals,
    terminal::{Input, Page, has_colours, keys},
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
    Typed, Wish,
    menu::{self, Menu},
    plain::{HELP, wish},
    trace::trace,
    view::LEAST_CURVE,
};
use crate::{
    act::Act,
    agent::Order,
    pico_box::{Running, Slide, State},
};

/// Screen refresh interval.
const REDRAW: Duration = Duration::from_millis(200);

impl Menu for State {
    const NUMBERS: usize = 12;

    fn number(&self, number: usize) -> Option<Act> {
        menu::step(number).filter(|_| number <= Self::NUMBERS)
    }

    fn letter(&self, letter: char) -> Option<Act> {
        (letter == 's').then(|| menu::slide(self.slide == Slide::Working).1)
    }
}

enum Face {
    Picture { page: Page, keys: Receiver<Input>, typed: Typed, message: String },
    Plain(Lines, Teller),
    Json(EventLines),
}

/// Runs the legacy device's interface until the device stops or the user quits.
///
/// # Errors
/// Fails on a terminal or device error.
pub async fn show(Running { orders, state, mut lines, mut task }: Running, form: Form) -> anyhow::Result<()> {
    let mut signals =
        Signals::listen(form != Form::Json && is_terminal()).context("cannot wait for signals")?;
    let mut face = Face::open(form).context("cannot use this terminal; try --plain or --headless")?;
    loop {
        // The select is biased so that all events are shown before the device's exit is handled.
        let wish = tokio::select! {
            biased;
            () = signals.next() => Wish::Act(Act::Stop),
            line @ (Ok(_) | Err(RecvError::Lagged(_))) = lines.recv() => {
                face.tell(&if let Err(RecvError::Lagged(count)) = line { lines_lost(count) } else { line? })?;
                continue;
            }
            ended = &mut task => return ended.context("the box failed")?,
            wish = face.wish(&state) => wish?,
        };
        match wish {
            Wish::Act(act) => {
                let (done, outcome) = oneshot::channel();
                orders.send(Order { act, done: Some(done) }).await.ok();
                if let Ok(Err(why)) = outcome.await {
                    face.say(&why)?;
                }
            }
            Wish::Wrong(why) => face.say(&why)?,
            Wish::Nothing => {}
        }
    }
}

impl Face {
    fn open(form: Form) -> io::Result<Self> {
        Ok(match form {
            Form::Screen => Self::Picture {
                page: Page::open()?,
                keys: keys(),
                typed: Typed::default(),
                message: String::new(),
            },
            Form::Plain => print(HELP).map(|()| Self::Plain(Lines::typed(), Teller::default()))?,
            Form::Json => Self::Json(EventLines::to_stdout()),
        })
    }

    fn tell(&mut self, line: &Value) -> io::Result<()> {
        if let Self::Json(lines) = self {
            lines.emit(line);
        }
        line.get("text").and_then(Value::as_str).map_or(Ok(()), |text| self.say(text))
    }

    fn say(&mut self, text: &str) -> io::Result<()> {
        match self {
            Self::Picture { message, .. } => text.clone_into(message),
            Self::Plain(_, teller) => teller.say(Clock::start().now().wall, text)?,
            Self::Json(_) => {}
        }
        Ok(())
    }

    /// Waits for user input and returns the resulting action. Cancel-safe.
    async fn wish(&mut self, state: &watch::Receiver<State>) -> io::Result<Wish> {
        let now = || state.borrow().clone();
        let tell = |lines: Vec<String>| lines.iter().try_for_each(|line| print(line)).map(|()| Wish::Nothing);
        match self {
            Self::Picture { page, keys, typed, message } => {
                page.draw(|frame| draw(frame, &now(), message, typed))?;
                let Ok(key) = timeout(REDRAW, keys.recv()).await else { return Ok(Wish::Nothing) };
                Ok(key.map_or(Wish::Act(Act::Stop), |key| typed.take(&key, &now())))
            }
            Self::Plain(lines, _) => match lines.next().await.as_deref() {
                None | Some("quit") => Ok(Wish::Act(Act::Stop)),
                Some("") => tell([head(&now()), numbers(&now())].concat()),
                Some("?" | "help") => tell(options(&now())),
                Some(line) => Ok(wish(line, &now())),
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
    (0..3).map(|at| menu::steps(at, at + 3)).chain([format!("  s {slide:<21}{}", menu::OWN)]).collect()
}

fn draw(frame: &mut Frame<'_>, state: &State, message: &str, typed: &Typed) {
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
    if state.slide == Slide::Working && curve.height >= LEAST_CURVE {
        frame.render_widget(
            trace(&state.sensors.coming_ecg().collect::<Vec<_>>(), colour(Color::Green)),
            curve,
        );
    }
    frame.render_widget(foot, bottom);
}
