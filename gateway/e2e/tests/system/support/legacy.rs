//! Test fixture: a gateway with a legacy port, and Pico devices that send to it.

use std::{fs, io::Write, net::TcpStream, ops::Range};

use pico::{Encoding, Key, stream::encode};
use serde_json::json;

use super::{TestHost, Ward, json_includes};

const IV: &str = "h3Nc8sYd1mQe5uJa";

fn secret(n: usize) -> String {
    format!("kT7#pq0Zr2vL{n:04}")
}

/// Returns key file lines for the devices `box1`, `box2` and so on.
pub(crate) fn keys(boxes: Range<usize>) -> String {
    boxes.map(|n| format!("{}\n", json!({"id": format!("box{n}"), "key": secret(n), "iv": IV}))).collect()
}

/// Reads a file captured from the legacy system, which is stored outside the repository.
pub(crate) fn captured(name: &str) -> Option<String> {
    Some(fs::read_to_string(prerequisites::external("pico")?.join(name)).unwrap())
}

/// A record whose pulse signal is `n` millivolts.
pub(crate) fn record(temperature: &str, n: u32) -> String {
    let pulse = format!("{}.{:03}", n / 1_000, n % 1_000);
    format!(
        r#"{{"Temp":"{temperature}","TempMcu":"23.700","PulseSig":"{pulse}","Acel_x":"-0.10","Acel_y":"0.020","Acel_z":"0.980","TempMpu":"23.400"}}"#
    )
}

impl TestHost {
    /// Writes a key file and a configuration file, and returns the configuration file's path.
    pub(crate) fn legacy_settings(&self, keys: &str, settings: &str) -> String {
        let file = self.path().join("gateway.toml");
        fs::write(self.path().join("DEVICES_KEYS.txt"), keys).unwrap();
        fs::write(&file, format!("[legacy]\nlisten = '127.0.0.1:0'\nkeys = 'DEVICES_KEYS.txt'\n{settings}"))
            .unwrap();
        file.display().to_string()
    }
}

impl Ward {
    /// Starts a gateway with a legacy port and these keys. `settings` is appended to `[legacy]`.
    pub(crate) fn with_legacy(keys: &str, settings: &str) -> Self {
        let spot = TestHost::new();
        let file = spot.legacy_settings(keys, settings);
        Self::launched(spot, &[], &["--config", &file])
    }

    /// Returns the legacy port's address, which changes at each start.
    pub(crate) fn legacy(&self) -> String {
        self.gateway().all(&json!({"event": "listening"}))[0]["legacy"].as_str().unwrap().to_owned()
    }

    /// Connects to the legacy port as device number `n`.
    pub(crate) fn pico(&self, n: usize) -> PicoBox {
        PicoBox {
            stream: TcpStream::connect(self.legacy()).unwrap(),
            key: Key::of_text(&secret(n), IV).unwrap(),
        }
    }

    /// Waits until the gateway has stored `count` samples for the patient since it last started.
    #[track_caller]
    pub(crate) fn wait_for_samples(&self, patient: &str, count: u64) {
        let wanted = json!({"event": "vitals", "patient": patient});
        self.gateway().wait_until(&format!("{count} samples of {patient}"), |lines| {
            let stored = lines
                .iter()
                .filter(|line| json_includes(line, &wanted))
                .filter_map(|line| line["count"].as_u64());
            (stored.sum::<u64>() >= count).then_some(())
        });
    }
}

/// A legacy Pico device's connection to the gateway.
pub(crate) struct PicoBox {
    pub(crate) stream: TcpStream,
    key: Key,
}

impl PicoBox {
    pub(crate) fn send_json(&self, json: &str) {
        // Ignore write errors: a legacy device gets no feedback on its records.
        (&self.stream).write_all(encode(json, &self.key, Encoding::Device).as_bytes()).ok();
    }

    /// Sends one record for each pulse signal value, without pausing.
    pub(crate) fn send(&self, pulses: Range<u32>) {
        pulses.for_each(|n| self.send_json(&record("36.600", n)));
    }
}
