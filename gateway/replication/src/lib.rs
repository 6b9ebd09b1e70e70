//! High availability and disaster recovery: backups, and replication to a replica for failover
//! (docs/guides/administration/replication.md, decision 52). The primary opens the connection, so after an outage it
//! finds out whether it has been superseded before it serves clients.
//!
//! | topic | module |
//! |---|---|
//! | connection and authentication | `wire`, `tls` |
//! | messages | `message` |
//! | primary: adding and removing a replica | `change` |
//! | primary: connecting and reporting status | `primary` |
//! | primary: sending changes | `feed` |
//! | replica: failover, state files and operations | `replica`, `folder`, `operations` |
//! | replica: applying changes | `follow` |
//! | repairing sample files in both directions | `repair` |
//! | fencing the old primary after a failover (split-brain detection) | `superseded` |
//! | sending the old primary's data to the new one | `reconcile` |
//! | backup and restore | [`backup`] |
//!
//! `store::mirror` captures changed pages and makes commits wait for the replica.

pub mod backup;
mod change;
mod feed;
pub mod folder;
mod follow;
#[doc(hidden)]
pub mod fuzzing;
pub mod message;
mod operations;
mod primary;
pub mod primary_watch;
mod reconcile;
mod repair;
pub mod replica;
mod superseded;
mod tls;
mod wire;

pub use self::{
    change::{add, remove},
    folder::init_replica,
    primary::{Primary, start_replication},
    reconcile::recode_reconciliation,
    replica::Failover,
    wire::recoded,
};

/// The replica's default listening port.
pub const PORT: u16 = 7302;
