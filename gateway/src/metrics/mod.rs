//! The ward for Prometheus.

mod latencies;

pub(crate) use self::latencies::Latencies;
