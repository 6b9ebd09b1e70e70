//! Wearable firmware for QEMU's LM3S6965 evaluation board. TEST ONLY: its keys derive from a public seed ([`entropy`])
//! and its signals are SIMULATED ([`signals`]). The thermometer, button, both serial ports and EEPROM are driven as on
//! real hardware.
//!
//! This file contains start-up and the main loop; the logic is in `wearable_core`. A panic prints a message and
//! reboots. Persistent state is in the EEPROM.
#![no_std]
#![no_main]

mod button;
mod card;
mod clock;
mod console;
mod eeprom;
mod entropy;
mod i2c;
mod images;
mod memory;
mod registers;
mod sd;
mod sensors;
mod signals;
mod ssi;
mod storage;
mod uart;
mod watchdog;

extern crate alloc;

use alloc::vec;
use core::{cell::RefCell, panic::PanicInfo, time::Duration};

use cortex_m::peripheral::NVIC;
use cortex_m_rt::entry;
use crypto::Secret;
use embedded_hal_bus::i2c::RefCellDevice;
use protocol::{credential::Suite, firmware::Firmware, id::DeviceId, time::Monotonic};
use rand_core::Rng as _;
use static_cell::StaticCell;
use wearable_core::{
    device::{Device, Event, HOLD, LinkWish, RecordError, Setup, StripSetup, UpdateSetup},
    flash::Layout,
    mode::Switch,
    proximity::Label,
    sensing::{Second, quantities},
    uplink::Limits,
};

use crate::{
    button::Button,
    card::Card,
    clock::CORE_HZ,
    console::{Command, Console},
    eeprom::Eeprom,
    entropy::Known,
    i2c::Master,
    sd::SdCard,
    sensors::Sensors,
    ssi::Ssi,
    storage::{EEPROM, Storage},
    uart::Uart,
};

/// The firmware name and version that the board reports.
const FIRMWARE: &str = concat!("vitalward-board ", env!("CARGO_PKG_VERSION"));

type Bus = RefCell<Master>;
type Board = Device<Storage<RefCellDevice<'static, Master>>, Label, Known>;

/// Layout of the two EEPROMs, in 1 KiB pages: 6 KiB for the configuration, 97 KiB for samples and 24 KiB for
/// downsampled older samples.
const LAYOUT: Layout = Layout {
    config: EEPROM..EEPROM + 0x1800,
    samples: EEPROM + 0x1800..EEPROM + 0x19c00,
    thinned: EEPROM + 0x19c00..EEPROM + 0x1fc00,
};
/// Storage for 32 ECG strips at the end of the SD card.
const STRIPS: StripSetup =
    StripSetup { region: EEPROM - 0x20000..EEPROM, ecg_hz: signals::ECG_HZ, seconds: 32 };
/// Upload limits that fit the heap ([`memory::ARENA_BYTES`]). A sample takes 0.3 KB encoded and 2 KB decoded.
const LIMITS: Limits = Limits { in_flight: 2, samples_per_batch: 2, batch_bytes: 1_024 };
/// Cipher suites in order of preference. Suite 4 is omitted because its key exchange needs 54 KB of stack (measured by
/// `src/bin/suite4.rs`), more than this board can spare.
const SUITES: [Suite; 2] = [Suite::Ascon, Suite::Wearable];
/// Ticks between status lines on the console.
const STATUS_TICKS: u64 = 500;
/// Time to wait for the gateway's first byte after connecting. A serial line has no other way to detect a missing peer.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// Delay before retrying after the gateway refuses the device.
const REFUSED_WAIT: Duration = Duration::from_secs(60);

static BUS: StaticCell<Bus> = StaticCell::new();
static SENSORS: StaticCell<Sensors<Master>> = StaticCell::new();
static DEVICE: StaticCell<Board> = StaticCell::new();

#[entry]
fn main() -> ! {
    memory::start();
    if let Some(core) = cortex_m::Peripherals::take() {
        clock::start(core.SYST);
    }
    watchdog::start();
    Uart::LINK.start();
    Uart::CONSOLE.start();
    #[expect(unsafe_code, reason = "unmasks the link's interrupt")]
    // SAFETY: no critical section relies on this interrupt being masked.
    unsafe {
        NVIC::unmask(lm3s6965::Interrupt::UART0);
    }
    say!("{FIRMWARE} on QEMU's lm3s6965");
    say!("TEST ONLY: keys from a publicly known seed, SIMULATED signals. Not for use on people.");
    let bus = BUS.init(RefCell::new(Master::start()));
    let sensors = start_sensors(bus);
    run(start_device(bus), sensors)
}

// Large values are initialised in static storage by separate functions, so that their stack space is freed on return.

#[inline(never)]
fn start_sensors(bus: &'static Bus) -> &'static mut Sensors<Master> {
    let sensors = needed(Sensors::new(bus), "unsupported sensor sample rates");
    SENSORS.uninit().write(sensors)
}

/// Boots the device with this board's storage, identity and limits.
#[inline(never)]
fn start_device(bus: &'static Bus) -> &'static mut Board {
    let mut eeprom = Eeprom::new(RefCellDevice::new(bus));
    let starts = needed(eeprom.count_start(), "the EEPROM does not answer");
    let mut card = Card::new(SdCard::new(Ssi::start()));
    let (update, version) = find_image(&mut card).unzip();
    let mut id = [0; 16];
    entropy::of_maker("device").fill_bytes(&mut id);
    let setup = Setup {
        id: DeviceId::from_bytes(id),
        name: needed("board".parse(), "bad device name"),
        firmware: Firmware {
            name: FIRMWARE.into(),
            version: version.unwrap_or(1),
            hardware: needed(images::HARDWARE.parse(), "invalid hardware name"),
        },
        storage_key: Secret::generate(&mut entropy::of_maker("storage key")),
        suites: SUITES.to_vec(),
        layout: LAYOUT,
        limits: LIMITS,
        switch: Switch::Working,
        tracks: vec![],
        update,
        refused_wait: REFUSED_WAIT,
    };
    let now = Monotonic(clock::millis());
    let place = DEVICE.uninit();
    let (device, mode, damaged) =
        match Device::boot(Storage { card, eeprom }, Label, entropy::of_start(starts), setup, now) {
            Ok((device, report)) => (place.write(device), report.mode, report.configuration_damaged),
            Err(_) => give_up("the storage cannot be read, or its layout does not fit"),
        };
    needed(device.keep_strips(&STRIPS), "bad ECG strip layout");
    say!("start {starts}, device {}, state: {mode}", device.id());
    if damaged {
        say!("the configuration cannot be read: pair this device again");
    }
    match version {
        Some(version) => say!("image: version {version}"),
        None => say!("image: started without the loader; updates are off"),
    }
    say!("login suites: 3, 2; suite 4 needs too much stack");
    say!("samples that wait: {}", device.uplink().waiting());
    device
}

/// Unwraps a value required for start-up, or prints `why` and reboots.
#[inline(always)]
fn needed<T, E>(found: Result<T, E>, why: &str) -> T {
    found.unwrap_or_else(|_| give_up(why))
}

/// Returns the update setup and the version of the image that the bootloader selected.
fn find_image(card: &mut Card) -> Option<(UpdateSetup, u32)> {
    let ((running, version), trust) = (images::started(card)?, images::trust()?);
    Some((UpdateSetup { layout: images::layout(), trust, running }, version))
}

fn run(device: &mut Board, sensors: &mut Sensors<Master>) -> ! {
    let (mut button, mut console) = (Button::start(), Console::default());
    let (mut pressed, mut used, mut unanswered) = (None, None, None);
    let (mut seen, mut slept) = (0, 0);
    say!("memory: {}", memory::used());
    loop {
        watchdog::feed();
        while seen < clock::ticks() {
            seen += 1;
            let now = Monotonic(clock::millis());
            if let Some(down) = button.poll() {
                say!("button: {}", if down { "pressed" } else { "released" });
                pressed = down.then_some(now + HOLD);
                device.button(down, now);
            }
            if pressed.take_if(|held| now >= *held).is_some() {
                say!("button: held; let go to pair");
            }
            let Some(second) = sensors.tick(|microvolt| device.push_ecg(&[microvolt], now)) else { continue };
            keep(device, &second, now);
            if seen.is_multiple_of(STATUS_TICKS) {
                say!("samples that wait: {}", device.uplink().waiting());
                let second = STATUS_TICKS / u64::from(clock::TICKS_PER_SECOND);
                say!("busy: {} of {} cycles a second", u64::from(CORE_HZ) - slept / second, CORE_HZ);
                slept = 0;
            }
            let most = memory::used();
            if used.replace(most) != Some(most) {
                say!("memory: {most}");
            }
        }
        let now = Monotonic(clock::millis());
        if let Some(command) = console.poll() {
            obey(device, command, now);
        }
        let mut bytes = [0; 256];
        let count = uart::received(&mut bytes);
        device.handle_bytes(bytes.get(..count).unwrap_or_default(), now);
        unanswered = unanswered.filter(|_| count == 0);
        if unanswered.take_if(|until| now >= *until).is_some() {
            device.handle_closed(now);
        }
        if device.poll_timeout().is_some_and(|due| now >= due) {
            device.handle_timeout(now);
        }
        if serve(device, now) {
            unanswered = Some(now + ANSWER_LIMIT);
        }
        if count == 0 {
            slept += clock::sleep();
        }
    }
}

fn keep(device: &mut Board, second: &Second, now: Monotonic) {
    let quantities = quantities(second);
    if now < device.sample_due(now) && !device.is_urgent(&quantities, now) {
        return;
    }
    match device.record(quantities, true, now) {
        // Lost samples are reported through a device event.
        Ok(_) | Err(RecordError::NotBound) => {}
        Err(error) => say!("sample not kept: {error}"),
    }
}

fn obey(device: &mut Board, command: Command, now: Monotonic) {
    match command {
        Command::Slide(switch) => device.slide(switch, now),
        Command::Code(code) => device.enter_code(code, now),
        Command::Confirm => device.confirm(now),
        Command::Retry => device.retry(now),
    }
}

/// Handles the device's pending output, events and link requests, and returns whether it connected. Requests to hang up
/// are ignored, because a serial line cannot be closed.
fn serve(device: &mut Board, now: Monotonic) -> bool {
    let mut dialled = false;
    loop {
        while let Some(bytes) = device.poll_transmit() {
            Uart::LINK.send(&bytes);
        }
        while let Some(event) = device.poll_event() {
            console::show(&event);
            if matches!(event, Event::Restart) {
                start_again(device, now);
            }
        }
        match device.poll_link(now) {
            LinkWish::Nothing => return dialled,
            LinkWish::HangUp => {}
            LinkWish::Dial => {
                uart::forget_received();
                device.handle_connected(now);
                dialled = true;
            }
        }
    }
}

/// Shuts down and reboots into the bootloader.
fn start_again(device: &mut Board, now: Monotonic) -> ! {
    device.shut_down(now);
    while let Some(bytes) = device.poll_transmit() {
        Uart::LINK.send(&bytes);
    }
    uart::restart()
}

/// Prints a short reason and reboots. Formatting the crates' own errors would cost 3 KB of flash. Waits one second
/// first, so that a boot loop stays readable and does not wear out the EEPROM.
fn give_up(why: &str) -> ! {
    say!("starting again: {why}; memory: {}", memory::used());
    cortex_m::asm::delay(CORE_HZ);
    uart::restart()
}

/// Reboots without printing the panic's message or location, which would cost 18 KB of flash. Set a breakpoint here to
/// see both.
#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    give_up("a fault")
}
