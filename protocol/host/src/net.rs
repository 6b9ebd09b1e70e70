//! Outgoing TCP connections to hosts that have several addresses ("Happy Eyeballs", RFC 8305).

use std::{io, net::SocketAddr, time::Duration};

use tokio::{
    net::{TcpStream, ToSocketAddrs, lookup_host},
    task::JoinSet,
    time::sleep,
};

/// The delay between connection attempts that RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first of a host's addresses that answers. Attempts overlap, so an address that drops packets delays
/// the next by only 250 ms. The caller sets the overall timeout.
///
/// # Errors
/// If the name cannot be resolved, or every attempt fails.
pub async fn connect(host: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let addresses = lookup_host(host).await?.collect();
    staggered(addresses, TcpStream::connect).await
}

/// Chooses an address for a library that opens its own socket. If the host has several, this makes a trial connection
/// like [`connect`].
///
/// # Errors
/// If the name cannot be resolved, or the trial connection fails.
pub async fn choose_address(host: impl ToSocketAddrs) -> io::Result<SocketAddr> {
    let addresses: Vec<_> = lookup_host(host).await?.collect();
    if let [only] = *addresses.as_slice() {
        return Ok(only);
    }
    staggered(addresses, TcpStream::connect).await?.peer_addr()
}

async fn staggered<T, F>(mut untried: Vec<SocketAddr>, attempt: impl Fn(SocketAddr) -> F) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let mut attempts = JoinSet::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    let mut was_ipv6 = None;
    loop {
        if !untried.is_empty() {
            // Alternate between IPv6 and IPv4, because a whole family is often unreachable.
            let other_family = untried.iter().position(|address| Some(address.is_ipv6()) != was_ipv6);
            let address = untried.remove(other_family.unwrap_or(0));
            was_ipv6 = Some(address.is_ipv6());
            attempts.spawn(attempt(address));
        }
        tokio::select! {
            Some(finished) = attempts.join_next() => match finished? {
                Ok(connection) => return Ok(connection),
                Err(error) => last_error = error,
            },
            () = sleep(ATTEMPT_DELAY), if !untried.is_empty() => {}
            else => return Err(last_error),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    /// Simulates addresses that answer after as many milliseconds as their port number; port 0 refuses. Returns the
    /// elapsed milliseconds.
    async fn time_to_connect(addresses: &[&str]) -> Result<u128, io::ErrorKind> {
        let start = Instant::now();
        let attempt = |address: SocketAddr| async move {
            if address.port() == 0 {
                return Err(io::Error::from(io::ErrorKind::ConnectionRefused));
            }
            sleep(Duration::from_millis(address.port().into())).await;
            Ok(())
        };
        let addresses = addresses.iter().map(|address| address.parse().unwrap()).collect();
        staggered(addresses, attempt)
            .await
            .map(|()| start.elapsed().as_millis())
            .map_err(|error| error.kind())
    }

    #[tokio::test(start_paused = true)]
    async fn silent_address_family_costs_one_delay() {
        assert_eq!(time_to_connect(&["[::1]:60000", "[::1]:60001", "127.0.0.1:10"]).await, Ok(260));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_attempt_continues_while_later_ones_fail() {
        assert_eq!(time_to_connect(&["[::1]:3000", "[::1]:0", "[::1]:60000"]).await, Ok(3_000));
    }

    #[tokio::test(start_paused = true)]
    async fn refusal_starts_the_next_attempt_immediately() {
        assert_eq!(time_to_connect(&["[::1]:0", "127.0.0.1:10"]).await, Ok(10));
        assert_eq!(time_to_connect(&["[::1]:0", "127.0.0.1:0"]).await, Err(io::ErrorKind::ConnectionRefused));
        assert_eq!(time_to_connect(&[]).await, Err(io::ErrorKind::NotFound));
    }
}
