//! Lets commands find running programs without knowing their data directories. Each program also listens on an abstract
//! Unix socket, which disappears when it exits. Any user can bind or connect to such a socket, so both ends check the
//! peer's credentials.

use std::{collections::BTreeSet, fs, io};

use rand_core::Rng as _;
use rustix::process::geteuid;
use tokio::net::{UnixListener, UnixStream};

use crate::entropy::system_rng;

/// The kernel's list of Unix sockets.
const NAMES: &str = "/proc/net/unix";
/// Maximum number of instances returned for the current user, and separately for all other users.
const MOST: usize = 64;

/// Makes this program instance discoverable under `id` until the listener is dropped.
pub(crate) fn announce(program: &str, id: &str) -> io::Result<UnixListener> {
    UnixListener::bind(format!("\0vitalward-{program}/{id}/{:016x}", system_rng().next_u64()))
}

/// Returns the ID of each running instance with a connection to it. The instances are not authenticated.
pub(crate) async fn running(program: &str) -> Vec<(String, UnixStream)> {
    let names = fs::read(NAMES).unwrap_or_default();
    let names = String::from_utf8_lossy(&names);
    let prefix = format!("@vitalward-{program}/");
    // Remove duplicates, because each connection is also listed under its listener's name.
    let names: BTreeSet<&str> = names.lines().filter_map(|line| Some(line.split_once(&prefix)?.1)).collect();
    let (mut own, mut others) = (Vec::new(), Vec::new());
    for name in names {
        if let Some((id, _)) = name.split_once('/')
            && let Ok(stream) = UnixStream::connect(format!("\0vitalward-{program}/{name}")).await
            && let Ok(peer) = stream.peer_cred()
        {
            // Apply separate limits, so that other users cannot crowd out this user's instances.
            let found = if peer.uid() == geteuid().as_raw() { &mut own } else { &mut others };
            if found.len() < MOST {
                found.push((id.to_owned(), stream));
            }
        }
    }
    own.append(&mut others);
    own
}
