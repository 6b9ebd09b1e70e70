//! Tests with hostile or broken peers, none of which may obtain an unauthorised session. Named attacks and the weak
//! models that they break are in `attacks/`.

#[path = "../common/mod.rs"]
mod common;

mod abilities;
mod altered;
mod authentication;
mod diagnostics;
mod framing;
mod incarnations;
mod load;
mod probes;
mod replays;
mod states;
