//! A second machine that follows the gateway and can take its place (docs/second-machine.md, decision 52). The gateway calls it, so
//! that one which was away hears from it, before anything else, whether it has been replaced.
//!
//! | for | file |
//! |---|---|
//! | the connection, and who is at its other end | `wire`, `tls` |
//! | what is said there | `message` |
//! | on the gateway: adding and removing a second | `change` |
//! | on the gateway: calling it, and what people are told | `primary` |
//! | on the gateway: bringing it up to date and keeping it so | `feed` |
//! | on the second: its folder and its verbs, and taking over | `replica`, `folder`, `operations` |
//! | on the second: writing what comes | `follow` |
//! | on both, after a take-over | `superseded` |
//! | backup and restore | [`backup`] |
//!
//! What pages are, and who waits for the second's disk, is in `store::mirror`.

pub mod backup;
mod change;
mod feed;
pub mod folder;
mod follow;
pub mod message;
mod operations;
mod primary;
pub mod replica;
mod superseded;
mod tls;
mod wire;

pub use self::{
    change::{add, remove},
    folder::begin_following,
    primary::{Primary, keep},
    replica::Failover,
    wire::recoded,
};

/// Where a second machine listens unless somebody says otherwise.
pub const PORT: u16 = 7302;
