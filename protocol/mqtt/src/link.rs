//! One connection to a broker: messages are gathered, written at once, and confirmed together; or they come, and are acknowledged when
//! their reader says so.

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

use crate::{Access, Login, Trouble};

/// Seconds. After half as many again without a word, a broker publishes the will.
const KEEP_ALIVE: u16 = 30;
/// After so long without a word the broker is asked whether it is there.
const QUIET: Duration = Duration::from_secs(10);
/// Longest wait for a login or a confirmation.
const PATIENCE: Duration = Duration::from_secs(20);
/// Bytes that are enough for one write: 64 kbit/s carry them within [`PATIENCE`].
const ENOUGH: usize = 128 << 10;
/// Longest confirmation.
const MAX_ANSWER: usize = 16;
/// Longest message that is read whole. It has room for any topic, and the number behind it.
const MAX_PACKET: usize = 66 << 10;

trait Wire: AsyncRead + AsyncWrite + Unpin + Send + Debug {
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
pub enum Delivery {
    /// To who listens now: quality of service 0.
    Passing,
    /// Also to sessions that the broker keeps for those who are away: 1.
    Queued,
    /// Like that, and to whoever subscribes later.
    Retained,
}

/// A connection that is logged in.
#[derive(Debug)]
pub struct Link {
    wire: Box<dyn Wire>,
    unsent: BytesMut,
    unread: BytesMut,
    /// Messages since the last confirmation that the broker acknowledges one by one.
    numbered: u16,
    confirmed: Instant,
    /// When a subscriber last said something, and since when it waits for a sign of life.
    said: Instant,
    asked: Option<Instant>,
    /// The quality of service that was asked for, until it is granted.
    wanted: Option<QoS>,
    /// Bytes of a message that was too long, which are yet to come.
    skipping: usize,
}

impl Link {
    /// Connects and logs in, to publish. The files of `login` are read for each call, so a renewed certificate needs no restart.
    ///
    /// # Errors
    /// What to mend.
    pub async fn open(login: &Login, id: &str, will: Option<LastWill>) -> Result<Self, Trouble> {
        Self::call(login, Connect { last_will: will, ..Connect::new(id) }).await
    }

    /// The same, to read. With [`Delivery::Queued`] the broker keeps for this `id` what is not acknowledged, also while it is away.
    ///
    /// # Errors
    /// What to mend.
    pub async fn subscribe(
        login: &Login,
        id: &str,
        filter: &str,
        delivery: Delivery,
    ) -> Result<Self, Trouble> {
        let is_passing = delivery == Delivery::Passing;
        let mut link = Self::call(login, Connect { clean_session: is_passing, ..Connect::new(id) }).await?;
        let qos = if is_passing { QoS::AtMostOnce } else { QoS::AtLeastOnce };
        link.send(&Packet::Subscribe(Subscribe { pkid: 1, ..Subscribe::new(filter, qos) })).await?;
        link.wanted = Some(qos);
        Ok(link)
    }

    async fn call(login: &Login, mut connect: Connect) -> Result<Self, Trouble> {
        let broker = &login.read().map_err(Trouble::Local)?;
        connect.keep_alive = KEEP_ALIVE;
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

    async fn log_in(broker: &Access, connect: Connect) -> Result<Self, Trouble> {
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
            said: Instant::now(),
            asked: None,
            wanted: None,
            skipping: 0,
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
    pub fn publish(&mut self, topic: String, payload: impl Into<Vec<u8>>, delivery: Delivery) {
        let mut message = Publish::new(topic, QoS::AtMostOnce, payload);
        if delivery != Delivery::Passing {
            self.numbered += 1;
            (message.qos, message.pkid) = (QoS::AtLeastOnce, self.numbered);
            message.retain = delivery == Delivery::Retained;
        }
        self.gather(&Packet::Publish(message));
    }

    /// Whether it is time to confirm what is gathered.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.unsent.len() >= ENOUGH
    }

    /// Sends what is gathered, and waits until the broker has it.
    ///
    /// # Errors
    /// The connection is over.
    pub async fn confirm(&mut self) -> Result<(), Trouble> {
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
    ///
    /// # Errors
    /// The connection is over.
    pub async fn during<T>(&mut self, wait: impl Future<Output = T>) -> Result<T, Trouble> {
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

    /// The next message of a subscription; `None`, once: the broker has granted that. One that is too long comes without its payload.
    /// Loses nothing if it is given up.
    ///
    /// # Errors
    /// The connection is over.
    pub async fn next(&mut self) -> Result<Option<Publish>, Trouble> {
        loop {
            let Some(packet) = self.buffered()? else {
                if self.said.elapsed() >= QUIET {
                    self.keep_alive().await?;
                }
                match timeout_at(self.said + QUIET, self.fill()).await {
                    Ok(filled) => filled?,
                    Err(_) if self.asked.is_some_and(|asked| asked.elapsed() >= PATIENCE) => {
                        return Err(Trouble::Silent);
                    }
                    Err(_) => {}
                }
                continue;
            };
            match packet {
                Packet::Publish(message) => return Ok(Some(message)),
                Packet::PingResp => {}
                Packet::SubAck(answer) => {
                    let granted = self.wanted.take().map(SubscribeReasonCode::Success);
                    return if answer.return_codes == granted.as_slice() {
                        Ok(None)
                    } else {
                        Err(Trouble::Subscription)
                    };
                }
                _ => return Err(Trouble::NoMqtt),
            }
        }
    }

    /// Tells the broker that it may forget these.
    ///
    /// # Errors
    /// The connection is over.
    pub async fn acknowledge(&mut self, messages: impl IntoIterator<Item = &Publish>) -> Result<(), Trouble> {
        for message in messages.into_iter().filter(|message| message.qos == QoS::AtLeastOnce) {
            self.gather(&Packet::PubAck(PubAck::new(message.pkid)));
        }
        self.flush().await
    }

    /// Tells the broker that a subscriber is there, also one that does not read now.
    ///
    /// # Errors
    /// The connection is over.
    pub async fn keep_alive(&mut self) -> Result<(), Trouble> {
        self.said = Instant::now();
        self.asked.get_or_insert(self.said);
        self.send(&Packet::PingReq).await
    }

    /// Leaves so that the broker forgets the will.
    ///
    /// # Errors
    /// The connection is over.
    pub async fn close(mut self) -> Result<(), Trouble> {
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
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), Trouble> {
        let written = async {
            self.wire.write_all_buf(&mut self.unsent).await?;
            self.wire.flush().await
        };
        Ok(timeout(PATIENCE, written).await.map_err(|_| Trouble::Silent)??)
    }

    /// Loses nothing if it is given up.
    async fn receive(&mut self) -> Result<Packet, Trouble> {
        loop {
            match Packet::read(&mut self.unread, MAX_ANSWER) {
                Err(mqttbytes::Error::InsufficientBytes(_)) => self.fill().await?,
                read => return read.map_err(|_| Trouble::NoMqtt),
            }
        }
    }

    async fn fill(&mut self) -> Result<(), Trouble> {
        self.unread.reserve(16 << 10);
        if self.wire.read_buf(&mut self.unread).await? == 0 {
            return Err(Trouble::HungUp);
        }
        self.asked = None;
        self.wire.acknowledge();
        Ok(())
    }

    /// A packet that has come already. Hanging up on a long one would bring it again with each call, and nothing after it.
    fn buffered(&mut self) -> Result<Option<Packet>, Trouble> {
        let skipped = self.skipping.min(self.unread.len());
        self.unread.advance(skipped);
        self.skipping -= skipped;
        match Packet::read(&mut self.unread, MAX_PACKET) {
            Err(mqttbytes::Error::InsufficientBytes(_)) => Ok(None),
            Err(mqttbytes::Error::PayloadSizeLimitExceeded(length)) => {
                let Some(beginning @ [kind, ..]) = self.unread.get(..MAX_PACKET) else { return Ok(None) };
                let header = FixedHeader::new(*kind, if length < 1 << 21 { 3 } else { 4 }, length);
                let message =
                    Publish::read(header, beginning.to_vec().into()).map_err(|_| Trouble::NoMqtt)?;
                self.skipping = header.frame_length();
                Ok(Some(Packet::Publish(Publish { payload: Bytes::new(), ..message })))
            }
            read => read.map(Some).map_err(|_| Trouble::NoMqtt),
        }
    }
}
