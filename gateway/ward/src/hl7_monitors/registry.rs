//! Tells HL7 monitors apart, and holds what is known about each.

use std::{
    collections::{BTreeMap, VecDeque},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use alarms::Sign;
use gateway_model::{
    event::rfc3339,
    view::{Hl7MonitorView, UnconfirmedView},
};
use gateway_store::hl7::Hl7Monitor;
use hl7::{Bed, Group, Observation, Refused, SenderClock};
use protocol::{
    id::{DeviceId, MAX_TEXT_ID, PatientId, WearableName},
    time::Monotonic,
    vitals::Code,
};

use super::{Peer, REMEMBERED, identity::Identity, writer::Writer};
use crate::{elapsed_ms, inputs::Feed, state::monitor::unreadable::UNREADABLE_FOR};

/// The most monitors that may be known at once.
const MAX_MONITORS: usize = 5_000;
/// The most unknown codes, and refused observations, that are listed for one monitor.
const MAX_LISTED: usize = 200;
/// A longer lag is a wrong clock, not a delay in delivery.
pub(super) const LONGEST_DELAY: Duration = Duration::from_hours(24);
/// A time without seconds may lag by this much although nothing is wrong.
const ROUNDING: Duration = Duration::from_secs(65);
/// The number of a monitor's latest samples by which a resent message is recognised.
pub(super) const MARKS: u32 = 256;

#[derive(Debug, Default)]
pub(crate) struct Registry {
    pub(super) listen: Option<SocketAddr>,
    pub(super) monitors: BTreeMap<DeviceId, Monitor>,
    pub(super) refused: Option<(Monotonic, String)>,
    /// Whether a write has been waiting for too long. Later messages are then answered without waiting.
    pub(super) is_stalled: bool,
}

#[derive(Debug)]
pub(super) struct Monitor {
    pub(super) stored: Hl7Monitor,
    /// Whether it has ever been assigned.
    pub(super) is_stored: bool,
    /// The peer of its last message.
    pub(super) peer: Option<Arc<Peer>>,
    pub(super) feed: Option<Feed>,
    pub(super) writer: Option<Writer>,
    pub(super) identity: Identity,
    /// The clocks of its continuous values and of its other messages. Some servers send values minutes after taking them.
    pub(super) clocks: [SenderClock; 2],
    /// The fingerprints of its latest samples, the newest last.
    pub(super) marks: VecDeque<i64>,
    /// The fingerprint of the last cuff measurement that had no time of its own.
    pub(super) last_cuff: Option<i64>,
    heard: Option<Monotonic>,
    /// Its last vital signs, and when they arrived.
    vitals: Option<(Monotonic, Vec<(Sign, alarms::Level)>)>,
    patient_ids: Vec<String>,
    is_simulated: bool,
    unknown: BTreeMap<Code, String>,
    /// The last value under a vendor's code that could be a vital sign.
    last_unmapped: Option<(Monotonic, Box<Observation>)>,
    /// When it last sent each alarm among its observations.
    mentioned: BTreeMap<String, Monotonic>,
    refused: BTreeMap<String, (Monotonic, Refused)>,
}

impl Registry {
    /// Finds or adds the monitor that a bed's values come from; `None` if there are too many.
    ///
    /// A monitor is its equipment id, or else its address, together with its location. Neither alone is safe: a server
    /// may put its own id on all beds, and a location may name only a ward.
    pub(super) fn identify(&mut self, peer: &str, address: IpAddr, bed: &Bed) -> Option<DeviceId> {
        let source = bed.equipment.first().cloned().unwrap_or_else(|| address.to_string());
        let hash = crypto::sha256("hl7 monitor", &[peer, &bed.location, &source].map(str::as_bytes));
        let id = DeviceId::from_random(*hash.first_chunk()?);
        if self.monitors.contains_key(&id) {
            return Some(id);
        }
        // Many monitors leave the equipment id or the location out of some messages.
        let is_same =
            |known: &Hl7Monitor| match known.equipment.as_ref().filter(|_| !bed.equipment.is_empty()) {
                Some(own) => {
                    bed.equipment.contains(own) && (bed.location.is_empty() || bed.location == known.location)
                }
                None => known.address == address && bed.location == known.location,
            };
        let mut same =
            self.monitors.iter().filter(|(_, one)| is_same(&one.stored) && one.stored.peer == peer);
        if let (Some((known, _)), None) = (same.next(), same.next()) {
            return Some(*known);
        }
        if self.monitors.len() >= MAX_MONITORS {
            return None;
        }
        let name = self.free_name(if bed.location.is_empty() { &source } else { &bed.location })?;
        let (location, equipment) = (bed.location.clone(), bed.equipment.first().cloned());
        let stored = Hl7Monitor {
            name,
            peer: peer.into(),
            address,
            location,
            equipment,
            behind_ms: [None; 2],
            last_cuff: None,
        };
        self.monitors.insert(id, Monitor::new(stored));
        Some(id)
    }

    /// A name such as `ICU-3`, or `ICU-3.2` if that is taken.
    fn free_name(&self, text: &str) -> Option<WearableName> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let base = words.collect::<Vec<_>>().join("-");
        let base = if base.is_empty() { "monitor" } else { base.get(..MAX_TEXT_ID - 5).unwrap_or(&base) };
        let taken: std::collections::BTreeSet<_> =
            self.monitors.values().map(|one| one.stored.name.as_str().to_lowercase()).collect();
        let mut names = [base.to_owned()].into_iter().chain((2..).map(|number| format!("{base}.{number}")));
        names.find(|name| !taken.contains(&name.to_lowercase()))?.parse().ok()
    }
}

impl Monitor {
    pub(super) fn new(stored: Hl7Monitor) -> Self {
        Self {
            clocks: stored.behind_ms.map(SenderClock::new),
            last_cuff: stored.last_cuff,
            stored,
            is_stored: false,
            peer: None,
            feed: None,
            writer: None,
            identity: Identity::default(),
            marks: VecDeque::new(),
            heard: None,
            vitals: None,
            patient_ids: Vec::new(),
            is_simulated: false,
            unknown: BTreeMap::new(),
            last_unmapped: None,
            mentioned: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    /// The monitor's row, with the current state of its clocks and cuff.
    pub(super) fn updated(&mut self) -> &Hl7Monitor {
        self.stored.behind_ms = self.clocks.map(|clock| clock.behind_ms);
        self.stored.last_cuff = self.last_cuff;
        &self.stored
    }

    pub(super) fn remember(&mut self, mark: i64) {
        if self.marks.len() >= MARKS as usize {
            self.marks.pop_front();
        }
        self.marks.push_back(mark);
    }

    pub(super) fn forget_marks(&mut self) {
        (self.marks, self.last_cuff) = (VecDeque::new(), None);
    }

    /// Whether a fingerprint is known. If so, it stays among the latest, because a monitor repeats old measurements.
    pub(super) fn recognises(&mut self, mark: i64) -> bool {
        let known = self.marks.iter().rposition(|known| *known == mark).and_then(|at| self.marks.remove(at));
        self.marks.extend(known);
        known.is_some()
    }

    /// Notes what a message shows to staff about the monitor itself.
    pub(super) fn hear(&mut self, peer: &Arc<Peer>, bed: &Bed, groups: &[Group], now: Monotonic) {
        (self.peer, self.heard, self.is_simulated) = (Some(Arc::clone(peer)), Some(now), bed.simulated);
        self.patient_ids.clone_from(&bed.patient_ids);
        let vitals: Vec<_> =
            groups.iter().flat_map(|group| &group.quantities).filter_map(Sign::measured).collect();
        let unmapped = bed.possible_vital_signs().next();
        let has_unmapped = unmapped.is_some();
        if let Some(one) = unmapped {
            self.last_unmapped = Some((now, Box::new(one.clone())));
        }
        if !vitals.is_empty() || !bed.alarms.is_empty() || has_unmapped {
            self.vitals = Some((now, vitals));
        }
        for one in bed.observations.iter().filter(|one| one.known.is_none()) {
            if self.unknown.len() < MAX_LISTED && !self.unknown.contains_key(&one.code) {
                self.unknown.insert(one.code.clone(), one.label.clone());
            }
        }
        self.refused.retain(|_, (at, _)| now.since(*at) < UNREADABLE_FOR);
        for refused in &bed.refused {
            if self.refused.len() < MAX_LISTED || refused.is_vital_sign && self.refused.len() < 2 * MAX_LISTED
            {
                self.refused.insert(refused.label.clone(), (now, refused.clone()));
            }
        }
    }

    /// Notes an alarm, and returns whether the monitor's last few messages had it too.
    pub(super) fn repeats_alarm(&mut self, name: &str, peer: &Peer, now: Monotonic) -> bool {
        self.mentioned.retain(|_, at| now.since(*at) <= peer.cadence.age_limit());
        self.mentioned.len() < MAX_LISTED && self.mentioned.insert(name.into(), now).is_some()
    }

    pub(super) fn is_recent(&self, now: Monotonic) -> bool {
        self.heard.is_some_and(|heard| now.since(heard) <= REMEMBERED)
    }

    /// Whether the monitor is on a patient, as opposed to idling at an empty bed.
    pub(super) fn is_measuring(&self, now: Monotonic) -> bool {
        let limit = self.peer.as_ref().map(|peer| peer.cadence.age_limit());
        self.vitals.as_ref().is_some_and(|(at, _)| Some(now.since(*at)) <= limit)
    }

    /// Whether its continuous values have times so far in the past that they may not be current.
    pub(super) fn may_be_delayed(&self, now: Monotonic) -> bool {
        let [SenderClock { behind_ms, is_coarse, .. }, _] = self.clocks;
        let limit = self
            .peer
            .as_ref()
            .filter(|_| !is_coarse)
            .map_or(ROUNDING, |peer| peer.cadence.age_limit().min(ROUNDING));
        let lag = behind_ms.and_then(|behind| behind.try_into().ok()).map(Duration::from_millis);
        self.is_measuring(now) && lag.is_some_and(|lag| (limit..LONGEST_DELAY).contains(&lag))
    }

    fn unmapped(&self, now: Monotonic) -> Option<&Observation> {
        let (at, one) = self.last_unmapped.as_ref()?;
        (now.since(*at) < UNREADABLE_FOR).then_some(one)
    }

    pub(super) fn has_unreadable_sign(&self, now: Monotonic) -> bool {
        self.unmapped(now).is_some()
            || self
                .refused
                .values()
                .any(|(at, refused)| refused.is_vital_sign && now.since(*at) < UNREADABLE_FOR)
    }

    pub(super) fn view(&self, patient: Option<&PatientId>, now: Monotonic) -> Hl7MonitorView {
        let Hl7Monitor { name, peer, location, equipment, .. } = self.stored.clone();
        let mut view = Hl7MonitorView::default();
        (view.name, view.peer, view.location, view.equipment) = (name.to_string(), peer, location, equipment);
        (view.patient, view.patient_ids) = (patient.map(ToString::to_string), self.patient_ids.clone());
        (view.heard_ms, view.simulated) = (self.heard.map(|heard| elapsed_ms(now, heard)), self.is_simulated);
        view.insecure = self.peer.as_ref().is_some_and(|peer| !peer.is_authenticated);
        view.clock_behind_ms = self.clocks.iter().find_map(|clock| clock.behind_ms);
        let vitals = self.vitals.iter().filter(|_| self.is_measuring(now)).flat_map(|(_, vitals)| vitals);
        let vitals: BTreeMap<_, _> = vitals.rev().copied().collect();
        view.vitals = vitals.iter().map(|(sign, value)| format!("{} {value}", sign.label())).collect();
        view.unknown_codes = self.unknown.iter().map(|(code, label)| format!("{code} ({label})")).collect();
        view.refused =
            self.refused.values().map(|(_, one)| format!("{}: {}", one.label, one.reason)).collect();
        view.refused.extend(self.unmapped(now).map(|Observation { label, code, .. }| {
            format!("{label} as a vital sign: map {code} in the peer's codes, or declare it as \"other\"")
        }));
        let held = self.identity.held.iter().filter(|_| patient.is_some());
        view.unconfirmed = held
            .map(|(id, held)| UnconfirmedView {
                id: id.clone(),
                since: rfc3339(held.since),
                samples: held.count,
            })
            .collect();
        view
    }
}
