//! The patient's user interface: turns agent events and key presses into a display.
//!
//! The modules separate state, wording, input handling and rendering (`view`). `plain` presents the same state as lines
//! of text, and `web` as a browser page. The terminal is restored on every exit path.

#[cfg(test)]
mod fixtures;
mod help;
mod input;
mod messages;
mod plain;
mod reading;
mod setup;
mod several;
mod state;
mod talk;
#[cfg(test)]
mod talk_tests;
mod trouble;
mod typing;
mod view;
mod web;
mod words;

use std::{io, time::Duration};

use host::{
    Clock,
    exit::{Exit, Stop},
    signals::Signals,
    sound::Speaker,
    terminal::{Input, Page, keys},
};
use protocol::{
    id::{DoctorId, PatientId},
    time::Now,
};
use tokio::sync::mpsc::Receiver;

use self::{
    input::Act,
    plain::Plain,
    reading::Shown,
    several::Screens,
    state::Screen,
    view::Palette,
    web::{Said, Web},
};
use crate::{
    agent::{AgentCommand, AgentConfig, AgentEvent, Call},
    clinics::Clinics,
    conversation::Wish,
    link::LinkSettings,
    provisioning,
    wording::sentence,
};

/// Redraw interval, which keeps elapsed times up to date.
const TICK: Duration = Duration::from_millis(500);

/// What the screen shows before the first event.
#[derive(Debug, Clone)]
pub(crate) struct Opening {
    pub(crate) patient: Option<PatientId>,
    pub(crate) doctor: Option<DoctorId>,
    pub(crate) gateway: String,
}

impl Opening {
    pub(crate) fn of(config: &AgentConfig, link: &LinkSettings) -> Self {
        Self { patient: config.id.clone(), doctor: config.doctor.clone(), gateway: link.gateway.clone() }
    }
}

/// The active front end: full-screen terminal, plain text or browser page.
enum Face {
    Screen { page: Page, keys: Receiver<Input>, palette: Palette },
    Plain(Plain),
    Web(Web),
}

impl Face {
    async fn open(form: Shape, clock: Clock) -> io::Result<Self> {
        match form {
            Shape::Plain => return Ok(Self::Plain(Plain::open(clock))),
            Shape::Web => return Web::open().await.map(Self::Web),
            Shape::Screen => {}
        }
        Ok(Self::Screen { page: Page::open()?, keys: keys(), palette: Palette::of_environment() })
    }

    /// Renders the current state or, in plain mode, prints what has changed.
    fn show(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        match self {
            Self::Plain(plain) => plain.tell(screen, now),
            Self::Web(web) => web.tell(screen, now),
            Self::Screen { page, palette, .. } => {
                let mut shown = Shown::default();
                page.draw(|frame| shown = view::draw(frame, screen, *palette, now))?;
                screen.saw(shown);
                Ok(())
            }
        }
    }

    async fn next(&mut self) -> Option<Typed> {
        match self {
            Self::Plain(plain) => plain.next().await.map(Typed::Line),
            Self::Web(web) => web.next().await.map(Typed::Said),
            Self::Screen { keys, .. } => keys.recv().await.map(Typed::Input),
        }
    }

    /// Whether standard input has ended in plain mode, so that no user can respond.
    const fn is_alone(&self) -> bool {
        matches!(self, Self::Plain(plain) if plain.is_alone())
    }

    /// Applies user input to the screen state and returns any action for the main loop.
    fn take(&mut self, typed: Option<Typed>, screen: &mut Screen, now: Now) -> io::Result<Act> {
        match (typed, self) {
            (Some(Typed::Input(Input::Key(key))), _) => return Ok(input::press(screen, key, now)),
            (Some(Typed::Input(Input::Pasted(text))), _) if screen.reading.page == reading::Page::Talk => {
                screen.wakes(now);
                typing::paste(screen, &text, now);
            }
            (Some(Typed::Input(Input::Pasted(text))), _) => input::paste(screen, &text),
            (Some(Typed::Input(Input::Resized)), _) => {
                screen.forget_hint();
                screen.reading.resized(now);
            }
            (Some(Typed::Line(line)), Self::Plain(plain)) => return plain.take(screen, &line, now),
            (Some(Typed::Said(said)), _) => return Ok(web::take(screen, said, now)),
            (Some(Typed::Line(_)), Self::Screen { .. } | Self::Web(_)) => {}
            (None, _) => return Ok(Act::Quit),
        }
        Ok(Act::Nothing)
    }
}

/// User input from any front end.
enum Typed {
    Input(Input),
    Line(String),
    Said(Said),
}

/// The kind of user interface to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A full-screen terminal interface.
    Screen,
    /// Plain lines of text, suitable for screen readers.
    Plain,
    /// A page in the browser.
    Web,
}

/// Runs the user interface until the user quits or a termination signal arrives.
pub(crate) async fn run(
    shape: Shape,
    openings: Vec<Opening>,
    mut clinics: Clinics,
    mut signals: Signals,
) -> Result<(), Stop> {
    let clock = Clock::start();
    let mut screens = openings.into_iter().map(|opening| Screen::new(opening, clock.now()));
    let Some(first) = screens.next() else { return Ok(()) };
    let mut screens = Screens::new(first, screens.collect());
    let mut face = Face::open(shape, clock).await.map_err(|error| broken(&error))?;
    let speaker = Speaker::open();
    let mut tick = tokio::time::interval(TICK);
    loop {
        let (now, at) = (clock.now(), screens.at);
        // If the agent has stopped, no receipt can be sent, but the patient must still be able to dismiss the alert.
        screens.shown.confirm(now, |id| !clinics.runs(at) || clinics.tell(at, AgentCommand::Acknowledge(id)));
        if let Some(priority) = screens.iter_mut().filter_map(|screen| screen.rings(now)).max() {
            speaker.play(priority);
        }
        for (screen, clinic) in screens.iter_mut().zip(clinics.iter()) {
            screen.see_setup(clinic.provisioner.view(), shape == Shape::Screen, now);
        }
        screens.shown.leave_idle_talk(now);
        screens.arrange(now);
        face.show(&mut screens.shown, now).map_err(|error| broken(&error))?;
        if let Some(read) = screens.shown.take_read() {
            clinics.tell(screens.at, AgentCommand::Talk(read));
        }
        let act = tokio::select! {
            (at, event) = clinics.next() => match event {
                Some(event) => {
                    screens.see(at, &event, clock.now());
                    if face.is_alone() && matches!(event, AgentEvent::Disconnected { stays_out: true, .. }) {
                        // Stop the agent, because no user is present to request a reconnection.
                        clinics.tell_surely(at, AgentCommand::Stop);
                    }
                    continue;
                }
                // Keep the interface open after an agent stops, so that the patient can read the reason.
                None if clinics.any_runs() || screens.iter().any(Screen::is_stopped) && !face.is_alone() => continue,
                None => Act::Quit,
            },
            typed = face.next() => face.take(typed, &mut screens.shown, clock.now()).map_err(|error| broken(&error))?,
            _ = tick.tick() => continue,
            () = signals.next() => Act::Quit,
        };
        match act {
            Act::Nothing => {}
            Act::Tell(command) => tell(&clinics, screens.at, command, &mut screens, clock.now()),
            Act::Write(at, draft) => {
                tell(&clinics, at, AgentCommand::Talk(Wish::Say(draft)), &mut screens, clock.now());
            }
            Act::Turn(at) => screens.turn(at, clock.now()),
            Act::Provision(action) => {
                if let Some(clinic) = clinics.iter().nth(screens.at)
                    && let Err(stop) = provisioning::act(&clinic.provisioner, action).await
                {
                    screens.shown.say(sentence(&stop.to_string()), clock.now());
                }
            }
            Act::Quit => break,
        }
    }
    drop(face);
    let ended = clinics.end(|_, _| {}).await;
    // Exit with the message that the screen showed. Different wording would look like a second problem.
    let stopped = screens.iter().find(|screen| screen.is_stopped());
    ended.map_err(|stop| match stopped.and_then(|screen| trouble::trouble(screen, clock.now())) {
        Some(said) => Stop::new(Stop::exit_of(&stop), said),
        None => stop,
    })
}

/// Sends a command to one clinic's agent, or a call for help to all of them, and shows a hint if that fails.
fn tell(clinics: &Clinics, at: usize, command: AgentCommand, screens: &mut Screens, now: Now) {
    const BUSY: &str = "Busy; press the key again in a moment.";
    let is_taken = match command {
        AgentCommand::Help(wanted) => {
            let lines = screens.iter().enumerate().filter(|(_, screen)| screen.has_line());
            let is_taken = lines.filter(|(at, _)| !clinics.tell(*at, command.clone())).count() == 0;
            if is_taken && !wanted {
                // Clear the call for all clinics at once, so that the display does not switch to the clinic that
                // confirms last.
                screens.iter_mut().for_each(|screen| screen.hear_of_call(&Call::Over, now));
            }
            is_taken
        }
        AgentCommand::Talk(Wish::Say(_) | Wish::Withdraw(_)) => {
            let reason = if clinics.runs(at) { BUSY } else { "This computer no longer reaches this clinic." };
            if !clinics.tell(at, command) {
                screens.see(at, &AgentEvent::MessageRefused { reason: reason.to_owned() }, now);
            }
            true
        }
        AgentCommand::Talk(_) => clinics.tell(at, command) || !clinics.runs(at),
        _ => clinics.tell(at, command),
    };
    if !is_taken {
        screens.shown.say(BUSY, now);
    }
}

fn broken(error: &io::Error) -> Stop {
    Stop::new(Exit::Failed, format!("cannot use the terminal: {error}; use --headless to run without one"))
}
