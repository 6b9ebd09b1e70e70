//! Runs the wearable firmware on an emulated Cortex-M3 (with button, thermometer, EEPROMs and SD card) against a real
//! gateway. `.ci/board` builds the loader and image and sets the environment variables; without them, the tests are
//! skipped.
#![expect(clippy::print_stdout, reason = "memory use is printed for the CI log")]

mod update;

use std::{
    f64::consts::TAU,
    ffi::OsString,
    io::{BufRead, BufReader, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    support::{Program, TestHost, Ward},
    vitals::{has_no_gap, numbers},
};

const QEMU: &str = "VITALWARD_QEMU";
const IMAGE: &str = "VITALWARD_BOARD_ELF";
/// Budget for static data (including the heap arena) plus peak stack use, out of 64 KiB of RAM: the use of release
/// 870ad3f, and 2 KiB for rhythm analysis.
const RAM_BUDGET: usize = 44_588 + 2 * 1024;
/// Capacity of an AT24C512 EEPROM.
const EEPROM_BYTES: usize = 64 * 1024;
const CARD_BYTES: usize = 1024 * 1024;

/// The emulator and the board's EEPROMs and SD card, which persist across power cycles.
struct Bench {
    qemu: OsString,
    /// Path of the application's ELF file.
    image: PathBuf,
    place: TestHost,
}

/// A running emulated board.
struct Board {
    console: Program,
    /// QEMU control (QMP) socket, used to press the button and set the temperature.
    hands: UnixStream,
    answers: BufReader<UnixStream>,
}

impl Bench {
    /// Returns `None` if the emulator or image is not configured.
    fn new() -> Option<Self> {
        let [qemu, image] = [QEMU, IMAGE].map(|name| {
            prerequisites::or_skip(std::env::var_os(name), "QEMU and the board's image: run .ci/board")
        });
        let bench = Self { qemu: qemu?, image: image?.into(), place: TestHost::new() };
        std::fs::write(bench.card(), vec![0xff; CARD_BYTES]).unwrap();
        for chip in [0, 1] {
            std::fs::write(bench.chip(chip), vec![0xff; EEPROM_BYTES]).unwrap();
        }
        Some(bench)
    }

    fn chip(&self, number: u8) -> PathBuf {
        self.place.path().join(format!("eeprom{number}"))
    }

    fn card(&self) -> PathBuf {
        self.place.path().join("card")
    }

    /// Builds the QEMU command with the SD card attached. A timeout ends QEMU even if the test crashes.
    fn machine(&self, image: &Path) -> Command {
        let mut command = Command::new("timeout");
        command.args(["600", "setpriv", "--pdeathsig", "KILL"]).arg(&self.qemu);
        command.args(["-M", "lm3s6965evb", "-display", "none", "-monitor", "none", "-no-reboot"]);
        command.arg("-kernel").arg(image);
        command.args(["-drive", &format!("if=sd,format=raw,file={}", self.card().display())]);
        command
    }

    /// Copies the image with other SIMULATED signals: a 5 Hz flutter wave of 1 mV in the ECG, and no pulse.
    #[expect(clippy::cast_possible_truncation, reason = "the levels are within 200")]
    fn image_in_flutter(&self) -> PathBuf {
        let mut image = std::fs::read(&self.image).unwrap();
        for (table, height) in [("ecg.i8", 200.0), ("infrared.i8", 0.0)] {
            let builds = std::fs::read_dir(self.image.with_file_name("build")).unwrap();
            let mut tables =
                builds.filter_map(|build| std::fs::read(build.ok()?.path().join("out").join(table)).ok());
            let find =
                |bytes: Vec<u8>| Some((image.windows(bytes.len()).position(|it| it == bytes)?, bytes.len()));
            let (start, length) = tables.find_map(find).unwrap();
            // The table holds differences at 360 Hz, and must loop after a whole number of waves.
            let phase = |at: usize| TAU * (at * (length / 72)) as f64 / length as f64;
            let level = |at| (height * phase(at).sin()).round() as i32;
            for at in 0..length {
                image[start + at] = (level(at + 1) - level(at)).to_le_bytes()[0];
            }
        }
        let path = self.place.path().join("flutter.elf");
        std::fs::write(&path, image).unwrap();
        path
    }

    /// Boots `image`, with the board's serial link connected to `gateway`.
    fn power_on(&self, image: &Path, gateway: &str) -> Board {
        let (host, port) = gateway.rsplit_once(':').unwrap();
        let qmp = self.place.path().join("qmp");
        // Remove the previous run's socket.
        std::fs::remove_file(&qmp).ok();
        let link = format!("socket,id=link,host={host},port={port},reconnect=1");
        let hands = format!("unix:{},server=on,wait=off", qmp.display());
        let mut command = self.machine(image);
        command.args(["-chardev", &link, "-serial", "chardev:link", "-serial", "stdio", "-qmp", &hands]);
        command.args(["-device", "tmp105,id=thermometer,address=0x49,bus=i2c"]);
        for number in [0, 1] {
            let drive = format!("if=none,id=e{number},format=raw,file={}", self.chip(number).display());
            let chip = format!(
                "at24c-eeprom,bus=i2c,address={},rom-size={EEPROM_BYTES},drive=e{number}",
                0x50 + number
            );
            command.args(["-drive", &drive, "-device", &chip]);
        }
        let console = Program::start(command, None);
        console.wait_for("the test-only warning", |line| line_text(line).contains("TEST ONLY"));
        let hands = UnixStream::connect(&qmp).unwrap();
        let answers = BufReader::new(hands.try_clone().unwrap());
        let mut board = Board { console, hands, answers };
        board.answer("QMP");
        board.execute("qmp_capabilities", &json!({}));
        board
    }
}

impl Board {
    fn answer(&mut self, key: &str) {
        loop {
            let mut line = String::new();
            assert!(self.answers.read_line(&mut line).unwrap() > 0, "QEMU closed the control socket");
            let answer: Value = serde_json::from_str(&line).unwrap();
            assert!(answer.get("error").is_none(), "{answer}");
            if answer.get(key).is_some() {
                return;
            }
        }
    }

    fn execute(&mut self, command: &str, arguments: &Value) {
        let request = json!({"execute": command, "arguments": arguments});
        self.hands.write_all(format!("{request}\n").as_bytes()).unwrap();
        self.answer("return");
    }

    /// Presses or releases the button.
    fn button(&mut self, down: bool) {
        let key = json!({"type": "key", "data": {"down": down, "key": {"type": "qcode", "data": "ctrl"}}});
        self.execute("input-send-event", &json!({"events": [key]}));
    }

    /// Holds the button long enough to open the pairing window.
    fn hold_button(&mut self) {
        // In QEMU the button reads as pressed until its first release, which the firmware waits for.
        self.button(true);
        self.button(false);
        self.wait_for_line("button: released");
        self.button(true);
        self.wait_for_line("button: held");
        self.button(false);
        self.wait_for_line("button: released");
    }

    /// Pairs the board for P001, using the button and the code that the board prints.
    fn pair(&mut self, ward: &Ward) {
        self.hold_button();
        let code = self.wait_for_line("code: ");
        ward.cli_json(&["pair", "--wearable", "--patient", "P001", "--code", &code]);
        self.wait_for_line("paired with D001");
    }

    /// Sets the thermometer's reading, in thousandths of a degree Celsius.
    fn set_temperature(&mut self, thousandths: i32) {
        let place = "/machine/peripheral/thermometer";
        self.execute("qom-set", &json!({"path": place, "property": "temperature", "value": thousandths}));
    }

    /// Waits for a console line that starts with `beginning` and returns the rest of the line.
    #[track_caller]
    fn wait_for_line(&self, beginning: &str) -> String {
        let line = self.console.wait_for(beginning, |line| line_text(line).starts_with(beginning));
        line_text(&line)[beginning.len()..].trim().to_owned()
    }

    /// Waits for `count` more sample acknowledgements.
    #[track_caller]
    fn wait_for_acks(&self, count: usize) {
        for _ in 0..count {
            self.wait_for_line("acknowledged: ");
        }
    }

    /// Cuts the power and asserts that memory use stayed within budget.
    fn power_off(self) {
        let lines = self.console.kill().lines;
        let memory = lines.iter().rev().find_map(|line| line_text(line).strip_prefix("memory: ")).unwrap();
        println!("board: {memory}");
        let numbers: Vec<usize> =
            memory.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok()).collect();
        let [heap, arena, stack, _, statics] = numbers[..] else { panic!("{memory}") };
        assert!(heap <= arena && arena <= 18 * 1024, "{memory}");
        assert!(statics + stack <= RAM_BUDGET, "{memory}");
    }
}

fn line_text(line: &Value) -> &str {
    line.as_str().unwrap_or_default()
}

fn unsent_count(line: &str) -> Option<u64> {
    line.strip_prefix("samples that wait: ")?.parse().ok()
}

/// Returns the named quantity from P001's newest sample.
fn newest(ward: &Ward, name: &str) -> Value {
    let vitals = ward.cli_json(&["vitals", "--patient", "P001", "--last", "1"]);
    assert_eq!(vitals[0]["simulated"], true, "{vitals}");
    let quantities = vitals[0]["quantities"].as_array().unwrap();
    quantities.iter().find(|quantity| quantity["name"] == name).unwrap_or_else(|| panic!("{vitals}")).clone()
}

#[test]
fn board_pairs_measures_and_keeps_samples_over_power_loss() {
    let Some(bench) = Bench::new() else { return };
    let mut ward = Ward::open();
    let _patient = ward.pair("P001", &[]);
    let mut board = bench.power_on(&bench.image, &ward.wearables);
    board.wait_for_line("start 1, ");
    board.set_temperature(37_000);
    board.pair(&ward);
    assert_eq!(board.wait_for_line("session with D001"), ", suite 3");
    board.wait_for_acks(5);
    assert_eq!(newest(&ward, "skin temperature")["value"], 37.0);
    let heart_rate = newest(&ward, "heart rate")["value"].as_f64().unwrap();
    assert!((110.0..130.0).contains(&heart_rate), "the recording has 121 bpm: {heart_rate}");

    board.set_temperature(39_500);
    board.wait_for_acks(3);
    assert_eq!(newest(&ward, "skin temperature")["value"], 39.5);

    // Stop the gateway so that samples queue up, then cut the board's power.
    ward.take_gateway().kill();
    board.console.wait_for("samples that wait", |line| unsent_count(line_text(line)) >= Some(5));
    board.power_off();
    let board = bench.power_on(&bench.image, &ward.wearables);
    board.wait_for_line("start 2, ");
    let kept = board
        .console
        .wait_for("the number of stored samples", |line| unsent_count(line_text(line)).is_some());
    let kept = unsent_count(line_text(&kept)).unwrap();
    assert!(kept >= 5, "{kept}");
    ward.start();
    // The board reconnects without a button press and uploads its backlog first.
    board.wait_for_line("session with D001");
    while board.wait_for_line("acknowledged: ").parse::<u64>().unwrap() <= kept + 8 {}
    let stored = ward.cli_json(&["vitals", "--patient", "P001", "--last", "100000"]);
    has_no_gap(&stored);
    assert!(numbers(&stored).len() as u64 > kept + 8, "{stored}");
    board.power_off();
}

#[test]
fn board_detects_ventricular_flutter() {
    let Some(bench) = Bench::new() else { return };
    let ward = Ward::open();
    ward.cli_json(&["patient", "add", "Patient A"]);
    let mut board = bench.power_on(&bench.image_in_flutter(), &ward.wearables);
    board.wait_for_line("start 1, ");
    board.pair(&ward);
    ward.gateway()
        .wait(&json!({"event": "alarm", "condition": "ventricular_fibrillation", "priority": "high"}));
    board.wait_for_acks(20);
    board.power_off();
}
