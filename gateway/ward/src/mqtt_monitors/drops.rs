//! Counts dropped MQTT messages. For each reason, the first drop is logged immediately and later drops are summarised
//! once a minute, so that a flood cannot fill the disk or hide other reasons.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

use gateway_model::{journal::JournalEvent, view::DroppedView};
use hospital::Refusal;
use protocol::{id::WearableName, time::Monotonic};

use super::MqttMonitors;
use crate::services::MqttService;

const DROP_REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of devices named in one journal event.
const MAX_NAMED_DEVICES: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Drops(BTreeMap<Refusal, Dropped>);

#[derive(Debug, Default)]
struct Dropped {
    count: u64,
    last: Option<(Monotonic, Option<WearableName>)>,
    reported_at: Option<Monotonic>,
    /// Whether the device whose message was dropped last has since had its key or patient changed.
    is_mended: bool,
    unreported: (u64, BTreeSet<WearableName>),
}

impl Drops {
    /// Clears a device's dropped-message warnings after its key or patient changes. The next dropped message raises the
    /// warning again.
    pub(super) fn mark_fixed(&mut self, device: &WearableName) {
        for dropped in self.0.values_mut() {
            dropped.is_mended |= dropped.last.as_ref().is_some_and(|(_, last)| last.as_ref() == Some(device));
        }
    }

    pub(super) fn view(&self, now: Monotonic) -> Vec<DroppedView> {
        let view = |(reason, dropped): (&Refusal, &Dropped)| {
            let (at, device) = dropped.last.clone()?;
            let goes_on = now.since(at) < DROP_REPORT_INTERVAL && !dropped.is_mended;
            Some(DroppedView { reason: *reason, count: dropped.count, device, goes_on })
        };
        self.0.iter().filter_map(view).collect()
    }
}

impl MqttMonitors {
    /// Counts a dropped message. `device` is the name taken from the message's topic.
    pub(super) fn drop_message(&mut self, device: Option<WearableName>, why: Refusal, now: Monotonic) {
        let known = device.as_ref().and_then(|name| self.devices.get_mut(name));
        *known.map_or(&mut self.strangers, |known| &mut known.heard.dropped).entry(why).or_default() += 1;
        let Dropped { count, last, is_mended, unreported: (unreported, names), .. } =
            self.drops.0.entry(why).or_default();
        *count += 1;
        *unreported += 1;
        if names.len() < MAX_NAMED_DEVICES {
            names.extend(device.clone());
        }
        (*last, *is_mended) = (Some((now, device)), false);
    }
}

impl MqttService<'_> {
    pub(crate) fn publish_drops(self) {
        let (now, is_last) = (self.ward.now().mono, self.ward.state().sessions.is_stopping());
        for (reason, dropped) in &mut self.hospital().drops.0 {
            let is_due = is_last
                || dropped
                    .reported_at
                    .is_none_or(|reported_at| now.since(reported_at) >= DROP_REPORT_INTERVAL);
            if dropped.unreported.0 > 0 && is_due {
                dropped.reported_at = Some(now);
                let (count, devices) = mem::take(&mut dropped.unreported);
                let devices = devices.into_iter().collect();
                self.ward.log_event(JournalEvent::Dropped { reason: *reason, count, devices });
            }
        }
    }
}
