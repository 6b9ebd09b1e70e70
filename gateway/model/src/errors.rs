//! The errors of operations.

use host::exit::{Exit, ExitError};
use protocol::pairing::code::InvalidCode;

macro_rules! codes {
    ($($exit:ident, $status:literal: $($name:ident = $code:literal),+;)+) => {
        /// The cause of a failed operation. It determines the exit status and the HTTP status.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ErrorCode { $($($name,)+)+ }

        impl ErrorCode {
            pub fn of(error: &ExitError) -> Option<Self> {
                match error.code()? { $($($code => Some(Self::$name),)+)+ _ => None }
            }

            pub const fn as_str(self) -> &'static str {
                match self { $($(Self::$name => $code,)+)+ }
            }

            pub const fn http_status(self) -> u16 {
                match self { $($(Self::$name)|+ => $status,)+ }
            }

            pub fn error(self, message: impl Into<String>) -> ExitError {
                ExitError::new(match self { $($(Self::$name)|+ => Exit::$exit,)+ }, message).coded(self.as_str())
            }
        }
    };
}

codes! {
    Usage, 400:
        Usage = "usage", Nameless = "nameless";
    Failed, 401:
        SignedOut = "signed_out", ShowAgain = "show_again", WrongPin = "wrong_pin",
        TokenExpired = "token_expired", LinkUsed = "link_used";
    Failed, 403:
        NotAllowed = "not_allowed", NoAccess = "no_access", NotHere = "not_here", OnlyShown = "only_shown",
        OldCopy = "old_copy";
    Failed, 404:
        Unknown = "unknown", NoSuchStaff = "no_such_staff";
    Failed, 429:
        Locked = "locked";
    Failed, 503:
        Storage = "storage";
    InPart, 409:
        NotRecorded = "not_recorded";
    Failed, 409:
        AlarmOpen = "alarm_open", AlreadyPaired = "already_paired", Ambiguous = "ambiguous",
        AnotherJournal = "another_journal", BackupFolder = "backup_folder", BadImage = "bad_image",
        Cancelled = "cancelled", CertificateValidationFailed = "certificate_validation_failed",
        CodeTaken = "code_taken", ConfigurationValidationFailed = "configuration_validation_failed",
        ConnectionTestFailed = "connection_test_failed", Discharged = "discharged", Down = "down",
        Erased = "erased", FileIncomplete = "file_incomplete", HasAccess = "has_access", HasKey = "has_key",
        HasSecond = "has_second", IdTaken = "id_taken", InGrace = "in_grace", Internal = "internal",
        InvalidPairingCode = "invalid_pairing_code", KeyForgotten = "key_forgotten", NameTaken = "name_taken",
        NetworkError = "network_error", NoAnswer = "no_answer", NoBackup = "no_backup",
        NoCertificate = "no_certificate", NoSecond = "no_second", NotClinical = "not_clinical",
        NotConnected = "not_connected", NotDevelopment = "not_development", NotDischarged = "not_discharged",
        NotNow = "not_now", NotOwn = "not_own", NotReachable = "not_reachable", NotReplaced = "not_replaced",
        NotSetUp = "not_set_up", NotStarted = "not_started", NotSupported = "not_supported",
        NotYet = "not_yet", OnHold = "on_hold", OtherDevice = "other_device", OtherPerson = "other_person", Over = "over",
        OwnClock = "own_clock", PairingCodeExpired = "pairing_code_expired", PinNeeded = "pin_needed",
        Revoked = "revoked", SecondRefused = "second_refused", Stale = "stale", Taken = "taken", TooMany = "too_many",
        TooOld = "too_old", Unconfirmed = "unconfirmed", Unread = "unread", WebAddress = "web_address",
        WebOff = "web_off";
}

/// Splits off the command with which a message ends by convention: `...: gateway backup DIR`.
pub fn split_command(message: &str) -> (&str, &str) {
    let start = [": gateway ", "; gateway ", ". gateway ", ", gateway "]
        .iter()
        .filter_map(|start| message.find(start))
        .min();
    message.split_at(start.unwrap_or(message.len()))
}

pub fn without_command(message: &str) -> String {
    match split_command(message) {
        (prose, "") => prose.into(),
        (prose, _) => format!("{prose}."),
    }
}

/// An error's message without its command-line advice, for users who have no terminal.
pub fn summary(error: &ExitError) -> String {
    error.summary().map_or_else(
        || {
            let message = error.to_string();
            let clauses = message
                .split("; ")
                .enumerate()
                .take_while(|(index, clause)| *index == 0 || !clause.contains("`gateway"));
            let kept = clauses.map(|(_, clause)| clause).collect::<Vec<_>>().join("; ");
            if kept == message { without_command(&kept) } else { format!("{}.", split_command(&kept).0) }
        },
        str::to_owned,
    )
}

#[expect(clippy::needless_pass_by_value, reason = "map_err passes the error by value")]
pub fn usage(error: impl ToString) -> ExitError {
    ErrorCode::Usage.error(error.to_string())
}

/// The usage error for an invalid pairing code. It names the code, since "3 characters are missing" alone is ambiguous.
pub fn invalid_code_error(error: InvalidCode) -> ExitError {
    match error {
        InvalidCode::Missing { .. } => {
            usage(format!("the pairing code is too short: {error}; a complete code looks like ABC-DEF-GH2"))
        }
        InvalidCode::Other => usage(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_strips_only_suggested_commands() {
        for (message, expected) in [
            ("there is no alert 7; `gateway alerts` lists them", "there is no alert 7."),
            ("Take it from them first: gateway revoke --wearable W1", "Take it from them first."),
            ("not done: this gateway has no replica", "not done: this gateway has no replica"),
        ] {
            assert_eq!(summary(&usage(message)), expected);
        }
    }
}
