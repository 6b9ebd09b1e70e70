//! Plain-text mode: prints changes as lines of text and treats typed lines as key presses. It shares its state and
//! input logic with the full-screen interface.

mod chat;

use std::{io, mem};

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use host::{
    Clock,
    plain::{Lines, TimestampedPrinter, print},
    text::sanitise_line,
};
use protocol::{error::Refusal, id::AlertId, time::Now};
use provision::state::State;

use super::{
    formatting::{device, unread_summary},
    help,
    input::{self, UiAction},
    problems::{active_warnings, clinic, connection_problem, info_notice},
    reading::{Page, VisibleText},
    state::{ConfirmPrompt, ConnectionState, Screen},
    typing::{TypingTracker, is_help_request},
    view::{detailed, title_and_text},
};
use crate::agent::HelpCallStatus;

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
type StatusSnapshot =
    (mem::Discriminant<ConnectionState>, Option<mem::Discriminant<Refusal>>, [bool; 2], Vec<String>);

/// The plain-text front end: its line input and a record of what it has printed.
pub(super) struct Plain {
    clock: Clock,
    teller: TimestampedPrinter,
    lines: Lines,
    stands: Option<StatusSnapshot>,
    open: Option<AlertId>,
    asked: Option<ConfirmPrompt>,
    call: Option<HelpCallStatus>,
    /// The index of the current clinic. `others` holds the status lines last printed for the other clinics.
    clinic: Option<usize>,
    others: Vec<String>,
    talk: chat::PrintedConversation,
    /// The state and pairing code last printed while provisioning is in progress.
    setup: Option<(State, Option<String>)>,
}

impl Plain {
    pub(super) fn open(clock: Clock) -> Self {
        let (teller, lines) = (TimestampedPrinter::default(), Lines::typed());
        let (others, talk) = (Vec::new(), chat::PrintedConversation::default());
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
    pub(super) const fn is_unattended(&self) -> bool {
        self.lines.are_over()
    }

    /// Prints everything that has changed since the last call.
    pub(super) fn print_changes(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        let shown = screen.clinics.iter().position(|clinic| clinic.is_shown);
        if mem::replace(&mut self.clinic, shown) != shown {
            self.talk.drop_question()?;
            (self.stands, self.open, self.talk) = (None, None, chat::PrintedConversation::of(screen));
            // Reset the call status, so that switching clinics is not announced as the end of a call for help.
            self.call = None;
            print(&sanitise_line(&format!("Now showing {}.", clinic(screen))))?;
        }
        let refusal = match &screen.standing {
            ConnectionState::Waiting { refusal, .. } => refusal.as_ref().map(mem::discriminant),
            _ => None,
        };
        let more = [screen.is_unmonitored(now), screen.is_typing() && screen.can_call()];
        let stands = (
            mem::discriminant(&screen.standing),
            refusal,
            more,
            active_warnings(screen).chain(info_notice(screen)).collect(),
        );
        if self.stands.as_ref() != Some(&stands) {
            self.stands = Some(stands);
            self.print_status(screen, now)?;
        }
        if self.call != screen.call {
            self.call.clone_from(&screen.call);
            // If access was revoked, the status just printed already gives the number to call.
            if !screen.is_revoked() {
                let text = help::status_text(screen);
                self.teller.say(now.wall, text.as_deref().unwrap_or("Your call for help is over."))?;
            }
        }
        if let Some(open) = self.open.filter(|open| screen.reading.page != Page::Message(*open)) {
            self.open = None;
            let is_read = screen.messages.get(open).is_some_and(|message| message.notice.acknowledged);
            if is_read {
                print("Thank you. Your clinic sees that you have read the message.")?;
            }
        }
        screen.open_oldest_unread(now);
        // Hold back provisioning updates while an emergency alert awaits confirmation.
        if let Some(view) = screen.setup.as_ref().filter(|_| !screen.awaits_confirmation()) {
            let is_at_rest = matches!(view.provisioning_state, State::NotProvisioned | State::Provisioned);
            let setup = (!is_at_rest).then(|| (view.provisioning_state, view.pairing_code.clone()));
            if self.setup != setup {
                self.setup = setup;
                print_setup(screen)?;
            }
        }
        if !screen.reading.is_end_shown() {
            self.print_open_message(screen, now)?;
        }
        if !screen.awaits_confirmation() {
            self.talk.print_changes(screen)?;
            self.print_other_clinics(screen)?;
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
                    question.prompt_text(screen.call.as_ref())
                ))?;
            }
        }
        Ok(())
    }

    fn print_other_clinics(&mut self, screen: &Screen) -> io::Result<()> {
        let lines = screen
            .others()
            .map(|other| format!("Also {}: {}. Type c to switch clinic.", other.name, other.stands));
        let before = mem::replace(&mut self.others, lines.collect());
        self.others
            .iter()
            .filter(|text| !before.contains(text))
            .try_for_each(|text| print(&sanitise_line(text)))
    }

    fn print_status(&mut self, screen: &Screen, now: Now) -> io::Result<()> {
        let text = match &screen.standing {
            // Do not prompt for a code while this computer is showing its own provisioning code.
            ConnectionState::Asking { .. } if screen.setup_offer().is_some() => return Ok(()),
            ConnectionState::Asking { why, .. } => {
                let why = why.as_ref().map(|why| format!("{why} ")).unwrap_or_default();
                let help = if screen.can_call() { " To call for help type h instead." } else { "" };
                format!("{why}Type the code that your clinic gave you, then press Enter.{help}")
            }
            ConnectionState::Connecting => "Connecting to your clinic.".to_owned(),
            _ => connection_problem(screen, now).unwrap_or_else(|| CONNECTED.to_owned()),
        };
        self.teller.say(now.wall, &screen.with_clinic_name(&text))?;
        active_warnings(screen).chain(info_notice(screen)).try_for_each(|limit| print(&limit))
    }

    /// Prints the open message in full. Enter can confirm it only afterwards.
    fn print_open_message(&mut self, screen: &mut Screen, now: Now) -> io::Result<()> {
        let Some(message) = screen.open_message() else { return Ok(()) };
        let (title, text) = title_and_text(screen, message, now);
        self.open = Some(message.notice.id);
        self.teller.say(now.wall, &title)?;
        text.lines()
            .filter(|line| !line.trim().is_empty())
            .try_for_each(|line| print(&sanitise_line(line)))?;
        print("Press Enter when you have read this message.")?;
        if let Some(news) = unread_summary(screen) {
            print(&news)?;
        }
        let letters = text.chars().filter(|c| !c.is_whitespace()).count();
        screen.reading.begin_again(self.clock.now());
        screen.reading.record_render(VisibleText { is_end: true, letters, ..VisibleText::default() });
        Ok(())
    }

    /// Interprets a typed line as a command.
    pub(super) fn handle_line(&mut self, screen: &mut Screen, line: &str, now: Now) -> io::Result<UiAction> {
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
            && !screen.awaits_confirmation()
            && let Some(act) = self.talk.handle_line(screen, line, now)?
        {
            return Ok(act);
        }
        let has_several = !screen.clinics.is_empty();
        // Accept any line containing "help", because a patient in distress will not look up the command.
        let calls = is_help_request(line) || line.to_lowercase().contains("help");
        Ok(match line {
            "c" | "C" if has_several && !is_asked => {
                screen.neighbour(true).map_or(UiAction::Nothing, UiAction::Turn)
            }
            // A call for help can go to a paired clinic even while another clinic is prompting for its pairing code.
            _ if calls && (screen.can_call() || !screen.is_typing()) => screen.call_for_help(now),
            "" if is_asked => press(screen, KeyCode::Enter),
            "?" => {
                screen.offered(KEYS).into_iter().try_for_each(print)?;
                UiAction::Nothing
            }
            "q" | "Q" | "quit" => input::close(screen),
            "p" | "P" | "ps" | "pr" | "pc" => {
                match line.chars().nth(1).and_then(|key| screen.setup_button(key)) {
                    Some(act) => act,
                    None => print_setup(screen).map(|()| UiAction::Nothing)?,
                }
            }
            _ if !is_asked && matches!(screen.standing, ConnectionState::Asking { .. }) => {
                type_code(screen, line, press)
            }
            "" => {
                self.print_status(screen, now)?;
                self.others.clear();
                if let Some((stands, values)) = device(screen, now) {
                    print(&format!("Your device: {stands}."))?;
                    print(&values)?;
                }
                if let Some(offer) = screen.setup_offer() {
                    print(&format!("{offer} Type p for more."))?;
                }
                UiAction::Nothing
            }
            "d" | "D" => {
                detailed(screen).lines().try_for_each(|line| print(&sanitise_line(line)))?;
                UiAction::Nothing
            }
            "yes" => press(screen, KeyCode::Char('y')),
            _ => match line.chars().next().filter(|_| line.chars().count() == 1) {
                Some(letter) => press(screen, KeyCode::Char(letter)),
                None => {
                    print("Unknown command. Type ? for a list of commands.")?;
                    UiAction::Nothing
                }
            },
        })
    }
}

/// Prints the provisioning status. Omits the QR code, which a screen reader would read out block by block.
fn print_setup(screen: &Screen) -> io::Result<()> {
    let Some(view) = &screen.setup else {
        return print("To set up this computer, close this app and start it with --provision.");
    };
    view.sentences().iter().try_for_each(|sentence| print(sentence))?;
    if view.qr_code_data.is_some() {
        print("To show the QR code, run: patient ctl provision show")?;
    }
    view.buttons().iter().try_for_each(|(key, words, _)| print(&format!("Type p{key}: {words}.")))
}

/// Enters a typed pairing code one character at a time, stopping at the first invalid character.
fn type_code(screen: &mut Screen, line: &str, press: impl Fn(&mut Screen, KeyCode) -> UiAction) -> UiAction {
    if let ConnectionState::Asking { typed, .. } = &mut screen.standing {
        typed.clear();
    }
    for letter in line.chars().filter(char::is_ascii_alphanumeric) {
        // Reset key tracking, so that repeated letters in the code do not trigger a call for help.
        screen.talk.run = TypingTracker::default();
        press(screen, KeyCode::Char(letter));
        if screen.has_hint() {
            return UiAction::Nothing;
        }
    }
    press(screen, KeyCode::Enter)
}
