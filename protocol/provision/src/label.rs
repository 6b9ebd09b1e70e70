//! Renders the printable label of a gateway or wearable as a 62 x 29 mm SVG. Does no I/O.
//!
//! The left QR code identifies the unit and grants no access: `VITALWARD:1:SERIAL:ID`, where ID is the UUID as 32
//! upper-case hex digits. Simulated units append `:SIMULATED`. The right QR code connects a phone to the unit's setup
//! hotspot.

use maud::{Markup, html};
use protocol::pairing::network::NetworkCredentials;

use crate::qr::Qr;

/// Side length of a QR code including its border, in millimetres.
const QR_SIDE_MM: f64 = 20.0;

/// The content of a device label.
#[derive(Debug)]
pub struct Label<'a> {
    /// The kind of unit: `gateway` or `wearable`.
    pub kind: &'a str,
    /// A wearable's serial number, or a gateway's doctor ID.
    pub serial: &'a str,
    /// The unit's UUID, with hyphens.
    pub id: &'a str,
    /// The hardware model, which may be empty.
    pub hardware: &'a str,
    /// Whether to mark the label SIMULATED.
    pub simulated: bool,
    /// The hotspot credentials from [`crate::hotspot::HotspotDir::make_label`].
    pub hotspot: &'a NetworkCredentials,
}

impl Label<'_> {
    /// Renders the label as SVG. Returns `None` if the ID is too short or the serial number is too long for a QR code.
    #[must_use]
    pub fn svg(&self) -> Option<String> {
        let (name, passphrase) = (self.hotspot.ssid(), self.hotspot.expose());
        let mark = if self.simulated { ":SIMULATED" } else { "" };
        let unit = format!("VITALWARD:1:{}:{}{mark}", self.serial, self.id.replace('-', "").to_uppercase());
        let (first, second) = self.id.split_at_checked(19)?;
        let svg = html! {
            svg xmlns="http://www.w3.org/2000/svg" width="62mm" height="29mm" viewBox="0 0 62 29"
                font-family="DejaVu Sans Mono,Menlo,Consolas,monospace" font-size="2" {
                title { (self.serial) }
                rect width="62" height="29" fill="#fff" {}
                (code(&unit, 0.5)?)
                (code(&format!("WIFI:T:WPA;S:{name};P:{passphrase};;"), 41.5)?)
                g text-anchor="middle" font-family="DejaVu Sans,Helvetica,Arial,sans-serif" {
                    text x="31" y="6" font-size="3.2" font-weight="bold" { "Vitalward" }
                    text x="31" y="9.5" font-size="2.6" { (self.kind) }
                    @if self.simulated { text x="31" y="17.5" font-size="2.9" font-weight="bold" fill="#b00" { "SIMULATED" } }
                }
                text x="31" y="13" text-anchor="middle" font-size=(font_size(self.hardware, 20.0, 2.0)) { (self.hardware) }
                text x="2.4" y="22.3" font-weight="bold" font-size=(font_size(self.serial, 32.0, 2.4)) { (self.serial) }
                text x="2.4" y="24.8" { (first) }
                text x="2.4" y="27.3" { (second) }
                g text-anchor="end" {
                    text x="59.6" y="22.3" { "Wi-Fi for setup" }
                    text x="59.6" y="24.8" { (name) }
                    text #passphrase x="59.6" y="27.3" font-size="2.4" font-weight="bold" { (passphrase) }
                }
            }
        };
        Some(svg.into_string() + "\n")
    }
}

fn code(text: &str, x: f64) -> Option<Markup> {
    let qr = Qr::for_paper(text)?;
    let scale = QR_SIDE_MM / f64::from(u32::try_from(qr.side()).ok()?);
    Some(html! {
        path d=(qr.svg_path()) transform=(format!("translate({x} 0.3) scale({scale:.5})")) shape-rendering="crispEdges" {}
    })
}

/// Returns the font size, up to `most`, at which `text` fits in `room` millimetres. A monospaced character is about 0.6
/// times as wide as its font size.
fn font_size(text: &str, room: f64, most: f64) -> String {
    let letters = f64::from(u32::try_from(text.len()).unwrap_or(u32::MAX)).max(1.0);
    format!("{:.2}", most.min(room / (0.61 * letters)))
}
