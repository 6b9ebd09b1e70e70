//! Errors in what a user typed.

use host::exit::{Exit, Stop};
use protocol::pairing::code::InvalidCode;

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
pub fn usage(error: impl ToString) -> Stop {
    Stop::new(Exit::Usage, error.to_string()).coded("usage")
}

/// Beside other things that were typed, "3 characters are missing" does not say of what.
pub fn no_code(error: InvalidCode) -> Stop {
    match error {
        InvalidCode::Missing { .. } => {
            usage(format!("the code is too short: {error}; it looks like ABC-DEF-GH2"))
        }
        InvalidCode::Other => usage(error),
    }
}
