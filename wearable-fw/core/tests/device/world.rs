//! Test harness that simulates a device, its flash, gateways and the network in virtual time.

use std::{
    cell::RefCell,
    collections::{BTreeSet, VecDeque},
    rc::Rc,
    time::Duration,
};

use crypto::{Secret, purpose::StorageKey};
use embedded_storage::nor_flash::ReadNorFlash;
use protocol::{
    credential::{ClientKind, Suite},
    firmware::Firmware,
    handshake::Channel,
    id::{ClientId, DeviceId},
    message::DisconnectReason,
    opcode::Opcode,
    pairing::code::PairingCode,
    testkit::{ConnId, ProtocolTestGateway, WALL_START},
    time::{Monotonic, Now, UnixMillis},
    vitals::KnownQuantity,
};
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};
use wearable_core::{
    device::{BootError, BootReport, Device, Event, HOLD, LinkWish, RecordError, Setup, Track, UpdateSetup},
    flash::{Layout, ram::Cut},
    mode::{Link, Mode, Switch},
    proximity::ShortRange,
    update::factory,
    uplink::{Gap, Limits},
};

use crate::board::{Chip, SharedFlash, SharedProximity};

const PAGE: u32 = 4096;
const PAGES: usize = 32;
const DELAY: u64 = 40;

pub(crate) type Wearable = Device<SharedFlash, SharedProximity, ChaCha20Rng>;

#[derive(Debug)]
struct Wire {
    id: ConnId,
    gateway: usize,
    to_gateway: VecDeque<(u64, Vec<u8>)>,
    to_device: VecDeque<(u64, Vec<u8>)>,
    /// Whether the gateway closed the connection. The device sees this after all pending data has arrived.
    closed: bool,
}

pub(crate) struct World {
    pub(crate) gateways: Vec<ProtocolTestGateway>,
    /// The index of the gateway that accepts connections.
    pub(crate) answers: usize,
    pub(crate) network: bool,
    /// If set, an impostor answers every connection with these bytes instead of the gateway.
    pub(crate) stranger: Option<Vec<u8>>,
    /// On average, one in this many deliveries drops the connection. 0 disables this.
    pub(crate) cut_one_in: u64,
    pub(crate) device: Option<Wearable>,
    pub(crate) flash: Rc<RefCell<Chip>>,
    pub(crate) near: Rc<RefCell<ShortRange>>,
    pub(crate) switch: Switch,
    pub(crate) update: Option<UpdateSetup>,
    pub(crate) suites: Vec<Suite>,
    pub(crate) time: u64,
    pub(crate) events: Vec<Event>,
    /// Every byte that the device sent and received.
    pub(crate) heard: Vec<u8>,
    pub(crate) dials: u32,
    /// The offset of the gateways' wall clocks, in milliseconds.
    pub(crate) wall_skew_ms: i64,
    pub(crate) rng: ChaCha20Rng,
    seed: u64,
    id: DeviceId,
    wire: Option<Wire>,
    next_wire: u64,
    booted: u64,
}

pub(crate) fn layout() -> Layout {
    Layout { config: 0..2 * PAGE, samples: 2 * PAGE..12 * PAGE, thinned: 12 * PAGE..16 * PAGE }
}

pub(crate) const TRACK: Track = Track {
    signal: protocol::waveform::Signal::ECG,
    rate_millihertz: 360_000,
    scale: protocol::vitals::Decimal { mantissa: 1, exponent: 0 },
    unit: "uV",
};

impl World {
    /// Creates an unpaired device with a user nearby, and two gateways. The first gateway accepts connections.
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let time = 1_000;
        let gateways = (0..2).map(|_| ProtocolTestGateway::new(now_at(time), &mut rng)).collect();
        let mut random = [0; 16];
        rng.fill_bytes(&mut random);
        let mut world = Self {
            gateways,
            answers: 0,
            network: true,
            stranger: None,
            suites: ClientKind::Wearable.suites().to_vec(),
            update: None,
            cut_one_in: 0,
            device: None,
            flash: Rc::new(RefCell::new(Chip::new(PAGES))),
            near: Rc::new(RefCell::new(ShortRange { near: true, code: None })),
            switch: Switch::Working,
            time,
            events: Vec::new(),
            heard: Vec::new(),
            dials: 0,
            wall_skew_ms: 0,
            rng,
            seed,
            id: DeviceId::from_random(random),
            wire: None,
            next_wire: 1,
            booted: 0,
        };
        world.boot();
        world
    }

    /// Creates a paired device that supports firmware updates and runs `image`.
    pub(crate) fn with_updates(seed: u64, update: UpdateSetup, image: &[u8]) -> Self {
        let mut world = Self::new(seed);
        factory(&mut *world.flash.borrow_mut(), &update.layout, &update.trust, image).unwrap();
        world.update = Some(update);
        world.boot();
        world.pair();
        world
    }

    /// Creates a device that is paired with the first gateway and online.
    pub(crate) fn bound(seed: u64) -> Self {
        let mut world = Self::new(seed);
        world.pair();
        world
    }

    pub(crate) fn setup(&self) -> Setup {
        Setup {
            id: self.id,
            name: "W001".parse().unwrap(),
            firmware: Firmware {
                name: "vitalward-test 1".into(),
                version: 1,
                hardware: "test".parse().unwrap(),
            },
            suites: self.suites.clone(),
            storage_key: Secret::<StorageKey>::new([9; 32]),
            layout: layout(),
            limits: Limits { in_flight: 4, samples_per_batch: 16, batch_bytes: 2048 },
            switch: self.switch,
            tracks: vec![TRACK],
            update: self.update.clone(),
            refused_wait: Duration::from_secs(60),
        }
    }

    /// Power-cycles the device, discarding all its RAM state.
    pub(crate) fn boot(&mut self) -> BootReport {
        self.try_boot().unwrap()
    }

    /// Power-cycles the device, and returns `None` if it fails to boot.
    pub(crate) fn try_boot(&mut self) -> Option<BootReport> {
        self.start().ok()
    }

    pub(crate) fn start(&mut self) -> Result<BootReport, BootError> {
        self.kill();
        self.booted += 1;
        let rng = ChaCha20Rng::seed_from_u64(self.seed * 1_000 + self.booted);
        let flash = SharedFlash(Rc::clone(&self.flash));
        let near = SharedProximity(Rc::clone(&self.near));
        let (device, report) = Device::boot(flash, near, rng, self.setup(), Monotonic(self.time))?;
        self.device = Some(device);
        Ok(report)
    }

    /// Switches the device off without closing its session.
    pub(crate) fn kill(&mut self) {
        self.cut_wire();
        if let Some(mut device) = self.device.take() {
            while let Some(event) = device.poll_event() {
                self.events.push(event);
            }
        }
        self.flash.borrow_mut().power_on();
    }

    pub(crate) fn cut_power_at(&mut self, cut: Cut) {
        self.flash.borrow_mut().cut_at(cut);
    }

    pub(crate) fn has_power(&self) -> bool {
        self.flash.borrow_mut().read(0, &mut [0; 4]).is_ok()
    }

    pub(crate) fn id(&self) -> ClientId {
        ClientId::Wearable(self.id)
    }

    pub(crate) fn device(&mut self) -> &mut Wearable {
        self.device.as_mut().unwrap()
    }

    pub(crate) fn mode(&self) -> Mode {
        self.device.as_ref().unwrap().mode()
    }

    pub(crate) fn now(&self) -> Monotonic {
        Monotonic(self.time)
    }

    pub(crate) fn gateway_now(&self) -> Now {
        let Now { wall, mono } = now_at(self.time);
        Now { wall: UnixMillis(wall.0.saturating_add_signed(self.wall_skew_ms)), mono }
    }

    pub(crate) fn is_online(&self) -> bool {
        self.mode() == Mode::Working(Link::Online)
    }

    // User actions.

    pub(crate) fn hold(&mut self, time: Duration) {
        let now = self.now();
        self.device().button(true, now);
        self.run(time);
        let now = self.now();
        self.device().button(false, now);
        self.settle();
    }

    pub(crate) fn open_window(&mut self) -> Option<PairingCode> {
        self.hold(HOLD);
        self.device().code()
    }

    pub(crate) fn slide(&mut self, switch: Switch) {
        self.switch = switch;
        let now = self.now();
        self.device().slide(switch, now);
    }

    /// The doctor enters the code that the device shows.
    pub(crate) fn enter_at_gateway(&mut self, gateway: usize, code: PairingCode) {
        let id = self.id();
        self.gateways[gateway].offer_code(id, code);
    }

    /// Opens a pairing offer at the gateway and returns its code.
    pub(crate) fn offer(&mut self, gateway: usize) -> PairingCode {
        let id = self.id();
        self.gateways[gateway].offer(id, &mut self.rng)
    }

    /// Pairs with the active gateway, using the code that the device displays.
    pub(crate) fn pair(&mut self) {
        let code = self.open_window().unwrap();
        self.enter_at_gateway(self.answers, code);
        assert!(self.run_until(Duration::from_secs(30), Self::is_online), "{:?}", self.events);
    }

    /// Records one heart rate sample.
    pub(crate) fn sample(&mut self) -> Result<Option<Gap>, RecordError> {
        let now = self.now();
        let rate = 60 + i32::try_from(self.time / 1_000 % 40).unwrap();
        let quantities = vec![KnownQuantity::HEART_RATE.measured(rate, 0)];
        let taken = self.device().record(quantities, true, now);
        self.settle();
        taken
    }

    /// Records one sample per second for `seconds`.
    pub(crate) fn sample_for(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.sample().unwrap();
            self.run(Duration::from_secs(1));
        }
    }

    /// Returns the sorted sequence numbers of the samples that a gateway has stored.
    pub(crate) fn stored_at(&self, gateway: usize) -> Vec<u64> {
        let mut numbers = self.received_by(gateway);
        numbers.sort_unstable();
        numbers
    }

    /// Returns the sample sequence numbers in the order in which a gateway first received them.
    pub(crate) fn received_by(&self, gateway: usize) -> Vec<u64> {
        let samples = self.gateways[gateway].batches.iter().flat_map(|batch| &batch.samples);
        let mut seen = BTreeSet::new();
        samples.map(|sample| sample.seq.0).filter(|seq| seen.insert(*seq)).collect()
    }

    /// Ends the session as if another device with the same keys had logged in.
    pub(crate) fn displace(&mut self) {
        let (wire, now) = (self.wire.as_ref().unwrap(), self.gateway_now());
        let why = postcard::to_allocvec(&DisconnectReason::Displaced).unwrap();
        self.gateways[wire.gateway].say_bytes(wire.id, Opcode::Disconnect, &why, now);
        assert!(self.run_until(Duration::from_secs(1), |world| !world.is_online()));
    }

    // Time and network simulation.

    /// Advances the simulation by `time`.
    pub(crate) fn run(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Runs until `holds` is true or `limit` elapses, and returns whether the condition was met.
    pub(crate) fn run_until(&mut self, limit: Duration, mut holds: impl FnMut(&Self) -> bool) -> bool {
        let end = self.time + u64::try_from(limit.as_millis()).unwrap();
        loop {
            self.settle();
            let due = self.device.as_ref().and_then(Device::poll_timeout);
            assert!(
                due.is_none_or(|due| due > self.now()) || !self.has_power(),
                "the device's timer is still due after it was handled"
            );
            if holds(self) {
                return true;
            }
            if self.device.is_none() || !self.has_power() {
                return false;
            }
            let next = self.next_time().max(self.time + 1);
            if next > end {
                self.time = end;
                self.settle();
                return holds(self);
            }
            self.time = next;
        }
    }

    fn next_time(&self) -> u64 {
        let device = self.device.as_ref().and_then(Device::poll_timeout).map(|due| due.0);
        let gateways = self.gateways.iter().filter_map(ProtocolTestGateway::next_time);
        let wires = self
            .wire
            .iter()
            .flat_map(|wire| wire.to_gateway.front().into_iter().chain(wire.to_device.front()));
        let closing = self.wire.iter().filter(|wire| wire.closed).map(|_| self.time + 1);
        device
            .into_iter()
            .chain(gateways)
            .chain(wires.map(|(at, _)| *at))
            .chain(closing)
            .min()
            .unwrap_or(u64::MAX)
    }

    /// Processes all timers and deliveries that are due, without advancing time.
    pub(crate) fn settle(&mut self) {
        let at = self.gateway_now();
        for gateway in &mut self.gateways {
            gateway.handle_timeout(at, &mut self.rng);
        }
        loop {
            let now = self.now();
            let Some(device) = &mut self.device else { return };
            if device.poll_timeout().is_some_and(|due| due <= now) {
                device.handle_timeout(now);
            }
            while let Some(event) = device.poll_event() {
                self.events.push(event);
            }
            let moved = self.handle_link_request() | self.deliver_bytes();
            if !moved {
                return;
            }
        }
    }

    fn handle_link_request(&mut self) -> bool {
        let (now, at) = (self.now(), self.gateway_now());
        let Some(device) = &mut self.device else { return false };
        match device.poll_link(now) {
            LinkWish::Nothing => false,
            LinkWish::Dial => {
                self.dials += 1;
                if !self.network {
                    device.handle_closed(now);
                    return true;
                }
                if let Some(said) = &self.stranger {
                    device.handle_connected(now);
                    device.handle_bytes(said, now);
                    return true;
                }
                let id = ConnId(self.next_wire);
                self.next_wire += 1;
                self.gateways[self.answers].accept(id, ClientKind::Wearable, Channel::Plain, at);
                let (to_gateway, to_device) = (VecDeque::new(), VecDeque::new());
                self.wire = Some(Wire { id, gateway: self.answers, to_gateway, to_device, closed: false });
                device.handle_connected(now);
                true
            }
            LinkWish::HangUp => {
                let last: Vec<_> = std::iter::from_fn(|| device.poll_transmit()).collect();
                if let Some(wire) = self.wire.take() {
                    let gateway = &mut self.gateways[wire.gateway];
                    for (_, bytes) in wire.to_gateway {
                        gateway.handle_bytes(wire.id, &bytes, at, &mut self.rng);
                    }
                    for bytes in last {
                        gateway.handle_bytes(wire.id, &bytes, at, &mut self.rng);
                    }
                    gateway.connection_lost(wire.id);
                }
                true
            }
        }
    }

    fn deliver_bytes(&mut self) -> bool {
        let (now, time, at) = (self.now(), self.time, self.gateway_now());
        let mut moved = false;
        let Some(device) = &mut self.device else { return false };
        while let Some(bytes) = device.poll_transmit() {
            moved = true;
            self.heard.extend_from_slice(&bytes);
            if let Some(wire) = &mut self.wire {
                wire.to_gateway.push_back((time + self.rng.next_u64() % DELAY, bytes));
            }
        }
        for (number, gateway) in self.gateways.iter_mut().enumerate() {
            for (id, bytes) in gateway.take_output() {
                moved = true;
                let Some(wire) = self.wire.as_mut().filter(|w| w.id == id && w.gateway == number) else {
                    continue;
                };
                match bytes {
                    Some(bytes) => wire.to_device.push_back((time + self.rng.next_u64() % DELAY, bytes)),
                    None => wire.closed = true,
                }
            }
        }
        let Some(wire) = &mut self.wire else { return moved };
        let arrives = |queue: &mut VecDeque<(u64, Vec<u8>)>| queue.pop_front_if(|(at, _)| *at <= time);
        let up = arrives(&mut wire.to_gateway);
        let down = if up.is_none() { arrives(&mut wire.to_device) } else { None };
        let Some((_, bytes)) = up.as_ref().or(down.as_ref()) else {
            if wire.closed && wire.to_device.is_empty() {
                self.wire = None;
                device.handle_closed(now);
                moved = true;
            }
            return moved;
        };
        if self.cut_one_in > 0 && self.rng.next_u64().is_multiple_of(self.cut_one_in) {
            // The device may receive half a frame before the connection drops.
            let part = bytes.len() / 2;
            if down.is_some() {
                device.handle_bytes(&bytes[..part], now);
            }
            self.cut_wire();
            if let Some(device) = &mut self.device {
                device.handle_closed(now);
            }
            return true;
        }
        if up.is_some() {
            let (id, gateway) = (wire.id, wire.gateway);
            self.gateways[gateway].handle_bytes(id, bytes, at, &mut self.rng);
        } else {
            self.heard.extend_from_slice(bytes);
            device.handle_bytes(bytes, now);
        }
        true
    }

    /// Drops the connection at the gateway without notifying the device.
    fn cut_wire(&mut self) {
        if let Some(wire) = self.wire.take() {
            self.gateways[wire.gateway].connection_lost(wire.id);
        }
    }

    /// Switches the network on or off.
    pub(crate) fn set_network(&mut self, on: bool) {
        self.network = on;
        if !on && self.wire.is_some() {
            self.cut_wire();
            let now = self.now();
            self.device().handle_closed(now);
        }
    }
}

pub(crate) fn now_at(time: u64) -> Now {
    Now { wall: UnixMillis(WALL_START + time), mono: Monotonic(time) }
}
