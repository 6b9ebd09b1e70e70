//! Tests with hostile or broken peers, none of which may obtain an unauthorised session. Named attacks and the weak
//! models that they break are in `attacks/`.

#[path = "../common/mod.rs"]
mod common;

mod abilities;
mod altered;
mod entry;
mod framing;
mod lives;
mod load;
mod mistakes;
mod probes;
mod replays;
mod states;
