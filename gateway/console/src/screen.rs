//! What lies over the ward: an opened bed, lists, questions, and the steps of writing and admitting. Plain values; `input` moves them,
//! `view` draws them.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{person::Details, view::OfferView};
use protocol::time::{Monotonic, UnixMillis};

use crate::{
    ask::Ask,
    field::Field,
    talk::{Deed, Prompt, Talk},
};

/// What lies over the ward. They lie on one another: Esc takes the uppermost away.
#[derive(Debug)]
pub(crate) enum Screen {
    /// A patient's own screen.
    Bed { patient: String, span: Span },
    /// Patients' computers.
    Computers { first: usize },
    /// Sent messages. `chosen` is an id: a new message must not shift the selection.
    Messages { chosen: Option<String> },
    /// Who has read a message.
    Receipts { message: String, first: usize },
    /// Refused connections.
    Refusals { first: usize },
    /// How often alarms called somebody.
    Shifts { first: usize },
    /// All keys.
    Help { first: usize },
    /// Legacy devices, to assign or take back.
    OldDevices { devices: Vec<LegacyDevice>, chosen: usize },
    /// A choice by letter.
    Menu(Menu),
    /// A choice of patients.
    Pick(Picker),
    /// A patient's details or an observation.
    Form(Form),
    /// The text of a message.
    Write { draft: Draft, field: Field },
    /// The conversation with a patient.
    Talk(Box<Talk>),
    /// A line that is typed for it.
    Prompt { patient: String, what: Prompt, field: Field },
    /// Until when nobody needs to watch over a patient.
    Until { patient: String, field: Field },
    /// The code that a patient's device shows; without one, this screen shows one.
    Code { patient: String, field: Field },
    /// An open code.
    Offered { code: String },
    /// A yes-or-no question.
    Ask { question: Question, first: usize },
    /// Asks which staff member makes a request. `chosen` is absent if none is more likely than the others.
    Who { ask: Ask, names: Vec<String>, chosen: Option<usize> },
    /// The PIN of whoever wants that.
    Pin { ask: Ask, name: String, field: Field },
}

impl Screen {
    pub(crate) const fn ask(question: Question) -> Self {
        Self::Ask { question, first: 0 }
    }

    /// `usual` is typed already.
    pub(crate) fn prompt(patient: &str, what: Prompt, usual: &str) -> Self {
        Self::Prompt { patient: patient.to_owned(), what, field: Field::with(1_024, usual) }
    }

    /// The first visible line, if the screen scrolls.
    pub(crate) const fn scroll_mut(&mut self) -> Option<&mut usize> {
        match self {
            Self::Computers { first }
            | Self::Refusals { first }
            | Self::Shifts { first }
            | Self::Help { first }
            | Self::Ask { first, .. }
            | Self::Receipts { first, .. } => Some(first),
            _ => None,
        }
    }

    pub(crate) fn pick(purpose: Purpose, chosen: Option<String>) -> Self {
        Self::Pick(Picker { purpose, field: Field::new(64), chosen, marked: BTreeSet::new() })
    }

    pub(crate) const fn pin(ask: Ask, name: String) -> Self {
        Self::Pin { ask, name, field: Field::new(64) }
    }
}

/// How much of the past is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Span {
    Hour,
    Night,
    Days,
}

impl Span {
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Hour => "last hour",
            Self::Night => "last 8 hours",
            Self::Days => "last 3 days",
        }
    }

    pub(crate) const fn length(self) -> Duration {
        Duration::from_secs(match self {
            Self::Hour => 3_600,
            Self::Night => 8 * 3_600,
            Self::Days => 3 * 86_400,
        })
    }

    /// How much time a point stands for: some 60 to 144 points each.
    pub(crate) const fn step(self) -> Duration {
        Duration::from_secs(match self {
            Self::Hour => 60,
            Self::Night => 300,
            Self::Days => 1_800,
        })
    }

    pub(crate) const fn longer(self) -> Self {
        if matches!(self, Self::Hour) { Self::Night } else { Self::Days }
    }

    pub(crate) const fn shorter(self) -> Self {
        if matches!(self, Self::Days) { Self::Night } else { Self::Hour }
    }
}

/// A message before it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Draft {
    pub(crate) is_emergency: bool,
    /// Ids; absent: everybody.
    pub(crate) to: Option<Vec<String>>,
    pub(crate) text: String,
}

impl Draft {
    /// The patient into whose conversation it goes: a message for one is confidential.
    pub(crate) fn only_reader(&self) -> Option<&str> {
        match self.to.as_deref() {
            Some([one]) if !self.is_emergency => Some(one),
            _ => None,
        }
    }
}

/// An old device in a list.
#[derive(Debug, Clone)]
pub(crate) struct LegacyDevice {
    pub(crate) name: String,
    /// Who wears it; absent: nobody.
    pub(crate) patient: Option<String>,
}

/// A choice by letters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Menu {
    /// To whom a message goes.
    Whom,
    /// What else is done in a conversation.
    Talk,
    /// What is new.
    New,
    /// What a patient gets a code for.
    Connect { patient: String },
}

/// Patients to choose from, narrowed down by typing.
#[derive(Debug)]
pub(crate) struct Picker {
    pub(crate) purpose: Purpose,
    pub(crate) field: Field,
    /// By id, as in `Screen::Messages`.
    pub(crate) chosen: Option<String>,
    /// Ids.
    pub(crate) marked: BTreeSet<String>,
}

/// What patients are chosen for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To open a bed.
    Find,
    /// To write to several.
    Write,
    /// To pair a computer or device.
    Connect,
    /// To wear an old device.
    Give { device: String },
}

/// Something that is typed line by line.
#[derive(Debug)]
pub(crate) struct Form {
    pub(crate) about: About,
    pub(crate) lines: Vec<Line>,
    pub(crate) at: usize,
}

/// What it is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum About {
    /// Somebody who is not here yet.
    Newcomer,
    /// What the clinic knows of a patient.
    Patient(String),
    /// What somebody observed of a patient.
    Observed(String),
}

/// One of them.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) label: &'static str,
    pub(crate) field: Field,
    /// What it was before.
    pub(crate) was: String,
}

/// Something that is done only after a `y`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Question {
    /// To send a message or an emergency.
    Send(Draft),
    /// To do this in a conversation.
    Talk { patient: String, deed: Deed },
    /// To cancel a sent message.
    CallOff { message: String },
    /// To have an emergency no more on the ward that not everybody has read.
    PutAway { message: String },
    /// To lose what was typed in the screen below.
    Forget,
    /// To admit somebody with the name and the room of a patient.
    Again { person: Details },
    /// To let another computer take the place of a patient's.
    Replace { patient: String },
    /// To discharge a patient, which ends monitoring.
    Discharge { patient: String },
    /// To have no alarms of a patient for a while.
    Standby { patient: String, until: UnixMillis },
    /// To withdraw an observation; `said`: what, when and by whom.
    WithdrawObservation { patient: String, number: u64, said: String },
    /// To watch over a patient again.
    Watch { patient: String },
    /// To cancel a pairing code.
    TakeBack { code: String },
    /// To give an old device to a patient.
    Give { device: String, patient: String },
    /// To take it from them.
    TakeOff { device: String, patient: String },
    /// To disconnect all patients' computers.
    DisconnectAll,
    /// To end the gateway of this process.
    Stop,
}

/// An open code.
#[derive(Debug)]
pub(crate) struct Offered {
    pub(crate) offer: OfferView,
    /// Whether this side shows the code.
    pub(crate) is_shown_here: bool,
    /// When the gateway said so.
    pub(crate) since: Monotonic,
    pub(crate) expires: Monotonic,
}
