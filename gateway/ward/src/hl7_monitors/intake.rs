//! Processes a message: finds each bed's monitor, shows and evaluates its values at once, and answers after the commit.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use gateway_store::hl7::HeldValues;
use hl7::{Bed, Group, Header, Mode, Outcome, SenderClock};
use protocol::{id::DeviceId, time::UnixMillis, vitals::KnownQuantity};
use serde::Serialize;
use tokio::time::timeout;

use super::{
    Peer,
    registry::{LONGEST_DELAY, MARKS, Monitor},
    writer::{Committed, Row, Write, Writer},
};
use crate::{
    inputs::{Feed, Report},
    services::Hl7Service,
};

/// The longest wait for a commit. A sender waits for each answer, so its next values would raise no alarm meanwhile.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);
/// Times in messages are read to the second.
const TIME_RESOLUTION: Duration = Duration::from_secs(1);
/// How long a spot measurement is recognised when its monitor repeats it.
const SPOT_REPEATS: Duration = Duration::from_hours(7 * 24);
/// A monitor's stored clock error is updated when it changes by more than this many milliseconds.
const CLOCK_STEP_MS: i64 = 60_000;
const TOO_EARLY: &str = "not stored: measured before the monitor was assigned to this patient";

/// A message's header, and how the message arrived.
#[derive(Debug, Clone, Copy)]
pub struct Received<'a> {
    pub peer: &'a Arc<Peer>,
    pub source: SocketAddr,
    pub header: &'a Header,
    /// How long its commit may wait for others without slowing the sender.
    pub delay: Duration,
}

/// Fingerprints are stored, so they must not depend on the compiler's version, as those of `std::hash` do.
fn fingerprint(value: impl Serialize) -> i64 {
    let hash = crypto::sha256(
        "hl7 values",
        &[&postcard::to_extend(&value, Vec::with_capacity(256)).unwrap_or_default()],
    );
    i64::from_le_bytes(hash.first_chunk().copied().unwrap_or_default())
}

fn error(reason: &str) -> Outcome {
    Outcome::Error(reason.into())
}

impl Monitor {
    /// See [`SenderClock::correction`]. A trusted clock is corrected only if it has evidently been reset.
    fn correction(
        &mut self,
        Received { peer, header, .. }: Received<'_>,
        bed: &Bed,
        now: UnixMillis,
        earliest: UnixMillis,
    ) -> Option<i64> {
        let [continuous, other] = &mut self.clocks;
        let (clock, sent) = match bed.latest_time(header) {
            Some(time) => (continuous, Some(time)),
            None => (other, header.time.or_else(|| bed.observations.iter().filter_map(|one| one.time).max())),
        };
        let Some(sent) = sent else { return Some(0) };
        let sent_at = UnixMillis(sent.unix_ms.max(0).cast_unsigned());
        let is_reset = sent_at < earliest && now.since(sent_at) > LONGEST_DELAY;
        if peer.trusts_clock && !is_reset {
            *clock = SenderClock::new(Some(0));
            return Some(0);
        }
        clock.correction(sent, now, earliest)
    }

    /// Returns a group's fingerprint, unless the group is a repeat.
    fn mark_if_new(&mut self, header: &Header, group: &Group) -> Option<i64> {
        // Some monitors use one control id for all messages, so it counts only where the time is too coarse.
        let is_timed = group.time.is_some_and(|time| time.has_seconds);
        let mark = fingerprint((
            group.time.map(|time| time.unix_ms),
            &group.quantities,
            (!is_timed).then_some(&header.control_id),
        ));
        let cuff = group.is_undated_cuff.then(|| fingerprint(&group.quantities));
        let is_repeat = self.recognises(mark) || cuff.is_some() && cuff == self.last_cuff;
        (!is_repeat).then(|| {
            self.last_cuff = cuff.or(self.last_cuff);
            self.remember(mark);
            mark
        })
    }

    /// The monitor's row, if its clock error or undated cuff value has changed.
    fn changed_row(&mut self) -> Option<Row> {
        let mut both = self.clocks.iter().map(|clock| clock.behind_ms).zip(self.stored.behind_ms);
        let has_changed = both.any(|(now, stored)| {
            now.is_some_and(|now| stored.is_none_or(|stored| (now - stored).abs() > CLOCK_STEP_MS))
        });
        (has_changed || self.last_cuff != self.stored.last_cuff)
            .then(|| Row::Monitor(self.updated().clone().into()))
    }
}

impl Hl7Service<'_> {
    /// Processes a message, and returns the answer for its sender. `AA` means that its values are stored.
    pub async fn receive(self, message: Received<'_>, beds: Vec<Bed>) -> Outcome {
        let (mut outcome, mut commits) = (Outcome::Accepted, Vec::new());
        for bed in beds {
            match self.receive_bed(message, &bed).await {
                Ok(commit) => commits.push(commit),
                Err(refusal) => outcome = refusal,
            }
        }
        let patience = if self.registry().is_stalled { Duration::ZERO } else { COMMIT_TIMEOUT };
        match timeout(patience, futures_util::future::try_join_all(commits)).await {
            Ok(Ok(_)) => outcome,
            Ok(Err(_)) => error("not stored: the monitor was unassigned, or the write failed"),
            Err(_) => {
                self.registry().is_stalled |= !patience.is_zero();
                error("not stored yet: the disk is slow or full; alarms still work")
            }
        }
    }

    async fn receive_bed(self, message: Received<'_>, bed: &Bed) -> Result<Committed, Outcome> {
        let (Received { peer, source, header, .. }, groups) = (message, bed.groups());
        let id = {
            let (mut registry, now) = (self.registry(), self.ward.now());
            let id =
                registry.identify(&peer.name, source.ip(), bed).ok_or_else(|| error("too many monitors"))?;
            registry.monitors.entry(id).and_modify(|monitor| monitor.hear(peer, bed, &groups, now.mono));
            id
        };
        let feed = self.session(id, source, peer).await?;
        let (mut registry, now) = (self.registry(), self.ward.now().wall);
        let monitor = registry.monitors.get_mut(&id).ok_or_else(|| error("too many monitors"))?;
        let earliest = feed.as_ref().map_or(UnixMillis(0), |(feed, _)| feed.assigned());
        let correction = monitor.correction(message, bed, now, earliest);
        let Some((feed, is_new)) = feed else {
            return Err(Outcome::Error(format!(
                "monitor {} is not assigned to a patient",
                monitor.stored.name
            )));
        };
        if bed.simulated && self.ward.is_production() {
            return Err(error("the production profile refuses demonstration and test data"));
        }
        let mut write = Write { feed, samples: Vec::new(), rows: Vec::new(), delay: message.delay };
        write.rows.extend(is_new.then_some(Row::Seen(now)));
        let other_id = self.check_identity(id, monitor, bed, &mut write);
        let has_room = !monitor.writer.as_ref().is_some_and(Writer::is_full)
            && monitor.identity.has_room(other_id.as_ref());
        for alarm in &bed.alarms {
            // An alarm among observations has no end message, so one that returns after a pause is new.
            if header.kind[1] != "R40" && !monitor.repeats_alarm(&alarm.name, peer, self.ward.now().mono) {
                write.feed.relay_alarm(&alarm.name, false);
            }
            write.feed.relay_alarm(&alarm.name, alarm.is_urgent());
        }
        if !peer.takes_spot_checks && bed.is_monitored() {
            write.feed.expect_continuous();
        }
        let Some(correction) = correction else {
            write.feed.report_unreadable(&bed.unreadable_keys(), |_| false);
            // The monitor's clock may have been set back, so the values still raise alarms.
            for Group { quantities, .. } in groups
                .into_iter()
                .filter(|group| group.mode == Mode::Continuous || bed.latest_time(header).is_none())
            {
                write.feed.preview(Report { taken: now, simulated: bed.simulated, quantities });
            }
            drop(self.enqueue(id, monitor, write));
            return Err(error(TOO_EARLY));
        };
        let expires = |mode| {
            now + if mode == Mode::Continuous { peer.cadence.age_by_design() * MARKS } else { SPOT_REPEATS }
        };
        let dated = |group: Group| {
            let taken = group
                .time
                .map_or(now, |time| UnixMillis((time.unix_ms + correction).max(0).cast_unsigned()).min(now));
            // A measurement from before the assignment is not this patient's.
            (taken + TIME_RESOLUTION >= earliest).then_some((taken.max(earliest), group))
        };
        let (has_values, groups) = (!groups.is_empty(), Vec::from_iter(groups.into_iter().filter_map(dated)));
        let is_too_early = has_values && groups.is_empty();
        // Values that raise no alarms must not make the patient look monitored.
        let has_known =
            |group: &Group| group.quantities.iter().any(|one| KnownQuantity::of(&one.code).is_some());
        let is_monitoring =
            groups.iter().any(|(_, group)| group.mode == Mode::Continuous && has_known(group));
        for (taken, group) in groups {
            let is_shown = is_monitoring || has_known(&group);
            let mark = if has_room { monitor.mark_if_new(header, &group) } else { None };
            write.rows.extend(mark.map(|mark| Row::Mark(mark, expires(group.mode))));
            let report = Report { taken, simulated: bed.simulated, quantities: group.quantities };
            match (mark, &other_id) {
                (None, _) if has_room => {}
                (None, _) => write.feed.preview(report),
                (Some(_), None) if !is_shown => write.samples.push(write.feed.number(report)),
                (Some(_), None) => write.samples.push(write.feed.submit(report)),
                (Some(_), Some(other)) => {
                    let values = HeldValues {
                        taken,
                        simulated: report.simulated,
                        quantities: report.quantities.clone(),
                    };
                    write.rows.push(Row::Held(other.clone(), values));
                    monitor.identity.count(other, taken);
                    write.feed.preview(report);
                }
            }
        }
        // A resent message, or one with another patient's id, has no samples and resolves nothing.
        write.feed.report_unreadable(&bed.unreadable_keys(), |key| {
            !write.samples.is_empty() && bed.is_readable(key)
        });
        write.rows.extend(monitor.changed_row());
        let is_unusable = bed.observations.is_empty() && bed.alarms.is_empty();
        let committed = self.enqueue(id, monitor, write);
        match bed.refused.first().filter(|_| is_unusable) {
            _ if !has_room => Err(error("not stored: too many values are waiting; alarms still work")),
            _ if is_too_early => Err(error(TOO_EARLY)),
            Some(refused) => Err(Outcome::Error(format!("{}: {}", refused.label, refused.reason))),
            None => Ok(committed),
        }
    }

    pub(super) fn enqueue(self, id: DeviceId, monitor: &mut Monitor, write: Write) -> Committed {
        monitor.writer.get_or_insert_with(|| Writer::start(self.ward.this.clone(), id)).send(write)
    }

    /// Returns a monitor's session and whether it is new, or `None` if the monitor is unassigned.
    pub(super) async fn session(
        self,
        id: DeviceId,
        source: impl ToString,
        peer: &Peer,
    ) -> Result<Option<(Feed, bool)>, Outcome> {
        let open = || self.registry().monitors.get(&id)?.feed.clone().filter(|feed| feed.ended().is_none());
        if let Some(feed) = open() {
            return Ok(Some((feed, false)));
        }
        if self.ward.state().sessions.is_inactive() {
            return Err(Outcome::Rejected("another gateway has replaced this one".into()));
        }
        if self.ward.state().devices.wearer(id).is_none() {
            return Ok(None);
        }
        let _alone = self.ward.hl7_sessions.lock().await;
        if let Some(feed) = open() {
            return Ok(Some((feed, false)));
        }
        self.end_sessions();
        let attached = Box::pin(self.ward.inputs().attach(id, &source.to_string(), peer.cadence)).await;
        let feed = attached
            .map_err(|_| Outcome::Rejected("the gateway is stopping or cannot read its database".into()))?;
        if let Some(monitor) = self.registry().monitors.get_mut(&id) {
            monitor.feed.clone_from(&feed);
            self.register(id, monitor);
        }
        Ok(feed.map(|feed| (feed, true)))
    }
}
