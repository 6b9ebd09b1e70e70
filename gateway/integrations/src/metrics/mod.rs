//! The ward for Prometheus. The `port` of the `settings` answers with a `scrape`: `beds`, a hospital's `devices`, and
//! the gateway itself, as `text`.

mod beds;
mod devices;
mod port;
mod scrape;
mod settings;
mod text;

pub use self::{port::MetricsPort, settings::MetricsSettings};
