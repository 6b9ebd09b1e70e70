//! Device events for a screen, log or serial console. Unread events never block the device.

use alloc::{collections::VecDeque, string::String};

use protocol::{
    cadence::Settings,
    credential::Suite,
    firmware::FirmwareStatus,
    id::{DoctorId, GatewayId, Seq, SessionId},
    pairing::code::PairingCode,
    waveform::WaveformRequest,
};

use crate::{mode::Mode, uplink::Gap};

/// Capacity of the event queue. Further events are dropped and counted.
const MAX_QUEUED_EVENTS: usize = 32;

/// An event that the device reports to its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The device's mode changed.
    Mode {
        /// The previous mode.
        from: Mode,
        /// The new mode.
        to: Mode,
    },
    /// The pairing window is open. Display this code so that the user can enter it at the gateway.
    Code(PairingCode),
    /// A gateway granted the pairing, which takes effect after a successful login.
    Granted {
        /// The gateway's doctor.
        doctor: DoctorId,
        /// The gateway's identifier.
        gateway: GatewayId,
    },
    /// The new pairing was validated by a login and stored.
    Bound {
        /// The gateway's doctor.
        doctor: DoctorId,
        /// The gateway's identifier.
        gateway: GatewayId,
    },
    /// A session with the gateway was established.
    Session {
        /// The session's identifier.
        session: SessionId,
        /// The negotiated cipher suite.
        suite: Suite,
        /// Whether the session was resumed from a ticket.
        resumed: bool,
        /// The gateway's doctor.
        doctor: DoctorId,
    },
    /// The gateway acknowledged all samples up to this sequence number.
    Acknowledged(Seq),
    /// Samples were dropped because storage is full or, if this follows [`Self::Storage`], because they are unreadable.
    Lost(Gap),
    /// The session ended or the connection failed, for the given reason.
    Disconnected(String),
    /// An action or login was refused; the message explains what to do. Refusals received before login are
    /// unauthenticated.
    Refused(String),
    /// A flash operation failed, with the error message.
    Storage(String),
    /// The user requested a factory reset and must confirm it within 30 s.
    ResetAsked,
    /// The factory reset has erased the keys, bindings and samples.
    ResetDone,
    /// The gateway changed the sample or upload interval.
    Settings(Settings),
    /// The gateway started or stopped a waveform stream.
    Waveform(WaveformRequest),
    /// Progress of a firmware update.
    Update(FirmwareStatus),
    /// The host must reboot into the bootloader, because a new image is ready or its trial timed out.
    Restart,
    /// This many events were dropped because the queue was full.
    Missed(u32),
}

#[derive(Debug, Default)]
pub(super) struct Events {
    waiting: VecDeque<Event>,
    missed: u32,
}

impl Events {
    pub(super) fn emit(&mut self, event: Event) {
        if self.waiting.len() < MAX_QUEUED_EVENTS {
            self.waiting.push_back(event);
        } else {
            self.missed = self.missed.saturating_add(1);
        }
    }

    pub(super) fn poll(&mut self) -> Option<Event> {
        if let Some(event) = self.waiting.pop_front() {
            return Some(event);
        }
        match core::mem::take(&mut self.missed) {
            0 => None,
            missed => Some(Event::Missed(missed)),
        }
    }
}
