//! The port for legacy devices. A connection's first block identifies the device, whose task (`device`) then takes
//! over. The task outlives the connection, so that replay history and pending writes (`saving`) survive a reconnection.

mod device;
mod saving;
pub mod settings;
mod wave;

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use gateway_model::exit;
use gateway_ward::{Ward, legacy::Refusal};
use host::exit::ExitError;
use pico::{
    Key,
    stream::{DIGITS, first_block},
};
use protocol::id::{DeviceId, WearableName};
use tokio::{
    io::AsyncReadExt,
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

use self::settings::LegacySettings;

/// Timeout for a new connection to send its first block.
const FIRST_BLOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// At least this many unidentified connections are allowed, however low the device limit is.
const MIN_UNIDENTIFIED: usize = 16;

/// The bound listener for legacy devices.
#[derive(Debug)]
pub struct LegacyPort {
    listener: TcpListener,
    pub address: SocketAddr,
    places: usize,
    ward: Arc<Ward>,
}

/// A connection whose device is known.
struct Identified {
    stream: TcpStream,
    /// The device's address, and the gateway's.
    ends: (SocketAddr, SocketAddr),
    key: Key,
    /// The first block, already read from the stream to identify the device.
    first: [u8; DIGITS],
}

impl LegacyPort {
    /// Binds the legacy port, if configured, for up to `places` concurrent devices.
    ///
    /// # Errors
    /// If the keys cannot be imported or the port cannot be bound.
    pub async fn open(
        settings: &LegacySettings,
        places: usize,
        ward: &Arc<Ward>,
    ) -> Result<Option<Self>, ExitError> {
        let Some(wanted) = settings.listen else {
            if settings.keys.is_some() {
                tracing::warn!("[legacy] has no listen address, so legacy devices cannot connect");
            }
            return Ok(None);
        };
        let refused = |error: std::io::Error| {
            let message = format!(
                "[legacy] cannot listen on {wanted}: {error}; is that this machine's address, and is the old server stopped?"
            );
            exit::unavailable(message)
        };
        let listener = TcpListener::bind(wanted).await.map_err(refused)?;
        let address = listener.local_addr().map_err(refused)?;
        ward.legacy().open_legacy(address, settings.allow_sample_keys);
        settings.import(ward).await?;
        if settings.allow_sample_keys {
            tracing::warn!(
                "allow_sample_keys: anyone who can reach {address} can read and forge the values of devices with sample keys"
            );
        }
        Ok(Some(Self { listener, address, places, ward: Arc::clone(ward) }))
    }

    /// Accepts legacy devices until the future is dropped.
    pub async fn serve(self) {
        let Self { listener, places, ward, .. } = self;
        let free = Arc::new(Semaphore::new(places));
        let (mut strangers, mut oldest_first) = (JoinSet::new(), VecDeque::<AbortHandle>::new());
        let (mut tasks, mut devices) =
            (JoinSet::new(), BTreeMap::<DeviceId, mpsc::Sender<Identified>>::new());
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, source)) => {
                        // A real device sends immediately. Evict the oldest unidentified connection so that idle ones
                        // cannot lock devices out.
                        oldest_first.retain(|stranger| !stranger.is_finished());
                        if oldest_first.len() >= places.max(MIN_UNIDENTIFIED) {
                            oldest_first.pop_front().inspect(AbortHandle::abort);
                        }
                        oldest_first.push_back(strangers.spawn(identify(stream, source, Arc::clone(&ward))));
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection from a legacy device");
                        sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(identified) = strangers.join_next() => {
                    let Ok(Some((id, name, connection))) = identified else { continue };
                    let device = devices.entry(id).or_insert_with(|| {
                        let (device, connections) = mpsc::channel(1);
                        tasks.spawn(device::serve(Arc::clone(&ward), id, name, Arc::clone(&free), connections));
                        device
                    });
                    // Drop the connection if one is already queued for this device, which limits floods that use one
                    // key.
                    device.try_send(connection).ok();
                }
                Some(ended) = tasks.join_next() => {
                    tracing::error!(?ended, "a legacy device's task failed; it restarts on the next connection");
                    devices.retain(|_, device| !device.is_closed());
                }
            }
        }
    }
}

async fn identify(
    mut stream: TcpStream,
    source: SocketAddr,
    ward: Arc<Ward>,
) -> Option<(DeviceId, WearableName, Identified)> {
    let mut first = [0; DIGITS];
    // Do not record a refusal for a peer that sends no complete block, such as a port scanner.
    timeout(FIRST_BLOCK_TIMEOUT, stream.read_exact(&mut first)).await.ok()?.ok()?;
    let plain = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let ends = (plain(source), plain(stream.local_addr().ok()?));
    let found =
        first_block(&first).ok_or(Refusal::Format).and_then(|block| ward.legacy().identify_legacy(&block));
    let (id, name, key) = found.map_err(|why| ward.legacy().refuse_legacy(ends.0, None, why)).ok()?;
    Some((id, name, Identified { stream, ends, key, first }))
}
