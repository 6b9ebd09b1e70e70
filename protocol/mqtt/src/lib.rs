//! A client connection to an MQTT 3.1.1 broker, independent of topics and payload formats. Nothing is queued or
//! acknowledged automatically: the caller decides when a message counts as delivered.

mod access;
mod link;
mod trouble;

pub use rumqttc::{LastWill, Publish, QoS, valid_filter};

pub use self::{
    access::{Access, Login},
    link::{Delivery, Link},
    trouble::Trouble,
};
