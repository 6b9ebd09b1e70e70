//! Plain-text mode: prints changes as lines of text and treats typed lines as key presses. It shares its state and
//! input logic with the full-screen interface.

mod talk;

use std::{io, mem};

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::{
    Clock,
    plain::{Lines, Teller, print},
    text::harmless,
};
use protocol::{error::Refusal, id::AlertId, time::Now};
use provision::state::State;

use super::{
    help,
    input::{self, Act},
    reading::{Page, Shown},
    state::{Question, Screen, Standing},
    trouble::{aside, clinic, limits, trouble},
    typing::{Run, is_cry},
    view::{detailed, said},
    words::{device, news},
};
use crate::agent::Call;

const KEYS: &str = "\
Type a command, then press Enter.
h, or help: call for help. x: cancel the call.
?: this list.
m: read your conversation with the clinic. o: older messages.
w and your message: write to the clinic. Messages are not for emergencies.
f and the path of a picture or document: attach it to your next message.
t: withdraw your last message; t 2 withdraws the one before.
c: the next clinic, if you have several.
Enter alone: confirm that you have read the message, or show the status.
r: try to connect now, or resume messages.
1: pause messages until you type r.
d: technical details, for support.
p: set-up, for your clinic's technician.
q: close this app and stop receiving messages.
To see who read your data, type patient audit in another window.";

const CONNECTED: &str = "You are connected to your clinic. Leave this app open: messages appear here.";

/// A snapshot of the connection status without timers, used to detect changes worth printing.
type Stands = (mem::Discriminant<Standing>, Option<mem::Discriminant<Refusal>>, [bool; 2], Vec<String>);

/// The plain-text front end: its line input and a record of what it has printed.
pub(super) struct Plain {
    clock: Clock,
    teller: Teller,
    lines: Lines,
    stands: Option<Stands>,
    open: Option<AlertId>,
    asked: Option<Question>,
    call: Option<Call>,
    /// The index of the current clinic. `others` holds the status lines last printed for the other clinics.
    clinic: Option<usize>,
    others: Vec<String>,
    talk: talk::Told,
    /// The state and pairing code last printed while provisioning is in progress.
    setup: Option<(State, Option<String>)>,
}

impl Plain {
    pub(super) fn open(clock: Clock) -> Self {
        let (teller, lines) = (Teller::default(), Lines::typed());
        let (others, talk) = (Vec::new(), talk::Told::default());
        Self {
            clock,
            teller,
            lines,
            stands: None,
            open: None,
            asked: None,
            call: None,
            clinic: None,
            others,
            talk,
            setup: None,
        }
    }

    pub(super) async fn next(&mut self) -> Option<String> {
        self.lines.next().await
    }

    /// Whether standard input has ended, so that no user can respond.
    pub(super) const fn is_alone(&self) -> bool {
        self.lines.are_over()
    }

    /// Prints everything that has changed since the last call.
    pub(super) fn tell(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        let shown = screen.clinics.iter().position(|clinic| clinic.is_shown);
        if mem::replace(&mut self.clinic, shown) != shown {
            self.talk.drop_question()?;
            (self.stands, self.open, self.talk) = (None, None, talk::Told::of(screen));
            // Reset the call status, so that switching clinics is not announced as the end of a call for help.
            self.call = None;
            print(&harmless(&format!("Now showing {}.", clinic(screen))))?;
        }
        let refusal = match &screen.standing {
            Standing::Waiting { refusal, .. } => refusal.as_ref().map(mem::discriminant),
            _ => None,
        };
        let more = [screen.is_unseen(now), screen.is_typing() && screen.can_call()];
        let stands = (
            mem::discriminant(&screen.standing),
            refusal,
            more,
            limits(screen).chain(aside(screen)).collect(),
        );
        if self.stands.as_ref() != Some(&stands) {
            self.stands = Some(stands);
            self.tell_standing(screen, now)?;
        }
        if self.call != screen.call {
            self.call.clone_from(&screen.call);
            // If access was revoked, the status just printed already gives the number to call.
            if !screen.is_shut_out() {
                let said = help::in_full(screen);
                self.teller.say(now.wall, said.as_deref().unwrap_or("Your call for help is over."))?;
            }
        }
        if let Some(open) = self.open.filter(|open| screen.reading.page != Page::Message(*open)) {
            self.open = None;
            let is_read = screen.messages.get(open).is_some_and(|message| message.notice.acknowledged);
            if is_read {
                print("Thank you. Your clinic sees that you have read it.")?;
            }
        }
        screen.take_up(now);
        // Hold back provisioning updates while an emergency alert awaits confirmation.
        if let Some(view) = screen.setup.as_ref().filter(|_| !screen.is_pressed()) {
            let is_at_rest = matches!(view.provisioning_state, State::NotProvisioned | State::Provisioned);
            let setup = (!is_at_rest).then(|| (view.provisioning_state, view.pairing_code.clone()));
            if self.setup != setup {
                self.setup = setup;
                tell_setup(screen)?;
            }
        }
        if !screen.reading.is_end_shown() {
            self.read_out(screen, now)?;
        }
        if !screen.is_pressed() {
            self.talk.tell(screen)?;
            self.tell_others(screen)?;
        }
        if let Some(hint) = screen.hint(now) {
            print(hint)?;
        }
        screen.forget_hint();
        if self.asked != screen.question {
            self.asked = screen.question;
            if let Some(question) = screen.question {
                print(&format!(
                    "{} Type y for yes; Enter alone means no.",
                    question.said(screen.call.as_ref())
                ))?;
            }
        }
        Ok(())
    }

    fn tell_others(&mut self, screen: &Screen) -> io::Result<()> {
        let said = screen
            .others()
            .map(|other| format!("Also {}: {}. Type c to switch clinic.", other.name, other.stands));
        let before = mem::replace(&mut self.others, said.collect());
        self.others.iter().filter(|said| !before.contains(said)).try_for_each(|said| print(&harmless(said)))
    }

    fn tell_standing(&mut self, screen: &Screen, now: Now) -> io::Result<()> {
        let said = match &screen.standing {
            // Do not prompt for a code while this computer is showing its own provisioning code.
            Standing::Asking { .. } if screen.setup_offer().is_some() => return Ok(()),
            Standing::Asking { why, .. } => {
                let why = why.as_ref().map(|why| format!("{why} ")).unwrap_or_default();
                let help = if screen.can_call() { " To call for help type h instead." } else { "" };
                format!("{why}Type the code that your clinic gave you, then press Enter.{help}")
            }
            Standing::Connecting => "Connecting to your clinic.".to_owned(),
            _ => trouble(screen, now).unwrap_or_else(|| CONNECTED.to_owned()),
        };
        self.teller.say(now.wall, &screen.named(&said))?;
        limits(screen).chain(aside(screen)).try_for_each(|limit| print(&limit))
    }

    /// Prints the open message in full. Enter can confirm it only afterwards.
    fn read_out(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        let Some(message) = screen.open_message() else { return Ok(()) };
        let (title, text) = said(screen, message, now);
        self.open = Some(message.notice.id);
        self.teller.say(now.wall, &title)?;
        text.lines().filter(|line| !line.trim().is_empty()).try_for_each(|line| print(&harmless(line)))?;
        print("Press Enter when you have read this.")?;
        if let Some(news) = news(screen) {
            print(&news)?;
        }
        let letters = text.chars().filter(|c| !c.is_whitespace()).count();
        screen.reading.begin_again(self.clock.now());
        screen.reading.saw(Shown { is_end: true, letters, ..Shown::default() });
        Ok(())
    }

    /// Interprets a typed line as a command.
    pub(super) fn take(&mut self, screen: &mut Screen, line: &str, now: Now) -> io::Result<Act> {
        let press =
            |screen: &mut Screen, code| input::press(screen, KeyEvent::new(code, KeyModifiers::NONE), now);
        let is_open = matches!(screen.reading.page, Page::Message(_));
        if line.is_empty() && is_open {
            let act = press(screen, KeyCode::Enter);
            if !screen.reading.is_end_shown() {
                // After an idle period the message is printed again, so no hint is needed.
                screen.forget_hint();
            }
            return Ok(act);
        }
        // A typed command is deliberate, so it is never discarded as a key press to wake the display.
        screen.wakes(now);
        let is_asked = screen.question.is_some();
        if screen.patient.is_some()
            && !is_asked
            && !screen.is_pressed()
            && let Some(act) = self.talk.take(screen, line, now)?
        {
            return Ok(act);
        }
        let has_several = !screen.clinics.is_empty();
        // Accept any line containing "help", because a patient in distress will not look up the command.
        let calls = is_cry(line) || line.to_lowercase().contains("help");
        Ok(match line {
            "c" | "C" if has_several && !is_asked => screen.neighbour(true).map_or(Act::Nothing, Act::Turn),
            // A call for help can go to a paired clinic even while another clinic is prompting for its pairing code.
            _ if calls && (screen.can_call() || !screen.is_typing()) => screen.call_for_help(now),
            "" if is_asked => press(screen, KeyCode::Enter),
            "?" => {
                screen.offered(KEYS).into_iter().try_for_each(print)?;
                Act::Nothing
            }
            "q" | "Q" | "quit" => input::close(screen),
            "p" | "P" | "ps" | "pr" | "pc" => {
                match line.chars().nth(1).and_then(|key| screen.setup_button(key)) {
                    Some(act) => act,
                    None => tell_setup(screen).map(|()| Act::Nothing)?,
                }
            }
            _ if !is_asked && matches!(screen.standing, Standing::Asking { .. }) => {
                type_code(screen, line, press)
            }
            "" => {
                self.tell_standing(screen, now)?;
                self.others.clear();
                if let Some((stands, values)) = device(screen, now) {
                    print(&format!("Your device: {stands}."))?;
                    print(&values)?;
                }
                if let Some(offer) = screen.setup_offer() {
                    print(&format!("{offer} Type p for more."))?;
                }
                Act::Nothing
            }
            "d" | "D" => {
                detailed(screen).lines().try_for_each(|line| print(&harmless(line)))?;
                Act::Nothing
            }
            "yes" => press(screen, KeyCode::Char('y')),
            _ => match line.chars().next().filter(|_| line.chars().count() == 1) {
                Some(letter) => press(screen, KeyCode::Char(letter)),
                None => {
                    print("Unknown command. Type ? for a list of commands.")?;
                    Act::Nothing
                }
            },
        })
    }
}

/// Prints the provisioning status. Omits the QR code, which a screen reader would read out block by block.
fn tell_setup(screen: &Screen) -> io::Result<()> {
    let Some(view) = &screen.setup else {
        return print("Close this app, and start it with --provision.");
    };
    view.sentences().iter().try_for_each(|sentence| print(sentence))?;
    if view.qr_code_data.is_some() {
        print("To show the QR code, run: patient ctl provision show")?;
    }
    view.buttons().iter().try_for_each(|(key, words, _)| print(&format!("Type p{key}: {words}.")))
}

/// Enters a typed pairing code one character at a time, stopping at the first invalid character.
fn type_code(screen: &mut Screen, line: &str, press: impl Fn(&mut Screen, KeyCode) -> Act) -> Act {
    if let Standing::Asking { typed, .. } = &mut screen.standing {
        typed.clear();
    }
    for letter in line.chars().filter(char::is_ascii_alphanumeric) {
        // Reset key tracking, so that repeated letters in the code do not trigger a call for help.
        screen.talk.run = Run::default();
        press(screen, KeyCode::Char(letter));
        if screen.has_hint() {
            return Act::Nothing;
        }
    }
    press(screen, KeyCode::Enter)
}
