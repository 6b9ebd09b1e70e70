//! Displays provisioning status as JSON, plain text or a terminal widget, for both wearables and patient clients.

use std::fmt;

use host::text::wrap;
use ratatui::{
    buffer::Buffer,
    layout::{Constraint, Layout, Rect},
    style::{Color, Style},
    text::{Line, Text},
    widgets::{Clear, Widget},
};
use serde::{Deserialize, Serialize};

use crate::{certificate::Status, device::Action, qr::Qr, state::State, token::Scan};

/// Minimum width in columns of the text beside a QR code.
const MIN_TEXT_WIDTH: u16 = 32;

/// Formats a countdown, such as `8:45 remaining`.
#[must_use]
pub fn countdown(seconds: u64) -> String {
    format!("{}:{:02} remaining", seconds / 60, seconds % 60)
}

/// A device's provisioning status, as printed by `ctl provision show --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct View {
    /// The current stage of provisioning.
    pub provisioning_state: State,
    /// The pairing code, while it is shown.
    pub pairing_code: Option<String>,
    /// The text of the QR code, while it is shown.
    pub qr_code_data: Option<String>,
    /// Seconds until the pairing code expires.
    pub expiration_time: u64,
    /// The cause and remedy of the failure, in [`State::Error`] only.
    pub error_message: Option<String>,
    /// Whether the device has a configuration that has worked.
    pub is_provisioned: bool,
    /// The gateway URL that the device connects to.
    pub server_url: Option<String>,
    /// The validity status of the device's certificate.
    pub certificate_status: Status,
    /// When the certificate expires, in RFC 3339 format.
    pub certificate_expires_at: Option<String>,
}

// Implemented manually to keep the pairing code out of logs.
impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "View({}, {:?}, ..)", self.provisioning_state, self.error_message)
    }
}

impl View {
    /// Returns the available actions as (shortcut key, label, action).
    #[must_use]
    pub fn buttons(&self) -> Vec<(char, &'static str, Action)> {
        let cancel = ('c', "Cancel provisioning", Action::Cancel);
        match self.provisioning_state {
            State::NotProvisioned => vec![('s', "Enter provisioning mode", Action::Start)],
            State::Provisioned => vec![('s', "Re-provision device", Action::Start)],
            State::ReadyToPair | State::Reprovisioning => {
                vec![('r', "Regenerate QR code", Action::Regenerate), cancel]
            }
            State::Error => vec![('r', "Retry with a new code", Action::Regenerate), cancel],
            State::Pairing | State::Configuring => vec![cancel],
            State::Validating => Vec::new(),
        }
    }

    /// Returns the status as lines of text, without the QR code. The first has the state, pairing code and countdown.
    #[must_use]
    pub fn sentences(&self) -> Vec<String> {
        let state = self.provisioning_state;
        let head = self.pairing_code.as_ref().map_or_else(
            || state.to_string(),
            |code| format!("{state}: {code}, {}", countdown(self.expiration_time)),
        );
        let message = match state {
            State::NotProvisioned => "This device is not paired with a gateway.",
            State::ReadyToPair => "A technician scans the QR code, or types the code at the gateway.",
            State::Reprovisioning => {
                "A technician scans or types the code. The device keeps working meanwhile."
            }
            State::Pairing => "A gateway is connecting.",
            State::Configuring => "Checking the configuration.",
            State::Validating => "Testing the connection.",
            State::Provisioned if self.certificate_status == Status::None => {
                "This device works, but was paired without a certificate. Re-provisioning adds one and keeps all settings."
            }
            State::Provisioned => "This device is paired with a gateway.",
            State::Error => self.error_message.as_deref().unwrap_or_default(),
        };
        let mut sentences = vec![head, message.to_owned()];
        if matches!(state, State::Provisioned | State::Error) {
            sentences.extend(self.server_url.iter().map(|url| format!("Server: {url}")));
            let day = self.certificate_expires_at.as_ref().and_then(|time| time.get(..10));
            sentences.extend(day.map(|day| format!("Certificate: {}, until {day}", self.certificate_status)));
        }
        sentences
    }

    /// Renders the status and QR code for standard output.
    #[must_use]
    pub fn printed(&self) -> String {
        let scan = self.qr_code_data.as_deref().and_then(|text| Scan::parse(text).ok());
        let address = scan.map(|scan| format!("\nIt listens at {}.", scan.claims().address));
        self.qr().map(|qr| qr.printed()).unwrap_or_default()
            + &self.sentences().join("\n")
            + &address.unwrap_or_default()
    }

    fn qr(&self) -> Option<Qr> {
        Qr::for_screen(self.qr_code_data.as_deref()?)
    }

    fn wrapped_text(&self, width: u16, note: Option<String>) -> Text<'static> {
        let kept = |text: String| text.replace(' ', &host::text::NO_BREAK_SPACE.to_string());
        let buttons: Vec<_> =
            self.buttons().iter().map(|(key, words, _)| kept(format!("[{key}] {words}"))).collect();
        let all = self.sentences().into_iter().chain(note).chain([buttons.join(" ")]).enumerate();
        all.flat_map(|(n, sentence)| {
            let style = if n == 0 { Style::new().bold() } else { Style::new() };
            wrap(&sentence, width.into()).into_iter().map(move |line| Line::styled(line, style))
        })
        .collect()
    }
}

/// Draws the text above the QR code, or beside it if the area is too short. A QR code that does not fit is omitted,
/// never cropped.
impl Widget for &View {
    fn render(self, area: Rect, buffer: &mut Buffer) {
        Clear.render(area, buffer);
        let words = self.wrapped_text(area.width, None);
        let Some(qr) = self.qr() else { return words.render(area, buffer) };
        let cells = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        let (width, height, above) = (cells(qr.side()), cells(qr.side().div_ceil(2)), cells(words.height()));
        let [for_words, for_code] = if area.width >= width && area.height >= height.saturating_add(above) {
            Layout::vertical([Constraint::Length(above), Constraint::Fill(1)]).areas(area)
        } else if area.width >= width + MIN_TEXT_WIDTH && area.height >= height {
            let [left, right] =
                Layout::horizontal([Constraint::Length(width + 2), Constraint::Fill(1)]).areas(area);
            [right, left]
        } else {
            let (columns, rows) =
                (width + buffer.area.width - area.width, height + 3 + buffer.area.height - area.height);
            let note = format!(
                "The QR code needs {columns} columns and {rows} lines: enlarge this window or reduce the font size. You can also type the pairing code."
            );
            return self.wrapped_text(area.width, Some(note)).render(area, buffer);
        };
        self.wrapped_text(for_words.width, None).render(for_words, buffer);
        let code = qr.rows().collect::<Text<'_>>().style(Style::new().fg(Color::Black).bg(Color::White));
        code.render(Rect { width, height, ..for_code }, buffer);
    }
}
