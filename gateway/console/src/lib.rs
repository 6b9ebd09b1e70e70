//! The staff console, a terminal user interface (TUI). It always uses the control socket, even when the gateway runs in
//! the same process.
//!
//! `state` holds the data, `view` draws it and `input` handles keys; this file is the event loop that connects them.
//! `plain` prints the same information as lines of text.

mod alarm_sound;
mod alarm_state;
pub mod client;
mod conversations;
mod events;
mod field;
pub mod files;
#[cfg(test)]
mod fixtures;
mod input;
mod link;
mod lists;
pub mod message_format;
mod messages;
mod names;
pub mod observed;
pub mod pairing;
mod pending_requests;
mod plain;
mod requests;
mod screen;
pub mod shifts;
mod signals;
mod state;
pub mod table;
#[cfg(test)]
mod tests;
mod trends;
mod user_session;
mod view;
mod waves;

use std::{io, time::Duration};

use alarms::Priority;
use gateway_model::{event::WardEvent, exit, journal::JournalEvent, request::operations as op, text::Tone};
use host::{
    Clock, LocalBoxed,
    exit::ExitError,
    plain::{OutputMode, is_terminal},
    signals::Signals,
    sound::Speaker,
    terminal::{FullScreen, Input, keys},
};
use protocol::{
    alert,
    time::{Monotonic, Now},
};
use tokio::{
    sync::mpsc::Receiver,
    time::{MissedTickBehavior, timeout},
};

use self::{
    client::Target,
    input::KeyOutcome,
    link::Link,
    lists::ReloadSchedule,
    plain::Plain,
    requests::{ConsoleRequest, ConsoleResponse},
    state::State,
    view::{Drawn, Palette},
};

/// Advice to restore before restarting: without its data directory, a gateway gets a new identity that no paired client
/// recognises.
const RESTORE_ADVICE: &str = "If the gateway's data was lost, FIRST run: gateway restore DIR";

/// Interval at which the event loop checks its timers.
const TICK: Duration = Duration::from_millis(50);
/// Minimum time between redraws while typing, so that pasted text does not cause one redraw per character.
const TYPING_REDRAW: Duration = Duration::from_millis(25);
/// Interval between attempts to reconnect to the gateway.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time between redraws, which keeps the displayed ages current.
const REDRAW: Duration = Duration::from_millis(500);

/// How a console ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closed {
    /// Only the console was closed; the gateway is still running.
    View,
    /// The user stopped the gateway.
    Gateway,
}

/// The user interface: full-screen or plain text.
enum Frontend {
    Screen { page: FullScreen, keys: Receiver<Input>, palette: Palette, typed: Option<Monotonic> },
    Plain(Plain),
}

/// User input: a terminal event, or a line in plain mode.
enum UserInput {
    Input(Input),
    Line(String),
}

impl Frontend {
    fn open(form: OutputMode) -> io::Result<Self> {
        if form == OutputMode::Plain {
            return Ok(Self::Plain(Plain::open()));
        }
        let page = FullScreen::open()?;
        Ok(Self::Screen { page, keys: keys(), palette: Palette::of_environment(), typed: None })
    }

    async fn next(&mut self) -> Option<UserInput> {
        match self {
            Self::Screen { keys, .. } => keys.recv().await.map(UserInput::Input),
            Self::Plain(plain) => plain.next().await.map(UserInput::Line),
        }
    }

    fn handle_input(
        &mut self,
        typed: Option<UserInput>,
        state: &mut State,
        now: Now,
    ) -> io::Result<KeyOutcome> {
        match (typed, self) {
            (Some(UserInput::Input(input)), Self::Screen { typed, .. }) => {
                let before = typed.replace(now.mono);
                match input {
                    Input::Key(key) if input::is_pasted(state, key, before, now.mono) => {}
                    Input::Key(key) => return Ok(input::press(state, key, now)),
                    Input::Pasted(text) => input::paste(state, &text, now),
                    Input::Resized => {}
                }
                Ok(KeyOutcome::Nothing)
            }
            (Some(UserInput::Line(line)), Self::Plain(plain)) => plain.handle_line(state, &line, now),
            // The terminal was closed.
            _ => Ok(KeyOutcome::Close),
        }
    }

    /// Redraws the screen or, in plain mode, prints the changes.
    fn show(&mut self, state: &mut State, now: Now) -> io::Result<()> {
        match self {
            Self::Plain(plain) => plain.print_updates(state, now)?,
            Self::Screen { page, palette, .. } => {
                let size = page.size()?;
                state.fit(size.width, size.height);
                let mut seen = Drawn::default();
                page.draw(|frame| seen = view::draw(frame, state, *palette, now))?;
                state.clamp(seen.last);
                state.seen = seen.beds;
                if let Some(fault) = page.fault() {
                    state.show_notice(Tone::Severe, format!("internal fault: {fault}"), now);
                }
            }
        }
        Ok(())
    }
}

/// Runs the console until the user or a signal closes it. `welcome` is displayed first.
///
/// # Errors
/// Fails if the gateway is unreachable, the connection is lost or the terminal is unusable.
pub fn run(
    form: OutputMode,
    target: &Target,
    welcome: Option<String>,
) -> LocalBoxed<'_, Result<Closed, ExitError>> {
    run_with(form, target, welcome, Vec::new())
}

/// Like [`run`], but permanently displays the lines in `about` below the beds.
///
/// # Errors
/// As [`run`].
pub fn run_with(
    form: OutputMode,
    target: &Target,
    welcome: Option<String>,
    about: Vec<String>,
) -> LocalBoxed<'_, Result<Closed, ExitError>> {
    Box::pin(async move {
        let clock = Clock::start();
        let mut link = Link::open(target).await?;
        let mut signals = Signals::listen(is_terminal()).map_err(|error| terminal_error(&error))?;
        let mut face = Frontend::open(form).map_err(|error| terminal_error(&error))?;
        let mut state = State::new(clock.now());
        state.about = about;
        if let Some(welcome) = welcome {
            state.show_notice(Tone::Good, welcome, clock.now());
        }
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut lists = ReloadSchedule::default();
        lists.want(Some(lists::FIRST));
        let speaker = Speaker::open();
        let (mut drawn, mut is_stale, mut is_pressed) = (None::<Monotonic>, true, false);
        // An alarm update is drawn immediately, bypassing the redraw interval.
        let mut is_urgent = false;
        // Request one trend at a time, because each one reads from the gateway's disk.
        let mut awaits_trend = false;
        link.ask(ConsoleRequest::Past);
        link.ask(ConsoleRequest::call(op::People { all: false }));
        // The time of the last reconnection attempt.
        let mut tried = clock.now().mono;
        loop {
            let now = clock.now();
            let act = tokio::select! {
                biased;
                typed = face.next() => {
                    (is_stale, is_pressed) = (true, true);
                    face.handle_input(typed, &mut state, now).map_err(|error| terminal_error(&error))?
                }
                () = signals.next() => KeyOutcome::Close,
                _ = tick.tick() => KeyOutcome::Nothing,
                Some((ask, answer)) = link.answers.recv() => {
                    awaits_trend &= !matches!(answer, ConsoleResponse::Trend { .. });
                    lists.answered(&answer);
                    lists.want(state.answered(&ask, answer, now));
                    is_stale = true;
                    KeyOutcome::Nothing
                }
                Some(samples) = link.signals.recv() => {
                    state.apply_waveform(samples, now);
                    is_stale = true;
                    KeyOutcome::Nothing
                }
                event = link.events.next(), if state.gone.is_none() => {
                    match event {
                        Some(event) => {
                            if let WardEvent::Happened(JournalEvent::Patient { .. }) = event {
                                link.ask(ConsoleRequest::call(op::People { all: false }));
                            }
                            is_urgent |= matches!(event, WardEvent::Alarms(_));
                            lists.want(state.apply_event(event, now));
                        }
                        None => match link.revocation().await {
                            Some(error) => return Err(error),
                            None => state.mark_disconnected(now),
                        },
                    }
                    is_stale = true;
                    KeyOutcome::Nothing
                }
            };
            match act {
                KeyOutcome::Nothing => {}
                KeyOutcome::Close => {
                    link.close().await;
                    return if state.gone.is_some() { Err(connection_lost()) } else { Ok(Closed::View) };
                }
                KeyOutcome::Refresh => lists.want(Some(0)),
                KeyOutcome::Ask(ask) => send_user_request(&mut link, &mut state, &ask, now),
            }
            if state.gone.is_some() && state.ends_gateway {
                return Ok(Closed::Gateway);
            }
            // Do not reconnect while a message is unsent: that would clear the warning before the user has read it.
            if let Some(gone) = state.gone
                && now.mono.since(tried.max(gone)) >= RECONNECT_INTERVAL
                && state.unsent().next().is_none()
            {
                tried = now.mono;
                if let Some(error) = link.revocation().await {
                    return Err(error);
                }
                if let Ok(Ok(again)) = timeout(RECONNECT_INTERVAL, link.reconnect()).await {
                    (link, state, lists, awaits_trend) =
                        (again, State::new(now), ReloadSchedule::default(), false);
                    // The event log starts empty after reconnecting, so reset plain mode's position in it.
                    if let Frontend::Plain(plain) = &mut face {
                        plain.begin_again();
                    }
                    state.show_notice(Tone::Good, "Reconnected to the gateway.", now);
                    lists.want(Some(lists::FIRST));
                    link.ask(ConsoleRequest::Past);
                    link.ask(ConsoleRequest::call(op::People { all: false }));
                }
            }
            state.tick(now);
            link.set_signed_in(state.desk.name());
            if let Some(ask) = state.next_conversation_request() {
                send_user_request(&mut link, &mut state, &ask, now);
            }
            if let Some(ask) = lists.next(&state, now)
                && !link.ask(ask)
            {
                lists.failed();
            }
            if let Some(status) = &state.status {
                link.pin_data_dir(&status.data_dir);
            }
            link.stream_waveforms(state.viewed_devices());
            let since = drawn.map_or(REDRAW, |drawn| now.mono.since(drawn));
            let soon = if is_pressed { TYPING_REDRAW } else { TICK };
            if since >= REDRAW || is_urgent || (is_stale && since >= soon) {
                face.show(&mut state, now).map_err(|error| terminal_error(&error))?;
                if let Some(priority) = state.bell.rings(now.mono) {
                    speaker.play(urgency(priority));
                }
                if let Some(ask) = state.next_trend_request(awaits_trend, now) {
                    awaits_trend = link.ask(ask);
                }
                // Without input, the console could never be closed.
                if state.gone.is_some() && matches!(&face, Frontend::Plain(plain) if plain.is_input_closed())
                {
                    return Err(connection_lost());
                }
                (drawn, is_stale, is_pressed, is_urgent) = (Some(now.mono), false, false, false);
            }
        }
    })
}

/// Sends a user's request, with their credentials if it needs them.
fn send_user_request(link: &mut Link, state: &mut State, ask: &ConsoleRequest, now: Now) {
    if !link.ask_as(state.desk.login(ask).cloned(), ask.clone()) {
        let message = "The gateway is not responding; nothing was done.";
        state.answered(ask, ConsoleResponse::Refused(message.into()), now);
    }
}

/// Maps an alarm priority to its sound.
const fn urgency(priority: Priority) -> alert::Priority {
    match priority {
        Priority::High => alert::Priority::High,
        Priority::Medium => alert::Priority::Medium,
        Priority::Low => alert::Priority::Low,
    }
}

fn connection_lost() -> ExitError {
    exit::unavailable("lost the connection to the gateway")
}

fn terminal_error(error: &io::Error) -> ExitError {
    exit::failed(format!("the terminal cannot be used: {error}; use --headless to run without one"))
}
