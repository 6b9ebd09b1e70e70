//! Recognises gestures from the button and slide switch: short press, double press, long press (hold) and
//! factory reset.

use core::time::Duration;

use protocol::time::Monotonic;

use crate::mode::Switch;

/// Holding the button this long and releasing it requests a pairing window.
pub const HOLD: Duration = Duration::from_secs(2);
/// Holding the button this long with the switch in Configuration requests a factory reset.
pub const RESET_HOLD: Duration = Duration::from_secs(10);
/// Two short button presses within this time call for help.
pub const DOUBLE_PRESS_WINDOW: Duration = Duration::from_millis(1_500);
/// The time allowed for confirming a factory reset.
pub const RESET_CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// A recognised button gesture.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gesture {
    /// A short press.
    Short,
    /// A second short press within [`DOUBLE_PRESS_WINDOW`].
    Twice,
    /// The button was held for at least [`HOLD`].
    Held,
    /// A press that confirms a pending factory reset, with the switch still in Configuration.
    ResetConfirmed,
}

#[derive(Debug)]
pub(super) struct Controls {
    pub(super) switch: Switch,
    pressed: Option<Monotonic>,
    /// The start of the last short press, unless it completed a double press.
    short: Option<Monotonic>,
    /// The deadline for confirming a factory reset.
    question: Option<Monotonic>,
}

impl Controls {
    pub(super) const fn new(switch: Switch) -> Self {
        Self { switch, pressed: None, short: None, question: None }
    }

    /// Records the switch position, cancels any pending factory reset and restarts the timing of a held button.
    pub(super) fn slide(&mut self, switch: Switch, now: Monotonic) {
        self.switch = switch;
        self.question = None;
        self.pressed = self.pressed.map(|_| now);
    }

    pub(super) const fn press(&mut self, now: Monotonic) {
        if self.pressed.is_none() {
            self.pressed = Some(now);
        }
    }

    /// Handles a button release and returns the gesture. Releasing the long hold that requests a factory reset returns
    /// `None`.
    pub(super) fn release(&mut self, now: Monotonic) -> Option<Gesture> {
        let pressed = self.pressed.take()?;
        let held = now.since(pressed);
        let before = self.short.take();
        if held >= RESET_HOLD && self.switch == Switch::Configuration {
            None
        } else if held >= HOLD {
            Some(Gesture::Held)
        } else if self.confirm(now) {
            Some(Gesture::ResetConfirmed)
        } else if before.is_some_and(|before| now.since(before) <= DOUBLE_PRESS_WINDOW) {
            Some(Gesture::Twice)
        } else {
            self.short = Some(pressed);
            Some(Gesture::Short)
        }
    }

    /// Consumes the pending factory reset request and returns whether it was still valid.
    pub(super) fn confirm(&mut self, now: Monotonic) -> bool {
        self.question.take().is_some_and(|until| now < until)
    }

    pub(super) fn poll_timeout(&self) -> Option<Monotonic> {
        let asks = match (self.pressed, self.switch, self.question) {
            (Some(pressed), Switch::Configuration, None) => Some(pressed + RESET_HOLD),
            _ => None,
        };
        asks.into_iter().chain(self.question).min()
    }

    /// Advances the timers and returns true if the held button has just requested a factory reset.
    pub(super) fn handle_timeout(&mut self, now: Monotonic) -> bool {
        self.question = self.question.filter(|until| now < *until);
        let asked = self.question.is_none() && self.poll_timeout().is_some_and(|due| now >= due);
        if asked {
            self.question = Some(now + RESET_CONFIRM_TIMEOUT);
        }
        asked
    }
}
