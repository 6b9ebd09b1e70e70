//! A connection to a broker of MQTT 3.1.1. It queues nothing and acknowledges nothing by itself: its owner decides when a message counts as
//! delivered. It knows no topic and no payload.

mod access;
mod link;
mod trouble;

pub use rumqttc::{LastWill, Publish, QoS, valid_filter};

pub use self::{
    access::{Access, Login},
    link::{Delivery, Link},
    trouble::Trouble,
};
