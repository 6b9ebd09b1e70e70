//! What every story needs: the programs, a ward of them, and a wire to tamper with.

pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod hospital;
pub(crate) mod https;
pub(crate) mod legacy;
pub(crate) mod mosquitto;
pub(crate) mod program;
pub(crate) mod proxy;
pub(crate) mod site;
pub(crate) mod stand_in;
pub(crate) mod telegram;
pub(crate) mod ward;

pub(crate) use self::{
    clock::SetClock,
    disk::Disk,
    program::{Program, Said, fits},
    proxy::Proxy,
    ward::{Spot, Ward},
};
