//! Metrics for notification channels and the backup. Their failures are warnings in `/health` and do not change its
//! status, because the gateway still monitors its patients.

use std::collections::BTreeMap;

use gateway_model::view::{BackupView, ChannelView};

use super::text::{Family, Labels};

/// Adds the metrics to `page` and returns the current warnings.
pub(super) fn collect(
    channels: &[ChannelView],
    backup: &BackupView,
    page: &mut Vec<Family>,
) -> Vec<&'static str> {
    // Channels are counted by kind, because their names contain the names of staff.
    let mut failing = BTreeMap::<_, u32>::new();
    for channel in channels {
        *failing.entry(channel.kind).or_default() += u32::from(channel.trouble.is_some());
    }
    let mut down =
        Family::new("vitalward_channels_down", "Failing notification servers, staff channels and webhooks.");
    for (kind, count) in &failing {
        down.add(&Labels::new("kind", &kind.to_string()), count);
    }
    let age_ms = backup.age_ms.filter(|_| backup.folder.is_some());
    page.extend(age_ms.map(|age| {
        Family::single("vitalward_backup_age_seconds", "Time since the last backup.", age / 1_000)
    }));

    let warnings = [
        ("channel_down", failing.values().any(|count| *count > 0)),
        ("no_backup", age_ms.is_none()),
        ("backup_failing", backup.trouble.is_some()),
        ("backup_damaged", backup.found.is_some()),
    ];
    let mut warning = Family::new("vitalward_warning", "1 if /health lists the warning in the cause label.");
    for (cause, applies) in warnings {
        warning.add(&Labels::new("cause", cause), u8::from(applies));
    }
    page.extend([down, warning]);
    warnings.into_iter().filter_map(|(cause, applies)| applies.then_some(cause)).collect()
}
