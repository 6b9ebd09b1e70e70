//! Prometheus metrics, for observability tools such as Grafana. `port` serves a `scrape` of the `beds`, the MQTT
//! `devices` and the gateway itself, formatted by `text` and configured by `settings`.

mod beds;
mod devices;
mod port;
mod safeguards;
mod scrape;
mod settings;
mod text;

pub use self::{port::MetricsPort, settings::MetricsSettings};
