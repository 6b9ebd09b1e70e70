//! Shared helpers for end-to-end tests: process control, fixtures, mock servers and fault injection.

pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod hospital;
pub(crate) mod https;
pub(crate) mod legacy;
pub(crate) mod mock_server;
pub(crate) mod mosquitto;
pub(crate) mod program;
pub(crate) mod proxy;
pub(crate) mod region;
pub(crate) mod site;
pub(crate) mod telegram;
pub(crate) mod ward;

pub(crate) use self::{
    clock::AdjustableClock,
    disk::Disk,
    program::{Program, ProgramOutput, json_includes, until},
    proxy::Proxy,
    ward::{TestHost, Ward},
};

/// Returns the directory of the third-party validators for FHIR and the Telegram Bot API, or prints SKIP.
#[expect(clippy::print_stderr, reason = "a skipped test prints the reason")]
pub(crate) fn validators() -> Option<String> {
    let skip = |_: &_| {
        eprintln!("SKIP: the validators are not set up; run with VITALWARD_VALIDATORS=$(.ci/validators)");
    };
    std::env::var("VITALWARD_VALIDATORS").inspect_err(skip).ok()
}
