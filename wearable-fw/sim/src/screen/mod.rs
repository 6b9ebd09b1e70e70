//! The simulator's terminal interface, which restores the terminal on every exit path. `view` and `trace` draw, `menu`
//! defines the options, and `input` interprets keys.

mod input;
mod menu;
pub mod pico_box;
mod plain;
mod provisioning;
mod trace;
mod view;

use std::io;

use anyhow::Context;
use host::{
    plain::{OutputMode, is_terminal},
    signals::Signals,
    terminal::{FullScreen, Input, has_colours, keys},
};
use provision::device::Action;
use tokio::sync::{mpsc::Receiver, oneshot};
use wearable_core::device::Event;

use self::plain::Plain;
pub use self::{
    input::{InputAction, InputBuffer},
    menu::Menu,
    view::{Screen, draw},
};
use crate::{
    act::{SimCommand, UserInput},
    agent::{CommandRequest, Device, DeviceError, DeviceEvent, DeviceState, StopReason},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{InputAction as Wish, InputBuffer as Typed};

/// The user interface: full-screen or plain text.
enum Frontend {
    Picture(FullScreen, Receiver<Input>),
    Plain(Plain),
}

/// User input: a terminal event or a line of text.
enum Entry {
    Input(Input),
    Line(String),
}

impl Frontend {
    fn open(form: OutputMode) -> io::Result<Self> {
        Ok(if form == OutputMode::Plain {
            Self::Plain(Plain::open())
        } else {
            Self::Picture(FullScreen::open()?, keys())
        })
    }

    fn show(&mut self, screen: &Screen, news: Option<&str>) -> io::Result<()> {
        match self {
            Self::Picture(page, _) => page.draw(|frame| draw(frame, screen)),
            Self::Plain(plain) => plain.print_changes(screen, news),
        }
    }

    async fn next(&mut self) -> Option<Entry> {
        match self {
            Self::Picture(_, keys) => keys.recv().await.map(Entry::Input),
            Self::Plain(plain) => plain.lines.next().await.map(Entry::Line),
        }
    }
}

/// Runs the full-screen or plain-text interface until the user quits or the device stops.
///
/// # Errors
/// Fails on a terminal error. The inner result is the device's own outcome.
pub async fn show(mut device: Device, form: OutputMode) -> anyhow::Result<Result<StopReason, DeviceError>> {
    let mut face = Frontend::open(form).context("cannot use this terminal; try --plain or --headless")?;
    let mut signals =
        Signals::listen(is_terminal()).context("cannot install the termination signal handlers")?;
    let colours = has_colours();
    let mut message = if device.is_new { "created a new wearable".to_owned() } else { String::new() };
    let mut typed = InputBuffer::default();
    let mut stopping = false;
    let mut events_open = true;
    let mut is_news = true;
    let mut is_provisioning = false;
    let mut shown_code = None;
    loop {
        let state: DeviceState = device.state.borrow_and_update().clone();
        let screen =
            Screen { state, message: message.clone(), typed: typed.clone(), is_provisioning, colours };
        let news_now = std::mem::take(&mut is_news).then_some(&*message);
        face.show(&screen, news_now).context("cannot draw")?;
        tokio::select! {
            ended = &mut device.task => return ended.context("the device failed"),
            changed = device.state.changed() => if changed.is_err() {
                return device.task.await.context("the device failed");
            },
            event = device.events.recv(), if events_open => match event {
                // Open the provisioning page when there is a new code.
                Some(DeviceEvent::Provisioning(view)) => if view.qr_code_data.is_some() && view.pairing_code != shown_code {
                    (is_provisioning, shown_code) = (true, view.pairing_code);
                } else if view.is_provisioned && !view.provisioning_state.is_ready() && !view.provisioning_state.is_under_way() {
                    // Return to the vitals once provisioning has finished.
                    is_provisioning &= shown_code.take().is_none();
                    message = view.error_message.unwrap_or(message);
                },
                Some(event) => if let Some(said) = event_message(&event, screen.state.refusal.as_deref()) {
                    is_provisioning &= !matches!(event, DeviceEvent::Device(Event::Bound { .. }));
                    (message, is_news) = (said, true);
                },
                None => events_open = false,
            },
            entry = face.next(), if !stopping => {
                let wish = match entry {
                    Some(Entry::Input(key)) => match &screen.state.provisioning {
                        Some(view) if is_provisioning => {
                            let wish = provisioning::handle_key(&key, view);
                            is_provisioning = wish.is_some();
                            wish.unwrap_or(InputAction::Nothing)
                        }
                        _ => typed.take(&key, &screen.state),
                    },
                    Some(Entry::Line(line)) => Plain::handle_line(&line, &screen)?,
                    None => InputAction::Act(SimCommand::Stop),
                };
                is_news = !matches!(wish, InputAction::Nothing);
                match wish {
                    InputAction::Act(SimCommand::Stop) => stopping = true,
                    InputAction::Act(SimCommand::Provision(Action::Show)) => is_provisioning = true,
                    InputAction::Act(act) => message = send_command(&device, act).await,
                    InputAction::Wrong(said) => message = said,
                    InputAction::Nothing => {}
                }
            }
            () = signals.next(), if !stopping => stopping = true,
        }
        if stopping {
            let text = format!("stopping; {} unsent samples remain stored", screen.state.waiting);
            is_news |= text != message;
            message = text;
            device.order(SimCommand::Stop).await;
        }
    }
}

/// Sends a command and returns the message to show. Does not wait for a button press to finish.
async fn send_command(device: &Device, act: SimCommand) -> String {
    let holds = matches!(act, SimCommand::Person(UserInput::Press(_)));
    let (done, outcome) = oneshot::channel();
    let text = act.to_string();
    if holds || device.orders.send(CommandRequest { act: act.clone(), done: Some(done) }).await.is_err() {
        device.order(act).await;
        return text;
    }
    match outcome.await {
        Ok(Err(why)) => why,
        Ok(Ok(())) | Err(_) => text,
    }
}

/// Returns the status message for an event, if it needs one. `refusal` is already on screen and is not repeated.
fn event_message(event: &DeviceEvent, refusal: Option<&str>) -> Option<String> {
    let DeviceEvent::Device(event) = event else {
        return match event {
            DeviceEvent::Hotspot(view) => Some(view.to_string()),
            DeviceEvent::NotStored(reason) => Some(format!("a sample could not be stored: {reason}")),
            DeviceEvent::Booted { why, report } => {
                Some(format!("{why}: restarted as {}, {} samples kept", report.mode, report.samples.waiting))
            }
            DeviceEvent::Found(report) if report.configuration_damaged => {
                Some("the configuration is damaged: pair again".into())
            }
            _ => None,
        };
    };
    match event {
        Event::Refused(reason) if refusal == Some(reason) => None,
        Event::Mode { from, to } => Some(format!("from {from} to {to}")),
        Event::Lost(gap) => {
            Some(format!("storage full: {} samples dropped ({} to {})", gap.samples, gap.first.0, gap.last.0))
        }
        Event::Refused(reason) => Some(format!("refused: {reason}")),
        Event::Storage(error) => Some(format!("the flash failed: {error}")),
        Event::Bound { doctor, .. } => Some(format!("paired with {doctor}")),
        Event::ResetAsked => {
            Some("erase keys, pairing and samples? press the button (b) or y within 30 s".into())
        }
        Event::ResetDone => {
            Some("keys, pairing and samples are erased; the device keeps its identity".into())
        }
        Event::Settings(settings) => {
            let cadence = settings.cadence();
            Some(format!(
                "the gateway set: measure every {} s, send every {} s",
                cadence.sample_ms / 1_000,
                cadence.upload_ms / 1_000
            ))
        }
        Event::Waveform(request) => {
            Some(format!("the gateway asks for {} for {} s", request.signal, request.seconds))
        }
        Event::Restart => Some("restarting to apply a firmware update".into()),
        _ => None,
    }
}
