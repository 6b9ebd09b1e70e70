//! End-to-end tests of the real programs on loopback. They wait for event lines instead of sleeping. Run them with
//! `cargo e2e`.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "clippy.toml allows these in tests, but not in test helpers"
)]

mod alarms;
mod appliance;
mod audit;
mod authentication;
mod backup;
mod bedside;
mod board;
mod broadcast;
mod broker;
mod buttons;
mod c_device;
mod campaign;
mod central;
mod central_bad_days;
mod channels;
mod clocks;
mod confirmations;
mod conformance;
mod consultation;
mod copies;
mod crashes;
mod crowd;
mod database_key;
mod erase;
mod export;
mod fhir;
mod firmware;
mod first_day;
mod help;
mod hops;
mod hospital;
mod hostile;
mod journal;
mod keys;
mod keys_https;
mod legacy;
mod lives;
mod metrics;
mod mqtt;
mod night;
mod openapi;
mod pairing;
mod pico;
mod plain;
mod predict;
mod profiles;
mod proof;
mod provision;
mod provision_patient;
mod provision_wearable;
mod releases;
mod restart;
mod restore;
mod rhythms;
mod rotation;
mod score;
mod second_day;
mod second_machine;
mod secrecy;
mod stall;
mod storage;
mod support;
mod telegram;
mod verbs;
mod vitals;
