//! The protocol's opcodes. A number is never reused for another purpose. Opcodes 10 to 60 inherited from the original
//! laboratory protocol retain their meaning.

macro_rules! opcodes {
    ($($(#[doc = $doc:literal])+ $name:ident = $number:literal,)+) => {
        /// The message type of a frame.
        #[derive(Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Opcode {
            $($(#[doc = $doc])+ $name = $number,)+
        }

        // A derived implementation has a table entry for every unused number too, which wastes a wearable's flash.
        impl core::fmt::Debug for Opcode {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                const NAMES: &[&str] = &[$(stringify!($name)),+];
                let entry = Self::ALL.iter().zip(NAMES).find(|(opcode, _)| *opcode == self);
                f.write_str(entry.ok_or(core::fmt::Error)?.1)
            }
        }

        impl Opcode {
            /// All opcodes, in the order of their numbers.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// Returns the opcode with this number, if any.
            #[must_use]
            pub const fn from_number(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)+
                    _ => None,
                }
            }
        }
    };
}

opcodes! {
    /// HELLO, client to gateway, cleartext: starts a full login.
    Hello = 1,
    /// `HELLO_REPLY`, gateway to client: the gateway's cleartext key share and encrypted proof of identity.
    HelloReply = 2,
    /// RESUME, client to gateway, cleartext: resumes an earlier session with its token.
    Resume = 3,
    /// `RESUME_REPLY`, gateway to client, cleartext: accepts a resumption.
    ResumeReply = 4,
    /// `PAIR_START`, client to gateway, cleartext: the public part of a pairing code, and a PAKE message.
    PairStart = 5,
    /// `PAIR_REPLY`, gateway to client, cleartext: the gateway's PAKE message.
    PairReply = 6,
    /// `PAIR_ENROL`, client to gateway: proof of knowing the pairing code, and the encrypted public keys to enrol.
    PairEnrol = 7,
    /// `PAIR_GRANT`, gateway to client, encrypted: the gateway's public keys and the client's ID.
    PairGrant = 8,
    /// `KEY_VERIFICATION`, both directions: the client's proof of identity, then the gateway's confirmation.
    KeyVerification = 10,
    /// `KEY_UPDATE`, both directions, in session: the sender switches to its next traffic key.
    KeyUpdate = 11,
    /// `SESSION_TOKEN`, gateway to client, in session: a token for resuming later.
    SessionToken = 20,
    /// ABILITIES, gateway to client, in session: the optional messages that the gateway supports.
    Abilities = 21,
    /// NOTICE, gateway to patient, in session: the reason why the gateway is restricting its service.
    Notice = 22,
    /// LIFE, both directions, in session: the gateway's incarnation, or a newer one that the client knows.
    Life = 23,
    /// NAMES, gateway to patient, in session: the display names of the clinic and the patient.
    Names = 24,
    /// `OWN_VITALS`, gateway to patient, in session: the latest vitals and status of the patient's own devices.
    OwnVitals = 25,
    /// PROVISION, both directions: starts provisioning a device that shows a code, carries the encrypted provisioning
    /// exchange, and later carries updates in session.
    Provision = 26,
    /// AUDIT, between patient and gateway, in session: signed journal tree heads, the rows about the patient, and their
    /// proofs.
    Audit = 27,
    /// KEYS, gateway to client, in session: the gateway's newest keys, signed with the pinned alert key.
    Keys = 28,
    /// HOME, between patient and gateway, in session: readings that the patient has taken, and those that are due.
    Home = 29,
    /// `GROUP_KEY`, gateway to client, in session: the wrapped broadcast key for an epoch.
    GroupKey = 30,
    /// `ENC_MSG`, gateway to client: an alert encrypted once with the group key.
    EncMsg = 40,
    /// `DIRECT_MSG`, gateway to client, in session: a signed alert for this patient alone.
    DirectMsg = 41,
    /// PROBE, gateway to client: a test broadcast, encrypted like `ENC_MSG`. The client confirms it without showing it.
    Probe = 42,
    /// `DEC_MSG`, client to gateway, in session: a receipt for an alert.
    DecMsg = 50,
    /// `NO_RECEIPT`, patient to gateway, in session: the reason why an alert has no receipt.
    NoReceipt = 51,
    /// HELP, patient to gateway, in session: makes or cancels a call for help.
    Help = 52,
    /// `HELP_STATE`, gateway to patient, in session: the status of a call for help, and who is responding.
    HelpState = 53,
    /// CONSULT, between patient and gateway, in session: conversation messages and their attachments.
    Consult = 54,
    /// DISCONNECT, both directions, in session: closes the session, with a reason.
    Disconnect = 60,
    /// VITALS, client to gateway, in session: a batch of samples.
    Vitals = 70,
    /// `VITALS_ACK`, gateway to client, in session: acknowledges committed samples.
    VitalsAck = 71,
    /// `DEVICE_STATUS`, client to gateway, in session: a wearable's status report.
    DeviceStatus = 72,
    /// SETTINGS, gateway to client, in session: sets a wearable's sampling and upload intervals.
    Settings = 73,
    /// `WAVEFORM_REQUEST`, gateway to client, in session: requests a signal for a given duration.
    WaveformRequest = 74,
    /// WAVEFORM, client to gateway, in session: compressed samples of a signal.
    Waveform = 75,
    /// `FIRMWARE_OFFER`, gateway to client, in session: the header of an available firmware image.
    FirmwareOffer = 76,
    /// `FIRMWARE_REQUEST`, client to gateway, in session: requests a chunk of a firmware image.
    FirmwareRequest = 77,
    /// `FIRMWARE_CHUNK`, gateway to client, in session: a chunk of a firmware image.
    FirmwareChunk = 78,
    /// `FIRMWARE_STATUS`, client to gateway, in session: the progress of a firmware update.
    FirmwareStatus = 79,
    /// HEARTBEAT, both directions, in session: keeps the session alive.
    Heartbeat = 80,
    /// `LIVE_SAMPLE`, wearable to gateway, in session: the newest sample, sent ahead of the upload backlog.
    LiveSample = 81,
    /// CLOCK, gateway to wearable, in session: the gateway's time, as confirmed by a user.
    Clock = 82,
    /// DELTA, wearable to gateway, in session: a batch of samples, delta-encoded.
    Delta = 83,
    /// ERROR, gateway to client, cleartext: the reason for refusing the client.
    Error = 90,
}

impl Opcode {
    /// Whether this opcode was added after the first release, and so is sent only to peers that announce support for
    /// it.
    #[must_use]
    pub const fn is_announced(self) -> bool {
        matches!(
            self,
            Self::Abilities
                | Self::Notice
                | Self::Life
                | Self::Names
                | Self::OwnVitals
                | Self::Provision
                | Self::Audit
                | Self::Keys
                | Self::Home
                | Self::Probe
                | Self::NoReceipt
                | Self::Help
                | Self::HelpState
                | Self::Consult
                | Self::LiveSample
                | Self::Clock
                | Self::Delta
        )
    }
}

#[cfg(test)]
mod tests {
    use super::Opcode;

    #[test]
    fn opcode_numbers_are_stable() {
        let pinned = [
            1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 40, 41, 42, 50, 51,
            52, 53, 54, 60, 70, 71, 72, 73, 74, 75, 76, 77, 78, 79, 80, 81, 82, 83, 90,
        ]
        .map(Opcode::from_number);
        assert_eq!(pinned.map(Option::unwrap).as_slice(), Opcode::ALL);
        let known = (0..=u8::MAX).filter(|n| Opcode::from_number(*n).is_some()).count();
        assert_eq!(known, Opcode::ALL.len());
    }
}
