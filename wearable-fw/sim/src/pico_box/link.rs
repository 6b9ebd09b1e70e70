//! Working: dial, send, dial again. Like a real box it keeps nothing for later and hears no answer.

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

/// Before it dials again.
const PAUSE: Duration = Duration::from_secs(1);
/// For a connection to be made, and to be ended.
const PATIENCE: Duration = Duration::from_secs(10);
/// Thousandths up or down on the pulse signal. Without them a second start would be a replay of the first.
const NOISE: i32 = 3;
const HUNG_UP: &str = "it hung up; `gateway legacy list` tells whether it refuses this box";

/// Where records go.
pub(super) struct Server {
    pub(super) address: String,
    pub(super) network: Option<String>,
}

impl PicoBox {
    /// Returns when as many records are sent as were asked for.
    pub(super) async fn work(&self, Server { address, network }: &Server, key: &Key) -> anyhow::Result<()> {
        if let Some(network) = network {
            let line = json!({"event": "joined", "network": network, "simulated": true});
            self.tell(line, &format!("Joined the network {network} (SIMULATED)."));
        }
        let mut stream = loop {
            match self.send(address, key).await {
                Ok(stream) => break stream,
                Err(why) => self.begin(
                    json!({"event": "disconnected", "reason": why.to_string()}),
                    &format!("Dialling {address} again: {why}."),
                ),
            }
            sleep(PAUSE).await;
        };
        // The nearest to an acknowledgement: a gateway closes when it has read all, and resets when it has not.
        let closed = async { stream.shutdown().await.and(stream.read(&mut [0]).await) };
        timeout(PATIENCE, closed)
            .await
            .unwrap_or(Ok(0))
            .ok()
            .with_context(|| format!("{address}: {HUNG_UP}"))?;
        let sent = self.state.borrow().sensors.sent;
        self.tell(json!({"event": "sent", "records": sent}), &format!("{sent} records are sent."));
        Ok(())
    }

    async fn send(&self, address: &str, key: &Key) -> io::Result<TcpStream> {
        let mut stream = timeout(PATIENCE, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        self.begin(json!({"event": "connected", "gateway": address}), &format!("Sending to {address}."));
        // A tick that is late does not move those after it.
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
