//! Runs one agent per clinic for a patient. The agents are independent, so one that stops or disconnects does not
//! affect the others.

use std::{future::poll_fn, slice, task::Poll, time::Duration};

use host::exit::{Exit, ExitError};
use provision::device::{Flags, Provisioner};
use tokio::{sync::mpsc, task::JoinHandle};

use crate::{
    agent::{Agent, AgentCommand, AgentError, AgentEvent, AgentHandle},
    plan::{AgentSpec, SkippedClinics},
};

/// How long to wait at shutdown for an agent to close its session.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Capacity of the overflow queue for a busy agent. Messages may use only half, so that calls for help and stop
/// commands always fit.
const BACKLOG: usize = 4_096;

/// The agent for one clinic, whether running or stopped.
pub(crate) struct Clinic {
    /// The doctor ID of this clinic's gateway, once known.
    pub(crate) doctor: Option<String>,
    pub(crate) provisioner: Provisioner,
    handle: AgentHandle,
    backlog: mpsc::Sender<AgentCommand>,
    task: JoinHandle<Result<(), AgentError>>,
    runs: bool,
}

pub(crate) struct Clinics {
    all: Vec<Clinic>,
    /// Index of the agent polled last, for round-robin fairness.
    turn: usize,
    left_out: SkippedClinics,
    /// The pending notice of skipped clinics, emitted after the first clinic's agent identifies the patient.
    due: Option<AgentEvent>,
}

impl Clinics {
    /// Starts an agent for each clinic. `--provision` applies only to the first.
    pub(crate) fn start(starts: Vec<AgentSpec>, flags: Flags, left_out: SkippedClinics) -> Self {
        let start = |(at, (config, place, link)): (usize, AgentSpec)| {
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

    /// Returns the index of the clinic that a script addresses. With several clinics the doctor ID is required, so that
    /// no message goes to the wrong one.
    pub(crate) fn index_of(&self, doctor: Option<&str>) -> Result<usize, String> {
        let is_meant = |clinic: &Clinic| match (doctor, &clinic.doctor) {
            (Some(meant), Some(known)) => meant.eq_ignore_ascii_case(known),
            (meant, _) => meant.is_none() && self.all.len() == 1,
        };
        match self.all.iter().position(is_meant) {
            Some(at) if self.runs(at) => Ok(at),
            Some(_) => Err("This computer is no longer connected to that clinic.".to_owned()),
            None => {
                let known: Vec<_> = self.all.iter().filter_map(|clinic| clinic.doctor.as_deref()).collect();
                Err(format!("Set \"doctor\" to choose the recipient: {}.", known.join(" or ")))
            }
        }
    }

    /// Returns the next event from any agent, with that agent's index. `None` means that the agent stopped.
    /// Cancel-safe.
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

    /// Sends a command to one agent without waiting, and returns whether it was queued.
    pub(crate) fn try_send(&self, at: usize, command: AgentCommand) -> bool {
        self.all.get(at).is_some_and(|clinic| clinic.handle.commands.try_send(command).is_ok())
    }

    /// Queues a command for in-order delivery to a possibly busy agent, and returns whether it was queued. Never
    /// blocks, because that could delay another clinic's emergency alert.
    pub(crate) fn enqueue(&self, at: usize, command: AgentCommand) -> bool {
        let reserved = if matches!(command, AgentCommand::Talk(_)) { BACKLOG / 2 } else { 0 };
        self.all.get(at).is_some_and(|clinic| {
            clinic.backlog.capacity() > reserved && clinic.backlog.try_send(command).is_ok()
        })
    }

    /// Stops all agents, waits up to two seconds for them, and returns the first error.
    pub(crate) async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), ExitError> {
        let ends = self.all.into_iter().map(|clinic| clinic.end(&see));
        futures_util::future::join_all(ends).await.into_iter().collect()
    }
}

/// Puts a larger overflow queue in front of an agent's command channel.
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
    async fn end(self, see: impl Fn(Option<&str>, &AgentEvent)) -> Result<(), ExitError> {
        let Self { doctor, handle: AgentHandle { mut events, .. }, backlog, task, .. } = self;
        let abort = task.abort_handle();
        let goodbye = async {
            // Use the overflow queue so that the stop command follows a script's earlier commands.
            backlog.try_send(AgentCommand::Stop).ok();
            drop(backlog);
            while let Some(event) = events.recv().await {
                see(doctor.as_deref(), &event);
            }
            match task.await {
                Ok(ended) => ended.map_err(|error| ExitError::new(error.exit(), error.to_string())),
                Err(error) => Err(ExitError::new(Exit::Failed, error.to_string())),
            }
        };
        tokio::time::timeout(SHUTDOWN_TIMEOUT, goodbye).await.unwrap_or_else(|_| {
            abort.abort();
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn backlog_delivers_to_busy_agent_without_blocking() {
        let (commands, mut heard) = mpsc::channel(1);
        let backlog = backlog(commands);
        for command in [AgentCommand::Return, AgentCommand::Return, AgentCommand::Stop] {
            backlog.try_send(command).unwrap();
        }
        let heard = [heard.recv().await, heard.recv().await, heard.recv().await];
        assert!(matches!(heard, [Some(_), Some(AgentCommand::Return), Some(AgentCommand::Stop)]));
    }
}
