//! Reserves disk space that samples may not use, so that alerts, receipts, logins, revocations and the next start still
//! succeed despite low disk space ("disk full").

use std::path::Path;

/// Reserved disk space in bytes, enough for months of logins and alerts.
const RESERVE: u64 = 64 << 20;
/// On a small file system, the reserve is its size divided by this number.
const SMALL_DISK_DIVISOR: u64 = 16;

/// Returns the bytes still available for samples on the database's disk. If that is unknown (`None`), writes continue
/// until they fail.
pub(crate) fn available_bytes(database: &Path) -> Option<u64> {
    room_beyond(database, 1)
}

/// Whether disk space is too low for attachments, which must leave eight times the reserve free for samples.
pub(crate) fn is_low_for_attachments(database: &Path) -> bool {
    room_beyond(database, 8) == Some(0)
}

fn room_beyond(database: &Path, reserves: u64) -> Option<u64> {
    let disk = rustix::fs::statvfs(database).ok()?;
    let [all, free] = [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
    (all > 0).then(|| free.saturating_sub(reserves * RESERVE.min(all / SMALL_DISK_DIVISOR)))
}

/// Whether only the reserved disk space is left.
pub(crate) fn is_low(database: &Path) -> bool {
    available_bytes(database) == Some(0)
}
