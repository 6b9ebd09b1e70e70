//! Replaces `token.rs` in builds without the `pkcs11` feature. Every operation returns an error explaining this.

use std::path::PathBuf;

use host::exit::ExitError;
use zeroize::Zeroizing;

use super::{Password, Token, config_error};

fn not_built() -> ExitError {
    config_error(
        "this gateway is built without PKCS#11; build one with it: cargo install --path gateway --features pkcs11",
    )
}

pub(super) fn module(_: &Token) -> Result<PathBuf, ExitError> {
    Err(not_built())
}

pub(super) fn seal(_: &Token, _: &Password, _: &[u8], _: &[u8]) -> Result<Vec<u8>, ExitError> {
    Err(not_built())
}

pub(super) fn open(_: &Token, _: &Password, _: &[u8], _: &[u8]) -> Result<Zeroizing<Vec<u8>>, ExitError> {
    Err(not_built())
}
