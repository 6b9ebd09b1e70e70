//! Checks the journal of a running gateway, a data directory or a file.

pub mod check;
pub mod source;

pub use gateway_model::view::{AuditMatches as Found, AuditPage as Page, HeadView};
pub use gateway_reports::audit::{PAGE, answer};
pub mod file {
    pub use gateway_reports::audit::file::{Export, Unfit, begin, end, row};
}
pub mod judge {
    pub use gateway_reports::audit::verify::{Finding, Verdict, Verifier as Judge, Was, What};
}
