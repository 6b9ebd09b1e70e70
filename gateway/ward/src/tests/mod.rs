//! Shared helpers for tests that call the ward directly, without network connections.

mod acceptance;
mod alarms;
mod alerts;
mod consultation;
mod export;
mod failover;
mod guarantees;
mod help;
mod hl7;
mod hospital;
mod in_flight;
mod inputs;
mod legacy;
mod liveness;
mod logins;
mod mqtt_interruption;
mod observing;
mod pairing;
mod past;
mod pending;
mod people;
mod reach;
mod record;
pub(crate) mod rota;
mod staff;
mod strips;
mod vitals;
mod wearables;

use std::path::Path;

use crypto::{Secret, identity::SigningKey};
use gateway_model::{
    actor::Actor,
    event,
    journal::{Entry, Step},
    messages::Language,
    person::Person,
};
use gateway_store::{StoreError, WriteTx, offers::Offer};
use protocol::{
    alert::{Audience, Draft, Priority, Receipt, Stage},
    cadence::{Interval, Settings},
    credential::{ClientIdentity, ClientKind, LoginKey, PinnedClient},
    error::Fault,
    firmware::{Firmware, FirmwareStatus, UpdateState},
    handshake::resume::token_hash,
    id::{AlertId, BootId, ClientId, DeviceId, HardwareId, Seq},
    image::{Header, Refusal as Unfit},
    incarnation::SignedIncarnation,
    message::{DisconnectReason, Instruction},
    pairing::{code::Selector, network::NetworkCredentials},
    status::{DeviceStatus, LinkQuality},
    time::UnixMillis,
    vitals::{KnownQuantity, Sample, SampleTime, VitalsBatch},
    waveform::Signal,
};

use super::*;
use crate::{
    alerts::AlertRequest,
    fixtures::ward,
    pairing::{Invitation, OFFER_LIFETIME, PeopleError},
    state::broadcasts::pending::{RaisedAlert, ReceivedReceipt},
};

/// Drains the received events and counts those that match `wanted`.
fn count_events(events: &mut broadcast::Receiver<WardEvent>, wanted: impl Fn(&WardEvent) -> bool) -> usize {
    std::iter::from_fn(|| events.try_recv().ok()).filter(wanted).count()
}

/// Settings that sample and upload once every `seconds`.
fn every(seconds: u32) -> Settings {
    let interval = Interval::try_from(seconds * 1_000).unwrap();
    Settings::new(interval, interval).unwrap()
}

const fn is_about_samples(event: &JournalEvent) -> bool {
    use JournalEvent::*;
    matches!(event, NobodysSamples { .. } | LateSamples { .. } | Renumbered { .. } | BrokenChain { .. })
}

/// Returns the messages of the journal events that match `wanted`, oldest first.
async fn journal_messages(ward: &Ward, wanted: impl Fn(&JournalEvent) -> bool) -> Vec<String> {
    ward.write_journal().await.unwrap();
    let entries = ward.store.read(|view| view.journal_after(0, 99)).await.unwrap().into_iter();
    let describe = |entry: Entry| entry.happening.sentence(|_| "W1".into()).1;
    entries.filter(|entry| wanted(&entry.happening)).map(describe).collect()
}
