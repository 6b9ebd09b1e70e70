//! The agents of one patient, one for each clinic. They share nothing: one that ends, or has no connection, stops no other.

use std::{future::poll_fn, slice, task::Poll, time::Duration};

use host::exit::{Exit, Stop};
use provision::device::{Flags, Provisioner};
use tokio::task::JoinHandle;

use crate::{
    agent::{Agent, AgentCommand, AgentError, AgentEvent, AgentHandle},
    plan::Start,
};

/// Longest wait for a goodbye once the program was told to end.
const GOODBYE: Duration = Duration::from_secs(2);

/// A running agent, or one that has ended.
pub(crate) struct Clinic {
    /// Whose gateway it is, as soon as that is known.
    pub(crate) doctor: Option<String>,
    pub(crate) provisioner: Provisioner,
    handle: AgentHandle,
    task: JoinHandle<Result<(), AgentError>>,
    runs: bool,
}

pub(crate) struct Clinics {
    all: Vec<Clinic>,
    /// Who was heard last: they take turns.
    turn: usize,
}

impl Clinics {
    /// `--provision` is meant for the first.
    pub(crate) fn start(starts: Vec<Start>, flags: Flags) -> Self {
        let start = |(at, (config, place, link)): (usize, Start)| {
            let doctor = config.doctor.as_ref().map(ToString::to_string);
            let flags = if at == 0 { flags } else { Flags::default() };
            let (handle, task, provisioner) = Agent::start_with(config, place, link, Some(flags));
            Clinic { doctor, provisioner, handle, task, runs: true }
        };
        Self { all: starts.into_iter().enumerate().map(start).collect(), turn: 0 }
    }

    pub(crate) fn iter(&self) -> slice::Iter<'_, Clinic> {
        self.all.iter()
    }

    pub(crate) fn doctor(&self, at: usize) -> Option<&str> {
        self.all.get(at)?.doctor.as_deref()
    }

    pub(crate) fn runs(&self, at: usize) -> bool {
        self.all.get(at).is_some_and(|clinic| clinic.runs)
    }

    pub(crate) fn any_runs(&self) -> bool {
        self.all.iter().any(|clinic| clinic.runs)
    }

    /// Which one a script means. With several it must say so: no message may go to another doctor than was meant.
    pub(crate) fn of(&self, doctor: Option<&str>) -> Result<usize, String> {
        let is_meant = |clinic: &Clinic| match (doctor, &clinic.doctor) {
            (Some(meant), Some(known)) => meant.eq_ignore_ascii_case(known),
            (meant, _) => meant.is_none() && self.all.len() == 1,
        };
        match self.all.iter().position(is_meant) {
            Some(at) if self.runs(at) => Ok(at),
            Some(_) => Err("This computer has no connection with that doctor any more.".to_owned()),
            None => {
                let known: Vec<_> = self.all.iter().filter_map(|clinic| clinic.doctor.as_deref()).collect();
                Err(format!("Say with \"doctor\" for whom it is: {}.", known.join(" or ")))
            }
        }
    }

    /// The next event of any of them; none: that agent has ended. May be cancelled.
    pub(crate) async fn next(&mut self) -> (usize, Option<AgentEvent>) {
        poll_fn(|context| {
            for _ in 0..self.all.len() {
                self.turn = (self.turn + 1) % self.all.len();
                if let Some(clinic) = self.all.get_mut(self.turn).filter(|clinic| clinic.runs)
                    && let Poll::Ready(event) = clinic.handle.events.poll_recv(context)
                {
                    clinic.runs = event.is_some();
                    if let Some(AgentEvent::Identified { doctor, .. } | AgentEvent::Paired { doctor, .. }) =
                        &event
                    {
                        clinic.doctor = Some(doctor.to_string());
                    }
                    return Poll::Ready((self.turn, event));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// Whether the agent has taken it.
    pub(crate) fn tell(&self, at: usize, command: AgentCommand) -> bool {
        self.all.get(at).is_some_and(|clinic| clinic.handle.commands.try_send(command).is_ok())
    }

    /// Waits until it has, or has ended. Events are heard meanwhile, because an agent waits for that.
    pub(crate) async fn tell_surely(
        &mut self,
        at: usize,
        command: AgentCommand,
        see: impl Fn(Option<&str>, &AgentEvent),
    ) {
        let Some(Clinic { handle: AgentHandle { events, commands }, doctor, .. }) = self.all.get_mut(at)
        else {
            return;
        };
        loop {
            tokio::select! {
                biased;
                room = commands.reserve() => return room.map_or((), |room| room.send(command)),
                Some(event) = events.recv() => see(doctor.as_deref(), &event),
            }
        }
    }

    /// Tells all to end and waits for their goodbyes, at most two seconds. The first that had failed says why.
    pub(crate) async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), Stop> {
        let ends = self.all.into_iter().map(|clinic| clinic.end(&see));
        futures_util::future::join_all(ends).await.into_iter().collect()
    }
}

impl Clinic {
    async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), Stop> {
        let Self { doctor, handle: AgentHandle { mut events, commands }, task, .. } = self;
        let abort = task.abort_handle();
        let goodbye = async {
            // A full queue of commands means that the agent is busy; it ends when the last sender is gone.
            let _asked = commands.try_send(AgentCommand::Stop).is_ok();
            drop(commands);
            while let Some(event) = events.recv().await {
                see(doctor.as_deref(), &event);
            }
            match task.await {
                Ok(ended) => ended.map_err(|error| Stop::new(error.exit(), error.to_string())),
                Err(error) => Err(Stop::new(Exit::Failed, error.to_string())),
            }
        };
        tokio::time::timeout(GOODBYE, goodbye).await.unwrap_or_else(|_| {
            abort.abort();
            Ok(())
        })
    }
}
