//! The printable sheet of device labels.

use gateway_model::view::{DeviceView, PersonView};
use maud::{DOCTYPE, html};
use provision::qr::Qr;

use crate::handover::Style;

/// The sheet's title, by which a file is recognised as a label sheet.
pub const TITLE: &str = "Vitalward device labels";

/// Renders labels that match devices to beds. A label has no patient name and no secret: its QR code is the device's
/// id.
pub fn sheet(devices: &[&DeviceView], simulated: &[String], people: &[PersonView], style: Style) -> String {
    let room = |device: &DeviceView| {
        people.iter().find(|person| Some(&person.id) == device.patient.as_ref())?.room.as_ref()
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (style.head_with("labels.css", TITLE))
            body {
                @for device in devices {
                    div {
                        @if let Some(qr) = Qr::for_paper(&device.id) {
                            svg viewBox={ "0 0 " (qr.side()) " " (qr.side()) } shape-rendering="crispEdges" { path d=(qr.svg_path()) {} }
                        }
                        p {
                            b { (device.serial.as_deref().unwrap_or(&device.name)) }
                            (device.patient.as_deref().unwrap_or_default())
                            @if let Some(room) = room(device) { ", room " (room) }
                            @if simulated.contains(&device.id) { b { "SIMULATED" } }
                            small { (device.id) }
                        }
                    }
                }
            }
        }
    };
    page.into_string()
}
