//! The terminal screen: takes the agent's events and the person's keys, and draws. What is shown is decided in `state`,
//! `messages` and `reading`, in which words in `words`, `help` and `trouble`, how it looks in `view`, what a key means in `input`;
//! `plain` says the same in sentences, `web` on a page. The terminal is restored on every way out.

#[cfg(test)]
mod fixtures;
mod help;
mod input;
mod messages;
mod plain;
mod reading;
mod setup;
mod state;
mod trouble;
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
    state::{Screen, Standing},
    view::Palette,
    web::{Said, Web},
};
use crate::{
    agent::{AgentCommand, AgentConfig},
    clinics::Clinics,
    link::LinkSettings,
    provisioning,
    wording::sentence,
};

/// How often ages are counted on.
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

/// How the person is told, and answers.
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

    /// Shows how everything stands, or says what is new.
    fn show(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        match self {
            Self::Plain(plain) => plain.tell(screen, now),
            Self::Web(web) => web.tell(screen, now),
            Self::Screen { page, palette, .. } => {
                let mut shown = Shown::default();
                page.draw(|frame| shown = view::draw(frame, screen, *palette, now))?;
                screen.reading.saw(shown);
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

    /// Whether nobody is there who could answer.
    const fn is_alone(&self) -> bool {
        matches!(self, Self::Plain(plain) if plain.is_alone())
    }

    /// Carries out what was typed as far as the screen can, and says what is left to do.
    fn take(&mut self, typed: Option<Typed>, screen: &mut Screen, now: Now) -> io::Result<Act> {
        match (typed, self) {
            (Some(Typed::Input(Input::Key(key))), _) => return Ok(input::press(screen, key, now)),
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

/// From the person.
enum Typed {
    Input(Input),
    Line(String),
    Said(Said),
}

/// How somebody wants to be told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A screen in the terminal.
    Screen,
    /// Sentences.
    Plain,
    /// A page in the browser.
    Web,
}

/// Shows the screen, or says what it would show, until the person or a signal ends it.
pub(crate) async fn run(
    shape: Shape,
    mut openings: Vec<Opening>,
    mut clinics: Clinics,
    mut signals: Signals,
) -> Result<(), Stop> {
    let clock = Clock::start();
    let mut screen = Screen::new(openings.remove(0), clock.now());
    let mut face = Face::open(shape, clock).await.map_err(|error| broken(&error))?;
    let speaker = Speaker::open();
    let mut tick = tokio::time::interval(TICK);
    let Some(provisioner) = &clinics.iter().next().map(|clinic| clinic.provisioner.clone()) else {
        return Ok(());
    };
    loop {
        let now = clock.now();
        // Without an agent there is nobody to tell, and the text must still go when it was read.
        screen.confirm(now, |id| !clinics.runs(0) || clinics.tell(0, AgentCommand::Acknowledge(id)));
        if let Some(priority) = screen.rings(now) {
            speaker.play(priority);
        }
        screen.see_setup(provisioner.view(), shape == Shape::Screen, now);
        face.show(&mut screen, now).map_err(|error| broken(&error))?;
        let act = tokio::select! {
            (_, event) = clinics.next() => match event {
                Some(event) => {
                    screen.see(&event, clock.now());
                    if !face.is_alone() || !matches!(screen.standing, Standing::Out { .. }) {
                        continue;
                    }
                    // Nobody is here who could ask to return.
                    Act::Quit
                }
                None => {
                    if screen.is_stopped() && !face.is_alone() { continue } else { Act::Quit }
                }
            },
            typed = face.next() => face.take(typed, &mut screen, clock.now()).map_err(|error| broken(&error))?,
            _ = tick.tick() => continue,
            () = signals.next() => Act::Quit,
        };
        match act {
            Act::Nothing => {}
            Act::Tell(command) => {
                if !clinics.tell(0, command) {
                    screen.say("Busy; press the key again in a moment.", clock.now());
                }
            }
            Act::Provision(action) => {
                if let Err(stop) = provisioning::act(provisioner, action).await {
                    screen.say(sentence(&stop.to_string()), clock.now());
                }
            }
            Act::Quit => break,
        }
    }
    drop(face);
    let ended = clinics.end(|_, _| {}).await;
    // What the screen said, also where it was: in other words it would seem to be something else.
    let said = trouble::trouble(&screen, clock.now()).filter(|_| screen.is_stopped());
    ended.map_err(|stop| match said {
        Some(said) => Stop::new(Stop::exit_of(&stop), said),
        None => stop,
    })
}

fn broken(error: &io::Error) -> Stop {
    Stop::new(Exit::Failed, format!("the terminal cannot be used: {error}; --headless needs none"))
}
