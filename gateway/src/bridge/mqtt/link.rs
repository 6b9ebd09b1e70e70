//! One connection to a broker: messages are gathered, written at once, and confirmed together.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::BytesMut;
use rumqttc::{Connect, ConnectReturnCode, LastWill, Packet, Publish, QoS, mqttbytes};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep_until, timeout},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{settings::Broker, trouble::Trouble};

/// Seconds. After half as many again without a word, a broker publishes the will.
const KEEP_ALIVE: u16 = 30;
/// After so long without a word the broker is asked whether it is there.
const QUIET: Duration = Duration::from_secs(10);
/// Longest wait for a login or a confirmation.
const PATIENCE: Duration = Duration::from_secs(20);
/// Bytes that are enough for one write: 64 kbit/s carry them within [`PATIENCE`].
const ENOUGH: usize = 128 << 10;
/// Longest packet that is read; a broker has only confirmations to send.
const MAX_ANSWER: usize = 16;

trait Wire: AsyncRead + AsyncWrite + Unpin + Send {
    /// A broker may hold its further PUBACKs back until TCP has acknowledged the first, which would take 40 ms for each stretch.
    fn acknowledge(&self);
}

impl Wire for TcpStream {
    fn acknowledge(&self) {
        #[cfg(target_os = "linux")]
        self.set_quickack(true).ok();
    }
}

impl Wire for TlsStream<TcpStream> {
    fn acknowledge(&self) {
        self.get_ref().0.acknowledge();
    }
}

/// How a message is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// To who listens now: quality of service 0.
    Passing,
    /// Also to sessions that the broker keeps for those who are away: 1.
    Queued,
    /// Like that, and to whoever subscribes later.
    Retained,
}

pub(super) struct Link {
    wire: Box<dyn Wire>,
    unsent: BytesMut,
    unread: BytesMut,
    /// Messages since the last confirmation that the broker acknowledges one by one.
    numbered: u16,
    confirmed: Instant,
}

impl Link {
    /// Connects and logs in.
    pub(super) async fn open(broker: &Broker, id: &str, will: Option<LastWill>) -> Result<Self, Trouble> {
        let mut connect = Connect { keep_alive: KEEP_ALIVE, last_will: will, ..Connect::new(id) };
        if let Some(user) = &broker.user {
            match &broker.password {
                Some(password) => connect.set_credentials(user, password.as_bytes().to_vec()),
                None => connect.set_username(user),
            };
        }
        match timeout(PATIENCE, Self::log_in(broker, connect)).await {
            Ok(Err(Trouble::HungUp)) => Err(Trouble::NoWelcome),
            Ok(opened) => opened,
            Err(_) => Err(Trouble::Silent),
        }
    }

    async fn log_in(broker: &Broker, connect: Connect) -> Result<Self, Trouble> {
        let socket =
            TcpStream::connect((&*broker.host.to_str(), broker.port)).await.map_err(Trouble::Unreachable)?;
        socket.set_nodelay(true)?;
        let wire: Box<dyn Wire> = match &broker.tls {
            Some(tls) => {
                Box::new(TlsConnector::from(Arc::clone(tls)).connect(broker.host.clone(), socket).await?)
            }
            None => Box::new(socket),
        };
        let mut link = Self {
            wire,
            unsent: BytesMut::new(),
            unread: BytesMut::new(),
            numbered: 0,
            confirmed: Instant::now(),
        };
        // A broker that has hung up may have said why before.
        link.send(&Packet::Connect(connect)).await.ok();
        let Packet::ConnAck(answer) = link.receive().await? else { return Err(Trouble::NoMqtt) };
        match answer.code {
            ConnectReturnCode::Success => Ok(link),
            ConnectReturnCode::BadUserNamePassword | ConnectReturnCode::NotAuthorized => Err(Trouble::Login),
            other => Err(Trouble::Refused(other)),
        }
    }

    /// Gathers a message for the next [`Self::confirm`].
    pub(super) fn publish(&mut self, topic: String, payload: impl Into<Vec<u8>>, delivery: Delivery) {
        let mut message = Publish::new(topic, QoS::AtMostOnce, payload);
        if delivery != Delivery::Passing {
            self.numbered += 1;
            (message.qos, message.pkid) = (QoS::AtLeastOnce, self.numbered);
            message.retain = delivery == Delivery::Retained;
        }
        self.gather(&Packet::Publish(message));
    }

    /// Whether it is time to confirm what is gathered.
    pub(super) fn is_full(&self) -> bool {
        self.unsent.len() >= ENOUGH
    }

    /// Sends what is gathered, and waits until the broker has it.
    pub(super) async fn confirm(&mut self) -> Result<(), Trouble> {
        if self.unsent.is_empty() { Ok(()) } else { self.fence().await }
    }

    /// A broker that answers a ping has read all that came before it.
    async fn fence(&mut self) -> Result<(), Trouble> {
        let exchange = async {
            self.send(&Packet::PingReq).await?;
            let mut is_answered = false;
            while !is_answered || self.numbered > 0 {
                match self.receive().await? {
                    Packet::PingResp if !is_answered => is_answered = true,
                    Packet::PubAck(_) if self.numbered > 0 => self.numbered -= 1,
                    _ => return Err(Trouble::NoMqtt),
                }
            }
            self.confirmed = Instant::now();
            Ok(())
        };
        timeout(PATIENCE, exchange).await.map_err(|_| Trouble::Silent)?
    }

    /// Keeps the connection alive, and notices its end, while something else is waited for.
    pub(super) async fn during<T>(&mut self, wait: impl Future<Output = T>) -> Result<T, Trouble> {
        let mut wait = pin!(wait);
        loop {
            let due = self.confirmed + QUIET;
            tokio::select! {
                biased;
                unasked = self.receive() => return unasked.and(Err(Trouble::NoMqtt)),
                () = sleep_until(due) => self.fence().await?,
                done = &mut wait => return Ok(done),
            }
        }
    }

    /// Leaves so that the broker forgets the will.
    pub(super) async fn close(mut self) -> Result<(), Trouble> {
        self.confirm().await?;
        self.send(&Packet::Disconnect).await?;
        Ok(self.wire.shutdown().await?)
    }

    fn gather(&mut self, packet: &Packet) {
        let before = self.unsent.len();
        // Topics are made of ids and constants, so only a bug comes here.
        if let Err(error) = packet.write(&mut self.unsent, usize::MAX) {
            tracing::error!(%error, "an MQTT packet could not be made");
            self.unsent.truncate(before);
        }
    }

    async fn send(&mut self, last: &Packet) -> Result<(), Trouble> {
        self.gather(last);
        self.wire.write_all_buf(&mut self.unsent).await?;
        Ok(self.wire.flush().await?)
    }

    /// Loses nothing if it is given up.
    async fn receive(&mut self) -> Result<Packet, Trouble> {
        loop {
            match Packet::read(&mut self.unread, MAX_ANSWER) {
                Err(mqttbytes::Error::InsufficientBytes(_)) => self.unread.reserve(1 << 10),
                read => return read.map_err(|_| Trouble::NoMqtt),
            }
            if self.wire.read_buf(&mut self.unread).await? == 0 {
                return Err(Trouble::HungUp);
            }
            self.wire.acknowledge();
        }
    }
}
