//! The task of one legacy device: reads one connection at a time, displays its records and queues them for storage. Bad
//! records or a change of patient never close the connection, because the legacy simulator does not reconnect.

use std::{future::pending, net::SocketAddr, num::NonZeroU32, sync::Arc, time::Duration};

use gateway_store::legacy::LegacyConnection;
use gateway_ward::{
    Outbound, SessionEnd, Ward,
    inputs::{Feed, Report},
    legacy::{Counts, LegacyDevices, Refusal},
};
use governor::{Quota, RateLimiter};
use pico::{Decoder, Encoding, ReplayDetector, record::LegacyRecordError};
use protocol::{
    id::{DeviceId, WearableName},
    message::Instruction,
    reading::Method,
    time::Monotonic,
    vitals::{MAX_SAMPLES, Sample},
};
use tokio::{
    io::AsyncReadExt,
    sync::{Semaphore, mpsc, watch},
    time::{Instant, timeout_at},
};

use super::{
    Identified, saving,
    saving::{BATCHES_PER_COMMIT, QUEUE_CAPACITY, Received, Unsaved},
    wave::Wave,
};

/// How long records are collected before the waveform and counters are updated.
const READ_INTERVAL: Duration = Duration::from_millis(200);
/// How long records are collected before they are stored; each batch costs one database row.
const BATCH_MS: u64 = 1_000;
/// Maximum bytes read per interval: 100 times a device's normal data rate. While storage lags, `THROTTLED_READ_BYTES`
/// applies instead.
const MAX_READ_BYTES: usize = 100 << 10;
const THROTTLED_READ_BYTES: usize = 4 << 10;
/// After this long without a valid record, a new connection replaces the current one: the device has probably
/// restarted.
const REPLACE_AFTER: Duration = Duration::from_secs(2);
/// A second connection is refused if the first keeps sending for this long after it arrives.
const MAX_OVERLAP: Duration = Duration::from_secs(5);
/// A connection is closed after this long without a valid record.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Connection rate limit per device. An attacker can connect by replaying one captured block, and every connection adds
/// a permanent journal row.
const CONNECTIONS: Quota = Quota::per_minute(NonZeroU32::new(6).expect("6 is not zero"))
    .allow_burst(NonZeroU32::new(300).expect("300 is not zero"));

struct Device {
    ward: Arc<Ward>,
    id: DeviceId,
    name: WearableName,
    known: watch::Receiver<LegacyDevices>,
    connections: mpsc::Receiver<Identified>,
    /// A connection waiting for the current one to close, with its arrival time.
    second: Option<(Identified, Monotonic)>,
    /// When the last valid record arrived.
    heard: Monotonic,
    replays: ReplayDetector,
    counts: Counts,
    session: Option<Session>,
    saving: mpsc::Sender<Unsaved>,
}

struct Session {
    feed: Feed,
    connection: LegacyConnection,
    wave: Wave,
    unsaved: Vec<Received>,
    /// Number of unsaved records already added to the waveform.
    shown: usize,
}

/// Serves a device's connections in turn. Each holds a permit from `free`.
pub(super) async fn serve(
    ward: Arc<Ward>,
    id: DeviceId,
    name: WearableName,
    free: Arc<Semaphore>,
    connections: mpsc::Receiver<Identified>,
) {
    let (saving, unsaved) = mpsc::channel(QUEUE_CAPACITY);
    let device = Device {
        ward: Arc::clone(&ward),
        id,
        name,
        known: ward.legacy().watch_legacy(),
        connections,
        second: None,
        heard: Monotonic(0),
        replays: ReplayDetector::default(),
        counts: Counts::default(),
        session: None,
        saving,
    };
    tokio::join!(Box::pin(device.run(&free)), saving::save(&ward, unsaved));
}

impl Device {
    async fn run(mut self, free: &Semaphore) {
        let pace = RateLimiter::direct(CONNECTIONS);
        loop {
            pace.until_ready().await;
            let next = match self.second.take() {
                Some((second, _)) => Some(second),
                None => self.connections.recv().await,
            };
            let Some(connection) = next else { return };
            let Ok(_place) = free.try_acquire() else {
                let refusal = Refusal::TooMany(self.name.clone());
                self.ward.legacy().refuse_legacy(connection.ends.0, Some(self.id), refusal);
                continue;
            };
            let end = self.read(connection).await;
            self.ward.legacy().update_legacy_counters(self.id, &self.name, None, self.counts);
            self.end_session(end);
        }
    }

    /// Reads a connection in fixed intervals until it closes.
    async fn read(&mut self, Identified { mut stream, ends, key, first }: Identified) -> SessionEnd {
        let (mut decoder, mut buffer) = (Decoder::new(key.clone()), vec![0; THROTTLED_READ_BYTES]);
        self.replays.connect();
        self.heard = self.ward.now().mono;
        self.handle_bytes(&mut decoder, &first);
        self.ward.legacy().update_legacy_counters(self.id, &self.name, Some(ends.0), self.counts);
        self.known.mark_changed();
        loop {
            if self.known.has_changed().unwrap_or_default() {
                if self.known.borrow_and_update().get(&self.id).and_then(|known| known.key.as_ref())
                    != Some(&key)
                {
                    return SessionEnd::Lost("the device's key was changed".into());
                }
                self.begin_session(ends).await;
            }
            let mut left = if QUEUE_CAPACITY - self.saving.capacity() < BATCHES_PER_COMMIT {
                MAX_READ_BYTES
            } else {
                THROTTLED_READ_BYTES
            };
            let turn = Instant::now() + READ_INTERVAL;
            let reading = async {
                while left > 0 {
                    match stream.read(&mut buffer).await {
                        Ok(0) => return "the device hung up".to_owned(),
                        Ok(count) => {
                            left = left.saturating_sub(count);
                            self.handle_bytes(&mut decoder, buffer.get(..count).unwrap_or_default());
                        }
                        Err(error) => return error.to_string(),
                    }
                }
                pending().await
            };
            let lost = timeout_at(turn, reading).await.ok();
            self.ward.legacy().update_legacy_counters(self.id, &self.name, Some(ends.0), self.counts);
            if let Some(end) = self.poll_session() {
                self.end_session(end);
                self.known.mark_changed();
            }
            if let Some(why) = lost.or_else(|| self.close_reason(ends.0).map(Into::into)) {
                if decoder.is_within_record() {
                    self.refuse(LegacyRecordError::CutOff);
                }
                return SessionEnd::Lost(why);
            }
        }
    }

    fn handle_bytes(&mut self, decoder: &mut Decoder, bytes: &[u8]) {
        let now = self.ward.now();
        for decoded in decoder.read(bytes) {
            let Ok((record, encoding)) = decoded.map_err(|why| self.refuse(why)) else { continue };
            if encoding == Encoding::Simulator && self.ward.is_production() {
                self.refuse(LegacyRecordError::Simulated);
                continue;
            }
            let is_replayed = self.replays.hear(&record, encoding);
            self.heard = now.mono;
            self.counts.records += 1;
            self.counts.replayed += u64::from(is_replayed);
            if let Some(session) = &mut self.session {
                let report = Report {
                    taken: now.wall,
                    simulated: encoding == Encoding::Simulator,
                    quantities: record.quantities(is_replayed),
                };
                let Sample { seq, taken: at, .. } = session.feed.submit(report);
                session.unsaved.push(Received { seq, at, record, encoding, is_replayed });
            }
        }
    }

    const fn refuse(&mut self, why: LegacyRecordError) {
        self.counts.refused += 1;
        self.counts.last_refusal = Some(why);
    }

    /// Returns the reason to close the idle connection from `source`, if any. A connection that is still sending is
    /// never replaced.
    fn close_reason(&mut self, source: SocketAddr) -> Option<&'static str> {
        let now = self.ward.now().mono;
        if self.second.is_none() {
            self.second = self.connections.try_recv().ok().map(|second| (second, now));
        }
        if let Some((second, _)) = self.second.take_if(|(_, since)| self.heard.since(*since) >= MAX_OVERLAP) {
            let refusal = Refusal::Second(self.name.clone(), source);
            self.ward.legacy().refuse_legacy(second.ends.0, Some(self.id), refusal);
        }
        match now.since(self.heard) {
            silent if silent >= REPLACE_AFTER && self.second.is_some() => Some("the device reconnected"),
            silent => (silent >= IDLE_TIMEOUT).then_some("the device stopped sending"),
        }
    }

    async fn begin_session(&mut self, ends: (SocketAddr, SocketAddr)) {
        if self.session.is_some() {
            return;
        }
        match self.ward.legacy().admit_legacy(self.id, &self.name, ends.0).await {
            Ok(Some(feed)) => {
                let (boot, (source, server)) = (feed.boot(), ends);
                let connection =
                    LegacyConnection { device: self.id, boot, first: feed.next_seq(), source, server };
                self.session =
                    Some(Session { feed, connection, wave: Wave::new(boot), unsaved: Vec::new(), shown: 0 });
            }
            Ok(None) => {}
            // Retry opening the session in the next read interval.
            Err(_) => self.known.mark_changed(),
        }
    }

    /// Publishes the waveform and queues due records for storage. Returns the reason if the ward has ended the session.
    fn poll_session(&mut self) -> Option<SessionEnd> {
        let (session, now) = (self.session.as_mut()?, self.ward.now().mono);
        if let Some(end) = session.feed.ended() {
            return Some(end);
        }
        while let Some(order) = session.feed.next_request() {
            if let Outbound::Instruction(Instruction::Waveform(request)) = order
                && let Some(none) = session.wave.handle_request(request, now)
            {
                self.ward.devices().publish_waveform(self.id, &none, Some(Method::INSECURE_LINK));
            }
        }
        for new in session.unsaved.get(session.shown..).unwrap_or_default().chunks(MAX_SAMPLES) {
            if let Some(piece) = session.wave.push_records(new, now) {
                let origin = new.last().and_then(|last| last.sample(session.feed.boot()).insecure_origin());
                self.ward.devices().publish_waveform(self.id, &piece, origin);
            }
        }
        let is_due =
            session.unsaved.first().is_some_and(|oldest| now.0 - oldest.at.since_boot_ms >= BATCH_MS);
        if is_due || session.unsaved.len() >= MAX_SAMPLES {
            session.save(&self.saving);
        }
        session.shown = session.unsaved.len();
        None
    }

    fn end_session(&mut self, end: SessionEnd) {
        let Some(mut session) = self.session.take() else { return };
        session.save(&self.saving);
        session.feed.close(end);
    }
}

impl Session {
    fn save(&mut self, saving: &mpsc::Sender<Unsaved>) {
        if !self.unsaved.is_empty() {
            // If the queue is full, the records are lost and the store reports the gap in their sequence numbers.
            saving.try_send((self.feed.clone(), self.connection, std::mem::take(&mut self.unsaved))).ok();
        }
    }
}
