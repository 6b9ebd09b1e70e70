//! A TCP relay that injects network faults between two programs.

use std::{
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex},
    thread,
    time::Duration,
};

/// The time that a byte takes at 16 kbit/s.
const BYTE_TIME: Duration = Duration::from_micros(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NetworkFault {
    /// Traffic is held, and delivered when the fault ends.
    Stall,
    /// Each direction carries 16 kbit/s.
    Throttle,
    /// Open connections silently stop carrying traffic for good. New ones work.
    HalfOpen,
    /// Like `HalfOpen`, but also for connections opened during the fault.
    Partition,
}

#[derive(Default)]
struct State {
    fault: Option<NetworkFault>,
    /// The number of connections so far. Those numbered up to `severed` carry no traffic.
    opened: u64,
    severed: u64,
    is_closed: bool,
}

type Shared = Arc<(Mutex<State>, Condvar)>;

pub(super) struct Link {
    pub(super) address: String,
    shared: Shared,
}

impl Link {
    pub(super) fn to(server: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let link = Self { address: listener.local_addr().unwrap().to_string(), shared: Shared::default() };
        let (shared, server) = (Arc::clone(&link.shared), server.to_owned());
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut state = shared.0.lock().unwrap();
                if state.is_closed {
                    return;
                }
                state.opened += 1;
                let number = state.opened;
                if state.fault == Some(NetworkFault::Partition) {
                    state.severed = number;
                }
                drop(state);
                let Ok(server) = TcpStream::connect(&server) else { continue };
                for ends in [[&client, &server], [&server, &client]] {
                    let (shared, ends) = (Arc::clone(&shared), ends.map(|end| end.try_clone().unwrap()));
                    thread::spawn(move || forward(&shared, number, ends));
                }
            }
        });
        link
    }

    pub(super) fn set(&self, fault: Option<NetworkFault>) {
        let mut state = self.shared.0.lock().unwrap();
        state.fault = fault;
        if matches!(fault, Some(NetworkFault::HalfOpen | NetworkFault::Partition)) {
            state.severed = state.opened;
        }
        drop(state);
        self.shared.1.notify_all();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.set(None);
        self.shared.0.lock().unwrap().is_closed = true;
        // Wake the listener, so that its thread ends.
        TcpStream::connect(&self.address).ok();
    }
}

fn forward(shared: &Shared, number: u64, [mut from, mut to]: [TcpStream; 2]) {
    let (state, changed) = &**shared;
    let under = |fault| move |state: &mut State| state.fault == Some(fault);
    to.set_nodelay(true).ok();
    let mut buffer = [0; 1_400];
    loop {
        let count = from.read(&mut buffer).unwrap_or(0);
        let delay = BYTE_TIME * u32::try_from(count).unwrap();
        drop(changed.wait_timeout_while(state.lock().unwrap(), delay, under(NetworkFault::Throttle)));
        let severed = changed.wait_while(state.lock().unwrap(), under(NetworkFault::Stall)).unwrap().severed;
        if number > severed && (count == 0 || to.write_all(&buffer[..count]).is_err()) {
            to.shutdown(Shutdown::Both).ok();
            return;
        } else if count == 0 {
            return;
        }
    }
}
