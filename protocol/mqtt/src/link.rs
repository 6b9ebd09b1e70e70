//! A connection to a broker. Outgoing messages are sent and confirmed in batches. Incoming messages are acknowledged
//! only at the caller's request.

use std::{fmt::Debug, pin::pin, sync::Arc, time::Duration};

use bytes::{Buf, Bytes, BytesMut};
use rumqttc::{
    Connect, ConnectReturnCode, FixedHeader, LastWill, Packet, PubAck, Publish, QoS, Subscribe,
    SubscribeReasonCode, mqttbytes,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{BrokerAccess, BrokerError, BrokerSettings};

/// The MQTT keep-alive interval in seconds. After 1.5 intervals of silence, the broker publishes the client's last
/// will.
const KEEP_ALIVE: u16 = 30;
/// The idle time after which the client pings the broker.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout for a login or a confirmation from the broker.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// The batch size in bytes, small enough to send at 64 kbit/s within [`REPLY_TIMEOUT`].
const BATCH_BYTES: usize = 128 << 10;
/// The maximum length of an acknowledgement packet, in bytes.
const MAX_ANSWER: usize = 16;
/// The largest packet that is read in full, in bytes. Any topic and its packet ID fit within this size.
const MAX_PACKET: usize = 66 << 10;

trait Transport: AsyncRead + AsyncWrite + Unpin + Send + Debug {
    /// Sends the TCP ACK immediately. A broker may hold further PUBACKs until the first is acknowledged, so a delayed
    /// ACK would add 40 ms per batch.
    fn acknowledge(&self);
}

impl Transport for TcpStream {
    fn acknowledge(&self) {
        self.set_quickack(true).ok();
    }
}

impl Transport for TlsStream<TcpStream> {
    fn acknowledge(&self) {
        self.get_ref().0.acknowledge();
    }
}

/// The delivery guarantee for an MQTT message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// Delivered only to connected subscribers (quality of service 0).
    Passing,
    /// Also queued for disconnected subscribers with persistent sessions (quality of service 1).
    Queued,
    /// Published with quality of service 1 and retained for future subscribers.
    Retained,
}

/// A logged-in connection to an MQTT broker.
#[derive(Debug)]
pub struct Link {
    wire: Box<dyn Transport>,
    unsent: BytesMut,
    unread: BytesMut,
    /// The number of messages in the current batch that await a PUBACK.
    numbered: u16,
    confirmed: Instant,
    /// When this subscriber last pinged the broker. `asked` is the time of the oldest unanswered ping.
    pinged_at: Instant,
    asked: Option<Instant>,
    /// When the oldest ping was sent whose response has not been read. Unlike `asked`, other packets do not clear it.
    awaited: Option<Instant>,
    /// The requested quality of service, until the broker answers the subscription.
    wanted: Option<QoS>,
    /// The remaining bytes of an oversized message, to be discarded.
    skipping: usize,
    is_resumed: bool,
    received_at: Instant,
}

impl Link {
    /// Connects and logs in as a publisher. The files in `login` are read on each call, so a renewed certificate needs
    /// no restart.
    ///
    /// # Errors
    /// Fails if the settings are invalid, or the connection or login fails.
    pub async fn open(login: &BrokerSettings, id: &str, will: Option<LastWill>) -> Result<Self, BrokerError> {
        Self::connect_with(login, Connect { last_will: will, ..Connect::new(id) }).await
    }

    /// Connects, logs in and subscribes. With [`Delivery::Queued`], the broker retains unacknowledged messages for `id`
    /// even while it is disconnected.
    ///
    /// # Errors
    /// Fails if the settings are invalid, or the connection or login fails.
    pub async fn subscribe(
        login: &BrokerSettings,
        id: &str,
        filter: &str,
        delivery: Delivery,
    ) -> Result<Self, BrokerError> {
        let is_passing = delivery == Delivery::Passing;
        let mut link =
            Self::connect_with(login, Connect { clean_session: is_passing, ..Connect::new(id) }).await?;
        let qos = if is_passing { QoS::AtMostOnce } else { QoS::AtLeastOnce };
        link.send(&Packet::Subscribe(Subscribe { pkid: 1, ..Subscribe::new(filter, qos) })).await?;
        link.wanted = Some(qos);
        Ok(link)
    }

    async fn connect_with(login: &BrokerSettings, mut connect: Connect) -> Result<Self, BrokerError> {
        let broker = &login.read().map_err(BrokerError::Local)?;
        connect.keep_alive = KEEP_ALIVE;
        if let Some(user) = &broker.user {
            match &broker.password {
                Some(password) => connect.set_credentials(user, password.as_bytes().to_vec()),
                None => connect.set_username(user),
            };
        }
        match timeout(REPLY_TIMEOUT, Self::log_in(broker, connect)).await {
            Ok(Err(BrokerError::HungUp)) => Err(BrokerError::NoWelcome),
            Ok(opened) => opened,
            Err(_) => Err(BrokerError::Silent),
        }
    }

    async fn log_in(broker: &BrokerAccess, connect: Connect) -> Result<Self, BrokerError> {
        let socket = host::net::connect((&*broker.host.to_str(), broker.port))
            .await
            .map_err(BrokerError::Unreachable)?;
        socket.set_nodelay(true)?;
        let wire: Box<dyn Transport> = match &broker.tls {
            Some(tls) => {
                Box::new(TlsConnector::from(Arc::clone(tls)).connect(broker.host.clone(), socket).await?)
            }
            None => Box::new(socket),
        };
        let mut link = Self::over(wire);
        // Ignore a write error: the broker may have sent its reason before closing the connection.
        link.send(&Packet::Connect(connect)).await.ok();
        let Packet::ConnAck(answer) = link.receive().await? else { return Err(BrokerError::NoMqtt) };
        match answer.code {
            ConnectReturnCode::Success => Ok(Self { is_resumed: answer.session_present, ..link }),
            ConnectReturnCode::BadUserNamePassword | ConnectReturnCode::NotAuthorized => {
                Err(BrokerError::Login)
            }
            other => Err(BrokerError::Refused(other)),
        }
    }

    fn over(wire: Box<dyn Transport>) -> Self {
        Self {
            wire,
            unsent: BytesMut::new(),
            unread: BytesMut::new(),
            numbered: 0,
            confirmed: Instant::now(),
            pinged_at: Instant::now(),
            asked: None,
            awaited: None,
            wanted: None,
            skipping: 0,
            is_resumed: false,
            received_at: Instant::now(),
        }
    }

    /// Whether the broker had kept this client's session, and with it any queued messages.
    #[must_use]
    pub const fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// Buffers a message until the next [`Self::confirm`].
    pub fn publish(&mut self, topic: String, payload: impl Into<Vec<u8>>, delivery: Delivery) {
        let mut message = Publish::new(topic, QoS::AtMostOnce, payload);
        if delivery != Delivery::Passing {
            self.numbered += 1;
            (message.qos, message.pkid) = (QoS::AtLeastOnce, self.numbered);
            message.retain = delivery == Delivery::Retained;
        }
        self.buffer_packet(&Packet::Publish(message));
    }

    /// Whether the batch of buffered messages is large enough to send.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.unsent.len() >= BATCH_BYTES
    }

    /// Sends the buffered messages and waits until the broker has received them.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn confirm(&mut self) -> Result<(), BrokerError> {
        if self.unsent.is_empty() { Ok(()) } else { self.fence().await }
    }

    /// Sends a ping and waits for its response and all PUBACKs. The response proves that the broker has read every
    /// earlier packet.
    async fn fence(&mut self) -> Result<(), BrokerError> {
        let exchange = async {
            self.send(&Packet::PingReq).await?;
            let mut is_answered = false;
            while !is_answered || self.numbered > 0 {
                match self.receive().await? {
                    Packet::PingResp if !is_answered => is_answered = true,
                    Packet::PubAck(_) if self.numbered > 0 => self.numbered -= 1,
                    _ => return Err(BrokerError::NoMqtt),
                }
            }
            self.confirmed = Instant::now();
            Ok(())
        };
        timeout(REPLY_TIMEOUT, exchange).await.map_err(|_| BrokerError::Silent)?
    }

    /// Awaits `wait` while keeping the connection alive and watching for disconnection.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn during<T>(&mut self, wait: impl Future<Output = T>) -> Result<T, BrokerError> {
        let mut wait = pin!(wait);
        loop {
            let due = self.confirmed + PING_INTERVAL;
            tokio::select! {
                biased;
                unasked = self.receive() => return unasked.and(Err(BrokerError::NoMqtt)),
                () = sleep_until(due) => self.fence().await?,
                done = &mut wait => return Ok(done),
            }
        }
    }

    /// Returns the next subscribed message, or `None` once, when the broker grants the subscription. An oversized
    /// message has its payload removed. This method is cancellation safe.
    ///
    /// # Errors
    /// Fails if the connection is lost or the subscription is rejected.
    pub async fn next(&mut self) -> Result<Option<Publish>, BrokerError> {
        loop {
            let Some(packet) = self.buffered()? else {
                if self.pinged_at.elapsed() >= PING_INTERVAL {
                    self.keep_alive().await?;
                }
                match timeout_at(self.pinged_at + PING_INTERVAL, self.fill()).await {
                    Ok(filled) => filled?,
                    Err(_) if self.asked.is_some_and(|asked| asked.elapsed() >= REPLY_TIMEOUT) => {
                        return Err(BrokerError::Silent);
                    }
                    Err(_) => {}
                }
                continue;
            };
            match packet {
                Packet::Publish(message) => return Ok(Some(message)),
                Packet::PingResp => self.awaited = None,
                Packet::SubAck(answer) => {
                    let granted = self.wanted.take().map(SubscribeReasonCode::Success);
                    return if answer.return_codes == granted.as_slice() {
                        Ok(None)
                    } else {
                        Err(BrokerError::Subscription)
                    };
                }
                _ => return Err(BrokerError::NoMqtt),
            }
        }
    }

    /// Acknowledges the messages so that the broker can discard them.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn acknowledge(
        &mut self,
        messages: impl IntoIterator<Item = &Publish>,
    ) -> Result<(), BrokerError> {
        for message in messages.into_iter().filter(|message| message.qos == QoS::AtLeastOnce) {
            self.buffer_packet(&Packet::PubAck(PubAck::new(message.pkid)));
        }
        self.flush().await
    }

    /// Pings the broker, which keeps a subscriber connected even while it is not reading.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn keep_alive(&mut self) -> Result<(), BrokerError> {
        self.pinged_at = Instant::now();
        self.asked.get_or_insert(self.pinged_at);
        self.awaited.get_or_insert(self.pinged_at);
        self.send(&Packet::PingReq).await
    }

    /// A lower bound on how far this subscriber is behind the broker: a ping's response queues behind earlier messages.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.awaited.map_or(Duration::ZERO, |sent| sent.elapsed())
    }

    /// The time since data was last read from the broker.
    #[must_use]
    pub fn silence(&self) -> Duration {
        self.received_at.elapsed()
    }

    /// Disconnects cleanly, so that the broker does not publish the last will.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn close(mut self) -> Result<(), BrokerError> {
        self.confirm().await?;
        self.send(&Packet::Disconnect).await?;
        Ok(self.wire.shutdown().await?)
    }

    fn buffer_packet(&mut self, packet: &Packet) {
        let before = self.unsent.len();
        // Topics consist of validated IDs and constants, so an encoding failure is a bug.
        if let Err(error) = packet.write(&mut self.unsent, usize::MAX) {
            tracing::error!(%error, "cannot encode an MQTT packet");
            self.unsent.truncate(before);
        }
    }

    async fn send(&mut self, last: &Packet) -> Result<(), BrokerError> {
        self.buffer_packet(last);
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), BrokerError> {
        let written = async {
            self.wire.write_all_buf(&mut self.unsent).await?;
            self.wire.flush().await
        };
        Ok(timeout(REPLY_TIMEOUT, written).await.map_err(|_| BrokerError::Silent)??)
    }

    /// Reads the next acknowledgement packet. This method is cancellation safe.
    async fn receive(&mut self) -> Result<Packet, BrokerError> {
        loop {
            match Packet::read(&mut self.unread, MAX_ANSWER) {
                Err(mqttbytes::Error::InsufficientBytes(_)) => self.fill().await?,
                read => return read.map_err(|_| BrokerError::NoMqtt),
            }
        }
    }

    async fn fill(&mut self) -> Result<(), BrokerError> {
        self.unread.reserve(16 << 10);
        if self.wire.read_buf(&mut self.unread).await? == 0 {
            return Err(BrokerError::HungUp);
        }
        (self.asked, self.received_at) = (None, Instant::now());
        self.wire.acknowledge();
        Ok(())
    }

    /// Parses the next packet in the read buffer. An oversized payload is skipped: disconnecting instead would make the
    /// broker resend it forever, blocking later messages.
    fn buffered(&mut self) -> Result<Option<Packet>, BrokerError> {
        let skipped = self.skipping.min(self.unread.len());
        self.unread.advance(skipped);
        self.skipping -= skipped;
        match Packet::read(&mut self.unread, MAX_PACKET) {
            Err(mqttbytes::Error::InsufficientBytes(_)) => Ok(None),
            Err(mqttbytes::Error::PayloadSizeLimitExceeded(length)) => {
                let Some(beginning @ [kind, ..]) = self.unread.get(..MAX_PACKET) else { return Ok(None) };
                let header = FixedHeader::new(*kind, if length < 1 << 21 { 3 } else { 4 }, length);
                let message =
                    Publish::read(header, beginning.to_vec().into()).map_err(|_| BrokerError::NoMqtt)?;
                self.skipping = header.frame_length();
                // The parsed topic would keep the whole packet in memory.
                let topic = Bytes::copy_from_slice(&message.topic);
                Ok(Some(Packet::Publish(Publish { topic, payload: Bytes::new(), ..message })))
            }
            read => read.map(Some).map_err(|_| BrokerError::NoMqtt),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex};

    use super::*;

    impl Transport for DuplexStream {
        fn acknowledge(&self) {}
    }

    #[tokio::test(start_paused = true)]
    async fn subscriber_lags_until_it_has_read_up_to_the_ping_response() {
        let (wire, mut broker) = duplex(64);
        let (mut link, delay) = (Link::over(Box::new(wire)), Duration::from_secs(6));
        link.keep_alive().await.unwrap();
        tokio::time::advance(delay).await;
        assert_eq!(link.silence(), delay);
        // PUBLISH, PINGRESP, PUBLISH.
        broker.write_all(b"\x30\x03\0\x01t\xd0\0\x30\x03\0\x01t").await.unwrap();
        for lag in [delay, Duration::ZERO] {
            link.next().await.unwrap().unwrap();
            assert_eq!((link.lag(), link.silence()), (lag, Duration::ZERO));
        }
    }
}
