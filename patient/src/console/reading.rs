//! Tracks the open page, its scroll position, and whether a key press counts as confirming it. The caller supplies the
//! time.

use std::time::Duration;

use protocol::{
    id::AlertId,
    time::{Monotonic, Now},
};

use super::chat::VisibleMessages;

/// Minimum time a page must be visible before a key can confirm it. An earlier key was meant for the previous page or
/// is held down (auto-repeat starts within two thirds of a second).
const REACTION_TIME: Duration = Duration::from_secs(1);
/// Key presses closer together than this are auto-repeat. The slowest terminals repeat ten times a second.
const KEY_REPEAT_INTERVAL: Duration = Duration::from_millis(110);

/// The highest plausible reading speed, in characters per second. A typical speed is about 20.
const MAX_CHARS_PER_SECOND: u64 = 80;
/// Idle time after which the display may be asleep, so the next key press only wakes it.
pub(super) const DISPLAY_SLEEP_AFTER: Duration = Duration::from_secs(120);

/// The page that is currently displayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Page {
    Home,
    Message(AlertId),
    /// The conversation with the clinic.
    Talk,
    Keys,
    Details,
    /// The provisioning page for technicians.
    Setup,
}

/// The part of a text that the last render displayed. Positions are character offsets, so they survive window resizing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct VisibleText {
    /// Character offset of the first visible row.
    pub(super) top: usize,
    /// The offsets to scroll to when Up or Down is pressed.
    pub(super) up: usize,
    pub(super) down: usize,
    /// Whether the last row of the text was visible.
    pub(super) is_end: bool,
    /// Length of the whole text, in non-whitespace characters.
    pub(super) letters: usize,
    pub(super) talk: VisibleMessages,
}

/// The open page and the patient's progress in reading it.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) page: Page,
    /// Scroll position as a character offset. All text before it has been displayed.
    pub(super) top: usize,
    /// Whether the page opened automatically, in which case it counts as read only after a key press.
    pub(super) came_by_itself: bool,
    is_agreed: bool,
    is_end_shown: bool,
    shown: VisibleText,
    since: Monotonic,
    last_key: Option<Monotonic>,
}

impl Reading {
    /// Creates the state for a page that the user opened.
    pub(super) fn opened_by_user(page: Page, now: Now) -> Self {
        Self { came_by_itself: false, is_agreed: true, ..Self::opened_automatically(page, now) }
    }

    /// Creates the state for a page that opened automatically.
    pub(super) fn opened_automatically(page: Page, now: Now) -> Self {
        Self {
            page,
            top: 0,
            came_by_itself: true,
            is_agreed: false,
            is_end_shown: false,
            shown: VisibleText::default(),
            since: now.mono,
            last_key: None,
        }
    }

    /// Records which part of the page was rendered.
    pub(super) fn record_render(&mut self, shown: VisibleText) {
        self.shown = shown;
        self.top = shown.top;
        self.is_end_shown |= shown.is_end;
    }

    /// Returns the part of the conversation that was last rendered.
    pub(super) const fn seen(&self) -> VisibleMessages {
        self.shown.talk
    }

    /// Handles a window resize. Text that was visible too briefly to be read counts as unseen again.
    pub(super) fn resized(&mut self, now: Now) {
        let open = now.mono.since(self.since);
        if open < self.min_reading_time() {
            let read =
                open.saturating_sub(REACTION_TIME).as_millis() * u128::from(MAX_CHARS_PER_SECOND) / 1_000;
            self.top = self.top.min(usize::try_from(read).unwrap_or(usize::MAX));
            self.is_end_shown = false;
        }
    }

    /// Restarts the reading timer because the display may have been asleep. Keeps the scroll position.
    pub(super) const fn begin_again(&mut self, now: Now) {
        self.since = now.mono;
        self.is_end_shown = false;
    }

    /// Scrolls down one screen, with one row of overlap.
    pub(super) const fn down(&mut self) {
        self.top = self.shown.down;
    }

    pub(super) const fn up(&mut self) {
        self.top = self.shown.up;
    }

    /// Returns the minimum time needed to read the page.
    fn min_reading_time(&self) -> Duration {
        let letters = u64::try_from(self.shown.letters).unwrap_or(u64::MAX);
        REACTION_TIME + Duration::from_millis(letters.saturating_mul(1_000) / MAX_CHARS_PER_SECOND)
    }

    /// Whether the text has been displayed through to its end, with scrolling if necessary.
    pub(super) const fn is_end_shown(&self) -> bool {
        self.is_end_shown
    }

    /// Records a key press and returns whether it is a deliberate response to this page: neither too early nor
    /// auto-repeat.
    pub(super) fn is_deliberate(&mut self, now: Now) -> bool {
        let is_held = self.last_key.is_some_and(|last| now.mono.since(last) < KEY_REPEAT_INTERVAL);
        self.last_key = Some(now.mono);
        !self.came_by_itself || now.mono.since(self.since) >= self.min_reading_time() && !is_held
    }

    /// Records the patient's confirmation of having read the page.
    ///
    /// # Errors
    /// Returns a hint to display if the confirmation is too early or the end has not been shown.
    pub(super) fn confirm(&mut self, now: Now) -> Result<(), String> {
        let is_meant = self.is_deliberate(now);
        if !self.is_end_shown {
            return Err("The message continues. Press Down for more.".to_owned());
        }
        if !is_meant {
            let left = self.min_reading_time().saturating_sub(now.mono.since(self.since)).as_secs() + 1;
            return Err(format!("Please read this first. You can confirm in {left} s."));
        }
        self.is_agreed = true;
        Ok(())
    }

    /// Whether the page counts as read: fully displayed, and opened or confirmed by the patient.
    pub(super) const fn is_read(&self) -> bool {
        self.is_agreed && self.is_end_shown
    }
}
