//! The events that the agent emits and the commands that it accepts.

use std::{path::PathBuf, time::Duration};

use host::{
    datadir::DataDirError,
    exit::{Exit, ExitError},
};
use patient_core::{AlertNotice, HelpCallStatus};
use protocol::{
    alert::Stage,
    error::Refusal,
    group::Epoch,
    id::{AlertId, DoctorId, GatewayId, PatientId, SessionId},
    pairing::code::PairingCode,
    patient_info::{Names, OwnVitals},
};
use thiserror::Error;

use crate::{
    conversation::{Conversation, ConversationAction},
    store::StoreError,
};

/// An event from the agent to the user interface. Reasons are complete sentences, ready to display.
#[derive(Debug, Clone)]
pub enum AgentEvent {
    /// A pairing code is needed; reply with [`AgentCommand::Code`].
    CodeWanted {
        /// Why the previous pairing code was rejected.
        why: Option<String>,
    },
    /// The client is paired and has loaded its stored identity.
    Identified {
        patient: PatientId,
        doctor: DoctorId,
        /// Alerts of the last 30 days, oldest first.
        kept: Vec<AlertNotice>,
    },
    /// The display names of the clinic and the patient, emitted first from storage and then as the gateway sends them.
    Names(Names),
    /// The status and latest readings of the patient's own devices.
    OwnVitals(OwnVitals),
    /// The status of the patient's call for help changed. The call may come from this computer or a wearable.
    Help(HelpCallStatus),
    /// The agent is connecting to the gateway.
    Connecting { gateway: String },
    /// Pairing succeeded and the credentials are stored.
    Paired {
        /// The patient that this computer is now paired as.
        patient: PatientId,
        doctor: DoctorId,
        gateway: GatewayId,
        /// The directory in which the keys are stored.
        folder: PathBuf,
    },
    /// Login succeeded and a session is open.
    Session {
        session: SessionId,
        /// Whether the session was resumed with a ticket instead of a full login.
        resumed: bool,
        /// Whether the connection uses post-quantum key exchange.
        protected: bool,
    },
    /// The group key for this epoch arrived, so its broadcasts can be decrypted.
    Group(Epoch),
    /// An alert arrived, possibly as a duplicate.
    Alert(AlertNotice),
    /// An incoming alert was rejected and will not be shown.
    AlertRefused { reason: String },
    /// The patient confirmed reading the alert.
    Acknowledged(AlertId),
    /// A receipt for an alert was sent to the gateway.
    Receipt {
        alert: AlertId,
        /// The stage that the receipt confirms: decrypted or acknowledged.
        stage: Stage,
    },
    /// The current state of the conversation with the clinic. May never be emitted for an empty conversation.
    Conversation(Conversation),
    /// The patient's message is stored and queued for sending.
    MessageKept,
    /// The patient's request to send or withdraw a message was rejected.
    MessageRefused { reason: String },
    /// The message was rejected because of its attachment. [`Self::MessageRefused`] follows.
    FileRefused,
    /// A message or attachment was not transferred and will not be retried automatically.
    MessagesLost { reason: String },
    /// Clinics that the patient is paired with but that this run of the client does not connect to.
    LeftOut(Vec<DoctorId>),
    /// Why messaging is paused, or `None` when it resumes.
    ConversationFault(Option<String>),
    /// Whether the gateway's version supports conversations. Emitted when this changes.
    Converses(bool),
    /// The result of verifying the clinic's audit journal.
    Audit(crate::audit::AuditStatus),
    /// The gateway or this client rejected a login or request.
    Refused {
        /// The reason for the rejection and how to resolve it.
        reason: String,
    },
    /// The gateway's refusal as a typed value. [`Self::Refused`] follows with the technical explanation.
    GatewayRefused(Refusal),
    /// Storing alerts on this computer started failing, or recovered.
    Storage {
        /// The storage error and its remedy, or `None` after recovery.
        fault: Option<String>,
    },
    /// The session is over.
    Disconnected {
        reason: String,
        /// Whether automatic reconnection is suspended until [`AgentCommand::Return`].
        stays_out: bool,
    },
    /// The agent is waiting before it reconnects automatically.
    Waiting {
        /// Why the client is not connected.
        reason: String,
        /// The delay before the next connection attempt.
        retry: Duration,
    },
    /// The agent stopped because of an error.
    Stopped {
        /// The error and how to resolve it.
        message: String,
    },
    /// The category of the error that stops the agent, used to explain it to the patient. [`Self::Stopped`] follows.
    Ends(StopReason),
    /// Whether a device is sending the patient's vital signs. Emitted at start-up if one was sending in the last run,
    /// and then on each change.
    Worn(bool),
}

/// Why the agent stopped, in the categories that are explained to the patient.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    /// The clinic revoked this computer's access.
    Revoked,
    /// Another instance of the client is already running on this computer.
    RunsAlready,
    /// Another computer took over the session and now receives the patient's alerts.
    Displaced,
    /// The server is not the gateway that this computer paired with.
    Stranger,
    /// The client's stored data cannot be read or used.
    Unreadable,
    /// The command-line arguments or configuration are invalid.
    Misused,
}

/// A command from the user interface to the agent.
#[derive(Debug, Clone)]
pub enum AgentCommand {
    /// The pairing code that the user entered.
    Code(PairingCode),
    /// The patient has read this alert.
    Acknowledge(AlertId),
    /// Calls for help (`true`) or cancels the call (`false`).
    Help(bool),
    /// Sends, withdraws or reads messages in the conversation with the clinic.
    Talk(ConversationAction),
    /// Disconnects at the patient's request and stays offline.
    Leave,
    /// Reconnects now, whether the client is offline by choice or waiting to retry.
    Return,
    /// Closes the session and stops the agent.
    Stop,
}

/// An error that stopped the agent. Each message includes the remedy.
#[derive(Debug, Error)]
pub enum AgentError {
    /// This computer is not paired, no code was given, and the client cannot prompt for one.
    #[error("{0}")]
    NotPaired(String),
    /// The pairing code was rejected and the client cannot prompt for another.
    #[error("{0}")]
    Code(String),
    /// The requested provisioning code cannot be shown.
    #[error("{0}")]
    NoCode(ExitError),
    /// The stored identity or the gateway does not match the requested patient or doctor ID.
    #[error("{0}")]
    Another(String),
    /// The server is not the pinned gateway.
    #[error("{0}")]
    NotTheGateway(String),
    /// Another session with the same identity replaced this one.
    #[error("{0}")]
    Displaced(String),
    /// The clinic revoked this computer's access.
    #[error("{0}")]
    Revoked(String),
    /// The data directory cannot be used.
    #[error("{0}")]
    Store(StoreError),
    /// The gateway and this client are incompatible.
    #[error("{0}")]
    Protocol(String),
}

impl From<StoreError> for AgentError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl AgentError {
    /// Returns the error's category, used to explain it to the patient.
    #[must_use]
    pub const fn ending(&self) -> StopReason {
        match self {
            Self::Revoked(_) => StopReason::Revoked,
            Self::Displaced(_) => StopReason::Displaced,
            Self::NotTheGateway(_) => StopReason::Stranger,
            Self::Store(StoreError::Folder { source: DataDirError::InUse(_), .. }) => StopReason::RunsAlready,
            Self::Store(
                StoreError::WhichOne(_) | StoreError::Folder { source: DataDirError::Unknown { .. }, .. },
            )
            | Self::NotPaired(_)
            | Self::Code(_)
            | Self::NoCode(_)
            | Self::Another(_)
            | Self::Protocol(_) => StopReason::Misused,
            Self::Store(_) => StopReason::Unreadable,
        }
    }

    /// Returns the process exit status for this error.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::NoCode(stop) => ExitError::exit_of(stop),
            Self::NotPaired(_) | Self::Code(_) | Self::Another(_) | Self::Revoked(_) => Exit::Configuration,
            Self::Store(StoreError::Folder { source, .. }) => source.exit(),
            Self::Store(_) => Exit::Configuration,
            Self::NotTheGateway(_) | Self::Displaced(_) | Self::Protocol(_) => Exit::Failed,
        }
    }
}
