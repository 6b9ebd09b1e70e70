//! Serial console on UART1: prints device events and parses typed commands.

use core::fmt::{self, Write as _};

use heapless::String;
use protocol::{firmware::FirmwareStatus, pairing::code::PairingCode};
use wearable_core::{device::Event, mode::Switch};

use crate::uart::Uart;

/// Prints a line on the serial console.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => { $crate::console::tell(format_args!($($text)*)) };
}

/// Implementation of [`say!`].
pub(crate) fn tell(text: fmt::Arguments<'_>) {
    // Writing to the UART cannot fail.
    write!(&mut Uart::CONSOLE.clone(), "{text}\r\n").ok();
}

const HELP: &str = "type: switch configuration | switch working | code CODE | confirm | retry";

/// Size of the input buffer in bytes. A line that fills it is rejected.
const LINE: usize = 40;

/// A command typed on the serial console.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Command {
    /// Emulates the slide switch, which this board lacks.
    Slide(Switch),
    /// Enters a pairing code issued by a gateway.
    Code(PairingCode),
    /// Confirms a factory reset.
    Confirm,
    /// Retries the connection immediately.
    Retry,
}

/// Line buffer for the serial console.
#[derive(Debug, Default)]
pub(crate) struct Console {
    line: String<LINE>,
}

impl Console {
    /// Reads pending console input and returns the command once a valid line is complete.
    pub(crate) fn poll(&mut self) -> Option<Command> {
        while let Some(byte) = Uart::CONSOLE.receive() {
            match byte {
                b'\r' | b'\n' => {
                    let line = core::mem::take(&mut self.line);
                    if line.is_empty() {
                        continue;
                    }
                    let command = understood(&line).filter(|_| line.len() < LINE);
                    if command.is_none() {
                        say!("{HELP}");
                    }
                    return command;
                }
                // Drop excess characters; the overlong line is rejected when it ends.
                byte => self.line.push(byte.into()).unwrap_or_default(),
            }
        }
        None
    }
}

fn understood(line: &str) -> Option<Command> {
    // `split_once` would add its string searcher to the image.
    let line = line.trim_ascii();
    let split = |at| line.get(..at).zip(line.get(at + 1..));
    match line.bytes().position(|byte| byte == b' ').and_then(split).unwrap_or((line, "")) {
        ("switch", "configuration") => Some(Command::Slide(Switch::Configuration)),
        ("switch", "working") => Some(Command::Slide(Switch::Working)),
        ("code", code) => code.parse().ok().map(Command::Code),
        ("confirm", "") => Some(Command::Confirm),
        ("retry", "") => Some(Command::Retry),
        _ => None,
    }
}

/// Prints a device event on the serial console.
pub(crate) fn show(event: &Event) {
    match event {
        Event::Mode { to, .. } => say!("state: {to} [SIMULATED signals, TEST ONLY keys]"),
        Event::Code(code) => {
            say!("code: {code}");
            say!(
                "enter it at the gateway within 10 minutes: gateway pair --wearable --patient P001 --code {code}"
            );
        }
        Event::Granted { doctor, .. } => say!("granted by {doctor}; checking"),
        Event::Bound { doctor, .. } => say!("paired with {doctor}"),
        Event::Session { doctor, suite, resumed, .. } => {
            let again = if *resumed { ", resumed" } else { "" };
            say!("session with {doctor}, suite {}{again}", suite.number());
        }
        Event::Acknowledged(seq) => say!("acknowledged: {}", seq.0),
        Event::Lost(gap) => say!("no room: {} samples up to {} are lost", gap.samples, gap.last.0),
        Event::Disconnected(why) => say!("no connection: {why}"),
        Event::Refused(why) => say!("refused: {why}"),
        Event::Storage(why) => say!("storage: {why}"),
        Event::ResetAsked => say!("factory reset? press the button briefly or type confirm within 30 s"),
        Event::ResetDone => say!("factory reset done: keys, binding and samples are erased"),
        Event::Settings(settings) => {
            let cadence = settings.cadence();
            say!("a sample every {} ms, sent every {} ms", cadence.sample_ms, cadence.upload_ms);
        }
        Event::Waveform(request) => say!("waveform {} request: {} s", request.signal.0, request.seconds),
        Event::Update(FirmwareStatus { state, version, received, length, refusal: None }) => {
            say!("update: {state}, version {version}, {received} of {length} bytes");
        }
        Event::Update(FirmwareStatus { state, version, refusal: Some(why), .. }) => {
            say!("update: {state}, version {version} {why}");
        }
        Event::Restart => say!("starting again so the loader can choose an image"),
        Event::Missed(count) => say!("{count} events were not shown"),
    }
}
