//! A client connection to an MQTT 3.1.1 broker, independent of topics and payload formats. Nothing is queued or
//! acknowledged automatically: the caller decides when a message counts as delivered.

mod access;
mod error;
mod link;

pub use rumqttc::{LastWill, Publish, QoS, valid_filter};

pub use self::{
    access::{BrokerAccess, BrokerSettings},
    error::BrokerError,
    link::{Delivery, Link},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{BrokerAccess as Access, BrokerError as Trouble, BrokerSettings as Login};
