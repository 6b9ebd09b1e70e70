//! Encodes QR codes and renders them for terminals and for printing.

use std::io::{self, IsTerminal};

use fast_qr::{ECL, QRBuilder, QRCode};

/// A QR code with its quiet zone (the light border).
#[derive(Debug)]
pub struct Qr {
    code: Box<QRCode>,
    border: usize,
}

impl Qr {
    /// Encodes text for printing, with medium error correction to tolerate stains. Returns `None` if the text is too
    /// long.
    #[must_use]
    pub fn for_paper(text: &str) -> Option<Self> {
        Some(Self { code: QRBuilder::new(text).ecl(ECL::M).build().ok()?.into(), border: 4 })
    }

    /// Encodes text for a screen, with low error correction and a narrow border to save space.
    #[must_use]
    pub fn for_screen(text: &str) -> Option<Self> {
        Some(Self { code: QRBuilder::new(text).ecl(ECL::L).build().ok()?.into(), border: 2 })
    }

    /// Returns the QR code's side length in modules, including the border.
    #[must_use]
    pub fn side(&self) -> usize {
        self.code.size + 2 * self.border
    }

    fn is_dark(&self, row: usize, column: usize) -> bool {
        let inside = |at: usize| at.checked_sub(self.border).filter(|at| *at < self.code.size);
        let place = inside(row).zip(inside(column)).map(|(row, column)| row * self.code.size + column);
        place.and_then(|place| self.code.data.get(place)).is_some_and(|module| module.value())
    }

    /// Renders the QR code as lines of half-block characters, to be shown black on white.
    pub fn rows(&self) -> impl Iterator<Item = String> {
        let half = |row, column| match (self.is_dark(row, column), self.is_dark(row + 1, column)) {
            (true, true) => '█',
            (true, false) => '▀',
            (false, true) => '▄',
            (false, false) => ' ',
        };
        (0..self.side()).step_by(2).map(move |row| (0..self.side()).map(|column| half(row, column)).collect())
    }

    /// Renders the QR code for standard output. On a terminal, forces black on white in case the theme is dark.
    #[must_use]
    pub fn printed(&self) -> String {
        let (begin, end) = if io::stdout().is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
        self.rows().map(|row| format!("{begin}{row}{end}\n")).collect()
    }

    /// Renders the QR code as an SVG path's `d` attribute, in a square of [`Self::side`] units.
    #[must_use]
    pub fn svg_path(&self) -> String {
        let places = (0..self.side()).flat_map(|row| (0..self.side()).map(move |column| (row, column)));
        let dark = places.filter(|(row, column)| self.is_dark(*row, *column));
        dark.map(|(row, column)| format!("M{column} {row}h1v1h-1z")).collect()
    }
}

/// Encodes text as a printable QR code and renders it with [`Qr::printed`].
#[must_use]
pub fn printed(text: &str) -> Option<String> {
    Qr::for_paper(text).map(|qr| qr.printed())
}
