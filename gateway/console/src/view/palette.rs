//! The console's colours. They only reinforce marks and text, and `NO_COLOR` disables them.

use alarms::Priority;
use gateway_model::text::Tone;
use host::terminal::has_colours;
use ratatui::style::{Color, Modifier, Style};

/// Whether to use colours (see <https://no-color.org>).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Palette {
    Colours,
    Plain,
}

impl Palette {
    pub(crate) fn of_environment() -> Self {
        if has_colours() { Self::Colours } else { Self::Plain }
    }

    pub(super) fn coloured(self, colour: Color) -> Style {
        match self {
            Self::Colours => Style::new().fg(colour),
            Self::Plain => Style::new(),
        }
    }

    fn filled(self, text: Color, ground: Color) -> Style {
        match self {
            Self::Colours => Style::new().fg(text).bg(ground).add_modifier(Modifier::BOLD),
            Self::Plain => Style::new().add_modifier(Modifier::BOLD | Modifier::REVERSED),
        }
    }

    pub(super) fn tone(self, tone: Tone) -> Style {
        match tone {
            Tone::Plain => Style::new(),
            Tone::Good => strong(),
            Tone::Warning => self.warning(),
            Tone::Severe => self.severe(),
        }
    }

    /// Red text, reserved for alarms and for failures to store data.
    pub(super) fn severe(self) -> Style {
        self.coloured(Color::Red).add_modifier(Modifier::BOLD)
    }

    /// The style of a red banner.
    pub(super) fn severe_banner(self) -> Style {
        self.filled(Color::White, Color::Red)
    }

    /// The text style for an alarm priority.
    pub(super) fn priority(self, priority: Priority) -> Style {
        match priority {
            Priority::High => self.severe(),
            Priority::Medium => self.warning(),
            Priority::Low => self.coloured(Color::Cyan),
        }
    }

    /// The highlight for an unaccepted alarm. Low priority has no background colour.
    pub(super) fn highlight(self, priority: Priority) -> Style {
        match priority {
            Priority::High => self.severe_banner(),
            Priority::Medium => self.filled(Color::Black, Color::Yellow),
            Priority::Low => self.priority(priority),
        }
    }

    /// Yellow text, for warnings.
    pub(super) fn warning(self) -> Style {
        self.coloured(Color::Yellow)
    }

    pub(super) fn faint(self) -> Style {
        self.coloured(Color::DarkGray)
    }
}

/// Reverse video without colour, for selections and neutral labels.
pub(super) fn marked() -> Style {
    Style::new().add_modifier(Modifier::REVERSED)
}

/// Bold text.
pub(super) fn strong() -> Style {
    Style::new().add_modifier(Modifier::BOLD)
}
