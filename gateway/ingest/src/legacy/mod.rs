//! The port for old devices. The first block of a connection says whose it is; then it goes to that device's task (`device`), which
//! outlives it: what a device has sent before and what waits for the disk (`saving`) do not end with a connection.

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
use host::exit::Stop;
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

/// Longest wait for the first block.
const FIRST_BLOCK: Duration = Duration::from_secs(30);
/// So many may wait to say who they are, however few devices are allowed.
const STRANGERS: usize = 16;

/// The bound port.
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
    /// What was read of it.
    first: [u8; DIGITS],
}

impl LegacyPort {
    /// Binds it for so many devices at once, if the settings have one.
    ///
    /// # Errors
    /// If the keys cannot be imported or the port cannot be bound.
    pub async fn open(
        settings: &LegacySettings,
        places: usize,
        ward: &Arc<Ward>,
    ) -> Result<Option<Self>, Stop> {
        let Some(wanted) = settings.listen else {
            if settings.keys.is_some() {
                tracing::warn!("[legacy] has no listen, so no old device gets in");
            }
            return Ok(None);
        };
        let refused = |error: std::io::Error| {
            let said = format!(
                "[legacy] cannot listen on {wanted}: {error}; is that this machine's address, and is the old server stopped?"
            );
            exit::unavailable(said)
        };
        let listener = TcpListener::bind(wanted).await.map_err(refused)?;
        let address = listener.local_addr().map_err(refused)?;
        ward.legacy().open_legacy(address, settings.allow_sample_keys);
        settings.import(ward).await?;
        if settings.allow_sample_keys {
            tracing::warn!(
                "allow_sample_keys: whoever reaches {address} can read and invent the values of devices with such keys"
            );
        }
        Ok(Some(Self { listener, address, places, ward: Arc::clone(ward) }))
    }

    /// Serves until it is dropped.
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
                        // A device speaks at once. Who holds connections open in silence does not keep it out.
                        oldest_first.retain(|stranger| !stranger.is_finished());
                        if oldest_first.len() >= places.max(STRANGERS) {
                            oldest_first.pop_front().inspect(AbortHandle::abort);
                        }
                        oldest_first.push_back(strangers.spawn(identify(stream, source, Arc::clone(&ward))));
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept an old device");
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
                    // Of a flood with one key, most are hung up on here.
                    device.try_send(connection).ok();
                }
                Some(ended) = tasks.join_next() => {
                    tracing::error!(?ended, "the task of an old device failed; its next connection has a new one");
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
    // Who only looks whether the port is open has made no mistake.
    timeout(FIRST_BLOCK, stream.read_exact(&mut first)).await.ok()?.ok()?;
    let plain = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let ends = (plain(source), plain(stream.local_addr().ok()?));
    let found =
        first_block(&first).ok_or(Refusal::Format).and_then(|block| ward.legacy().identify_legacy(&block));
    let (id, name, key) = found.map_err(|why| ward.legacy().refuse_legacy(ends.0, None, why)).ok()?;
    Some((id, name, Identified { stream, ends, key, first }))
}
