//! Every opcode of the conversation, in one enum with explicit numbers, none of which is ever used again for
//! something else. The numbers 10 to 60 keep the meaning of the laboratory protocol that this one grew from.

macro_rules! opcodes {
    ($($(#[doc = $doc:literal])+ $name:ident = $number:literal,)+) => {
        /// What a frame is.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Opcode {
            $($(#[doc = $doc])+ $name = $number,)+
        }

        impl Opcode {
            /// All opcodes, in the order of their numbers.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// The opcode of a number, if there is one.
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
    /// HELLO, client to gateway, clear: opens a full login.
    Hello = 1,
    /// HELLO_REPLY, gateway to client: the gateway's share in clear, its proof sealed.
    HelloReply = 2,
    /// RESUME, client to gateway, clear: opens a session with a token of an earlier one.
    Resume = 3,
    /// RESUME_REPLY, gateway to client, clear.
    ResumeReply = 4,
    /// PAIR_START, client to gateway, clear: the public part of a code and a PAKE message.
    PairStart = 5,
    /// PAIR_REPLY, gateway to client, clear: the gateway's PAKE message.
    PairReply = 6,
    /// PAIR_ENROL, client to gateway: confirmation and, sealed, the keys to enrol.
    PairEnrol = 7,
    /// PAIR_GRANT, gateway to client, sealed: the gateway's keys and the patient's id.
    PairGrant = 8,
    /// KEY_VERIFICATION, both ways: the client's proof, then the gateway's confirmation.
    KeyVerification = 10,
    /// KEY_UPDATE, both ways, record: the sender's next record is under its next key.
    KeyUpdate = 11,
    /// SESSION_TOKEN, gateway to client, record: lets the client resume.
    SessionToken = 20,
    /// ABILITIES, gateway to client, record: which later messages it takes.
    Abilities = 21,
    /// NOTICE, gateway to patient, record: what the patient's program does not get, and why.
    Notice = 22,
    /// LIFE, both ways, record: which life of the gateway this is; from a client, that it knows a later one.
    Life = 23,
    /// NAMES, gateway to patient, record: what people call the clinic and the patient.
    Names = 24,
    /// OWN_VITALS, gateway to patient, record: how the patient's own devices stand.
    OwnVitals = 25,
    /// PROVISION, both ways: a call at a device that shows a code, what is sealed in that pairing, and as a record what keeps it provisioned.
    Provision = 26,
    /// AUDIT, both ways between patient and gateway, record: signed heads of the journal, the rows about the patient, and their proofs.
    Audit = 27,
    /// KEYS, gateway to client, record: its newest keys, signed by the pinned ones.
    Keys = 28,
    /// GROUP_KEY, gateway to client, record: the wrapped key of a group epoch.
    GroupKey = 30,
    /// ENC_MSG, gateway to client: an alert sealed once under the group key.
    EncMsg = 40,
    /// DIRECT_MSG, gateway to client, record: a signed alert in the patient's own session.
    DirectMsg = 41,
    /// PROBE, gateway to client: an alert sealed as in ENC_MSG that is answered and shown to nobody.
    Probe = 42,
    /// DEC_MSG, client to gateway, record: the receipt of an alert.
    DecMsg = 50,
    /// NO_RECEIPT, patient to gateway, record: why there is no receipt of an alert.
    NoReceipt = 51,
    /// HELP, patient to gateway, record: the patient calls for help, or needs none any more.
    Help = 52,
    /// HELP_STATE, gateway to patient, record: whether the call was heard, and who comes.
    HelpState = 53,
    /// CONSULT, both ways between patient and gateway, record: their conversation, and its files.
    Consult = 54,
    /// DISCONNECT, both ways, record: the end, with a reason.
    Disconnect = 60,
    /// VITALS, client to gateway, record: a batch of samples.
    Vitals = 70,
    /// VITALS_ACK, gateway to client, record: what is committed.
    VitalsAck = 71,
    /// DEVICE_STATUS, client to gateway, record: what a wearable tells about itself.
    DeviceStatus = 72,
    /// SETTINGS, gateway to client, record: how often a wearable shall measure and send.
    Settings = 73,
    /// WAVEFORM_REQUEST, gateway to client, record: a signal, and for how long.
    WaveformRequest = 74,
    /// WAVEFORM, client to gateway, record: samples of a signal, packed.
    Waveform = 75,
    /// FIRMWARE_OFFER, gateway to client, record: the header of an image.
    FirmwareOffer = 76,
    /// FIRMWARE_REQUEST, client to gateway, record: a piece of an image, please.
    FirmwareRequest = 77,
    /// FIRMWARE_CHUNK, gateway to client, record: a piece of an image.
    FirmwareChunk = 78,
    /// FIRMWARE_STATUS, client to gateway, record: how far an update has come.
    FirmwareStatus = 79,
    /// HEARTBEAT, both ways, record.
    Heartbeat = 80,
    /// LIVE_SAMPLE, wearable to gateway, record: its newest sample, ahead of those that wait to be stored.
    LiveSample = 81,
    /// CLOCK, gateway to wearable, record: the time, vouched for by a person.
    Clock = 82,
    /// ERROR, gateway to client, clear: why the conversation cannot go on.
    Error = 90,
}

impl Opcode {
    /// Whether it goes only to those who announced that they take it: the first release does not know it.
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
                | Self::Probe
                | Self::NoReceipt
                | Self::Help
                | Self::HelpState
                | Self::Consult
                | Self::LiveSample
                | Self::Clock
        )
    }
}

#[cfg(test)]
mod tests {
    use super::Opcode;

    #[test]
    fn numbers_are_pinned() {
        let pinned = [
            1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 20, 21, 22, 23, 24, 25, 26, 27, 28, 30, 40, 41, 42, 50, 51, 52,
            53, 54, 60, 70, 71, 72, 73, 74, 75, 76, 77, 78, 79, 80, 81, 82, 90,
        ]
        .map(Opcode::from_number);
        assert_eq!(pinned.map(Option::unwrap).as_slice(), Opcode::ALL);
        let known = (0..=u8::MAX).filter(|n| Opcode::from_number(*n).is_some()).count();
        assert_eq!(known, Opcode::ALL.len());
    }
}
