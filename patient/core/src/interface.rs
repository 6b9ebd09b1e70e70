//! The values that pass between the client and its shell.

use alloc::{string::String, vec::Vec};
use core::time::Duration;

use protocol::{
    alert::{NoReceipt, Receipt, Stage},
    endpoint::client::{ClientEndpoint, Event},
    error::{Fault, Refusal},
    group::Epoch,
    handshake::{Channel, resume::Ticket},
    help::Help,
    id::{AlertId, SessionId},
    message::{DisconnectReason, FromClient},
    patient_info::{Names, OwnVitals},
    time::{Monotonic, UnixMillis},
};

use crate::{AlertNotice, HelpCallStatus, RequestId, StorageFault, StorageRequest};

/// The settings of a client.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Marks every alert as read on arrival.
    pub acknowledges: bool,
    /// Whether a person uses the client. If so, it keeps retrying after reaching the wrong gateway: the patient would
    /// not know to restart it once the right one is back, for example after a restore.
    pub is_interactive: bool,
    /// Whether the shell handles provisioning commands.
    pub is_provisionable: bool,
    /// The retry delay after a refusal that only the clinic can fix.
    pub patience: Duration,
}

/// What provisioning and discovery may still bring. The default suits a shell that has neither.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outlook {
    /// Whether new keys may arrive, in which case losing the old ones does not stop the client.
    pub expects_keys: bool,
    /// The earliest time at which [`Effect::Search`] would search the network, or `None` if it never does.
    pub next_search: Option<Monotonic>,
}

/// Something that happened in the shell.
#[derive(Debug)]
pub enum Input {
    /// The patient has read this alert.
    Acknowledge(AlertId),
    /// The patient calls for help (`true`) or cancels the call (`false`).
    Help(bool),
    /// The patient goes offline.
    Leave,
    /// Ends the current wait: the patient wants to connect now, or [`Effect::Search`] or [`Effect::TryPendingKeys`]
    /// found nothing.
    Proceed,
    /// The transport to the gateway is open.
    Opened(Channel),
    /// Answers [`Effect::Dial`] with a login that the shell has already begun with [`crate::Credentials::log_in`].
    LoggingIn,
    /// An event from the endpoint. A failure of [`Effect::Send`] counts as [`Event::Closed`].
    Gateway(Event),
    /// An encoded alert that arrived by push message, outside any session. It is ignored unless the gateway signed it.
    Pushed(Vec<u8>),
    /// The transport could not be opened, or broke. The text returns in [`Cause::Transport`].
    TransportFailed(String),
    /// The transport reached a server that is not the pinned gateway.
    WrongGateway,
    /// The transport reports that the gateway rejected this client's certificate.
    CertificateRejected { is_expired: bool },
    /// The result of an [`Effect::Store`], given only once the change is durable. Only
    /// [`StorageRequest::TakeTicket`] yields a ticket. The error text returns in [`StorageFault::Failed`].
    Stored(RequestId, Result<Option<Ticket>, String>),
    /// The shell found at start-up that it cannot write. The text returns in [`StorageFault::Unwritable`].
    Unwritable(String),
    /// The time given by [`crate::Client::poll_timeout`] has come.
    Timeout,
}

/// Something that the shell must do.
#[derive(Debug)]
pub enum Effect {
    /// Open the transport. Answer with [`Input::Opened`] or with the input that describes the failure.
    Dial,
    /// Look for the successor of a superseded gateway. Answer with [`Input::Opened`] or [`Input::Proceed`].
    Search,
    /// The gateway rejected the keys, perhaps because it has switched to newly provisioned ones. Test any such keys,
    /// and answer with [`Input::Proceed`] unless they work.
    TryPendingKeys,
    /// Run this endpoint over the open transport, and pass on its events as [`Input::Gateway`].
    LogIn(ClientEndpoint),
    /// Send this message through the endpoint.
    Send(Message),
    /// Drop the transport, or abandon the attempt to open it. With a reason, first disconnect the endpoint cleanly.
    Close(Option<DisconnectReason>),
    /// Carry out this request and answer with [`Input::Stored`], however late.
    Store(RequestId, StorageRequest),
    /// Tell the patient.
    Show(Report),
    /// The client has stopped, and will not connect again.
    Stop(Cause),
}

/// A message to the gateway.
#[derive(Debug)]
pub enum Message {
    Receipt(Receipt),
    NoReceipt(AlertId, NoReceipt),
    Help(Help),
}

impl<'a> From<&'a Message> for FromClient<'a> {
    fn from(message: &'a Message) -> Self {
        match message {
            Message::Receipt(receipt) => Self::Receipt(receipt),
            Message::NoReceipt(id, why) => Self::NoReceipt(*id, *why),
            Message::Help(help) => Self::Help(*help),
        }
    }
}

/// A change for the user interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The client has started, with these stored alerts, oldest first.
    Started(Vec<AlertNotice>),
    /// The display names of the clinic and the patient: first the stored ones, then as the gateway sends them.
    Names(Names),
    /// Whether a device is sending the patient's vital signs. Reported at start-up if true, and on each change.
    Worn(bool),
    /// The status and latest readings of the patient's own devices.
    OwnVitals(OwnVitals),
    /// The status of the call for help changed.
    Help(HelpCallStatus),
    /// A session is open, after a full login or a resumption.
    Session { session: SessionId, resumed: bool },
    /// The group key for this epoch arrived.
    Group(Epoch),
    /// An alert arrived, possibly as a duplicate.
    Alert(AlertNotice),
    /// An alert is expired or too old, and is not shown.
    AlertOutdated { created: UnixMillis, why: NoReceipt },
    /// A broadcast could not be decrypted or verified.
    AlertInvalid(Fault),
    /// The alert is now marked as read.
    Acknowledged(AlertId),
    /// The preceding [`Effect::Send`] was a receipt for this alert.
    Receipt { alert: AlertId, stage: Stage },
    /// Storing alerts started failing, or recovered (`None`).
    Storage(Option<StorageFault>),
    /// The gateway restricts its service. The session continues.
    Notice(Refusal),
    /// The gateway refused this client, or this client refused the gateway.
    Refused(Cause),
    /// The session is over. If `stays_out`, the client waits for [`Input::Proceed`] or a call for help.
    Disconnected { cause: Cause, stays_out: bool },
    /// The client connects again after `retry`.
    Waiting { cause: Cause, retry: Duration },
}

/// Why the client is not connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// The transport failed, as the shell described it.
    Transport(String),
    /// The patient cut an attempt short in order to start another.
    Interrupted,
    /// One side ended the session deliberately.
    Ended(DisconnectReason),
    /// The patient went offline while there was no session in which to notify the gateway.
    LeftUnannounced,
    /// A login that this client had abandoned replaced its current session.
    LateLogin,
    /// The gateway rotated its keys, which takes a new login.
    NewKeys,
    /// The protocol failed, or the gateway fell silent.
    Fault(Fault),
    /// The gateway refused the login.
    Refused(Refusal),
    /// This client knows that another machine replaced the gateway at this time.
    Superseded(UnixMillis),
    /// The gateway rejected this client's certificate.
    Certificate { is_expired: bool },
    /// The server is not the pinned gateway.
    WrongGateway,
}

impl Cause {
    /// Whether only the clinic can remove the cause, so that retrying soon is pointless.
    #[must_use]
    pub const fn is_lasting(&self) -> bool {
        matches!(
            self,
            Self::Superseded(_)
                | Self::Certificate { .. }
                | Self::WrongGateway
                | Self::Refused(
                    Refusal::NotPaired
                        | Refusal::Version { .. }
                        | Refusal::Suite
                        | Refusal::Protocol
                        | Refusal::OldCopy { .. }
                )
        )
    }
}
