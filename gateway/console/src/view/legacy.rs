//! Draws a legacy device's data on the bed screen, and the list for assigning legacy devices.

use gateway_model::{bed::Bed, view::WearableView};
use protocol::vitals::KnownQuantity;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::Style,
    text::Span,
    widgets::Paragraph,
};

use super::{
    Context, chart,
    fit::{Row, cells, pad},
    panels::titled,
    window::{WindowArea, dialog},
};
use crate::{screen::LegacyDevice, state::State};

/// Draws a legacy device's live pulse waveform, with its secondary readings below.
pub(super) fn sent(
    frame: &mut Frame<'_>,
    area: Rect,
    (bed, device): (&Bed<'_>, &WearableView),
    cx: Context<'_>,
) {
    let origin = bed.origin().or(device.origin.as_deref()).unwrap_or_default();
    let block = titled(&format!("pulse signal, {origin}"), cx.palette);
    let inner = block.inner(area);
    frame.render_widget(block, area);
    let value = |known: KnownQuantity| {
        let mut own = bed.current().filter(|reading| reading.device == device.id);
        Some(own.find(|reading| reading.quantity.name == known.name)?.quantity.measured()?.value)
    };
    let axes = [KnownQuantity::ACCELERATION_X, KnownQuantity::ACCELERATION_Y, KnownQuantity::ACCELERATION_Z];
    let [x, y, z] = axes.map(value);
    let values = [
        value(KnownQuantity::RAW_PULSE).map(|volts| format!("signal {volts:.2} V")),
        x.zip(y).zip(z).map(|((x, y), z)| format!("x {x:+.2} y {y:+.2} z {z:+.2} g")),
        value(KnownQuantity::MCU_TEMPERATURE).map(|degrees| format!("MCU {degrees:.1} °C")),
        value(KnownQuantity::IMU_TEMPERATURE).map(|degrees| format!("IMU {degrees:.1} °C")),
    ];
    let values = values.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let values = Row::after(vec![Span::raw("  ")], values, Style::new()).lines(inner.width.into());
    let lines = cells(values.len());
    let [wave, below] = Layout::vertical([Constraint::Fill(1), Constraint::Length(lines)]).areas(inner);
    chart::wave(frame, wave, "", &cx.state.waves.old, cx.palette);
    frame.render_widget(Paragraph::new(values), below);
}

/// Draws the list of legacy devices and their assigned patients.
pub(super) fn list(
    frame: &mut Frame<'_>,
    room: WindowArea,
    state: &State,
    devices: &[LegacyDevice],
    chosen: usize,
) -> usize {
    let most = room.lines().saturating_sub(3).clamp(1, 16);
    let widest = devices.iter().map(|device| device.name.len()).max().unwrap_or_default();
    let rows = devices.iter().enumerate().skip(chosen / most * most).take(most).map(|(at, device)| {
        let owner = device.patient.as_ref().map_or("sending, unassigned", |id| state.names.get(id));
        Row::choice(format!("{}  {}", pad(&device.name, widest), pad(owner, 28)), at == chosen)
    });
    let title = format!("Legacy devices: {} of {}", chosen + 1, devices.len());
    dialog(frame, room, &title, &rows.collect::<Vec<_>>(), 0)
}
