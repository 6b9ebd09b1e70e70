//! QR codes for terminals and for paper.

use std::io::{self, IsTerminal};

use fast_qr::{ECL, QRBuilder, QRCode};

/// A QR code with the light border that it needs.
#[derive(Debug)]
pub struct Qr {
    code: Box<QRCode>,
    border: usize,
}

impl Qr {
    /// For paper, which may get a stain. `None` if the text is too long for any QR code.
    #[must_use]
    pub fn for_paper(text: &str) -> Option<Self> {
        Some(Self { code: QRBuilder::new(text).ecl(ECL::M).build().ok()?.into(), border: 4 })
    }

    /// For a screen, where room is short.
    #[must_use]
    pub fn for_screen(text: &str) -> Option<Self> {
        Some(Self { code: QRBuilder::new(text).ecl(ECL::L).build().ok()?.into(), border: 2 })
    }

    /// Modules from edge to edge.
    #[must_use]
    pub fn side(&self) -> usize {
        self.code.size + 2 * self.border
    }

    fn is_dark(&self, row: usize, column: usize) -> bool {
        let inside = |at: usize| at.checked_sub(self.border).filter(|at| *at < self.code.size);
        let place = inside(row).zip(inside(column)).map(|(row, column)| row * self.code.size + column);
        place.and_then(|place| self.code.data.get(place)).is_some_and(|module| module.value())
    }

    /// Lines of half blocks, to be shown black on white.
    pub fn rows(&self) -> impl Iterator<Item = String> {
        let half = |row, column| match (self.is_dark(row, column), self.is_dark(row + 1, column)) {
            (true, true) => '█',
            (true, false) => '▀',
            (false, true) => '▄',
            (false, false) => ' ',
        };
        (0..self.side()).step_by(2).map(move |row| (0..self.side()).map(|column| half(row, column)).collect())
    }

    /// For standard output: black on white on paper, and on a terminal, which may be dark.
    #[must_use]
    pub fn printed(&self) -> String {
        let (begin, end) = if io::stdout().is_terminal() { ("\x1b[30;107m", "\x1b[0m") } else { ("", "") };
        self.rows().map(|row| format!("{begin}{row}{end}\n")).collect()
    }

    /// The `d` of an SVG path in a square of [`Self::side`].
    #[must_use]
    pub fn svg_path(&self) -> String {
        let places = (0..self.side()).flat_map(|row| (0..self.side()).map(move |column| (row, column)));
        let dark = places.filter(|(row, column)| self.is_dark(*row, *column));
        dark.map(|(row, column)| format!("M{column} {row}h1v1h-1z")).collect()
    }
}

/// A text as [`Qr::printed`], fit for paper.
#[must_use]
pub fn printed(text: &str) -> Option<String> {
    Qr::for_paper(text).map(|qr| qr.printed())
}
