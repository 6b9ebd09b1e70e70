//! Signed over-the-air (OTA) firmware updates on the emulated board. The guest cannot write its own flash in QEMU, so
//! the test acts as flash programmer: it runs the loader, then boots the image that the loader chose.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use super::{Bench, Board, line_text};
use crate::support::{Program, Ward};

/// Length of a firmware image's header, in bytes.
const HEADER: usize = 152;
/// Offset of the first slot's image body on the SD card: the page boundary after its header.
const FIRST_BODY: usize = 1024;
const HARDWARE: &str = "qemu-lm3s6965";
/// The publicly known test signing key that the firmware was built to trust.
const KEY: &str = include_str!("../../../../../wearable-fw/boards/qemu-lm3s6965/test-only-maker");
/// An address at which no gateway listens.
const NO_GATEWAY: &str = "127.0.0.1:1";

/// The loader's boot decision, parsed from its output.
#[derive(Debug, PartialEq, Eq)]
struct BootDecision {
    slot: char,
    version: u32,
    on_trial: bool,
    given_up: Option<String>,
}

impl BootDecision {
    const fn of(slot: char, version: u32) -> Self {
        Self { slot, version, on_trial: false, given_up: None }
    }

    const fn trial(slot: char, version: u32) -> Self {
        Self { slot, version, on_trial: true, given_up: None }
    }
}

impl Bench {
    fn flash(&self) -> PathBuf {
        self.place.path().join("flash")
    }

    /// Returns the application's raw flash image, with its version text replaced by `release`.
    fn application(&self, release: &str) -> Vec<u8> {
        let raw = self.place.path().join("raw");
        let objcopy = Command::new("objcopy")
            .args(["-I", "elf32-little", "-O", "binary"])
            .args([&self.image, &raw])
            .status();
        assert!(objcopy.unwrap().success());
        let mut body = fs::read(raw).unwrap();
        let name = b"vitalward-board 0.1.0";
        let at = body
            .windows(name.len())
            .position(|part| part == name)
            .expect("the image contains its name and version");
        body[at + name.len() - release.len()..at + name.len()].copy_from_slice(release.as_bytes());
        body
    }

    /// Signs an image body with the manufacturer's key and returns the signed file's path.
    fn sign(&self, body: &[u8], version: u32) -> PathBuf {
        let place = |name: &str| self.place.path().join(name).to_str().unwrap().to_owned();
        let (key, file, signed) = (place("maker"), place("body"), place(&format!("v{version}.img")));
        fs::write(&key, KEY).unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(&file, body).unwrap();
        let line = ["firmware", "sign", &file, "--key", &key, "--hardware", HARDWARE];
        let more = ["--version", &version.to_string(), "--out", &signed];
        self.place.run("wearable", &[&line[..], &more].concat()).assert_exit(0, &[]);
        signed.into()
    }

    /// Writes the factory image to the first slot of an empty SD card.
    fn fill_card(&self, image: &[u8]) {
        let mut card = fs::read(self.card()).unwrap();
        card[..HEADER].copy_from_slice(&image[..HEADER]);
        card[FIRST_BODY..FIRST_BODY + image.len() - HEADER].copy_from_slice(&image[HEADER..]);
        fs::write(self.card(), card).unwrap();
    }

    /// Runs the loader and copies the image that it selects into the chip's flash.
    #[track_caller]
    fn load(&self) -> BootDecision {
        let mut command = self.machine(&self.image.with_file_name("loader"));
        command.args(["-serial", "null", "-serial", "stdio"]);
        let lines = Program::start(command, None).end().lines;
        let mut lines: Vec<&str> =
            lines.iter().filter_map(|line| line_text(line).strip_prefix("loader: ")).collect();
        let line = lines.pop().unwrap();
        let words: Vec<&str> = line.split([' ', ',']).filter(|word| !word.is_empty()).collect();
        let ["start", "slot", slot, "version", version, length, "bytes", "at", body, ref trial @ ..] =
            words[..]
        else {
            panic!("{line}")
        };
        let [length, body] = [length, body].map(|number| number.parse::<usize>().unwrap());
        fs::write(self.flash(), &fs::read(self.card()).unwrap()[body..body + length]).unwrap();
        BootDecision {
            slot: slot.parse().unwrap(),
            version: version.parse().unwrap(),
            on_trial: !trial.is_empty(),
            given_up: lines.iter().find(|line| line.starts_with("version")).map(ToString::to_string),
        }
    }

    fn run(&self, gateway: &str) -> Board {
        self.power_on(&self.flash(), gateway)
    }
}

impl Board {
    /// Waits for the next update progress line and returns the bytes received.
    #[track_caller]
    fn received(&self, version: u32) -> u32 {
        let output = self.wait_for_line(&format!("update: receiving, version {version}, "));
        output.split(' ').next().unwrap().parse().unwrap()
    }

    /// Waits until the board resets itself.
    #[track_caller]
    fn wait_for_reset(self) {
        self.wait_for_line("starting again");
        self.console.end().assert_exit(0, &[]);
    }
}

#[track_caller]
fn publish(ward: &Ward, file: &Path) {
    ward.cli(&["firmware", "publish", file.to_str().unwrap()]).assert_exit(0, &[]);
}

/// Returns the status that the wearable last reported to the gateway.
fn reported_status(ward: &Ward) -> Value {
    ward.cli_json(&["wearables"])[0]["status"].clone()
}

#[test]
fn update_survives_power_loss_and_rolls_back_a_bad_image() {
    let Some(bench) = Bench::new() else { return };
    let ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    bench.fill_card(&fs::read(bench.sign(&bench.application("0.1.0"), 1)).unwrap());
    assert_eq!(bench.load(), BootDecision::of('A', 1));
    let mut board = bench.run(&ward.wearables);
    board.wait_for_line("image: version 1");
    board.pair(&ward);
    board.wait_for_acks(1);
    assert_eq!(reported_status(&ward)["firmware_version"], 1);

    // After each power cut, the old firmware boots and the transfer resumes where it stopped.
    let length = u32::try_from(bench.application("0.2.0").len()).unwrap();
    publish(&ward, &bench.sign(&bench.application("0.2.0"), 2));
    let mut before = 0;
    for eighths in [1, 3, 6] {
        assert!(board.received(2) >= before);
        while before < length / 8 * eighths {
            before = board.received(2);
        }
        board.power_off();
        assert_eq!(bench.load(), BootDecision::of('A', 1));
        board = bench.run(&ward.wearables);
    }
    assert!(board.received(2) >= before);
    board.wait_for_line(&format!("update: verified, version 2, {length} of"));
    board.power_off();

    // Cut the power again during the new image's trial boot.
    assert_eq!(bench.load(), BootDecision::trial('B', 2));
    let board = bench.run(NO_GATEWAY);
    board.wait_for_line("vitalward-board 0.2.0");
    board.wait_for_line("image: version 2");
    board.wait_for_line("memory: ");
    board.power_off();
    assert_eq!(bench.load(), BootDecision::trial('B', 2));
    let board = bench.run(&ward.wearables);
    board.wait_for_line("update: confirmed, version 2");
    board.wait_for_acks(3);
    let status = reported_status(&ward);
    assert_eq!((&status["firmware_version"], &status["update"]["state"]), (&2.into(), &"confirmed".into()));

    // Publish a correctly signed image that contains no valid code.
    publish(&ward, &bench.sign(&[0xa5; 8 * 1024], 3));
    board.wait_for_line("update: verified, version 3");
    board.wait_for_reset();
    for _ in 0..3 {
        assert_eq!(bench.load(), BootDecision::trial('A', 3));
        let code = Program::start(bench.machine(&bench.flash()), None).end().code;
        assert_ne!(code, Some(0), "the image must fault at once");
    }
    let started = bench.load();
    assert_eq!((started.slot, started.version), ('B', 2));
    assert!(started.given_up.unwrap().contains("failed on this device"));
    let board = bench.run(&ward.wearables);
    board.wait_for_line("update: refused, version 3 or a higher one failed on this device");

    // Alter the version number after signing.
    let image = bench.sign(&bench.application("0.4.0"), 4);
    let mut altered = fs::read(&image).unwrap();
    altered[51] = 9;
    fs::write(&image, altered).unwrap();
    publish(&ward, &image);
    board.wait_for_line("update: refused, version 9 was altered");
    board.wait_for_acks(2);
    assert_eq!(reported_status(&ward)["update"]["state"], "refused");
    board.power_off();

    // The loader's boot record is valid for one boot only.
    let board = bench.run(NO_GATEWAY);
    board.wait_for_line("image: started without the loader");
    board.wait_for_line("memory: ");
    board.power_off();
    assert_eq!(bench.load(), BootDecision::of('B', 2));
}
