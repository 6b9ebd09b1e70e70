//! Simulated TCP: two ordered byte streams per connection, split into random segments with random delays. As in TCP,
//! data can be lost only from the end of a stream.

use std::collections::VecDeque;

use rand_chacha::rand_core::Rng;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The client's end.
    Client,
    /// The gateway's end.
    Gateway,
}

/// A link of limited bandwidth with one first-in, first-out queue in each direction.
#[derive(Debug, Default)]
pub(crate) struct Bottleneck {
    pub(crate) kbit_per_s: Option<u64>,
    /// When the queue towards each [`End`] will be empty.
    busy_until: [u64; 2],
}

impl Bottleneck {
    /// Splits `bytes` into packets, each with the time at which it has crossed the link.
    pub(crate) fn schedule<'a>(&mut self, to: End, bytes: &'a [u8], time: u64) -> Vec<(u64, &'a [u8])> {
        const PAYLOAD: usize = 1_448;
        const TCP_IP_HEADERS: u64 = 52;
        let Some(rate) = self.kbit_per_s else { return vec![(time, bytes)] };
        let until = &mut self.busy_until[to as usize];
        let packets = bytes.chunks(PAYLOAD).map(|packet| {
            *until = time.max(*until) + (8 * (packet.len() as u64 + TCP_IP_HEADERS)).div_ceil(rate);
            (*until, packet)
        });
        packets.collect()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Connection {
    to_gateway: Stream,
    to_client: Stream,
    closed_by: Option<End>,
    swallows: bool,
}

#[derive(Debug, Default)]
struct Stream(VecDeque<(u64, Vec<u8>)>);

impl Stream {
    fn send(&mut self, bytes: &[u8], time: u64, max_delay: u64, rng: &mut impl Rng) {
        let mut rest = bytes;
        let mut earliest = self.0.back().map_or(time, |(arrival, _)| *arrival);
        while !rest.is_empty() {
            // Usually send the rest as one segment; one time in four, split off up to 16 bytes.
            let cut =
                if rng.next_u32().is_multiple_of(4) { 1 + rng.next_u32() as usize % 16 } else { rest.len() };
            let (segment, later) = rest.split_at(cut.min(rest.len()));
            earliest = earliest.max(time + 1 + rng.next_u64() % max_delay.max(1));
            self.0.push_back((earliest, segment.to_vec()));
            rest = later;
        }
    }

    /// Removes and returns all bytes that have arrived by `time`.
    fn arrived(&mut self, time: u64) -> Option<Vec<u8>> {
        let mut read = Vec::new();
        while let Some((_, segment)) = self.0.pop_front_if(|(arrival, _)| *arrival <= time) {
            read.extend_from_slice(&segment);
        }
        (!read.is_empty()).then_some(read)
    }
}

impl Connection {
    pub(crate) fn send(&mut self, to: End, bytes: &[u8], time: u64, max_delay: u64, rng: &mut impl Rng) {
        if self.swallows || self.closed_by.is_some_and(|end| end != to) {
            return;
        }
        self.stream(to).send(bytes, time, max_delay, rng);
    }

    pub(crate) fn arrived(&mut self, time: u64) -> Option<(End, Vec<u8>)> {
        let to_gateway = self.to_gateway.arrived(time).map(|bytes| (End::Gateway, bytes));
        to_gateway.or_else(|| self.to_client.arrived(time).map(|bytes| (End::Client, bytes)))
    }

    /// Closes one end. The data that it sent still arrives; data in transit to it is discarded.
    pub(crate) fn close(&mut self, by: End) {
        self.closed_by.get_or_insert(by);
        self.stream(by).0.clear();
    }

    pub(crate) fn swallow(&mut self) {
        self.swallows = true;
        self.to_gateway.0.clear();
        self.to_client.0.clear();
    }

    /// Returns the end that closed the connection, once its last bytes have arrived.
    pub(crate) fn is_over(&self) -> Option<End> {
        self.closed_by.filter(|_| self.is_empty() && !self.swallows)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.to_gateway.0.is_empty() && self.to_client.0.is_empty()
    }

    pub(crate) fn next_arrival(&self) -> Option<u64> {
        [&self.to_gateway, &self.to_client].iter().filter_map(|s| s.0.front()).map(|(at, _)| *at).min()
    }

    const fn stream(&mut self, to: End) -> &mut Stream {
        match to {
            End::Client => &mut self.to_client,
            End::Gateway => &mut self.to_gateway,
        }
    }
}
