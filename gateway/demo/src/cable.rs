//! A TCP proxy to the gateway that simulates unplugging a network cable. It does not inspect the traffic.

use std::{io, net::SocketAddr, time::Duration};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

/// A TCP proxy between a client and the gateway. It stops when dropped.
#[derive(Debug)]
pub struct Cable {
    address: SocketAddr,
    is_in: watch::Sender<bool>,
    _carrier: JoinSet<()>,
}

impl Cable {
    /// Starts a proxy that forwards connections to `gateway`.
    ///
    /// # Errors
    /// Fails if no loopback port can be bound.
    pub async fn to(gateway: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((gateway.ip(), 0)).await?;
        let address = listener.local_addr()?;
        let (is_in, watched) = watch::channel(true);
        let mut carrier = JoinSet::new();
        carrier.spawn(forward_connections(listener, gateway, watched));
        Ok(Self { address, is_in, _carrier: carrier })
    }

    /// Returns the proxy address that the client connects to.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Drops all current and new connections, without a disconnect message, until `plug_in` is called.
    pub fn pull(&self) {
        self.is_in.send_replace(false);
    }

    /// Resumes forwarding connections.
    pub fn plug_in(&self) {
        self.is_in.send_replace(true);
    }
}

async fn forward_connections(listener: TcpListener, gateway: SocketAddr, is_in: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((near, _)) if *is_in.borrow() => {
                    connections.spawn(forward_connection(near, gateway, is_in.clone()));
                }
                Ok(_) => {}
                // Probably out of file descriptors; wait for some to be closed.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn forward_connection(mut near: TcpStream, gateway: SocketAddr, mut is_in: watch::Receiver<bool>) {
    // On any error the client just sees its connection close, as with a real network failure.
    let Ok(mut far) = TcpStream::connect(gateway).await else { return };
    if near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).is_err() {
        return;
    }
    tokio::select! {
        _ = copy_bidirectional(&mut near, &mut far) => {}
        _ = is_in.wait_for(|is_in| !is_in) => {}
    }
}
