//! Replaces `token.rs` in builds without the `pkcs11` feature. Every operation returns an error explaining this.

use std::path::PathBuf;

use host::exit::Stop;
use zeroize::Zeroizing;

use super::{Password, Token, wrong};

fn not_built() -> Stop {
    wrong(
        "this gateway is built without PKCS#11; build one with it: cargo install --path gateway --features pkcs11",
    )
}

pub(super) fn module(_: &Token) -> Result<PathBuf, Stop> {
    Err(not_built())
}

pub(super) fn seal(_: &Token, _: &Password, _: &[u8], _: &[u8]) -> Result<Vec<u8>, Stop> {
    Err(not_built())
}

pub(super) fn open(_: &Token, _: &Password, _: &[u8], _: &[u8]) -> Result<Zeroizing<Vec<u8>>, Stop> {
    Err(not_built())
}
