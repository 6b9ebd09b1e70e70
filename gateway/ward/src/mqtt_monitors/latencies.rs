//! Latency metrics for MQTT monitor messages. All devices share each histogram, because per-device histograms would add
//! 60 series per bed.

use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, TextEncoder, core::Collector};

#[derive(Debug, Clone)]
pub struct Latencies {
    pub(crate) receive: Latency,
    pub(crate) decryption: Latency,
    pub(crate) processing: Latency,
    pub(crate) end_to_end: Latency,
}

/// A latency histogram, in milliseconds.
#[derive(Debug, Clone)]
pub(crate) struct Latency(Histogram);

impl Latency {
    #[expect(clippy::expect_used, reason = "names and buckets are constants")]
    fn new(name: &str, help: &str, buckets: &[f64]) -> Self {
        let options = HistogramOpts::new(name, help).buckets(buckets.into());
        Self(Histogram::with_opts(options).expect("a valid histogram"))
    }

    pub(crate) fn observe(&self, time: Duration) {
        self.0.observe(time.as_secs_f64() * 1e3);
    }
}

impl Latencies {
    pub fn text(&self) -> String {
        let all = [&self.receive, &self.decryption, &self.processing, &self.end_to_end];
        let families: Vec<_> = all.into_iter().flat_map(|latency| latency.0.collect()).collect();
        TextEncoder::new().encode_to_string(&families).unwrap_or_default()
    }
}

impl Default for Latencies {
    fn default() -> Self {
        let ways = [1.0, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1_000.0, 2_500.0, 5_000.0, 10_000.0];
        let work = [0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 2.0, 5.0, 10.0, 25.0, 50.0, 100.0];
        Self {
            receive: Latency::new(
                "mqtt_receive_latency_ms",
                "Time from sending (device clock) to arrival (gateway clock).",
                &ways,
            ),
            decryption: Latency::new(
                "decryption_latency_ms",
                "Time to parse, decrypt and validate a message.",
                &work,
            ),
            processing: Latency::new(
                "processing_latency_ms",
                "Time to score, display and evaluate a reading.",
                &work,
            ),
            end_to_end: Latency::new(
                "end_to_end_latency_ms",
                "Time from the device sending a reading to the gateway storing it.",
                &ways,
            ),
        }
    }
}
