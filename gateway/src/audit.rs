//! Checks the journal of a running gateway, a data directory or a file.

pub mod check;
pub mod source;

pub use gateway_model::view::{AuditMatches as Found, AuditPage as Page, HeadView};
pub use gateway_reports::audit::{PAGE, handle_request};

#[doc(hidden)] // Released names.
pub use self::handle_request as answer;

pub mod file {
    pub use gateway_reports::audit::file::{AuditFileError, Export, begin, end, row};

    #[doc(hidden)] // Released names.
    pub use self::AuditFileError as Unfit;
}
pub mod judge {
    pub use gateway_reports::audit::verify::{Finding, FindingKind, RowHashes, Verdict, Verifier as Judge};

    #[doc(hidden)] // Released names.
    pub use self::{FindingKind as What, RowHashes as Was};
}
