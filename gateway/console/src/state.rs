//! What the console shows, as a plain value: events and answers go in, `view` reads it. It knows no terminal, no socket
//! and no clock.

mod answers;

use std::{collections::BTreeSet, ops::Range, time::Duration};

use gateway_model::{
    bed,
    bed::Bed,
    event::{Picture, WardEvent},
    journal::{JournalEvent, Step},
    text::Tone,
    view::{AlertReport, PatientView, PersonView, RefusalView, ShiftsView, Status, WearableView},
};
use protocol::time::{Monotonic, Now};

use crate::{
    ask::Ask,
    bell::Bell,
    calls::Calls,
    desk::Desk,
    events::{Entry, Log},
    lists,
    names::Names,
    screen::{Offered, Screen, Span},
    trends::Trends,
    waves::Waves,
    wishes::Wishes,
};

/// A gateway that has not answered for so long is said not to answer.
const SILENCE: Duration = Duration::from_secs(5);
/// How long a hint stays, and how long what somebody must read.
const HINT: Duration = Duration::from_secs(8);
const NOTICE: Duration = Duration::from_secs(20);

/// A sentence for the person at the keys.
#[derive(Debug)]
pub(crate) struct Notice {
    pub(crate) text: String,
    pub(crate) tone: Tone,
    until: Monotonic,
}

/// When the gateway last sent anything, and when a snapshot.
#[derive(Debug)]
struct Contact {
    any: Monotonic,
    snapshot: Monotonic,
}

impl Default for Contact {
    fn default() -> Self {
        Self { any: Monotonic(0), snapshot: Monotonic(0) }
    }
}

/// Everything that is shown.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) status: Option<Status>,
    /// In their places.
    pub(crate) patients: Vec<PatientView>,
    pub(crate) names: Names,
    pub(crate) wearables: Vec<WearableView>,
    pub(crate) calls: Calls,
    pub(crate) desk: Desk,
    /// What the clinic knows of them; read when a bed is opened.
    pub(crate) people: Vec<PersonView>,
    /// Newest first.
    pub(crate) messages: Vec<AlertReport>,
    /// Messages that somebody does not want to see on the ward any more.
    pub(crate) put_away: BTreeSet<String>,
    /// Newest first.
    pub(crate) refusals: Vec<RefusalView>,
    /// Absent: the gateway has not told yet.
    pub(crate) shifts: Option<ShiftsView>,
    pub(crate) trends: Trends,
    /// The opened bed whose past was asked for, and who was signed in.
    looked: Option<(String, Option<String>)>,
    /// Of the opened bed.
    pub(crate) waves: Waves,
    pub(crate) log: Log,
    /// What lies over the ward, the uppermost last.
    pub(crate) screens: Vec<Screen>,
    pub(crate) wishes: Wishes,
    /// What was typed for wishes that the gateway refused, and why.
    refused: Vec<(Screen, String)>,
    /// Open codes that were made here, the newest last.
    pub(crate) offered: Vec<Offered>,
    /// The bed that keys are about, by id.
    chosen: Option<String>,
    /// Whether somebody has chosen it. Until then a small screen stays with the worst.
    pub(crate) is_led: bool,
    /// Which beds were drawn last, as counted in [`Self::order`].
    pub(crate) seen: Range<usize>,
    /// Whether the screen has room for trends on the ward, or for nearly nothing.
    pub(crate) is_wide: bool,
    pub(crate) is_small: bool,
    pub(crate) notice: Option<Notice>,
    /// What stays below the beds, for somebody who sees a ward for the first time.
    pub(crate) about: Vec<String>,
    /// Why the lists could not be read.
    pub(crate) trouble: Option<String>,
    /// Since when the gateway is gone.
    pub(crate) gone: Option<Monotonic>,
    /// Whether the person here has asked the gateway to end.
    pub(crate) ends_gateway: bool,
    pub(crate) bell: Bell,
    /// Whether the last key was the one that made it quiet.
    pub(crate) was_loud: bool,
    /// When somebody's name was enough, or the last digit of a PIN came that they typed all the same.
    pub(crate) needless_pin: Option<Monotonic>,
    contact: Contact,
}

impl State {
    pub(crate) fn new(now: Now) -> Self {
        Self { contact: Contact { any: now.mono, snapshot: now.mono }, ..Self::default() }
    }

    /// Takes an event in. How many of the newest messages may be others now; 0: only codes.
    pub(crate) fn see(&mut self, event: WardEvent, now: Now) -> Option<usize> {
        match event {
            WardEvent::Picture(picture) => self.picture(picture.take()?, now),
            WardEvent::Alarms(list) => self.call_at_once(list, now),
            WardEvent::LinesLost { .. } => {
                if let Some(talk) = self.talk_mut() {
                    talk.is_stale = true;
                }
                return Some(lists::FIRST);
            }
            WardEvent::Happened(happening) => return self.see_journal_event(happening, now),
            _ => {}
        }
        None
    }

    fn see_journal_event(&mut self, happening: JournalEvent, now: Now) -> Option<usize> {
        match &happening {
            JournalEvent::Pairing { step: Step::Enrolled { .. }, kind, patient } => {
                self.enrolled(*kind, patient.as_str(), now);
            }
            JournalEvent::Storage { health, damaged } => {
                if let Some(status) = &mut self.status {
                    (status.storage, status.storage_damaged) = (*health, damaged.clone());
                }
            }
            JournalEvent::PatientErased { patient, .. } => self.names.forget(patient.as_str()),
            JournalEvent::Stopping { .. } => self.lose(now),
            _ => {}
        }
        self.see_in_talk(&happening, now);
        let changed = self.changed_by(&happening, now);
        self.log.push(Entry { at: now.wall, what: happening });
        changed
    }

    fn picture(&mut self, picture: Picture, now: Now) {
        let Picture { status, mut patients, wearables, calls, .. } = picture;
        self.call(calls, now);
        bed::place(&mut patients);
        self.names.learn(&patients);
        let before = std::mem::replace(&mut self.patients, patients);
        (self.wearables, self.status) = (wearables, Some(status));
        self.contact = Contact { any: now.mono, snapshot: now.mono };
        self.keep_chosen(&before, now);
    }

    /// Whether the gateway has told how everything stands after that.
    pub(crate) fn is_pictured_since(&self, then: Monotonic) -> bool {
        self.contact.snapshot > then
    }

    /// The chosen bed stays the same one, whatever its place. If its patient has left, the neighbour is chosen; an opened one stays open
    /// and says so: what somebody is about to do there is not meant for the neighbour.
    fn keep_chosen(&mut self, before: &[PatientView], now: Now) {
        let has_left = |id: &str| before.iter().any(|bed| bed.id == id) && !self.names.is_here(id);
        let gone = self.open_bed().filter(|(open, _)| has_left(open));
        if let Some(said) = gone.map(|(open, _)| format!("{} is not here any more.", self.names.get(open))) {
            self.say(Tone::Warning, said, now);
        }
        let place = match &self.chosen {
            None => Some(0),
            Some(chosen) => before.iter().position(|bed| bed.id == *chosen && !self.names.is_here(chosen)),
        };
        if let Some(place) = place {
            let neighbour = self.patients.get(place).or_else(|| self.patients.last());
            self.chosen = neighbour.map(|bed| bed.id.clone());
        }
    }

    /// Whether keys are letters of a text.
    pub(crate) fn is_typing(&self) -> bool {
        use Screen as S;
        let Some(screen) = self.screens.last() else { return false };
        matches!(
            screen,
            S::Talk(_)
                | S::Prompt { .. }
                | S::Pick(_)
                | S::Form(_)
                | S::Write { .. }
                | S::Until { .. }
                | S::Code { .. }
                | S::Pin { .. }
        )
    }

    /// Whether somebody types or is asked something. Then nothing opens by itself: the next letter would mean something else.
    fn is_busy(&self) -> bool {
        use Screen as S;
        let is_asked =
            |screen| matches!(screen, &S::Menu(_) | &S::Ask { .. } | &S::Who { .. } | &S::OldDevices { .. });
        self.is_typing() || self.screens.last().is_some_and(is_asked)
    }

    /// There is no gateway any more: nobody is watched over from here.
    pub(crate) fn lose(&mut self, now: Now) {
        if self.gone.is_none() {
            self.gone = Some(now.mono);
            // This is worse than a silence that somebody has heard of.
            self.bell.hear(false);
            self.bell.hear(true);
        }
    }

    /// Messages that somebody has typed and that have not gone out, as far as is known here.
    pub(crate) fn unsent(&self) -> impl Iterator<Item = &str> {
        let typed = self.screens.iter().chain(self.refused.iter().map(|(typed, _)| typed));
        typed.filter_map(|screen| match screen {
            Screen::Write { field, .. } => Some(field.text()).filter(|text| !text.is_empty()),
            Screen::Talk(talk) => Some(talk.field.text()).filter(|text| !text.is_empty()),
            _ => None,
        })
    }

    /// Takes in what a device measures at this moment, if it is the one that is looked at: others' may still be on their way.
    pub(crate) fn see_signal(&mut self, samples: WardEvent, now: Now) {
        if matches!(&samples, WardEvent::Waveform { device, .. } if self.all_looked_at().contains(&Some(device)))
        {
            self.waves.take(samples, now.mono);
        }
    }

    /// Says something at the foot of the screen, for a while.
    pub(crate) fn say(&mut self, tone: Tone, text: impl Into<String>, now: Now) {
        let stays = if tone == Tone::Plain { HINT } else { NOTICE };
        self.notice = Some(Notice { text: text.into(), tone, until: now.mono + stays });
    }

    /// Takes note of the time.
    pub(crate) fn tick(&mut self, now: Now) {
        self.bell.hear(self.gone.is_some() || self.silence(now.mono).is_some());
        self.waves.tick(now.mono);
        self.desk.tick(now.mono);
        self.guard_talk(now);
        self.read_line(now.mono);
        self.notice.take_if(|notice| notice.until <= now.mono);
        let expired = self.offered.iter().find(|offered| offered.expires <= now.mono);
        if let Some(code) = expired.map(|offered| offered.offer.code.clone()) {
            self.forget(&code);
            self.say(Tone::Warning, format!("The code {code} has expired; press n for a new one."), now);
        }
        self.give_back(now);
    }

    /// What should be asked for next, to fill the screen.
    /// `is_awaiting`: an earlier question is not answered yet, and only a new look is asked for.
    pub(crate) fn wanted(&mut self, is_awaiting: bool, now: Now) -> Option<Ask> {
        let open = self.open_bed().map(|(patient, span)| (patient.to_owned(), span));
        // The journal learns of a look by this question, so it is asked also where the ward has drawn the same already.
        let look = open.as_ref().map(|(patient, _)| (patient.clone(), self.desk.name().map(str::to_owned)));
        let is_new = look != self.looked;
        self.looked = look;
        if let Some((patient, span)) = open.clone().filter(|_| is_new) {
            return Some(Ask::Trend { patient, span, until: now.wall, overview: false });
        }
        if is_awaiting {
            return None;
        }
        let chosen = self.chosen().map(|patient| (patient.id.clone(), Span::Hour));
        let order = self.order();
        let seen = order.get(self.seen.clone()).unwrap_or_default().iter();
        // Their lines show the heart rate: an hour of an old device is much to read, and has none.
        let seen = seen.filter(|patient| !self.bed(patient, now).has_only_temperature());
        let seen = seen.filter(|_| self.is_wide).map(|patient| (patient.id.clone(), Span::Hour));
        let looked_at = match open {
            Some(open) => vec![open],
            None if self.is_small => Vec::new(),
            None => chosen.into_iter().chain(seen).collect(),
        };
        let (patient, span) = self.trends.wanted(looked_at.into_iter(), now)?;
        Some(Ask::Trend { patient, span, until: now.wall, overview: self.looked.is_none() })
    }

    /// Lays something over everything but an opened bed, in the place of what lay there.
    pub(crate) fn over(&mut self, screen: Screen) {
        self.screens.retain(|screen| matches!(screen, Screen::Bed { .. }));
        self.screens.push(screen);
    }

    /// The opened bed, and how much of its past is drawn.
    pub(crate) fn open_bed(&self) -> Option<(&str, Span)> {
        self.screens.iter().find_map(|screen| match screen {
            Screen::Bed { patient, span } => Some((patient.as_str(), *span)),
            _ => None,
        })
    }

    /// The device whose ECG and pulse should come.
    pub(crate) fn looked_at(&self) -> Option<&str> {
        let patient = self.patient(self.open_bed()?.0)?;
        let connected =
            self.wearables_of(&patient.id).find(|wearable| wearable.connected && !wearable.only_sends());
        let has_signals = |id: &&str| !self.wearables.iter().any(|worn| worn.brokered && worn.id == *id);
        Bed::new(patient, Duration::ZERO)
            .device()
            .filter(has_signals)
            .or_else(|| connected.map(|wearable| wearable.id.as_str()))
    }

    /// The old device of the opened bed; of several, the one whose values are shown.
    pub(crate) fn old_device(&self) -> Option<&WearableView> {
        let patient = self.patient(self.open_bed()?.0)?;
        let old = self.wearables_of(&patient.id).filter(|wearable| wearable.origin.is_some());
        old.max_by_key(|old| patient.readings.iter().any(|reading| reading.device == old.id))
    }

    /// Both of these, by UUID.
    pub(crate) fn all_looked_at(&self) -> [Option<&str>; 2] {
        [self.looked_at(), self.old_device().map(|old| old.id.as_str())]
    }

    /// Old devices that send and are nobody's, by name.
    pub(crate) fn nobodys(&self) -> &[String] {
        self.status.as_ref().and_then(|status| status.legacy.as_ref()).map_or(&[], |legacy| &legacy.waiting)
    }

    pub(crate) fn patient(&self, id: &str) -> Option<&PatientView> {
        self.patients.iter().find(|patient| patient.id == id)
    }

    /// How many patients an emergency would reach, from the longest form to the shortest.
    pub(crate) fn reach(&self, now: Now) -> Vec<String> {
        let reach = self.status.as_ref().and_then(|status| status.reach);
        reach.map_or_else(Vec::new, |reach| reach.said(self.age(now)))
    }

    pub(crate) fn bed<'a>(&self, patient: &'a PatientView, now: Now) -> Bed<'a> {
        Bed::new(patient, self.age(now))
    }

    /// How long ago the gateway told how everything stands.
    pub(crate) fn age(&self, now: Now) -> Duration {
        now.mono.since(self.contact.snapshot)
    }

    /// The beds as they are drawn: in their places, but where only a few fit, the worst first.
    pub(crate) fn order(&self) -> Vec<&PatientView> {
        let mut order: Vec<&PatientView> = self.patients.iter().collect();
        if self.is_small {
            order.sort_by_key(|patient| Bed::new(patient, Duration::ZERO).rank());
        }
        order
    }

    /// The bed that keys are about: that which is open, or chosen. Absent also if its patient has left.
    pub(crate) fn chosen(&self) -> Option<&PatientView> {
        let open = self.open_bed().map(|(id, _)| id);
        self.patient(open.or(self.chosen.as_deref())?)
    }

    /// The bed that is chosen on the ward, whatever is open.
    pub(crate) fn chosen_on_ward(&self) -> Option<&str> {
        self.chosen.as_deref()
    }

    pub(crate) fn choose(&mut self, id: &str) {
        (self.chosen, self.is_led) = (Some(id.to_owned()), true);
        if let Some(Screen::Bed { patient, .. }) = self.screens.first_mut() {
            // The lines of another patient's heart must not stay for a moment.
            self.waves = Waves::default();
            *patient = id.to_owned();
        }
    }

    /// Whether any number is simulated.
    pub(crate) fn is_simulated(&self) -> bool {
        self.patients.iter().any(|patient| Bed::new(patient, Duration::ZERO).is_simulated())
    }

    /// Whether simulated numbers stand beside real ones: then each line must say what it is.
    pub(crate) fn is_partly_simulated(&self) -> bool {
        let is_real = |patient: &PatientView| patient.readings.iter().any(|reading| !reading.simulated);
        self.is_simulated() && self.patients.iter().any(is_real)
    }

    /// Takes note of how large the screen is, in columns and lines.
    pub(crate) const fn fit(&mut self, width: u16, height: u16) {
        self.is_small = width < 60 || height < 16;
        self.is_wide = width >= 110 && !self.is_small;
    }

    /// How long the gateway has not answered, if that is too long.
    pub(crate) fn silence(&self, now: Monotonic) -> Option<Duration> {
        Some(now.since(self.contact.any)).filter(|silence| *silence > SILENCE)
    }

    pub(crate) fn wearables_of(&self, patient: &str) -> impl Iterator<Item = &WearableView> {
        self.wearables.iter().filter(move |wearable| wearable.patient == patient)
    }

    /// What people call a device.
    pub(crate) fn device_name(&self, uuid: &str) -> String {
        let named = self.wearables.iter().find(|wearable| wearable.id == uuid);
        named.and_then(|wearable| wearable.name.clone()).unwrap_or_else(|| uuid.chars().take(8).collect())
    }

    pub(crate) fn message(&self, id: &str) -> Option<&AlertReport> {
        self.messages.iter().find(|report| report.alert == id)
    }

    /// Keeps what is scrolled within `last`.
    pub(crate) fn clamp(&mut self, last: usize) {
        if let Some(Screen::Talk(talk)) = self.screens.last_mut() {
            talk.clamp(last);
        }
        if let Some(first) = self.screens.last_mut().and_then(Screen::scroll_mut) {
            *first = (*first).min(last);
        }
    }
}
