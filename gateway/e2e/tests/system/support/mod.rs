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

/// Returns the directory of the third-party validators for FHIR and the Telegram Bot API.
pub(crate) fn validators() -> Option<String> {
    prerequisites::or_skip(
        std::env::var("VITALWARD_VALIDATORS").ok(),
        "validators: set VITALWARD_VALIDATORS=$(.ci/validators)",
    )
}
