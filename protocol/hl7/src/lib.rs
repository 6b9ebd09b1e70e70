//! Decodes HL7 v2 messages from bedside monitors: ORU^R01 (observations) and ORU^R40 (alarms). It does no I/O.
//!
//! [`mllp`] finds messages in a stream, [`Message::decode`] reads one, [`Bed::groups`] turns its observations into
//! samples, [`SenderClock`] dates them, and [`acknowledgement()`] builds the reply.

mod acknowledgement;
mod alarm;
mod codes;
mod groups;
mod message;
pub mod mllp;
mod observation;
mod segment;
#[cfg(test)]
mod tests;
mod time;
mod unmapped;

pub use self::{
    acknowledgement::{Outcome, acknowledgement},
    alarm::MonitorAlarm,
    codes::{CodeMap, Mapping, Mode},
    groups::Group,
    message::{Bed, Header, Message, Rejection, normalised_id},
    observation::{Observation, Refused},
    time::{SenderClock, Time},
};
