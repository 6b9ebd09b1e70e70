//! What vitals leave free on the disk, so that alerts, receipts, logins, revocations and the next start still find room.

use std::path::Path;

/// Logins and alerts of months.
const RESERVE: u64 = 64 << 20;
/// On a small file system the reserve is this part of it.
const SMALL: u64 = 16;

/// Bytes that vitals may still take where `database` lies. A file system that cannot say so has room until it refuses.
pub(crate) fn room(database: &Path) -> Option<u64> {
    room_beyond(database, 1)
}

/// Whether files of messages would come near to what vitals need: they leave eight reserves.
pub(crate) fn is_short_for_files(database: &Path) -> bool {
    room_beyond(database, 8) == Some(0)
}

fn room_beyond(database: &Path, reserves: u64) -> Option<u64> {
    let disk = rustix::fs::statvfs(database).ok()?;
    let [all, free] = [disk.f_blocks, disk.f_bavail].map(|blocks| blocks.saturating_mul(disk.f_frsize));
    (all > 0).then(|| free.saturating_sub(reserves * RESERVE.min(all / SMALL)))
}

/// Whether only the reserve is left.
pub(crate) fn is_short(database: &Path) -> bool {
    room(database) == Some(0)
}
