//! The ward for Prometheus. The `port` of the `settings` answers with a `scrape`: `beds`, a hospital's `devices` and their `latencies`, and
//! the gateway itself, as `text`.

mod beds;
mod devices;
mod latencies;
mod port;
mod scrape;
mod settings;
mod text;

pub use self::settings::MetricsSettings;
pub(crate) use self::{latencies::Latencies, port::MetricsPort};
