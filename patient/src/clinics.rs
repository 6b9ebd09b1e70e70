//! The agents of one patient, one for each clinic. They share nothing: one that ends, or has no connection, stops no other.

use std::{future::poll_fn, slice, task::Poll, time::Duration};

use host::exit::{Exit, Stop};
use provision::device::{Flags, Provisioner};
use tokio::{sync::mpsc, task::JoinHandle};

use crate::{
    agent::{Agent, AgentCommand, AgentError, AgentEvent, AgentHandle},
    plan::{LeftOut, Start},
};

/// Longest wait for a goodbye once the program was told to end.
const GOODBYE: Duration = Duration::from_secs(2);
/// Commands that may wait for a busy agent. Messages get half of the places: a call for help and the end always find one.
const BACKLOG: usize = 4_096;

/// A running agent, or one that has ended.
pub(crate) struct Clinic {
    /// Whose gateway it is, as soon as that is known.
    pub(crate) doctor: Option<String>,
    pub(crate) provisioner: Provisioner,
    handle: AgentHandle,
    backlog: mpsc::Sender<AgentCommand>,
    task: JoinHandle<Result<(), AgentError>>,
    runs: bool,
}

pub(crate) struct Clinics {
    all: Vec<Clinic>,
    /// Who was heard last: they take turns.
    turn: usize,
    left_out: LeftOut,
    /// What is told next in the name of the first.
    due: Option<AgentEvent>,
}

impl Clinics {
    /// `--provision` is meant for the first.
    pub(crate) fn start(starts: Vec<Start>, flags: Flags, left_out: LeftOut) -> Self {
        let start = |(at, (config, place, link)): (usize, Start)| {
            let doctor = config.doctor.as_ref().map(ToString::to_string);
            let flags = if at == 0 { flags } else { Flags::default() };
            let (handle, task, provisioner) = Agent::start_with(config, place, link, Some(flags));
            Clinic {
                doctor,
                provisioner,
                backlog: backlog(handle.commands.clone()),
                handle,
                task,
                runs: true,
            }
        };
        Self { all: starts.into_iter().enumerate().map(start).collect(), turn: 0, left_out, due: None }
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
            Some(_) => Err("This computer has no connection with that clinic any more.".to_owned()),
            None => {
                let known: Vec<_> = self.all.iter().filter_map(|clinic| clinic.doctor.as_deref()).collect();
                Err(format!("Say with \"doctor\" for whom it is: {}.", known.join(" or ")))
            }
        }
    }

    /// The next event of any of them; none: that agent has ended. May be cancelled.
    pub(crate) async fn next(&mut self) -> (usize, Option<AgentEvent>) {
        if let Some(due) = self.due.take() {
            return (0, Some(due));
        }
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
                    if let (0, Some(AgentEvent::Identified { patient, .. })) = (self.turn, &event) {
                        self.due = self.left_out.of(patient).map(AgentEvent::LeftOut);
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

    /// The agent gets it as soon as it has room, in this order. Nobody waits for that: another clinic may have an emergency. Says whether it
    /// was taken.
    pub(crate) fn tell_surely(&self, at: usize, command: AgentCommand) -> bool {
        let reserved = if matches!(command, AgentCommand::Talk(_)) { BACKLOG / 2 } else { 0 };
        self.all.get(at).is_some_and(|clinic| {
            clinic.backlog.capacity() > reserved && clinic.backlog.try_send(command).is_ok()
        })
    }

    /// Tells all to end and waits for their goodbyes, at most two seconds. The first that had failed says why.
    pub(crate) async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), Stop> {
        let ends = self.all.into_iter().map(|clinic| clinic.end(&see));
        futures_util::future::join_all(ends).await.into_iter().collect()
    }
}

/// A way to an agent that is longer than its own queue.
fn backlog(commands: mpsc::Sender<AgentCommand>) -> mpsc::Sender<AgentCommand> {
    let (backlog, mut waiting) = mpsc::channel(BACKLOG);
    tokio::spawn(async move {
        while let Some(command) = waiting.recv().await {
            commands.send(command).await.ok();
        }
    });
    backlog
}

impl Clinic {
    async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), Stop> {
        let Self { doctor, handle: AgentHandle { mut events, .. }, backlog, task, .. } = self;
        let abort = task.abort_handle();
        let goodbye = async {
            // Behind what a script has said before.
            backlog.try_send(AgentCommand::Stop).ok();
            drop(backlog);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_a_busy_agent_has_no_room_for_comes_later_and_nobody_waits() {
        let (commands, mut heard) = mpsc::channel(1);
        let backlog = backlog(commands);
        for command in [AgentCommand::Return, AgentCommand::Return, AgentCommand::Stop] {
            backlog.try_send(command).unwrap();
        }
        let heard = [heard.recv().await, heard.recv().await, heard.recv().await];
        assert!(matches!(heard, [Some(_), Some(AgentCommand::Return), Some(AgentCommand::Stop)]));
    }
}
