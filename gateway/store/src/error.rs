//! Store errors, grouped by cause, and their mapping from SQLite error codes.

use gateway_model::{event::rfc3339, storage::StoreHealth};
use protocol::{
    client_error::ClientProtocolError,
    error::Fault,
    id::{DoctorId, PatientId},
    time::UnixMillis,
};
use rusqlite::ErrorCode;
use thiserror::Error;

pub(crate) type Result<T, E = StoreError> = std::result::Result<T, E>;

/// The reason a store operation failed. A failed job's changes are rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StoreError {
    // Errors caused by the disk or the stored data.
    /// The key does not open the database, or its first page is damaged.
    #[error("the key does not open the database; check that the key file belongs to this data directory")]
    WrongKey,
    /// The database belongs to another doctor.
    #[error("the database belongs to doctor {0}; start the gateway with --id {0} or another data directory")]
    OtherDoctor(DoctorId),
    /// The database was written by a newer version of this program.
    #[error("the database was written by a newer version; install that version or restore a backup")]
    Newer,
    /// The disk is full. Writes resume automatically once there is space.
    #[error("the disk is full; free some space in the data directory")]
    Full,
    /// The remaining disk space is reserved for more important writes, such as alerts and logins.
    #[error(
        "the disk is full except for space reserved for alerts and logins; free some space in the data directory"
    )]
    Reserved,
    /// The database or a sample file is corrupt.
    #[error("{}", corruption_message(.0))]
    Corrupt(String),
    /// The disk or file system reported an error.
    #[error("storage is unavailable: {0}")]
    Unavailable(String),
    /// The database contains unexpected data, or a statement failed unexpectedly.
    #[error("the database contains unexpected data: {0}")]
    Damaged(String),
    /// A journal row does not match the hash chain.
    #[error("the journal was changed at row {0}")]
    JournalBroken(u64),
    /// A journal row does not match the hash chain. Returned by the deprecated `ReadTx::verify_audit`.
    #[error("the journal was changed at row {0}")]
    AuditBroken(u64),

    /// The caller referred to a row that does not exist yet.
    #[error("row {cursor} does not exist yet; the last stored row is {last}")]
    NoSuchRow {
        /// The requested row number.
        cursor: u64,
        /// The highest existing row number.
        last: u64,
    },

    /// The request may cover samples that are still being migrated from an earlier release's format.
    #[error("samples from the previous version are still being migrated, newest first; those after {} are available. Try again later", rfc3339(*back_to))]
    BeingMoved {
        /// Samples received after this time have been migrated.
        back_to: UnixMillis,
    },

    // Internal errors.
    /// The store was closed.
    #[error("the store is closed")]
    Closed,
    /// The job panicked. The store remains usable.
    #[error("a store job panicked")]
    Panicked,

    // Errors caused by a staff request.
    /// The id belongs to an erased patient.
    #[error("{0} was erased: the record no longer exists, and the id cannot be reused")]
    Erased(PatientId),
    /// The patient already has a paired computer, and the pairing offer does not allow replacing it.
    #[error("the patient is already paired; to replace their computer, use --replace")]
    AlreadyPaired {
        /// When the existing computer was paired.
        since: UnixMillis,
        /// When the existing computer was last connected.
        last_seen: Option<UnixMillis>,
    },
    /// An open pairing offer already uses this selector (a code's public part). Generate another code.
    #[error("an open pairing offer already uses this code prefix")]
    SelectorTaken,
    /// No client with this id is enrolled.
    #[error("no client with this id is enrolled")]
    UnknownClient,
    /// The alert does not exist, or the patient is not one of its recipients.
    #[error("no such alert for this patient")]
    UnknownAlert,

    /// A different firmware image with this version is already published for this hardware.
    #[error(
        "a different image of this version is already published for this hardware; withdraw it first, or give the new one a higher version"
    )]
    SameVersion,

    // Errors caused by a connecting client.
    /// No open pairing offer matches the code, patient and kind of client.
    #[error("there is no open pairing offer for this client")]
    NoOpenOffer,
    /// Another client has just paired with this code or as this patient, and is about to log in.
    #[error("another client is being paired with this code")]
    CodeInUse,
    /// The enrolment to be confirmed is not pending, or its offer has closed.
    #[error("no enrolment is pending for this client and key")]
    NotPending,
    /// The session token was already used, has expired, or belongs to a pairing that is no longer active.
    #[error("the session token is no longer valid")]
    TokenSpent,
    /// The receipt's content hash does not match the alert.
    #[error("the receipt does not match the alert's content")]
    OtherContent,
    /// A sample number exceeds 2^48 - 1, which no real device reaches, or a device restarted its numbering 32 768
    /// times.
    #[error("sample number out of range")]
    SequenceRange,
}

/// The start of the location in a [`StoreError::Corrupt`] that concerns a sample file.
const SAMPLE_FILE: &str = "samples/";

fn corruption_message(place: &str) -> String {
    if place.starts_with(SAMPLE_FILE) {
        format!(
            "a sample file is damaged ({place}); the gateway repairs it if the backup or replica has an intact copy"
        )
    } else {
        format!("the database is damaged ({place}); stop the gateway and restore a backup")
    }
}

impl StoreError {
    pub(crate) fn of_sample_file(file: u64, why: &str) -> Self {
        Self::Corrupt(format!("{SAMPLE_FILE}{file}: {why}"))
    }

    /// The storage health that this error implies, if any.
    pub(crate) const fn implied_health(&self) -> Option<StoreHealth> {
        match self {
            // Other jobs in the same transaction can still be committed.
            Self::Reserved => None,
            Self::Full => Some(StoreHealth::Full),
            Self::Unavailable(_) | Self::Corrupt(_) => Some(StoreHealth::Failing),
            _ => None,
        }
    }

    /// Whether this is a storage failure, so that a retry may succeed.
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

impl From<StoreError> for host::exit::ExitError {
    fn from(error: StoreError) -> Self {
        gateway_model::errors::ErrorCode::Storage.error(format!("not done: {error}"))
    }
}

/// Wraps an I/O failure.
pub(crate) fn unavailable(error: impl std::fmt::Display) -> StoreError {
    StoreError::Unavailable(error.to_string())
}

/// Converts a store error into the fault sent to a client. Unexpected errors are logged, because the fault omits the
/// cause.
impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::AlreadyPaired { since, last_seen } => {
                Self::DeniedPairedElsewhere { since, last_seen }
            }
            // The pairing offer was open when this client started, so its code has been used since.
            StoreError::NoOpenOffer => Self::Mistake(ClientProtocolError::CodeUsed),
            StoreError::NotPending | StoreError::UnknownClient => Self::DeniedUnknown,
            StoreError::TokenSpent => Self::DeniedToken,
            StoreError::OtherContent => Self::DeniedProof("content hash of DEC_MSG"),
            StoreError::SequenceRange => Self::PeerLimit("sample numbers must be consecutive and below 2^48"),
            _ => {
                // Log under the ward's target, which existing log filters expect.
                tracing::error!(target: "gateway_ward", %error, "storage");
                Self::LocalStorage
            }
        }
    }
}
