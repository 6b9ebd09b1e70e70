//! What carries the ward to other systems. Each bridge follows the store's numbered streams by a cursor of its own, so nothing in
//! the ward ever waits for one.

pub mod mqtt;
