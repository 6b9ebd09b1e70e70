//! The patient's user interface: turns agent events and key presses into a display.
//!
//! The modules separate state, wording, input handling and rendering (`view`). `plain` presents the same state as lines
//! of text, and `web` as a browser page. The terminal is restored on every exit path.

mod chat;
#[cfg(test)]
mod chat_tests;
#[cfg(test)]
mod fixtures;
mod formatting;
mod help;
mod input;
mod messages;
mod multi_clinic;
mod plain;
mod problems;
mod reading;
mod setup;
mod state;
mod typing;
mod view;
mod web;

use std::{io, time::Duration};

use host::{
    Clock,
    exit::{Exit, ExitError},
    signals::Signals,
    sound::Speaker,
    terminal::{FullScreen, Input, keys},
};
use protocol::{
    id::{DoctorId, PatientId},
    time::Now,
};
use tokio::sync::mpsc::Receiver;

use self::{
    input::UiAction,
    multi_clinic::Screens,
    plain::Plain,
    reading::VisibleText,
    state::Screen,
    view::Palette,
    web::{PageAction, Web},
};
use crate::{
    agent::{AgentCommand, AgentConfig, AgentEvent, HelpCallStatus},
    clinics::Clinics,
    conversation::ConversationAction,
    link::LinkSettings,
    provisioning,
    wording::sentence,
};

/// Redraw interval, which keeps elapsed times up to date.
const TICK: Duration = Duration::from_millis(500);

/// The values that the screen shows until the agent emits its first event.
#[derive(Debug, Clone)]
pub(crate) struct InitialState {
    pub(crate) patient: Option<PatientId>,
    pub(crate) doctor: Option<DoctorId>,
    pub(crate) gateway: String,
}

impl InitialState {
    pub(crate) fn of(config: &AgentConfig, link: &LinkSettings) -> Self {
        Self { patient: config.id.clone(), doctor: config.doctor.clone(), gateway: link.gateway.clone() }
    }
}

/// The active front end: full-screen terminal, plain text or browser page.
enum Frontend {
    Screen { page: FullScreen, keys: Receiver<Input>, palette: Palette },
    Plain(Plain),
    Web(Web),
}

impl Frontend {
    async fn open(form: UiMode, clock: Clock) -> io::Result<Self> {
        match form {
            UiMode::Plain => return Ok(Self::Plain(Plain::open(clock))),
            UiMode::Web => return Web::open().await.map(Self::Web),
            UiMode::Screen => {}
        }
        Ok(Self::Screen { page: FullScreen::open()?, keys: keys(), palette: Palette::of_environment() })
    }

    /// Renders the current state or, in plain mode, prints what has changed.
    fn show(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        match self {
            Self::Plain(plain) => plain.print_changes(screen, now),
            Self::Web(web) => web.publish(screen, now),
            Self::Screen { page, palette, .. } => {
                let mut shown = VisibleText::default();
                page.draw(|frame| shown = view::draw(frame, screen, *palette, now))?;
                screen.record_render(shown);
                Ok(())
            }
        }
    }

    async fn next(&mut self) -> Option<UserInput> {
        match self {
            Self::Plain(plain) => plain.next().await.map(UserInput::Line),
            Self::Web(web) => web.next().await.map(UserInput::Said),
            Self::Screen { keys, .. } => keys.recv().await.map(UserInput::Input),
        }
    }

    /// Whether standard input has ended in plain mode, so that no user can respond.
    const fn is_unattended(&self) -> bool {
        matches!(self, Self::Plain(plain) if plain.is_unattended())
    }

    /// Applies user input to the screen state and returns any action for the main loop.
    fn handle_input(
        &mut self,
        typed: Option<UserInput>,
        screen: &mut Screen,
        now: Now,
    ) -> io::Result<UiAction> {
        match (typed, self) {
            (Some(UserInput::Input(Input::Key(key))), _) => return Ok(input::press(screen, key, now)),
            (Some(UserInput::Input(Input::Pasted(text))), _)
                if screen.reading.page == reading::Page::Talk =>
            {
                screen.wakes(now);
                typing::paste(screen, &text, now);
            }
            (Some(UserInput::Input(Input::Pasted(text))), _) => input::paste(screen, &text),
            (Some(UserInput::Input(Input::Resized)), _) => {
                screen.forget_hint();
                screen.reading.resized(now);
            }
            (Some(UserInput::Line(line)), Self::Plain(plain)) => {
                return plain.handle_line(screen, &line, now);
            }
            (Some(UserInput::Said(action)), _) => return Ok(web::handle_action(screen, action, now)),
            (Some(UserInput::Line(_)), Self::Screen { .. } | Self::Web(_)) => {}
            (None, _) => return Ok(UiAction::Quit),
        }
        Ok(UiAction::Nothing)
    }
}

/// User input from any front end.
enum UserInput {
    Input(Input),
    Line(String),
    Said(PageAction),
}

/// The kind of user interface to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UiMode {
    /// A full-screen terminal interface.
    Screen,
    /// Plain lines of text, suitable for screen readers.
    Plain,
    /// A page in the browser.
    Web,
}

/// Runs the user interface until the user quits or a termination signal arrives.
pub(crate) async fn run(
    shape: UiMode,
    openings: Vec<InitialState>,
    mut clinics: Clinics,
    mut signals: Signals,
) -> Result<(), ExitError> {
    let clock = Clock::start();
    let mut screens = openings.into_iter().map(|opening| Screen::new(opening, clock.now()));
    let Some(first) = screens.next() else { return Ok(()) };
    let mut screens = Screens::new(first, screens.collect());
    let mut face = Frontend::open(shape, clock).await.map_err(|error| terminal_error(&error))?;
    let speaker = Speaker::open();
    let mut tick = tokio::time::interval(TICK);
    loop {
        let (now, at) = (clock.now(), screens.at);
        // If the agent has stopped, no receipt can be sent, but the patient must still be able to dismiss the alert.
        screens
            .shown
            .confirm(now, |id| !clinics.runs(at) || clinics.try_send(at, AgentCommand::Acknowledge(id)));
        if let Some(priority) = screens.iter_mut().filter_map(|screen| screen.rings(now)).max() {
            speaker.play(priority);
        }
        for (screen, clinic) in screens.iter_mut().zip(clinics.iter()) {
            screen.update_setup(clinic.provisioner.view(), shape == UiMode::Screen, now);
        }
        screens.shown.leave_idle_chat(now);
        screens.arrange(now);
        face.show(&mut screens.shown, now).map_err(|error| terminal_error(&error))?;
        if let Some(read) = screens.shown.take_read() {
            clinics.try_send(screens.at, AgentCommand::Talk(read));
        }
        let act = tokio::select! {
            (at, event) = clinics.next() => match event {
                Some(event) => {
                    screens.apply_event(at, &event, clock.now());
                    if face.is_unattended() && matches!(event, AgentEvent::Disconnected { stays_out: true, .. }) {
                        // Stop the agent, because no user is present to request a reconnection.
                        clinics.enqueue(at, AgentCommand::Stop);
                    }
                    continue;
                }
                // Keep the interface open after an agent stops, so that the patient can read the reason.
                None if clinics.any_runs() || screens.iter().any(Screen::is_stopped) && !face.is_unattended() => continue,
                None => UiAction::Quit,
            },
            typed = face.next() => face.handle_input(typed, &mut screens.shown, clock.now()).map_err(|error| terminal_error(&error))?,
            _ = tick.tick() => continue,
            () = signals.next() => UiAction::Quit,
        };
        match act {
            UiAction::Nothing => {}
            UiAction::Tell(command) => {
                dispatch_command(&clinics, screens.at, command, &mut screens, clock.now());
            }
            UiAction::Write(at, draft) => {
                dispatch_command(
                    &clinics,
                    at,
                    AgentCommand::Talk(ConversationAction::Say(draft)),
                    &mut screens,
                    clock.now(),
                );
            }
            UiAction::Turn(at) => screens.switch_to(at, clock.now()),
            UiAction::Provision(action) => {
                if let Some(clinic) = clinics.iter().nth(screens.at)
                    && let Err(stop) = provisioning::act(&clinic.provisioner, action).await
                {
                    screens.shown.show_hint(sentence(&stop.to_string()), clock.now());
                }
            }
            UiAction::Quit => break,
        }
    }
    drop(face);
    let ended = clinics.end(|_, _| {}).await;
    // Exit with the message that the screen showed. Different wording would look like a second problem.
    let stopped = screens.iter().find(|screen| screen.is_stopped());
    ended.map_err(|stop| match stopped.and_then(|screen| problems::connection_problem(screen, clock.now())) {
        Some(message) => ExitError::new(ExitError::exit_of(&stop), message),
        None => stop,
    })
}

/// Sends a command to one clinic's agent, or a call for help to all of them, and shows a hint if that fails.
fn dispatch_command(clinics: &Clinics, at: usize, command: AgentCommand, screens: &mut Screens, now: Now) {
    const BUSY: &str = "This app is busy; press the key again in a moment.";
    let is_taken = match command {
        AgentCommand::Help(wanted) => {
            let lines = screens.iter().enumerate().filter(|(_, screen)| screen.has_active_agent());
            let is_taken = lines.filter(|(at, _)| !clinics.try_send(*at, command.clone())).count() == 0;
            if is_taken && !wanted {
                // Clear the call for all clinics at once, so that the display does not switch to the clinic that
                // confirms last.
                screens.iter_mut().for_each(|screen| screen.update_call_status(&HelpCallStatus::Over, now));
            }
            is_taken
        }
        AgentCommand::Talk(ConversationAction::Say(_) | ConversationAction::Withdraw(_)) => {
            let reason =
                if clinics.runs(at) { BUSY } else { "This computer can no longer reach this clinic." };
            if !clinics.try_send(at, command) {
                screens.apply_event(at, &AgentEvent::MessageRefused { reason: reason.to_owned() }, now);
            }
            true
        }
        AgentCommand::Talk(_) => clinics.try_send(at, command) || !clinics.runs(at),
        _ => clinics.try_send(at, command),
    };
    if !is_taken {
        screens.shown.show_hint(BUSY, now);
    }
}

fn terminal_error(error: &io::Error) -> ExitError {
    ExitError::new(
        Exit::Failed,
        format!("cannot use the terminal: {error}; use --headless to run without one"),
    )
}
