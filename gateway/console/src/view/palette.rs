//! Colours. They only repeat what marks and words say; with `NO_COLOR` there are none.

use alarms::Priority;
use gateway_model::text::Tone;
use host::terminal::has_colours;
use ratatui::style::{Color, Modifier, Style};

/// With colours, or without (<https://no-color.org>).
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

    /// Red: an alarm, or a gateway that does not keep what comes. For nothing else.
    pub(super) fn severe(self) -> Style {
        self.coloured(Color::Red).add_modifier(Modifier::BOLD)
    }

    /// A banner in red.
    pub(super) fn severe_banner(self) -> Style {
        self.filled(Color::White, Color::Red)
    }

    /// Words about something of this priority.
    pub(super) fn priority(self, priority: Priority) -> Style {
        match priority {
            Priority::High => self.severe(),
            Priority::Medium => self.warning(),
            Priority::Low => self.coloured(Color::Cyan),
        }
    }

    /// The ground of an alarm that nobody has taken; of low priority it has none.
    pub(super) fn ground(self, priority: Priority) -> Style {
        match priority {
            Priority::High => self.severe_banner(),
            Priority::Medium => self.filled(Color::Black, Color::Yellow),
            Priority::Low => self.priority(priority),
        }
    }

    /// Something to look at.
    pub(super) fn warning(self) -> Style {
        self.coloured(Color::Yellow)
    }

    pub(super) fn faint(self) -> Style {
        self.coloured(Color::DarkGray)
    }
}

/// Letters on a ground of their own, without a colour: nothing is to be done.
pub(super) fn marked() -> Style {
    Style::new().add_modifier(Modifier::REVERSED)
}

/// Bold.
pub(super) fn strong() -> Style {
    Style::new().add_modifier(Modifier::BOLD)
}
