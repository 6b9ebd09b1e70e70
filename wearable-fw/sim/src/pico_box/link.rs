//! The legacy device's Working mode: connects, sends records and reconnects. Like the real device, it buffers nothing
//! and gets no acknowledgements.

use std::{io, time::Duration};

use anyhow::Context;
use host::entropy::system_rng;
use pico::{Encoding, Key, PERIOD, stream::encode};
use rand_core::Rng as _;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{interval, sleep, timeout},
};

use super::PicoBox;

/// Delay before reconnecting.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Timeout for opening or closing a connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Amplitude of the pulse signal's random noise, in thousandths of the record's unit. Without noise, a second run would
/// send identical records and look like a replay attack.
const NOISE: i32 = 3;
const HUNG_UP: &str =
    "the gateway closed the connection; run `gateway legacy list` to see whether it rejects this device";

/// The server and Wi-Fi network used for sending records.
pub(super) struct Server {
    pub(super) address: String,
    pub(super) network: Option<String>,
}

impl PicoBox {
    /// Sends records, reconnecting as needed, until the requested number has been sent.
    pub(super) async fn send_records(
        &self,
        Server { address, network }: &Server,
        key: &Key,
    ) -> anyhow::Result<()> {
        if let Some(network) = network {
            let line = json!({"event": "joined", "network": network, "simulated": true});
            self.emit(line, &format!("Joined the network {network} (SIMULATED)."));
        }
        let mut stream = loop {
            match self.send(address, key).await {
                Ok(stream) => break stream,
                Err(why) => self.set_activity(
                    json!({"event": "disconnected", "reason": why.to_string()}),
                    &format!("Reconnecting to {address}: {why}."),
                ),
            }
            sleep(RECONNECT_DELAY).await;
        };
        // The protocol has no acknowledgement, so wait for the close: a clean close means that the gateway read
        // everything, and a reset that it did not.
        let closed = async { stream.shutdown().await.and(stream.read(&mut [0]).await) };
        timeout(CONNECTION_TIMEOUT, closed)
            .await
            .unwrap_or(Ok(0))
            .ok()
            .with_context(|| format!("{address}: {HUNG_UP}"))?;
        let sent = self.state.borrow().sensors.sent;
        self.emit(json!({"event": "sent", "records": sent}), &format!("{sent} records sent."));
        Ok(())
    }

    async fn send(&self, address: &str, key: &Key) -> io::Result<TcpStream> {
        let mut stream = timeout(CONNECTION_TIMEOUT, host::net::connect(address)).await??;
        stream.set_nodelay(true)?;
        self.set_activity(
            json!({"event": "connected", "gateway": address}),
            &format!("Sending to {address}."),
        );
        // Use a fixed schedule, so that a late tick does not delay the following ones.
        let mut pace =
            self.config.speed.interval().map(|second| interval(PERIOD.mul_f64(second.as_secs_f64())));
        while self.config.samples.is_none_or(|wanted| self.state.borrow().sensors.sent < wanted) {
            if let Some(pace) = &mut pace {
                pace.tick().await;
            }
            let noise = system_rng().next_u32().cast_signed().rem_euclid(2 * NOISE + 1) - NOISE;
            let record = encode(&self.state.borrow().sensors.record(noise).json(), key, Encoding::Simulator);
            stream.write_all(record.as_bytes()).await.map_err(|_| io::Error::other(HUNG_UP))?;
            self.state.send_modify(|state| state.sensors.sent += 1);
        }
        Ok(stream)
    }
}
