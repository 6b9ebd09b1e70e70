//! What is open on the screen, how far it has been shown, and whether a key can mean it. A value; the time is told.

use std::time::Duration;

use protocol::{
    id::AlertId,
    time::{Monotonic, Now},
};

use super::talk::Seen;

/// A key that comes sooner after a text was meant for what stood there before, or is still held down: terminals repeat it
/// after two thirds of a second at the latest.
const NOTICING: Duration = Duration::from_secs(1);
/// Keys that come faster are one that is held down: the slowest terminals repeat ten times a second.
const REPEATING: Duration = Duration::from_millis(110);

/// Letters of a text that nobody reads in less than a second: people read about 20 in one.
const READABLE: u64 = 80;
/// After so long without a key the display may be dark, and the next key only lights it.
pub(super) const DARK: Duration = Duration::from_secs(120);

/// What fills the screen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Page {
    Home,
    Message(AlertId),
    /// The conversation.
    Talk,
    Keys,
    Details,
    /// Provisioning.
    Setup,
}

/// What a drawing has shown of a text. A place in it is the number of letters before it, which is the same in every window.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Shown {
    /// Where the first row begins that was shown.
    pub(super) top: usize,
    /// Where Up leads, and where Down does.
    pub(super) up: usize,
    pub(super) down: usize,
    /// Whether the last row was shown.
    pub(super) is_end: bool,
    /// How long the whole text is.
    pub(super) letters: usize,
    pub(super) talk: Seen,
}

/// What is open, and how far it was read.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) page: Page,
    /// The place in the text to show first. All before it was shown.
    pub(super) top: usize,
    /// Whether nobody asked for it: then only a key says that somebody has read it.
    pub(super) came_by_itself: bool,
    is_agreed: bool,
    is_end_shown: bool,
    shown: Shown,
    since: Monotonic,
    last_key: Option<Monotonic>,
}

impl Reading {
    /// A page that the person opens.
    pub(super) fn wanted(page: Page, now: Now) -> Self {
        Self { came_by_itself: false, is_agreed: true, ..Self::came(page, now) }
    }

    /// A page that opens by itself.
    pub(super) fn came(page: Page, now: Now) -> Self {
        Self {
            page,
            top: 0,
            came_by_itself: true,
            is_agreed: false,
            is_end_shown: false,
            shown: Shown::default(),
            since: now.mono,
            last_key: None,
        }
    }

    /// Takes in what was drawn of it.
    pub(super) fn saw(&mut self, shown: Shown) {
        self.shown = shown;
        self.top = shown.top;
        self.is_end_shown |= shown.is_end;
    }

    /// What was drawn of the conversation.
    pub(super) const fn seen(&self) -> Seen {
        self.shown.talk
    }

    /// Takes in that the window has another size. What stood there too shortly to be read was not seen.
    pub(super) fn resized(&mut self, now: Now) {
        let open = now.mono.since(self.since);
        if open < self.too_early() {
            let read = open.saturating_sub(NOTICING).as_millis() * u128::from(READABLE) / 1_000;
            self.top = self.top.min(usize::try_from(read).unwrap_or(usize::MAX));
            self.is_end_shown = false;
        }
    }

    /// Takes in that the display may have been dark: what it shows comes to the person only now. Keys have led to where it stands.
    pub(super) const fn begin_again(&mut self, now: Now) {
        self.since = now.mono;
        self.is_end_shown = false;
    }

    /// Moves on by what fits, less a row to go on reading from.
    pub(super) const fn down(&mut self) {
        self.top = self.shown.down;
    }

    pub(super) const fn up(&mut self) {
        self.top = self.shown.up;
    }

    /// How long nobody can have read it.
    fn too_early(&self) -> Duration {
        let letters = u64::try_from(self.shown.letters).unwrap_or(u64::MAX);
        NOTICING + Duration::from_millis(letters.saturating_mul(1_000) / READABLE)
    }

    /// Whether all of it was shown, be it in several windows.
    pub(super) const fn is_end_shown(&self) -> bool {
        self.is_end_shown
    }

    /// Whether a key that is pressed now can mean this page.
    pub(super) fn is_meant(&mut self, now: Now) -> bool {
        let is_held = self.last_key.is_some_and(|last| now.mono.since(last) < REPEATING);
        self.last_key = Some(now.mono);
        !self.came_by_itself || now.mono.since(self.since) >= self.too_early() && !is_held
    }

    /// Somebody says that it is read.
    ///
    /// # Errors
    /// Why that does not count yet, for the person.
    pub(super) fn agree(&mut self, now: Now) -> Result<(), String> {
        let is_meant = self.is_meant(now);
        if !self.is_end_shown {
            return Err("It goes on: Down shows the rest.".to_owned());
        }
        if !is_meant {
            let left = self.too_early().saturating_sub(now.mono.since(self.since)).as_secs() + 1;
            return Err(format!("Please read this first. Your answer counts in {left} s."));
        }
        self.is_agreed = true;
        Ok(())
    }

    /// Whether a person has read all of it.
    pub(super) const fn is_read(&self) -> bool {
        self.is_agreed && self.is_end_shown
    }
}
