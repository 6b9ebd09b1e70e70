//! Tests the store through its public API: its disk guarantees (`at_rest`, `group_commit`, `durability`) and each of
//! its modules.
#![cfg(test)]

mod alerts;
mod at_rest;
mod audit;
mod copy;
mod damage;
#[cfg(target_os = "linux")]
mod durability;
mod group_commit;
mod incarnations;
mod journal;
mod maintenance;
mod migration;
mod pairing;
mod plans;
mod record;
mod support;
mod vitals;
mod wearables;
