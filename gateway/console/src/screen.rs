//! The screens that open over the ward overview: beds, lists, dialogs and forms. `input` changes them and `view` draws
//! them.

use std::{collections::BTreeSet, time::Duration};

use gateway_model::{person::Details, view::OfferView};
use protocol::time::{Monotonic, UnixMillis};

use crate::{
    conversations::{ConversationAction, OpenConversation, Prompt},
    field::Field,
    requests::ConsoleRequest,
};

/// A screen opened over the ward overview. Screens form a stack, and Esc closes the top one.
#[derive(Debug)]
pub(crate) enum Screen {
    /// A patient's bed screen.
    Bed { patient: String, span: Span },
    /// The connection status of all patient apps.
    Computers { first: usize },
    /// Sent messages. `chosen` is an id: a new message must not shift the selection.
    Messages { chosen: Option<String> },
    /// The read receipts of a broadcast.
    Receipts { message: String, first: usize },
    /// Refused connections.
    Refusals { first: usize },
    /// Alarm statistics by shift.
    Shifts { first: usize },
    /// The list of keyboard shortcuts.
    Help { first: usize },
    /// The list for assigning and unassigning legacy devices.
    OldDevices { devices: Vec<LegacyDevice>, chosen: usize },
    /// A menu whose entries are selected by letter.
    Menu(Menu),
    /// A searchable patient picker.
    Pick(Picker),
    /// A form for a patient's details or observations.
    Form(Form),
    /// The message editor.
    Write { draft: Draft, field: Field },
    /// The conversation with a patient.
    Talk(Box<OpenConversation>),
    /// A single-line prompt for a conversation action.
    Prompt { patient: String, what: Prompt, field: Field },
    /// The prompt for the end time of a patient's standby.
    Until { patient: String, field: Field },
    /// The prompt for the pairing code that a device displays. If it is left empty, the gateway generates a code.
    Code { patient: String, field: Field },
    /// Displays an active pairing code.
    Offered { code: String },
    /// A yes-or-no question.
    Ask { question: Confirmation, first: usize },
    /// The staff picker, which asks who is making a request. `chosen` is `None` while no name is selected.
    Who { ask: ConsoleRequest, names: Vec<String>, chosen: Option<usize> },
    /// The prompt for the PIN of the staff member who is making a request.
    Pin { ask: ConsoleRequest, name: String, field: Field },
}

impl Screen {
    pub(crate) const fn ask(question: Confirmation) -> Self {
        Self::Ask { question, first: 0 }
    }

    /// Builds a prompt that is prefilled with `usual`.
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

    pub(crate) const fn pin(ask: ConsoleRequest, name: String) -> Self {
        Self::Pin { ask, name, field: Field::new(64) }
    }
}

/// The period that a trend chart covers.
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

    /// The duration of one chart point, which gives 60 to 144 points per chart.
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
    /// The recipients' ids; `None` means all patients.
    pub(crate) to: Option<Vec<String>>,
    pub(crate) text: String,
}

impl Draft {
    /// The sole recipient of a non-emergency message, which then goes to their confidential conversation.
    pub(crate) fn private_recipient(&self) -> Option<&str> {
        match self.to.as_deref() {
            Some([one]) if !self.is_emergency => Some(one),
            _ => None,
        }
    }
}

/// An entry in the legacy device list.
#[derive(Debug, Clone)]
pub(crate) struct LegacyDevice {
    pub(crate) name: String,
    /// The id of the patient to whom the device is assigned, if any.
    pub(crate) patient: Option<String>,
}

/// A menu whose entries are selected by letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Menu {
    /// Selects a message's recipients.
    Whom,
    /// The actions in a conversation.
    Talk,
    /// Selects what to add: a patient, an app or a device.
    New,
    /// Selects whether to pair an app or a device for a patient.
    Connect { patient: String },
}

/// A patient picker that is filtered by typing.
#[derive(Debug)]
pub(crate) struct Picker {
    pub(crate) purpose: Purpose,
    pub(crate) field: Field,
    /// The selected patient's id, which unlike an index survives changes to the list.
    pub(crate) chosen: Option<String>,
    /// The ids of the patients marked as recipients.
    pub(crate) marked: BTreeSet<String>,
}

/// The action for which the patient picker was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Open the patient's bed screen.
    Find,
    /// Select the recipients of a message.
    Write,
    /// Pair a patient app or device.
    Connect,
    /// Assign a legacy device.
    Give { device: String },
}

/// A form with one field per line.
#[derive(Debug)]
pub(crate) struct Form {
    pub(crate) about: FormKind,
    pub(crate) lines: Vec<Line>,
    pub(crate) at: usize,
}

/// The kind of form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FormKind {
    /// Admits a new patient.
    Newcomer,
    /// Edits a patient's details.
    Patient(String),
    /// Records observations for a patient.
    Observed(String),
}

/// A labelled field in a form.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) label: &'static str,
    pub(crate) field: Field,
    /// The field's initial value, used to detect edits.
    pub(crate) was: String,
}

/// An action that the user must confirm with `y`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// Send a message or an emergency broadcast.
    Send(Draft),
    /// Perform a conversation action.
    Talk { patient: String, deed: ConversationAction },
    /// Cancel a sent broadcast.
    CallOff { message: String },
    /// Hide an emergency broadcast that some patients have not read.
    PutAway { message: String },
    /// Discard the input of the underlying form or editor.
    Forget,
    /// Admit a patient with the same name and room as an existing one.
    Again { person: Details },
    /// Readmit the first of these former patients. Declining the last admits a new patient.
    Returning { person: Details, former: Vec<gateway_model::view::PersonView> },
    /// Replace a patient's paired app.
    Replace { patient: String },
    /// Discharge a patient, which ends monitoring.
    Discharge { patient: String },
    /// Put a patient on standby, which suspends their alarms.
    Standby { patient: String, until: UnixMillis },
    /// Withdraw an observation. `said` describes its time, author and values.
    WithdrawObservation { patient: String, number: u64, said: String },
    /// End a patient's standby and resume monitoring.
    Watch { patient: String },
    /// Cancel a pairing code.
    TakeBack { code: String },
    /// Assign a legacy device to a patient.
    Give { device: String, patient: String },
    /// Unassign a legacy device from a patient.
    TakeOff { device: String, patient: String },
    /// Disconnect all patient apps.
    DisconnectAll,
    /// Stop the gateway.
    Stop,
}

/// An active pairing code.
#[derive(Debug)]
pub(crate) struct Offered {
    pub(crate) offer: OfferView,
    /// Whether the console, rather than the device, displays the code.
    pub(crate) is_shown_here: bool,
    /// When the gateway confirmed the pairing code.
    pub(crate) since: Monotonic,
    pub(crate) expires: Monotonic,
}
