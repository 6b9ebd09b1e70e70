//! The device's face in a terminal. It owns the terminal while it runs and gives it back on every way out; what is drawn
//! is in `view` and `trace`, what can be chosen in `menu`, what a key means in `input`.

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
    plain::{Form, is_terminal},
    signals::Signals,
    terminal::{Input, Page, has_colours, keys},
};
use provision::device::Action;
use tokio::sync::{mpsc::Receiver, oneshot};
use wearable_core::device::Event;

use self::plain::Plain;
pub use self::{
    input::{Typed, Wish},
    menu::Menu,
    view::{Screen, draw},
};
use crate::{
    act::{Act, Person},
    agent::{Device, DeviceError, DeviceEvent, DeviceState, Ended, Order},
};

/// How its person is told, and answers.
enum Face {
    Picture(Page, Receiver<Input>),
    Plain(Plain),
}

/// From its person.
enum Entry {
    Input(Input),
    Line(String),
}

impl Face {
    fn open(form: Form) -> io::Result<Self> {
        Ok(if form == Form::Plain {
            Self::Plain(Plain::open())
        } else {
            Self::Picture(Page::open()?, keys())
        })
    }

    fn show(&mut self, screen: &Screen, news: Option<&str>) -> io::Result<()> {
        match self {
            Self::Picture(page, _) => page.draw(|frame| draw(frame, screen)),
            Self::Plain(plain) => plain.tell(screen, news),
        }
    }

    async fn next(&mut self) -> Option<Entry> {
        match self {
            Self::Picture(_, keys) => keys.recv().await.map(Entry::Input),
            Self::Plain(plain) => plain.lines.next().await.map(Entry::Line),
        }
    }
}

/// Shows a device, or says what there would be to see, until its person quits or it ends by itself.
///
/// # Errors
/// The terminal's. What the device ended with is the inner result.
pub async fn show(mut device: Device, form: Form) -> anyhow::Result<Result<Ended, DeviceError>> {
    let mut face = Face::open(form).context("cannot use this terminal; try --plain or --headless")?;
    let mut signals = Signals::listen(is_terminal()).context("cannot wait for signals")?;
    let colours = has_colours();
    let mut message = if device.is_new { "a new wearable was made".to_owned() } else { String::new() };
    let mut typed = Typed::default();
    let mut stopping = false;
    let mut events_open = true;
    let mut is_news = true;
    let mut is_provisioning = false;
    let mut shown_code = None;
    loop {
        let state: DeviceState = device.state.borrow_and_update().clone();
        let screen =
            Screen { state, message: message.clone(), typed: typed.clone(), is_provisioning, colours };
        let news_now = Some(&*message).filter(|_| std::mem::take(&mut is_news));
        face.show(&screen, news_now).context("cannot draw")?;
        tokio::select! {
            ended = &mut device.task => return ended.context("the device failed"),
            changed = device.state.changed() => if changed.is_err() {
                return device.task.await.context("the device failed");
            },
            event = device.events.recv(), if events_open => match event {
                // A new code brings its page to the front.
                Some(DeviceEvent::Provisioning(view)) => if view.qr_code_data.is_some() && view.pairing_code != shown_code {
                    (is_provisioning, shown_code) = (true, view.pairing_code);
                } else if view.is_provisioned && !view.provisioning_state.is_ready() && !view.provisioning_state.is_under_way() {
                    // A device that is worn shows its vitals again.
                    is_provisioning &= shown_code.take().is_none();
                    message = view.error_message.unwrap_or(message);
                },
                Some(event) => if let Some(said) = news(&event, screen.state.refusal.as_deref()) {
                    is_provisioning &= !matches!(event, DeviceEvent::Device(Event::Bound { .. }));
                    (message, is_news) = (said, true);
                },
                None => events_open = false,
            },
            entry = face.next(), if !stopping => {
                let wish = match entry {
                    Some(Entry::Input(key)) => match &screen.state.provisioning {
                        Some(view) if is_provisioning => {
                            let wish = provisioning::take(&key, view);
                            is_provisioning = wish.is_some();
                            wish.unwrap_or(Wish::Nothing)
                        }
                        _ => typed.take(&key, &screen.state),
                    },
                    Some(Entry::Line(line)) => Plain::take(&line, &screen)?,
                    None => Wish::Act(Act::Stop),
                };
                is_news = !matches!(wish, Wish::Nothing);
                match wish {
                    Wish::Act(Act::Stop) => stopping = true,
                    Wish::Act(Act::Provision(Action::Show)) => is_provisioning = true,
                    Wish::Act(act) => message = order(&device, act).await,
                    Wish::Wrong(said) => message = said,
                    Wish::Nothing => {}
                }
            }
            () = signals.next(), if !stopping => stopping = true,
        }
        if stopping {
            let said = format!("stopping; {} samples wait and are kept", screen.state.waiting);
            is_news |= said != message;
            message = said;
            device.order(Act::Stop).await;
        }
    }
}

/// Has it done; a hand that holds a button is not waited for.
async fn order(device: &Device, act: Act) -> String {
    let holds = matches!(act, Act::Person(Person::Press(_)));
    let (done, outcome) = oneshot::channel();
    let said = act.to_string();
    if holds || device.orders.send(Order { act: act.clone(), done: Some(done) }).await.is_err() {
        device.order(act).await;
        return said;
    }
    match outcome.await {
        Ok(Err(why)) => why,
        Ok(Ok(())) | Err(_) => said,
    }
}

/// What is worth a line beyond what the screen shows anyway; `refusal` is what it shows as long as it lasts.
fn news(event: &DeviceEvent, refusal: Option<&str>) -> Option<String> {
    let DeviceEvent::Device(event) = event else {
        return match event {
            DeviceEvent::Hotspot(view) => Some(view.to_string()),
            DeviceEvent::NotStored(reason) => Some(format!("a sample could not be stored: {reason}")),
            DeviceEvent::Booted { why, report } => Some(format!(
                "{why}: started again as {}, {} samples kept",
                report.mode, report.samples.waiting
            )),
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
            Some(format!("no room: {} samples given up ({} to {})", gap.samples, gap.first.0, gap.last.0))
        }
        Event::Refused(reason) => Some(format!("refused: {reason}")),
        Event::Storage(error) => Some(format!("the flash failed: {error}")),
        Event::Bound { doctor, .. } => Some(format!("paired with {doctor}")),
        Event::ResetAsked => {
            Some("erase keys, binding and samples? press the button (b) or y within 30 s".into())
        }
        Event::ResetDone => Some("keys, binding and samples are erased; the device's identity stays".into()),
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
        Event::Restart => Some("an update is ready: starting again".into()),
        _ => None,
    }
}
