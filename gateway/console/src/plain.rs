//! Plain-text mode, for screen readers and pipes. Prints events and alarms as they occur, and every bed's status on
//! Enter.

mod alarms;
mod plain_conversation;

use std::{io, time::Duration};

use ::alarms::Step;
use crossterm::event::KeyCode;
use gateway_model::{
    bed::{Bed, BedLabel, DisplayValue, ONLY_TEMPERATURE, Rank, Sign, hospital::ABOUT_ANOMALY},
    journal::JournalEvent,
    text,
};
use host::plain::{Lines, TimestampedPrinter, print};
use protocol::time::{Monotonic, Now, Readable};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::{
    events::Entry,
    field::Field,
    input,
    input::{KeyOutcome, name_with_room, wording},
    screen::Screen,
    state::State,
};

const KEYS: &str = "Press Enter for the status of every bed. Or type a letter and Enter: a accepts the most urgent alarm, r escalates it, s silences \
                    all for 2 minutes, u signs in or out, c and a name opens the conversation with a patient, b and a name \
                    hands their alarm back, and q quits.";

/// How long an event's announcement waits for a snapshot that has the patient's name.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(1);

/// Plain mode's input, and its record of what has been printed.
pub(crate) struct Plain {
    lines: Lines,
    teller: TimestampedPrinter,
    /// The number of events printed so far; `waits` is when the next ones began waiting for a snapshot.
    printed_events: usize,
    waits: Option<Monotonic>,
    alarms: alarms::Announcer,
    /// The gateway outage warning that was printed, and when the outage began.
    outage: Option<(&'static str, Monotonic)>,
    /// Whether to print notices, which is the case while the last command's result is outstanding.
    answers: bool,
    /// Whether a prompt has been printed and awaits input.
    asks: bool,
    has_begun: bool,
    /// Whether the open conversation has been announced.
    talks: bool,
}

impl Plain {
    pub(crate) fn open() -> Self {
        Self {
            lines: Lines::typed(),
            teller: TimestampedPrinter::default(),
            printed_events: 0,
            waits: None,
            alarms: alarms::Announcer::default(),
            outage: None,
            answers: true,
            asks: false,
            has_begun: false,
            talks: false,
        }
    }

    pub(crate) async fn next(&mut self) -> Option<String> {
        self.lines.next().await
    }

    pub(crate) const fn begin_again(&mut self) {
        (self.printed_events, self.waits, self.answers) = (0, None, true);
    }

    pub(crate) const fn is_input_closed(&self) -> bool {
        self.lines.are_over()
    }

    /// Prints everything that has changed since the last call.
    pub(crate) fn print_updates(&mut self, state: &mut State, now: Now) -> io::Result<()> {
        if let Some(notice) = state.notice.take().filter(|_| self.answers) {
            print(&notice.text)?;
        }
        // Keep printing notices while a request is pending.
        self.answers &= !state.wishes.status_text(now.mono).is_empty();
        let talks = state.conversation().is_some_and(|open| open.shown.is_some());
        if talks {
            plain_conversation::news(state, !self.talks, now).iter().try_for_each(|line| print(line))?;
        } else if self.talks {
            print("The conversation is closed.")?;
            self.asks = false;
        }
        self.talks = talks;
        self.ask(state, now)?;
        if !self.has_begun && state.status.is_some() {
            self.has_begun = true;
            // A zero screen size disables trend requests and sorts the most urgent beds first.
            state.fit(0, 0);
            self.print_beds(state, now)?;
            print(KEYS)?;
        }
        self.print_events(state, now)?;
        self.print_alarms(state, now)
    }

    /// Prints the prompt of the open dialog, if any.
    fn ask(&mut self, state: &State, now: Now) -> io::Result<()> {
        let lines = match state.screens.last() {
            Some(Screen::Ask { question, .. }) => {
                let (what, consequences) = wording(question, state, now);
                consequences.into_iter().chain([what]).collect()
            }
            Some(Screen::Who { ask, names, chosen }) => {
                let person = |(at, name): (usize, &String)| {
                    format!("{}: {name}, {}", at + 1, state.calls.role_label(name))
                };
                let hint = match chosen.and_then(|at| names.get(at)) {
                    Some(name) => format!("Type a number or a name. Enter alone selects {name}; n cancels."),
                    None => "Type a number or a name. Enter alone cancels.".into(),
                };
                let people = names.iter().enumerate().map(person);
                [state.staff_picker_title(ask)].into_iter().chain(people).chain([hint]).collect()
            }
            Some(Screen::Pin { name, .. }) => {
                vec![format!("Type the PIN of {name}; it is not shown. Enter alone cancels.")]
            }
            Some(Screen::Prompt { patient, what, field }) => {
                let (title, hint) = what.wording(state.names.get(patient));
                let usual = Some(field.text()).filter(|usual| !usual.is_empty());
                let usual = usual.map_or_else(String::new, |usual| format!("Enter alone selects {usual}; "));
                vec![title, hint.into(), format!("{usual}q cancels.")]
            }
            _ => Vec::new(),
        };
        set_echo(!matches!(state.screens.last(), Some(Screen::Pin { .. })));
        // Print a prompt only once, even if it contains a time that changes.
        let asks = !lines.is_empty();
        if asks && !self.asks {
            lines.iter().try_for_each(|line| print(line))?;
        }
        self.asks = asks;
        Ok(())
    }

    fn print_events(&mut self, state: &State, now: Now) -> io::Result<()> {
        if state.log.pushed() == self.printed_events {
            return Ok(());
        }
        // A newly admitted patient's name arrives only with the next snapshot.
        let since = *self.waits.get_or_insert(now.mono);
        if !state.has_snapshot_since(since) && now.mono.since(since) < SNAPSHOT_WAIT {
            return Ok(());
        }
        let name = |id: &str| state.names.get(id).to_owned();
        for entry in state.log.since(self.printed_events).filter(|entry| !is_alarm_start_or_end(entry)) {
            self.teller.say(entry.at, &entry.describe(state, name).1)?;
        }
        (self.printed_events, self.waits) = (state.log.pushed(), None);
        Ok(())
    }

    fn print_alarms(&mut self, state: &State, now: Now) -> io::Result<()> {
        let deaf = match (state.gone, state.silence(now.mono)) {
            (Some(_), _) => {
                Some("lost the connection to the gateway. This console is NOT MONITORING patients")
            }
            (None, Some(_)) => Some("the gateway is not responding. Earlier values may be out of date"),
            (None, None) if state.is_superseded() => {
                Some("another server has taken over. This console is NOT MONITORING patients")
            }
            (None, None) => None,
        };
        if let Some((text, since)) = self.outage.take_if(|(text, _)| Some(*text) != deaf) {
            self.teller
                .say(now.wall, &format!("RESOLVED after {}: {text}", Readable(now.mono.since(since))))?;
        }
        if let Some(text) = deaf.filter(|_| self.outage.is_none()) {
            self.outage = Some((text, now.mono));
            self.teller.say(now.wall, &format!("ALARM: {text}"))?;
            if state.gone.is_some() {
                print(&recovery_advice(state))?;
                state.last_known_alarms().iter().try_for_each(|line| print(line))?;
            }
        }
        self.alarms.news(state, now.mono).iter().try_for_each(|line| self.teller.say(now.wall, line))
    }

    /// Prints the status of every bed and of unread broadcasts.
    fn print_beds(&mut self, state: &State, now: Now) -> io::Result<()> {
        let beds = || state.patients.iter().map(|patient| state.bed(patient, now));
        let all = text::patients(state.patients.len());
        let alarms = state.calls.count().map_or_else(String::new, |count| format!(", {count}"));
        let low = beds().filter(|bed| bed.rank() == Rank::Low).count();
        let look = if low > 0 { format!(", {low} low priority") } else { String::new() };
        self.teller.say(now.wall, &format!("{all}{alarms}{look}"))?;
        for patient in state.order() {
            let bed = state.bed(patient, now);
            let simulated =
                if state.is_partly_simulated() && bed.is_simulated() { " (SIMULATED)" } else { "" };
            print(&format!("{}{simulated}: {}.", name_with_room(state, patient), describe_bed(&bed, now)))?;
        }
        let has_no_bed = |id: &str| state.patient(id).is_none();
        for alarm in
            state.calls.list.alarms.iter().filter(|alarm| alarm.patient.as_deref().is_some_and(has_no_bed))
        {
            print(&format!(
                "{}: {}.",
                state.alarm_location(alarm).1,
                BedLabel::of(alarm, state.age(now)).whole()
            ))?;
        }
        if beds().any(|bed| bed.has_mqtt_monitor()) {
            print(&format!("Anomaly score: {ABOUT_ANOMALY}"))?;
        }
        if let Some(bed) = beds().find(Bed::wants_name) {
            print(&format!("To name a bed: gateway patient edit {} --name NAME", bed.patient.id))?;
        }
        if state.is_simulated() && !state.is_partly_simulated() {
            print("All of these numbers are SIMULATED.")?;
        }
        for name in state.unassigned_devices() {
            print(&format!(
                "Device {name} is sending but unassigned. To assign it: gateway legacy assign {name} PATIENT"
            ))?;
        }
        for message in state.in_order(now).into_iter().filter(|message| state.is_open(message, now.wall)) {
            print(&format!("{}: {}.", state.title(message), state.progress(message, now.wall)))?;
        }
        Ok(())
    }

    /// Handles a line of user input.
    pub(crate) fn handle_line(&mut self, state: &mut State, line: &str, now: Now) -> io::Result<KeyOutcome> {
        let press = |state: &mut State, code: KeyCode| input::press(state, code.into(), now);
        (self.answers, self.asks) = (true, false);
        let is_asked = matches!(state.screens.last(), Some(Screen::Ask { .. }));
        let lowercase = line.to_lowercase();
        let (command, argument) = lowercase.split_once(' ').unwrap_or((&lowercase, ""));
        Ok(match lowercase.as_str() {
            _ if state.gone.is_some() => press(state, KeyCode::Enter),
            typed if let Some(Screen::Who { names, chosen, .. }) = state.screens.last_mut() => {
                let number = typed.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
                let at = number.or_else(|| names.iter().position(|name| name.to_lowercase() == typed));
                *chosen = at
                    .or_else(|| chosen.filter(|_| matches!(typed, "" | "a" | "b" | "r" | "u")))
                    .filter(|at| *at < names.len());
                let is_chosen = chosen.is_some();
                if !is_chosen {
                    print("Nothing was done.")?;
                }
                press(state, if is_chosen { KeyCode::Enter } else { KeyCode::Esc })
            }
            _ if let Some(Screen::Pin { field, .. }) = state.screens.last_mut() => {
                *field = Field::with(line.len(), line);
                press(state, if line.is_empty() { KeyCode::Esc } else { KeyCode::Enter })
            }
            "y" | "yes" if is_asked => press(state, KeyCode::Char('y')),
            _ if is_asked => press(state, KeyCode::Char('n')),
            _ if matches!(state.screens.last(), Some(Screen::Talk(_) | Screen::Prompt { .. })) => {
                plain_conversation::handle_line(state, line, now)
            }
            _ if let Ok(key @ ('b' | 'c')) = command.parse() => {
                plain_conversation::at_bed(state, key, argument.trim(), now)
            }
            "q" | "quit" => press(state, KeyCode::Char('q')),
            typed if let Ok(key @ ('a' | 'r' | 's' | 'u')) = typed.parse() => {
                press(state, KeyCode::Char(key))
            }
            line => {
                state.bell.mute(now.mono);
                if line.is_empty() {
                    self.print_beds(state, now)?;
                } else {
                    print(&format!("{KEYS} For other tasks, see: gateway --help"))?;
                }
                KeyOutcome::Nothing
            }
        })
    }
}

impl Drop for Plain {
    fn drop(&mut self) {
        set_echo(true);
    }
}

/// Recovery instructions for when the connection to the gateway is lost.
fn recovery_advice(state: &State) -> String {
    let command = state.status.as_ref().map_or_else(|| "gateway".into(), |status| status.start_command());
    let second = state.status.as_ref().and_then(|status| status.second.as_ref()?.way_out());
    let second = second.map_or_else(String::new, |way_out| format!(". {way_out}"));
    format!("Start it again with: {command}{second}. {}", crate::RESTORE_ADVICE)
}

/// Turns terminal echo on or off.
fn set_echo(is_shown: bool) {
    let input = io::stdin();
    // This does nothing if standard input is not a terminal.
    if let Ok(mut terminal) = tcgetattr(&input)
        && terminal.local_modes.contains(LocalModes::ECHO) != is_shown
    {
        terminal.local_modes.set(LocalModes::ECHO, is_shown);
        tcsetattr(&input, OptionalActions::Now, &terminal).ok();
    }
}

/// Whether the entry is an alarm's start or end, which the alarm announcer prints instead of the event log.
fn is_alarm_start_or_end(entry: &Entry) -> bool {
    matches!(entry.what, JournalEvent::Alarm { step: Step::Began {} | Step::Ended {}, .. })
}

/// Describes a bed in one line, such as `heart rate 72, SpO2 98, 2 s ago. SpO2 sensor off for 3 min`.
fn describe_bed(bed: &Bed<'_>, now: Now) -> String {
    let number = |sign: Sign| {
        let number = bed.number(sign);
        let name = match number {
            DisplayValue { is_pulse: true, .. } => "pulse",
            DisplayValue { is_skin: true, .. } => "skin temperature",
            _ => sign.quantity(),
        };
        let doubt = match number {
            DisplayValue { is_plausible: false, .. } => " (doubtful)",
            DisplayValue { is_beyond: true, .. } => " (beyond its limit)",
            _ => "",
        };
        let origin = bed.origin().filter(|_| number.is_insecure);
        let origin = origin.map_or_else(String::new, |origin| format!(" ({origin})"));
        Some(format!("{name} {}{origin}{doubt}", number.value?))
    };
    let mut numbers: Vec<String> = Sign::ALL.into_iter().filter_map(number).collect();
    numbers.extend(bed.pressure().value.map(|both| format!("blood pressure {both}")));
    numbers.extend(bed.anomaly().map(|score| format!("anomaly score {score}")));
    if !numbers.is_empty() {
        numbers.extend(bed.age().map(|age| format!("{} ago", Readable(age))));
    }
    numbers.extend(bed.patient.news2.iter().map(|score| {
        let doubt = if score.total.is_none() { " or more (incomplete)" } else { "" };
        format!("NEWS2 {}{doubt}", score.shown)
    }));
    let only = (bed.has_only_temperature() && bed.origin().is_some())
        .then(|| text::capitalise_first(ONLY_TEMPERATURE));
    let words = Some(bed.words(now.wall))
        .filter(|words| !words.is_empty() || only.is_some())
        .unwrap_or_else(|| bed.gaps());
    // Spell out the `!` mark, because screen readers skip punctuation.
    let notes = bed.notes().into_iter().map(|note| note.replace('!', " (beyond its limit)"));
    let words =
        BedLabel::in_line(&words).chain(notes).chain(bed.rhythm_note()).collect::<Vec<_>>().join("; ");
    let parts =
        [numbers.join(", "), words, only.unwrap_or_default()].into_iter().filter(|part| !part.is_empty());
    parts.chain(bed.wants_name().then(|| "No name yet".into())).collect::<Vec<_>>().join(". ")
}
