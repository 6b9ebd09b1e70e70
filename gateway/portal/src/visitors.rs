//! Limits the connections that have not logged in. At a limit, the oldest one is closed instead of the newest being
//! refused. A paired phone is exempt from its first request onwards.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex},
};

use gateway_model::limits::network_of;
use host::lock;
use tokio::sync::Notify;

/// The most connections without a login. A gateway with few file descriptors allows a quarter of its connections.
const MAX_VISITORS: usize = 2_000;
/// One address may have an eighth of those.
const SOURCE_SHARE: usize = 8;

#[derive(Debug, Default)]
struct Open {
    last: u64,
    /// Each connection's source, if known, and its signal to close; oldest first.
    all: BTreeMap<u64, (Option<IpAddr>, Arc<Notify>)>,
    by_source: BTreeSet<(IpAddr, u64)>,
}

impl Open {
    fn remove(&mut self, number: u64) -> Option<Arc<Notify>> {
        let (source, evicted) = self.all.remove(&number)?;
        if let Some(source) = source {
            self.by_source.remove(&(source, number));
        }
        Some(evicted)
    }

    fn evict(&mut self, number: Option<u64>) {
        if let Some(evicted) = number.and_then(|number| self.remove(number)) {
            evicted.notify_one();
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Visitors {
    open: Arc<Mutex<Open>>,
    most: usize,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(crate) struct Visitor {
    visitors: Visitors,
    pub(crate) number: u64,
    pub(crate) evicted: Arc<Notify>,
}

impl Visitors {
    pub(crate) fn new(max_connections: usize) -> Self {
        Self { open: Arc::default(), most: (max_connections / 4).clamp(SOURCE_SHARE, MAX_VISITORS) }
    }

    pub(crate) fn add(&self) -> Visitor {
        let (mut open, evicted) = (lock(&self.open), Arc::new(Notify::new()));
        let oldest = open.all.keys().next().copied().filter(|_| open.all.len() >= self.most);
        open.evict(oldest);
        open.last += 1;
        let number = open.last;
        open.all.insert(number, (None, Arc::clone(&evicted)));
        Visitor { visitors: self.clone(), number, evicted }
    }

    /// Stops counting a connection, so that it is never closed for another one.
    pub(crate) fn exempt(&self, number: u64) {
        lock(&self.open).remove(number);
    }

    /// Counts a connection against its source. Behind a proxy, only a request reveals that.
    pub(crate) fn set_source(&self, number: u64, source: IpAddr) {
        let (mut open, source) = (lock(&self.open), network_of(source));
        let Some((known, _)) = open.all.get_mut(&number) else { return };
        if let Some(before) = known.replace(source) {
            open.by_source.remove(&(before, number));
        }
        let others = open.by_source.range((source, 0)..=(source, u64::MAX));
        let oldest =
            others.clone().next().filter(|_| others.count() >= self.most / SOURCE_SHARE).map(|it| it.1);
        open.evict(oldest);
        open.by_source.insert((source, number));
    }
}

impl Drop for Visitor {
    fn drop(&mut self) {
        lock(&self.visitors.open).remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn flood_evicts_its_own_oldest_connections_first() {
        let visitors = Visitors::new(64);
        let add = |source: u8| {
            let visitor = visitors.add();
            visitors.set_source(visitor.number, [192, 0, 2, source].into());
            visitor
        };
        let is_evicted = |visitor: &Visitor| visitor.evicted.notified().now_or_never().is_some();
        let phone = add(0);
        let flood: Vec<_> = (0..100).map(|_| add(1)).collect();
        assert_eq!(flood.iter().rposition(is_evicted), Some(97));
        assert!(!is_evicted(&phone));
        drop(flood);
        let many: Vec<_> = (1..=16).map(add).collect();
        assert!(is_evicted(&phone) && !many.iter().any(is_evicted));
        drop((phone, many));
        let open = lock(&visitors.open);
        assert!(open.all.is_empty() && open.by_source.is_empty());
    }
}
