//! Handles termination signals, which request a graceful shutdown.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Ignores SIGHUP for the rest of the process's life. Administrators send it to reload a server, not to end it.
///
/// # Errors
/// Fails if the handler cannot be installed.
pub fn ignore_hangup() -> io::Result<()> {
    signal(SignalKind::hangup()).map(drop)
}

/// Listens for SIGINT and SIGTERM, and for SIGHUP in interactive programs.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// SIGHUP is handled only in interactive mode, so that `nohup` still works for headless programs.
    hangup: Option<Signal>,
}

impl Signals {
    /// Installs the signal handlers. Call this before reporting that the program is ready, because a supervisor may
    /// signal it immediately.
    ///
    /// # Errors
    /// Fails if a handler cannot be installed.
    pub fn listen(with_screen: bool) -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: with_screen.then(|| signal(SignalKind::hangup())).transpose()?,
        })
    }

    /// Waits for the next termination signal. Cancel-safe.
    pub async fn next(&mut self) {
        let hung_up = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = hung_up => {}
        }
    }
}
