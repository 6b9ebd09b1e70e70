//! What the agent tells and what it can be told.

use std::{path::PathBuf, time::Duration};

use host::{
    datadir::DataDirError,
    exit::{Exit, Stop},
};
use protocol::{
    alert::{Priority, Stage},
    error::Refusal,
    group::Epoch,
    id::{AlertId, DoctorId, GatewayId, PatientId, SessionId},
    own::{Names, OwnVitals},
    pairing::code::PairingCode,
    time::UnixMillis,
};
use thiserror::Error;

use crate::{
    conversation::{Conversation, Wish},
    store::StoreError,
};

/// What happened. Reasons are sentences for a person.
#[derive(Debug, Clone)]
pub enum AgentEvent {
    /// A code is needed; answer with [`AgentCommand::Code`].
    CodeWanted {
        /// Why the code before was refused.
        why: Option<String>,
    },
    /// This computer has a stored identity.
    Identified {
        patient: PatientId,
        doctor: DoctorId,
        /// Alerts of the last 30 days, oldest first.
        kept: Vec<AlertNotice>,
    },
    /// What people call the clinic and the patient: as it was kept, then as the gateway says it.
    Names(Names),
    /// How the patient's own devices stand.
    OwnVitals(OwnVitals),
    /// What became of the patient's call for help, on this computer or on a device.
    Help(Call),
    /// The gateway is dialled.
    Connecting { gateway: String },
    /// Paired, and that is stored.
    Paired {
        /// Who this computer now is.
        patient: PatientId,
        doctor: DoctorId,
        gateway: GatewayId,
        /// Where the keys are.
        folder: PathBuf,
    },
    /// Logged in.
    Session {
        session: SessionId,
        /// Whether a ticket opened it.
        resumed: bool,
        /// Whether recorded traffic stays closed to a later quantum computer.
        protected: bool,
    },
    /// Broadcasts of this epoch can be opened.
    Group(Epoch),
    /// An alert came, or came again.
    Alert(AlertNotice),
    /// An alert came that is not shown.
    AlertRefused { reason: String },
    /// The person has read it, and that is stored.
    Acknowledged(AlertId),
    /// A receipt was sent.
    Receipt {
        alert: AlertId,
        /// How far it came.
        stage: Stage,
    },
    /// How the conversation with the clinic stands. While it is empty this may never be told.
    Conversation(Conversation),
    /// What the patient wanted to say is on the disk, and will be sent.
    MessageKept,
    /// What the patient wanted to say, or to withdraw, is not.
    MessageRefused { reason: String },
    /// It is the file that cannot be sent. [`Self::MessageRefused`] follows.
    FileRefused,
    /// Something of the conversation does not go, or come, by itself any more.
    MessagesLost { reason: String },
    /// The patient has these further clinics, and this run of the program does not reach them.
    LeftOut(Vec<DoctorId>),
    /// Why the conversation is held up; `None` if it goes on again.
    ConversationFault(Option<String>),
    /// The gateway is of a release that knows no conversations; or it knows them now.
    Converses(bool),
    /// How the clinic's journal stands with this computer.
    Audit(crate::audit::Standing),
    /// The gateway, or this program, said no.
    Refused {
        /// Why, and what to do.
        reason: String,
    },
    /// What the gateway said no to. [`Self::Refused`] follows, with the words for whoever helps.
    GatewayRefused(Refusal),
    /// Alerts cannot be kept on this computer any more, or can again.
    Storage {
        /// Why not, and what to do; `None` if they can again.
        fault: Option<String>,
    },
    /// The session is over.
    Disconnected {
        reason: String,
        /// Whether nothing is tried until [`AgentCommand::Return`].
        stays_out: bool,
    },
    /// The next try comes by itself.
    Waiting {
        /// Why there is no session.
        reason: String,
        /// After how long.
        retry: Duration,
    },
    /// The agent has ended, not because it was asked to.
    Stopped {
        /// Why, and what to do.
        message: String,
    },
    /// What it means for the patient that the agent ends. [`Self::Stopped`] follows.
    Ends(Ending),
    /// Whether a device sends the patient's vital signs: at the start if one did in the last run, then at each change.
    Worn(bool),
}

/// How a patient's call for help stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// It is on its way.
    Sent,
    /// The clinic has not answered. It is said again until the clinic does.
    NotReached {
        /// The clinic's telephone number; empty if it is not known.
        phone: String,
    },
    /// People at the clinic are asked to come.
    Heard,
    /// All of them were, and nobody has answered.
    Unanswered {
        /// As in `NotReached`.
        phone: String,
    },
    /// Somebody comes.
    Coming {
        /// Who; empty: somebody without a name.
        by: String,
    },
    /// It is over.
    Over,
}

/// What it means for the patient that an agent has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The clinic sends nothing to this computer any more.
    Revoked,
    /// The program runs on this computer already, and goes on.
    RunsAlready,
    /// Another computer gets what came here.
    Displaced,
    /// Somebody else answers in the gateway's place.
    Stranger,
    /// What was kept on this computer cannot be used.
    Unreadable,
    /// It was started, or set up, in a way that cannot work.
    Misused,
}

/// An alert as a person sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertNotice {
    pub id: AlertId,
    pub text: String,
    pub priority: Priority,
    /// When it was raised, by the gateway's clock.
    pub created: UnixMillis,
    /// How old it was when it came.
    pub age: Duration,
    /// The group epoch it came under; `None` if it came in this patient's own session.
    pub epoch: Option<Epoch>,
    /// Whether it came long after it was raised.
    pub late: bool,
    /// Whether it was seen before; it is not to be shown again.
    pub repeated: bool,
    /// Whether a person has acknowledged it.
    pub acknowledged: bool,
    /// When that was, by this computer's clock, if it is known.
    pub read: Option<UnixMillis>,
    /// Whether another alert calls it off.
    pub cancelled: bool,
    /// The alert that it calls off.
    pub cancels: Option<AlertId>,
}

/// What the agent can be told.
#[derive(Debug, Clone)]
pub enum AgentCommand {
    /// The code that was asked for.
    Code(PairingCode),
    /// A person has read this alert.
    Acknowledge(AlertId),
    /// The patient calls for help, or needs none any more.
    Help(bool),
    /// The patient writes to the clinic, or reads.
    Talk(Wish),
    /// The person leaves: tell the gateway and stay out.
    Leave,
    /// The person wants back in; while waiting for the next try: try now.
    Return,
    /// The program ends: say goodbye and end.
    Stop,
}

/// Why an agent ended by itself. Each is a sentence that says what to do.
#[derive(Debug, Error)]
pub enum AgentError {
    /// No identity is stored, there is no code, and nobody to ask.
    #[error("{0}")]
    NotPaired(String),
    /// The code was refused and there is nobody to ask for another.
    #[error("{0}")]
    Code(String),
    /// This computer was to show a code, and cannot.
    #[error("{0}")]
    NoCode(Stop),
    /// The stored identity, or the gateway that answers, is another one than was asked for.
    #[error("{0}")]
    Another(String),
    /// Somebody else than the pinned gateway answers.
    #[error("{0}")]
    NotTheGateway(String),
    /// Another session of this identity is open.
    #[error("{0}")]
    Displaced(String),
    /// The clinic took this computer off its list.
    #[error("{0}")]
    Revoked(String),
    /// The data folder cannot be used.
    #[error("{0}")]
    Store(StoreError),
    /// Gateway and program do not fit together.
    #[error("{0}")]
    Protocol(String),
}

impl From<StoreError> for AgentError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl AgentError {
    /// What it means for the patient.
    #[must_use]
    pub const fn ending(&self) -> Ending {
        match self {
            Self::Revoked(_) => Ending::Revoked,
            Self::Displaced(_) => Ending::Displaced,
            Self::NotTheGateway(_) => Ending::Stranger,
            Self::Store(StoreError::Folder { source: DataDirError::InUse(_), .. }) => Ending::RunsAlready,
            Self::Store(
                StoreError::WhichOne(_) | StoreError::Folder { source: DataDirError::Unknown { .. }, .. },
            )
            | Self::NotPaired(_)
            | Self::Code(_)
            | Self::NoCode(_)
            | Self::Another(_)
            | Self::Protocol(_) => Ending::Misused,
            Self::Store(_) => Ending::Unreadable,
        }
    }

    /// The exit code of a program that ends with this.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::NoCode(stop) => Stop::exit_of(stop),
            Self::NotPaired(_) | Self::Code(_) | Self::Another(_) | Self::Revoked(_) => Exit::Configuration,
            Self::Store(StoreError::Folder { source, .. }) => source.exit(),
            Self::Store(_) => Exit::Configuration,
            Self::NotTheGateway(_) | Self::Displaced(_) | Self::Protocol(_) => Exit::Failed,
        }
    }
}
