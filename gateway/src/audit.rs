//! Verifies the journal (audit log) of a running gateway, a data directory or an export file, to detect tampering.

pub mod check;
pub mod source;

pub use gateway_model::view::{AuditMatches as Found, AuditPage as Page, HeadView};
pub use gateway_reports::audit::{PAGE, handle_request};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::handle_request as answer;

pub mod file {
    pub use gateway_reports::audit::file::{AuditFileError, Export, begin, end, row};

    #[doc(hidden)] // Former names, kept for backward compatibility.
    pub use self::AuditFileError as Unfit;
}
pub mod judge {
    pub use gateway_reports::audit::verify::{Finding, FindingKind, RowHashes, Verdict, Verifier as Judge};

    #[doc(hidden)] // Former names, kept for backward compatibility.
    pub use self::{FindingKind as What, RowHashes as Was};
}
