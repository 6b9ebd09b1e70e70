//! What every story needs: the programs, a ward of them, and a wire to tamper with.

pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod hospital;
pub(crate) mod https;
pub(crate) mod legacy;
pub(crate) mod mosquitto;
pub(crate) mod program;
pub(crate) mod proxy;
pub(crate) mod region;
pub(crate) mod site;
pub(crate) mod stand_in;
pub(crate) mod telegram;
pub(crate) mod ward;

pub(crate) use self::{
    clock::SetClock,
    disk::Disk,
    program::{Program, Said, fits, until},
    proxy::Proxy,
    ward::{Spot, Ward},
};

/// The folder with other people's descriptions of FHIR and of Telegram's Bot API.
#[expect(clippy::print_stderr, reason = "a test that cannot run says so")]
pub(crate) fn validators() -> Option<String> {
    let skip =
        |_: &_| eprintln!("SKIP: no validator is asked; run with VITALWARD_VALIDATORS=$(.ci/validators)");
    std::env::var("VITALWARD_VALIDATORS").inspect_err(skip).ok()
}
