//! Tests a home whose computer and wearable share a link of 16 kbit/s, with the real firmware and gateway.

use std::time::Duration;

use crypto::Secret;
use gateway::ward::alarms::Condition;
use gateway_model::actor::Actor;
use gateway_ward::pairing::{Invitation, OFFER_LIFETIME};
use protocol::{
    consult::{CHUNK, FileState, MAX_TEXT, PAGE, Status},
    credential::{ClientKind, Suite},
    firmware::Firmware,
    id::{DeviceId, MessageId},
    reading::Reason,
    rhythm::Rhythm,
    testkit::ConnId,
    time::Monotonic,
    vitals::{Code, Decimal, KnownQuantity, Quantity},
    waveform::Signal,
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};
use simulation::{Role, Sim};
use wearable_core::{
    device::{Device, HOLD, LinkWish, Setup, StripSetup, Track},
    flash::{Layout, ram::RamFlash},
    mode::Switch,
    proximity::Label,
    uplink::Limits,
};

const SLOW: Option<u64> = Some(16);
const PROGRAM: Limits = Limits { in_flight: 4, samples_per_batch: 64, batch_bytes: 48 * 1_024 };
const C_LIBRARY: Limits = Limits { in_flight: 4, samples_per_batch: 32, batch_bytes: 2_048 };
const BOARD: Limits = Limits { in_flight: 2, samples_per_batch: 2, batch_bytes: 1_024 };
const FILE: MessageId = MessageId::from_bytes([99; 16]);

struct Home {
    sim: Sim,
    wearable: Device<RamFlash<4096, 4>, Label, ChaCha20Rng>,
    connection: Option<ConnId>,
    dials: u32,
    rhythm: Rhythm,
}

impl Home {
    fn new(seed: u64, limits: Limits) -> Self {
        let mut sim = Sim::ward(seed, 1, 0);
        sim.read(0);
        let pages = |from: u32, to: u32| from * 4096..to * 4096;
        let scale = Decimal { mantissa: 1, exponent: 0 };
        let setup = Setup {
            id: DeviceId::from_random([1; 16]),
            name: "W001".parse().unwrap(),
            firmware: Firmware { name: "test".into(), version: 1, hardware: "test".parse().unwrap() },
            suites: vec![Suite::Wearable],
            storage_key: Secret::new([9; 32]),
            layout: Layout { config: pages(0, 2), samples: pages(2, 400), thinned: pages(400, 404) },
            limits,
            switch: Switch::Working,
            tracks: vec![Track { signal: Signal::ECG, rate_millihertz: 256_000, scale, unit: "uV" }],
            update: None,
            refused_wait: Duration::from_secs(60),
        };
        let (rng, now) = (ChaCha20Rng::seed_from_u64(seed), Monotonic(sim.time()));
        let (mut wearable, _) = Device::boot(RamFlash::new(408), Label, rng, setup, now).unwrap();
        wearable.keep_strips(&StripSetup { region: pages(404, 408), ecg_hz: 256, seconds: 32 }).unwrap();
        let invitation = Invitation {
            kind: ClientKind::Wearable,
            patient: sim.patients().remove(0),
            replaces: false,
            code: None,
            network: None,
            lifetime: OFFER_LIFETIME,
            by: Actor::program("a simulation"),
        };
        let offer = sim.node.ask(async |ward| ward.pairing().invite(invitation).await).unwrap();
        wearable.button(true, now);
        sim.run_for(HOLD);
        wearable.button(false, now + HOLD);
        wearable.enter_code(offer.code.parse().unwrap(), now + HOLD);
        let mut home = Self { sim, wearable, connection: None, dials: 0, rhythm: Rhythm::NO_FINDING };
        home.within(20, "pairing", |home| home.wearable.uplink().acknowledged().0 > 2);
        home
    }

    const fn now(&self) -> Monotonic {
        Monotonic(self.sim.time())
    }

    /// Records a second of ECG and a sample of about 300 bytes, like a real one, if they are due.
    fn measure(&mut self) {
        let now = self.now();
        if self.wearable.gateway().is_none() || now < self.wearable.sample_due(now) {
            return;
        }
        let ecg: Vec<i32> = (0..256).map(|n| n * n % 199).collect();
        self.wearable.push_ecg(&ecg, now);
        self.wearable.waveform(Signal::ECG, &ecg, true, now);
        let rate = KnownQuantity::HEART_RATE.measured(72, 0);
        // The codes alternate, so that DELTA saves nothing and the limits also hold for devices without it.
        let shift = u32::from(self.wearable.uplink().taken().0.is_multiple_of(2));
        let mut quantities: Vec<_> =
            (1..19).map(|n| Quantity { code: Code::Mdc(n + shift), ..rate.clone() }).collect();
        let is_beating = self.rhythm == Rhythm::NO_FINDING;
        let rate =
            if is_beating { rate } else { KnownQuantity::HEART_RATE.reading(Err(Reason::LOW_QUALITY)) };
        quantities.extend([rate, self.rhythm.quantity()]);
        self.wearable.record(quantities, true, now).unwrap();
    }

    fn step(&mut self) {
        let now = self.now();
        if self.wearable.poll_link(now) == LinkWish::Dial {
            (self.connection, self.dials) = (Some(self.sim.dial()), self.dials + 1);
            self.wearable.handle_connected(now);
        }
        self.measure();
        if let Some(id) = self.connection {
            self.wearable.handle_bytes(&self.sim.receive(id), now);
            self.wearable.handle_timeout(now);
            while let Some(bytes) = self.wearable.poll_transmit() {
                self.sim.send(id, &bytes);
            }
        }
        self.sim.step(now.0 + 100);
    }

    fn run_for(&mut self, ms: u64) {
        let end = self.sim.time() + ms;
        while self.sim.time() < end {
            self.step();
        }
    }

    /// Runs until `is_done`, which must take at most `seconds` of simulated time.
    fn within(&mut self, seconds: u64, what: &str, is_done: impl Fn(&mut Self) -> bool) {
        let start = self.sim.time();
        while !is_done(self) {
            self.step();
            assert!(self.sim.time() - start <= seconds * 1_000, "{what} took more than {seconds} s");
        }
    }

    fn outage(&mut self, seconds: u32) {
        self.sim.switch_off(0);
        if let Some(id) = self.connection.take() {
            self.sim.node.cut(id);
            self.wearable.handle_closed(self.now());
        }
        for _ in 0..seconds {
            self.sim.node.sleep(1_000);
            self.measure();
        }
    }

    fn press_twice(&mut self) {
        for is_pressed in [true, false, true, false] {
            self.wearable.button(is_pressed, self.now());
        }
    }

    fn staff_write(&mut self, id: MessageId, text: &str, file: Option<Vec<u8>>) {
        let (patient, by) = (self.sim.patients().remove(0), Actor::program("a simulation"));
        self.sim.node.ask(async |ward| {
            let name = file.as_ref().map(|_| "file".to_owned());
            if let Some(file) = file {
                ward.messaging().attach(&patient, id, file.len() as u64, 0, file).await.unwrap();
            }
            ward.messaging().send_message(&patient, id, text, name, &by).await.unwrap();
        });
    }

    fn start_transfer(&mut self, is_upload: bool, size: usize) {
        if is_upload {
            self.sim.write(0, FILE, "a picture", Some(&picture(size)));
        } else {
            self.staff_write(FILE, "a picture", Some(picture(size)));
        }
    }

    fn is_transferred(&mut self) -> bool {
        let mut lines = self.sim.clients[0].converse().thread.lines();
        lines.any(|line| line.file == Some(FileState::Whole) && !matches!(line.status, Status::Rejected(_)))
    }

    fn has_alarms(&mut self) -> bool {
        let alarms = self.sim.node.ask(async |ward| ward.monitoring().alarms());
        alarms.iter().any(|alarm| alarm.condition == Condition::Help)
            && alarms.iter().any(|alarm| matches!(alarm.condition, Condition::Rhythm(_)))
    }

    /// Checks that a call for help, a lethal rhythm and an emergency broadcast all arrive within 5 s.
    fn check_urgent_messages(&mut self, calls_by_computer: bool) {
        self.rhythm = Rhythm::VENTRICULAR_FIBRILLATION;
        if calls_by_computer {
            self.sim.call_for_help(0);
        } else {
            self.press_twice();
        }
        let alert = self.sim.raise("Fire", None, None);
        self.within(5, "urgent messages", |home| {
            home.has_alarms()
                && matches!(&home.sim.clients[0].role, Role::Patient(memory) if memory.shown.contains(&alert))
        });
        self.rhythm = Rhythm::NO_FINDING;
    }

    fn logins(&self) -> u32 {
        let (full, resumed) = self.sim.clients[0].logins;
        full + resumed + self.dials
    }
}

fn picture(size: usize) -> Vec<u8> {
    [0xff, 0xd8, 0xff].into_iter().chain((0..=250).cycle()).take(size).collect()
}

#[test]
fn attachment_does_not_hold_up_urgent_messages() {
    for is_upload in [true, false] {
        // Each pair is the time on the fast link, and then on the slow link before the urgent messages.
        for (fast_ms, slow_ms) in [(0, 2_000), (500, 100), (700, 20_000)] {
            let mut home = Home::new(fast_ms, PROGRAM);
            home.start_transfer(is_upload, 200_000);
            home.run_for(fast_ms);
            home.sim.throttle(SLOW);
            home.run_for(slow_ms);
            home.check_urgent_messages(true);
            assert!(!home.is_transferred());
            home.within(180, "slow attachment", Home::is_transferred);
            assert!(home.sim.clients[0].converse().files[&FILE] == picture(200_000));
            assert_eq!(home.logins(), 2);
        }
    }
}

#[test]
fn backlog_does_not_hold_up_urgent_messages() {
    for limits in [PROGRAM, C_LIBRARY, BOARD] {
        for (fast_ms, slow_ms) in [(0, 20_000), (3_000, 100)] {
            let mut home = Home::new(fast_ms, limits);
            home.outage(3_600);
            home.sim.come_back(0);
            home.run_for(fast_ms);
            home.sim.throttle(SLOW);
            home.run_for(slow_ms);
            home.check_urgent_messages(false);
            let waiting = home.wearable.uplink().waiting();
            home.within(60, "100 samples", |home| home.wearable.uplink().waiting() < waiting - 100);
            assert_eq!(home.logins(), 4);
        }
    }
}

#[test]
fn call_and_lethal_rhythm_during_an_outage_overtake_the_backlog() {
    let mut home = Home::new(1, PROGRAM);
    home.outage(3_000);
    home.press_twice();
    home.rhythm = Rhythm::VENTRICULAR_FIBRILLATION;
    home.outage(20);
    home.rhythm = Rhythm::NO_FINDING;
    home.outage(580);
    home.sim.throttle(SLOW);
    home.within(5, "late alarms", Home::has_alarms);
    home.within(1_200, "slow backlog", |home| home.wearable.uplink().waiting() == 0);
    assert_eq!((home.sim.samples().len() as u64, home.dials), (home.wearable.uplink().taken().0, 2));
    let alarms = home.sim.node.ask(async |ward| ward.monitoring().alarms());
    let urgent =
        alarms.iter().filter(|alarm| matches!(alarm.condition, Condition::Help | Condition::Rhythm(_)));
    assert_eq!(urgent.count(), 2, "the backlog must not repeat the alarms: {alarms:?}");
}

#[test]
fn backlog_and_attachment_share_a_slow_link() {
    let mut home = Home::new(1, PROGRAM);
    home.outage(600);
    home.sim.throttle(SLOW);
    home.sim.come_back(0);
    home.start_transfer(true, 50_000);
    home.run_for(30_000);
    home.check_urgent_messages(false);
    home.within(120, "shared attachment", Home::is_transferred);
    assert_eq!(home.logins(), 4);
}

#[test]
fn long_messages_do_not_hold_up_urgent_messages() {
    let mut home = Home::new(1, PROGRAM);
    home.sim.throttle(SLOW);
    for n in 0..PAGE {
        home.staff_write(MessageId::from_bytes(u128::from(n).to_be_bytes()), &"a".repeat(MAX_TEXT), None);
    }
    home.run_for(1_000);
    home.check_urgent_messages(true);
    home.within(60, "messages", |home| {
        home.sim.clients[0].converse().thread.lines().count() == PAGE as usize
    });
    assert_eq!(home.logins(), 2);
}

#[test]
fn released_client_completes_its_upload_without_starving_the_wearable() {
    let mut home = Home::new(1, PROGRAM);
    home.sim.throttle(SLOW);
    home.sim.clients[0].converse().fixed_chunk = Some(CHUNK);
    home.start_transfer(true, 150_000);
    home.run_for(12_000);
    home.rhythm = Rhythm::VENTRICULAR_FIBRILLATION;
    home.press_twice();
    home.within(20, "alarms", Home::has_alarms);
    home.within(150, "upload", Home::is_transferred);
    assert_eq!(home.sim.clients[0].logins, (1, 0));
}

#[test]
fn fast_link_uses_the_large_window() {
    for is_upload in [true, false] {
        let mut home = Home::new(1, PROGRAM);
        home.start_transfer(is_upload, 1_000_000);
        home.within(8, "fast attachment", Home::is_transferred);
    }
    let mut home = Home::new(1, PROGRAM);
    home.outage(3_600);
    home.within(15, "fast backlog", |home| home.wearable.uplink().waiting() == 0);
}
