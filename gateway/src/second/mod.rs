//! A second machine that follows the gateway and can take its place (docs/second-machine.md, decision 52). The gateway calls it, so
//! that one which was away hears from it, before anything else, whether it has been replaced.
//!
//! | for | file |
//! |---|---|
//! | the connection, and who is at its other end | `wire`, `tls` |
//! | what is said there | `message` |
//! | on the gateway: whether there is a second, calling it, what people are told | `first` |
//! | on the gateway: bringing it up to date and keeping it so | `feed` |
//! | on the second: its folder and its verbs, and taking over | `follower`, `folder` |
//! | on the second: writing what comes | `follow` |
//!
//! What pages are, and who waits for the second's disk, is in `store::mirror`.

mod feed;
mod first;
mod folder;
mod follow;
mod follower;
mod message;
mod tls;
mod wire;

pub(crate) use self::{
    first::{Second, add, keep, remove},
    folder::{begin_following, inherit},
    follower::TookOver,
};
pub use self::{folder::follows, follower::Following};

/// Where a second machine listens unless somebody says otherwise.
pub const PORT: u16 = 7302;
