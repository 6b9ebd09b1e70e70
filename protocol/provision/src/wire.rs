//! Sends and receives provisioning frames over TCP. I/O and framing errors become [`Failure::Network`].

use std::time::Duration;

use protocol::{
    endpoint::LOGIN_LIMIT,
    frame::{Frame, FrameReader, MAX_BODY_BEFORE_LOGIN},
    opcode::Opcode,
    pairing::sealed::SealedChannel,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    failure::Failure,
    message::{decode, encode},
};

#[derive(Debug)]
pub(crate) struct Wire {
    stream: TcpStream,
    reader: FrameReader,
    /// Timeout for receiving a frame.
    pub(crate) patience: Duration,
}

impl Wire {
    pub(crate) fn new(stream: TcpStream) -> Self {
        // Ignore errors: `TCP_NODELAY` only reduces latency.
        stream.set_nodelay(true).ok();
        Self { stream, reader: FrameReader::new(MAX_BODY_BEFORE_LOGIN), patience: LOGIN_LIMIT }
    }

    pub(crate) async fn send(&mut self, frame: &[u8]) -> Result<(), Failure> {
        timeout(LOGIN_LIMIT, self.stream.write_all(frame))
            .await
            .map_err(network_failure)?
            .map_err(network_failure)
    }

    pub(crate) async fn next(&mut self) -> Result<Frame, Failure> {
        let next = async {
            loop {
                if let Some(frame) = self.reader.next_frame().map_err(network_failure)? {
                    return Ok(frame);
                }
                let mut bytes = Vec::with_capacity(MAX_BODY_BEFORE_LOGIN);
                if self.stream.read_buf(&mut bytes).await.map_err(network_failure)? == 0 {
                    return Err(Failure::Network);
                }
                self.reader.push(&bytes);
            }
        };
        timeout(self.patience, next).await.map_err(network_failure)?
    }

    /// Reads the next frame, which must have `opcode`, and returns its body. An ERROR frame means that the pairing
    /// codes differ.
    pub(crate) async fn body_of(&mut self, opcode: Opcode) -> Result<Vec<u8>, Failure> {
        match self.next().await? {
            frame if frame.opcode == opcode => Ok(frame.body),
            Frame { opcode: Opcode::Error, .. } => Err(Failure::CodeInvalid),
            _ => Err(Failure::Network),
        }
    }
}

/// The encrypted provisioning connection, used after `PAIR_ENROL`.
#[derive(Debug)]
pub(crate) struct SealedWire {
    pub(crate) wire: Wire,
    pub(crate) channel: SealedChannel,
}

impl SealedWire {
    pub(crate) async fn send(&mut self, message: &(impl Serialize + Sync)) -> Result<(), Failure> {
        self.wire.send(&self.channel.seal(&encode(message)).map_err(network_failure)?).await
    }

    pub(crate) async fn next<T: DeserializeOwned>(&mut self) -> Result<T, Failure> {
        let body = self.wire.body_of(Opcode::Provision).await?;
        decode(&self.channel.open(&body).map_err(network_failure)?).ok_or(Failure::Network)
    }
}

pub(crate) fn network_failure<E>(_: E) -> Failure {
    Failure::Network
}
