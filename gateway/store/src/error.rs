//! What can go wrong in the store, by blame, and the one place that reads SQLite's error codes.

use gateway_model::{event::rfc3339, storage::StoreHealth};
use protocol::{
    error::Fault,
    id::{DoctorId, PatientId},
    mistake::Mistake,
    time::UnixMillis,
};
use rusqlite::ErrorCode;
use thiserror::Error;

pub(crate) type Result<T, E = StoreError> = std::result::Result<T, E>;

/// Why the store did not do something. Nothing of the job that failed is stored.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StoreError {
    // The place where the data lies.
    /// The key does not open the database, or its first page is damaged.
    #[error("the key does not open the database; check that the key file belongs to this data folder")]
    WrongKey,
    /// The database belongs to another doctor.
    #[error("the database belongs to doctor {0}; start the gateway with --id {0} or another data folder")]
    OtherDoctor(DoctorId),
    /// The database was written by a newer version of this program.
    #[error("the database was written by a newer version; install that version or restore a backup")]
    Newer,
    /// The disk is full. Writes work again by themselves when there is space.
    #[error("the disk is full; free some space in the data folder")]
    Full,
    /// What is left on the disk is kept for what matters more than this.
    #[error("the disk is full but for what alerts and logins need; free some space in the data folder")]
    Reserved,
    /// What lies on the disk is no sound database.
    #[error("the database is damaged ({0}); stop the gateway and put a backup back")]
    Corrupt(String),
    /// The disk or the file system fails.
    #[error("storage fails: {0}")]
    Unavailable(String),
    /// The database holds what this program does not write, or did not do what this program asked.
    #[error("the database does not hold what it should: {0}")]
    Damaged(String),
    /// A row of the journal is not what its chain says.
    #[error("the journal was changed at row {0}")]
    JournalBroken(u64),
    /// The same, from the deprecated `ReadTx::verify_audit`.
    #[error("the journal was changed at row {0}")]
    AuditBroken(u64),

    /// A reader says that it has dealt with a row that there is not.
    #[error("there is no row {cursor} yet; the last is {last}")]
    NoSuchRow {
        /// The number that it named.
        cursor: u64,
        /// The highest that there is.
        last: u64,
    },

    /// What was asked for may be among samples that are still in the form of an earlier version.
    #[error("the record of the earlier version is still being taken over, the newest first; it has come back to {}. Ask again later", rfc3339(*back_to))]
    BeingMoved {
        /// All that came after this is there.
        back_to: UnixMillis,
    },

    // This program.
    /// The store was closed.
    #[error("the store is closed")]
    Closed,
    /// The job panicked; the store goes on.
    #[error("a store job panicked")]
    Panicked,

    // The clinic.
    /// The id is that of a patient who was erased.
    #[error("{0} was erased: nothing of the record is left, and the id is never given to anybody again")]
    Erased(PatientId),
    /// The patient has another computer, and the offer does not replace it.
    #[error("the patient is paired already; to replace the computer, use --replace")]
    AlreadyPaired {
        /// When that computer was paired.
        since: UnixMillis,
        /// When it was last connected.
        last_seen: Option<UnixMillis>,
    },
    /// An open offer has this selector; draw another code.
    #[error("an open offer has this selector")]
    SelectorTaken,
    /// No client of this id is enrolled.
    #[error("no client of this id is enrolled")]
    UnknownClient,
    /// No alert of this id is known, or the patient is not among its recipients.
    #[error("no such alert for this patient")]
    UnknownAlert,

    /// An image for this hardware has this version already.
    #[error(
        "an image of this version is published for this hardware; withdraw it first, or give the new one a higher version"
    )]
    SameVersion,

    // The peer.
    /// No offer is open under this selector, or none is for this patient and kind.
    #[error("no open offer for this client")]
    NoOpenOffer,
    /// Another client was granted this code, or another computer this patient, and is about to log in.
    #[error("another client is being paired with this code")]
    CodeInUse,
    /// The enrolment to be confirmed is not pending, or its offer has closed.
    #[error("no pending enrolment of this client and key")]
    NotPending,
    /// The token was used, has expired, or its client may not log in with it any more.
    #[error("the session token is worth nothing any more")]
    TokenSpent,
    /// The receipt speaks of another content than the alert's.
    #[error("the receipt is about another content")]
    OtherContent,
    /// A sample number beyond 2^48 - 1, which no device reaches; or a device that began its numbers again 32 768 times.
    #[error("sample number out of range")]
    SequenceRange,
}

impl StoreError {
    /// The state of the storage that this error reveals; `None` if it says nothing about it.
    pub(crate) const fn reveals(&self) -> Option<StoreHealth> {
        match self {
            // The others of its group are stored.
            Self::Reserved => None,
            Self::Full => Some(StoreHealth::Full),
            Self::Unavailable(_) | Self::Corrupt(_) => Some(StoreHealth::Failing),
            _ => None,
        }
    }

    /// Whether the disk is to blame, so that the same may work later.
    #[must_use]
    pub const fn is_of_the_disk(&self) -> bool {
        matches!(self, Self::Reserved | Self::Full | Self::Unavailable(_) | Self::Corrupt(_))
    }
}

impl From<rusqlite::Error> for StoreError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => Self::Full,
            Some(
                ErrorCode::SystemIoFailure
                | ErrorCode::CannotOpen
                | ErrorCode::ReadOnly
                | ErrorCode::OutOfMemory
                | ErrorCode::DatabaseBusy
                | ErrorCode::DatabaseLocked,
            ) => Self::Unavailable(error.to_string()),
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Corrupt(error.to_string()),
            _ => Self::Damaged(error.to_string()),
        }
    }
}

impl From<rusqlite_migration::Error> for StoreError {
    fn from(error: rusqlite_migration::Error) -> Self {
        use rusqlite_migration::{Error, MigrationDefinitionError};
        match error {
            Error::MigrationDefinition(MigrationDefinitionError::DatabaseTooFarAhead) => Self::Newer,
            Error::RusqliteError { err, .. } => err.into(),
            other => Self::Damaged(other.to_string()),
        }
    }
}

impl From<StoreError> for host::exit::Stop {
    fn from(error: StoreError) -> Self {
        gateway_model::errors::ErrorCode::Storage.error(format!("not done: {error}"))
    }
}

/// Wraps an I/O failure.
pub(crate) fn unavailable(error: impl std::fmt::Display) -> StoreError {
    StoreError::Unavailable(error.to_string())
}

/// The fault that a peer is told. An unexpected error is logged, because the fault does not carry its cause.
impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::AlreadyPaired { since, last_seen } => {
                Self::DeniedPairedElsewhere { since, last_seen }
            }
            // It was open when this client began.
            StoreError::NoOpenOffer => Self::Mistake(Mistake::CodeUsed),
            StoreError::NotPending | StoreError::UnknownClient => Self::DeniedUnknown,
            StoreError::TokenSpent => Self::DeniedToken,
            StoreError::OtherContent => Self::DeniedProof("content hash of DEC_MSG"),
            StoreError::SequenceRange => {
                Self::PeerLimit("sample numbers are below 2^48 and go on from one to the next")
            }
            _ => {
                // Log filters know this line as the ward's.
                tracing::error!(target: "gateway_ward", %error, "storage");
                Self::LocalStorage
            }
        }
    }
}
