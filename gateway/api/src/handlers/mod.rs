//! One handler for each operation, by area. `Api::carry_out` has authorised the caller before a handler runs.

mod alarms;
mod channels;
pub(crate) mod configuration;
mod devices;
pub(crate) mod exports;
mod imports;
mod keys;
mod messages;
mod patients;
mod provisioning;
mod reconciliation;
mod record;
mod records;
mod staff;
mod system;

type Reply<T> = Result<T, host::exit::ExitError>;
