//! Writes the Prometheus text format directly. The client library would allocate every label of every series: over a
//! million allocations for 10 000 beds.

use std::fmt::{Display, Write as _};

/// The output lines of one Prometheus metric.
pub(super) struct Family {
    pub(super) name: &'static str,
    pub(super) lines: String,
}

impl Family {
    /// Creates a counter if `name` ends in `_total`, otherwise a gauge.
    pub(super) fn new(name: &'static str, help: &str) -> Self {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        Self { name, lines: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n") }
    }

    /// Creates a metric with one unlabelled value.
    pub(super) fn single(name: &'static str, help: &str, value: impl Display) -> Self {
        let mut family = Self::new(name, help);
        writeln!(family.lines, "{name} {value}").ok();
        family
    }

    pub(super) fn add(&mut self, Labels(labels): &Labels, value: impl Display) {
        writeln!(self.lines, "{}{{{labels}}} {value}", self.name).ok();
    }
}

#[derive(Debug, Clone)]
pub(super) struct Labels(String);

impl Labels {
    pub(super) fn new(name: &str, value: &str) -> Self {
        Self(format!("{name}=\"{}\"", value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")))
    }

    pub(super) fn and(&self, name: &str, value: &str) -> Self {
        Self(format!("{},{}", self.0, Self::new(name, value).0))
    }
}
