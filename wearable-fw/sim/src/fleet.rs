//! Runs many wearables in one process for load testing. Each has its own keys, flash and connection. They persist under
//! one directory, so later runs need no pairing codes.
//!
//! This module hands out the codes and collects statistics. [`agent`] runs each device.

use std::{
    collections::{HashSet, VecDeque},
    io::{self, IsTerminal, Read, Write},
    path::PathBuf,
    slice,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, bail};
use clap::Args as Arguments;
use host::{
    command_line::parse_address,
    datadir::{self, DataDir},
    exit::{Exit, ExitError},
    file,
    signals::Signals,
};
use protocol::{id::Seq, pairing::code::PairingCode};
use provision::device::Flags;
use serde_json::{Value, json};
use tokio::{
    sync::{Semaphore, mpsc},
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};
use wearable_core::device::Event;

use crate::{
    act::SimCommand,
    agent::{
        self, CommandRequest, Device, DeviceConfig, DeviceError, DeviceEvent, FlashSize, Pairing, Speed,
    },
    flash::Durable,
    headless,
    scenario::Scenario,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::FleetStats as Tally;

/// Maximum concurrent pairings. A pairing costs the gateway more than a login.
const PAIRINGS: usize = 8;
/// Timeout for pairing one device.
const PAIRING_LIMIT: Duration = Duration::from_secs(120);
/// Timeout for the final acknowledgements at shutdown.
const DRAIN_LIMIT: Duration = Duration::from_secs(20);
/// Interval between progress reports.
const PROGRESS: Duration = Duration::from_secs(1);
/// Maximum size of the pairing code list in bytes.
const MAX_CODES_BYTES: usize = 1 << 20;
/// Upper limit of the acknowledgement latency histogram. Higher latencies are clamped to it.
const SLOWEST_MS: usize = 60_000;
/// Flash size per device: enough for hours of samples, yet small enough for a thousand devices.
const FLASH: FlashSize = FlashSize { samples: 48, thinned: 8, durable: Durable::Program };

/// Arguments of `wearable fleet`.
#[derive(Debug, Clone, Arguments)]
#[command(after_help = "Create codes with: gateway pair --wearable P001 --count N\n\
                  For firmware updates or `wearable ctl`, create single devices instead with: maker factory\n\
                  Exits with status 0 if all samples are acknowledged, otherwise 3.")]
pub struct FleetArgs {
    /// Number of wearables
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9_999))]
    pub count: u16,

    /// The gateway's address for wearables [default: the provisioned address, or 127.0.0.1:7301]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    pub gateway: Option<String>,

    /// File of pairing codes for unpaired devices, one per line; "-" reads standard input
    #[arg(long, value_name = "FILE|-", conflicts_with = "provision")]
    pub codes: Option<PathBuf>,

    /// Provisioning options, with which devices print their own codes as events.
    #[command(flatten)]
    pub provision: Flags,

    /// Directory for the devices' keys and samples
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Playback speed: 0.1 to 1000 times real time
    #[arg(long, value_name = "FACTOR", default_value = "1")]
    pub speed: Speed,

    /// Scenario to simulate: a built-in name or a file
    #[arg(long, value_name = "NAME|FILE", default_value = "normal")]
    pub scenario: String,

    /// Base random seed for the simulated patients
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,

    /// Stop N seconds after all devices have started [default: run until interrupted]
    #[arg(long, value_name = "N")]
    pub seconds: Option<u64>,

    /// Print the summary as JSON
    #[arg(long)]
    pub json: bool,
}

impl FleetArgs {
    /// Builds the fleet's configuration.
    ///
    /// # Errors
    /// [`ExitError`] if the codes or scenario cannot be read, or no data directory is available.
    pub fn into_config(self, stdin: &mut impl Read) -> Result<FleetConfig, ExitError> {
        let codes = self.codes.map(|path| {
            let wrong =
                |why: String| ExitError::new(Exit::Usage, format!("--codes {}: {why}", path.display()));
            let read = match path.to_str() {
                Some("-") => file::read_from(stdin, MAX_CODES_BYTES),
                _ => file::read(&path, MAX_CODES_BYTES),
            };
            let text = read.and_then(|bytes| file::text(&bytes)).map_err(|error| wrong(error.to_string()))?;
            let codes = read_codes(&text);
            if codes.is_empty() {
                Err(wrong("no code found; expected pairing codes such as ABC-DEF-GH2".into()))
            } else {
                Ok(codes)
            }
        });
        let folder = match self.data_dir {
            Some(folder) => folder,
            None => datadir::home()?.join("fleet"),
        };
        Ok(FleetConfig {
            count: self.count.into(),
            gateway: self.gateway,
            codes: codes.transpose()?.unwrap_or_default(),
            provision: self.provision,
            folder,
            speed: self.speed,
            scenario: Scenario::load(&self.scenario)?,
            seed: self.seed,
            seconds: self.seconds,
        })
    }
}

/// Start-up configuration of a fleet.
#[derive(Debug)]
pub struct FleetConfig {
    pub count: usize,
    /// The gateway's `HOST:PORT` for wearables, if the user specified it.
    pub gateway: Option<String>,
    /// Pairing codes from the gateway, for devices that are not paired yet.
    pub codes: VecDeque<PairingCode>,
    /// Provisioning options, as an alternative to `codes`.
    pub provision: Flags,
    /// The parent of all the devices' data directories.
    pub folder: PathBuf,
    pub speed: Speed,
    /// The scenario that every patient follows.
    pub scenario: Scenario,
    /// Base random seed. Each device adds its own number.
    pub seed: u64,
    /// How long to run once all devices are paired, or `None` to run until interrupted.
    pub seconds: Option<u64>,
}

/// Extracts the unique pairing codes from plain text (the first code on each line) or from JSON (the `code` field of
/// objects, optionally in arrays).
#[must_use]
pub fn read_codes(text: &str) -> VecDeque<PairingCode> {
    let as_json: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(text).into_iter().collect();
    let all: Vec<PairingCode> = match as_json {
        Ok(values) if values.iter().all(|value| value.is_object() || value.is_array()) => {
            let offers = values
                .iter()
                .flat_map(|value| value.as_array().map_or_else(|| slice::from_ref(value), Vec::as_slice));
            offers.filter_map(code_of).collect()
        }
        _ => {
            let ends_word = |c: char| c.is_whitespace() || ",;\"".contains(c);
            text.lines().filter_map(|line| line.split(ends_word).find_map(|word| word.parse().ok())).collect()
        }
    };
    let mut codes = VecDeque::with_capacity(all.len());
    let mut known = HashSet::with_capacity(all.len());
    codes.extend(all.into_iter().filter(|code| known.insert(code.to_string())));
    codes
}

fn code_of(offer: &Value) -> Option<PairingCode> {
    offer.as_str().or_else(|| offer.get("code")?.as_str())?.parse().ok()
}

/// Statistics of a fleet run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetStats {
    /// Number of paired devices.
    pub paired: usize,
    pub sessions: u64,
    /// Number of lost or failed connections.
    pub disconnected: u64,
    pub taken: u64,
    /// Number of acknowledged samples.
    pub acknowledged: u64,
    /// Number of samples that were dropped or could not be stored.
    pub lost: u64,
    /// Histogram of acknowledgement latency, with one bucket per millisecond.
    times: Vec<u64>,
    /// The first error that occurred.
    pub trouble: Option<String>,
}

impl Default for FleetStats {
    fn default() -> Self {
        Self {
            paired: 0,
            sessions: 0,
            disconnected: 0,
            taken: 0,
            acknowledged: 0,
            lost: 0,
            times: vec![0; SLOWEST_MS + 1],
            trouble: None,
        }
    }
}

impl FleetStats {
    fn acknowledge(&mut self, after: Duration) {
        self.acknowledged += 1;
        let millis = usize::try_from(after.as_millis()).unwrap_or(SLOWEST_MS).min(SLOWEST_MS);
        if let Some(times) = self.times.get_mut(millis) {
            *times += 1;
        }
    }

    /// Returns a percentile of the latency from sampling to acknowledgement, in milliseconds.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Option<usize> {
        let wanted = (self.acknowledged * percent).div_ceil(100).max(1);
        let mut seen = 0;
        self.times.iter().position(|times| {
            seen += times;
            seen >= wanted
        })
    }

    fn record_error(&mut self, why: String) {
        self.trouble.get_or_insert(why);
    }
}

/// A device's event with the time it was received.
struct FleetEvent {
    device: usize,
    at: Instant,
    event: DeviceEvent,
}

/// Runs a fleet to completion and writes status lines to `progress`.
///
/// # Errors
/// Fails if the data directory is unusable, a start-up task panics, or no device can be paired.
pub async fn run(
    config: FleetConfig,
    progress: &mut (impl Write + Send),
) -> anyhow::Result<(FleetStats, Duration)> {
    let FleetConfig { count, gateway, codes, provision, folder, speed, scenario, seed, seconds } = config;
    let mut signals = Signals::listen(false).context("cannot install the termination signal handlers")?;
    // Lock the directory so that only one fleet uses it.
    let _lock = DataDir::open(&folder)?;
    let (news, mut heard) = mpsc::channel(65_536);
    let permits = Arc::new(Semaphore::new(PAIRINGS));
    let codes = Arc::new(Mutex::new(codes));
    let mut starting = JoinSet::new();
    for number in 1..=count {
        let called = name_of(number);
        let address = gateway.as_deref().unwrap_or(agent::DEFAULT_GATEWAY).to_owned();
        let config = DeviceConfig {
            scenario: scenario.clone(),
            seed: Some(seed.wrapping_add(number as u64)),
            speed,
            flash: FLASH,
            provision,
            is_gateway_chosen: gateway.is_some(),
            ..DeviceConfig::new(called.parse()?, address, folder.join(called))
        };
        starting.spawn(start(number, config, Arc::clone(&codes), Arc::clone(&permits), news.clone()));
    }
    drop(news);
    let mut tally = FleetStats::default();
    let mut members: Vec<mpsc::Sender<CommandRequest>> = Vec::with_capacity(count);
    let mut waiting: Vec<VecDeque<(Seq, Instant)>> = vec![VecDeque::new(); count + 1];
    let began = Instant::now();
    let mut all_there: Option<Instant> = None;
    let mut tick = tokio::time::interval(PROGRESS);
    let is_terminal = io::stderr().is_terminal();
    let mut ticks = 0_u32;
    let started = loop {
        let end = all_there.zip(seconds).map(|(there, seconds)| there + Duration::from_secs(seconds));
        tokio::select! {
            Some(started) = starting.join_next() => {
                match started.context("a device failed")? {
                    Ok(orders) => members.push(orders),
                    Err(error) => {
                        let why = format!("{error:#}");
                        if tally.trouble.is_none() {
                            writeln!(progress, "{why}").ok();
                        }
                        tally.record_error(why);
                    }
                }
                tally.paired = members.len();
                all_there = starting.is_empty().then(Instant::now);
            }
            Some(news) = heard.recv() => match &news.event {
                DeviceEvent::Provisioning(view) if provision.provision => {
                    // Ignore write errors, because the reader may close the pipe once it has the codes.
                    writeln!(io::stdout(), "{}", headless::provisioning(view, Some(&name_of(news.device)))).ok();
                }
                _ => record_event(&mut tally, &mut waiting, news),
            },
            _ = tick.tick() => {
                ticks += 1;
                if is_terminal || ticks.is_multiple_of(10) {
                    print_progress(progress, &tally, count, began.elapsed(), is_terminal);
                }
            }
            () = wait_for_deadline(end) => break all_there.unwrap_or(began),
            () = signals.next() => break all_there.unwrap_or(began),
        }
        if all_there.is_some() && members.is_empty() {
            bail!("no wearable could be paired: {}", tally.trouble.unwrap_or_default());
        }
    };
    let ran = started.elapsed();
    starting.abort_all();
    // Stop sampling and let each device deliver its backlog, then stop any that remain.
    for act in [SimCommand::Finish, SimCommand::Stop] {
        for orders in &members {
            orders.try_send(act.clone().into()).ok();
        }
        let draining = async {
            while let Some(news) = heard.recv().await {
                record_event(&mut tally, &mut waiting, news);
            }
        };
        timeout(DRAIN_LIMIT, draining).await.ok();
    }
    print_progress(progress, &tally, count, began.elapsed(), false);
    Ok((tally, ran))
}

fn name_of(number: usize) -> String {
    format!("F{number:04}")
}

/// Starts a device and forwards its events. Returns once it is paired.
async fn start(
    number: usize,
    config: DeviceConfig,
    codes: Arc<Mutex<VecDeque<PairingCode>>>,
    permits: Arc<Semaphore>,
    news: mpsc::Sender<FleetEvent>,
) -> anyhow::Result<mpsc::Sender<CommandRequest>> {
    let called = config.name.clone();
    let at_rest = Flags { provision: false, ..config.provision };
    match agent::start(DeviceConfig { provision: at_rest, ..config.clone() }) {
        Ok(device) => {
            let orders = device.orders.clone();
            tokio::spawn(forward_events(number, device.events, news));
            return Ok(orders);
        }
        Err(DeviceError::Unpaired) => {}
        Err(error) => return Err(anyhow::Error::new(error).context(called)),
    }
    if config.provision.provision {
        // Provisioning needs no timeout or permit here: the code expires by itself, and the gateway limits
        // concurrency.
        let provisioned = until_paired(number, config, news).await;
        return provisioned.with_context(|| format!("{called} could not be provisioned"));
    }
    let _permit = permits.acquire_owned().await?;
    let code = codes.lock().unwrap_or_else(PoisonError::into_inner).pop_front().with_context(|| {
        format!(
            "{called} is not paired and no code is left; get more with: gateway pair --wearable P001 --count N"
        )
    })?;
    let pairing = until_paired(number, DeviceConfig { pairing: Some(Pairing::Enter(code)), ..config }, news);
    let limited = timeout(PAIRING_LIMIT, pairing).await;
    limited.map_err(anyhow::Error::from).flatten().with_context(|| format!("{called} could not be paired"))
}

async fn until_paired(
    device: usize,
    config: DeviceConfig,
    news: mpsc::Sender<FleetEvent>,
) -> anyhow::Result<mpsc::Sender<CommandRequest>> {
    let Device { mut events, orders, task, .. } = agent::start(config)?;
    while let Some(event) = events.recv().await {
        match event {
            DeviceEvent::Device(Event::Bound { .. }) => {
                tokio::spawn(forward_events(device, events, news));
                return Ok(orders);
            }
            DeviceEvent::Provisioning(_) => {
                news.send(FleetEvent { device, at: Instant::now(), event }).await?;
            }
            _ => {}
        }
    }
    task.await??;
    bail!("the device stopped before it was paired")
}

async fn forward_events(
    device: usize,
    mut events: mpsc::Receiver<DeviceEvent>,
    news: mpsc::Sender<FleetEvent>,
) {
    while let Some(event) = events.recv().await {
        if news.send(FleetEvent { device, at: Instant::now(), event }).await.is_err() {
            return;
        }
    }
}

fn record_event(
    tally: &mut FleetStats,
    waiting: &mut [VecDeque<(Seq, Instant)>],
    FleetEvent { device, at, event }: FleetEvent,
) {
    let Some(waiting) = waiting.get_mut(device) else { return };
    match event {
        DeviceEvent::Taken(seq, _) => {
            tally.taken += 1;
            waiting.push_back((seq, at));
        }
        DeviceEvent::Device(Event::Acknowledged(seq)) => {
            while let Some((_, taken)) = waiting.pop_front_if(|(taken, _)| *taken <= seq) {
                tally.acknowledge(at - taken);
            }
        }
        DeviceEvent::Device(Event::Session { .. }) => tally.sessions += 1,
        DeviceEvent::Device(Event::Disconnected(why)) => {
            tally.disconnected += 1;
            tally.record_error(why);
        }
        DeviceEvent::Device(Event::Refused(why) | Event::Storage(why)) => tally.record_error(why),
        DeviceEvent::Device(Event::Lost(gap)) => tally.lost += gap.samples,
        DeviceEvent::NotStored(why) => {
            tally.lost += 1;
            tally.record_error(why);
        }
        DeviceEvent::Missed(events) => {
            tally.record_error(format!("{events} device events were dropped because the queue was full"));
        }
        _ => {}
    }
}

async fn wait_for_deadline(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

fn print_progress(progress: &mut impl Write, tally: &FleetStats, count: usize, after: Duration, over: bool) {
    let FleetStats { paired, taken, acknowledged, lost, .. } = tally;
    let text = format!(
        "SIMULATED fleet, {:>4} s: {paired} of {count} paired, {taken} samples, {acknowledged} acknowledged, {lost} lost",
        after.as_secs()
    );
    // A failure to print progress must not stop the fleet.
    if over { write!(progress, "\r{text}") } else { writeln!(progress, "{text}") }.ok();
    progress.flush().ok();
}

/// Formats the run's summary as text or JSON.
#[must_use]
pub fn summary(count: usize, tally: &FleetStats, ran: Duration, as_json: bool) -> String {
    let FleetStats { paired, sessions, disconnected, taken, acknowledged, lost, trouble, .. } = tally;
    let [p50, p95] = [50, 95].map(|percent| tally.percentile(percent));
    if as_json {
        let report = json!({
            "simulated": true, "wearables": count, "paired": paired, "seconds": ran.as_secs(), "sessions": sessions,
            "disconnected": disconnected, "taken": taken, "acknowledged": acknowledged,
            "waiting": taken.saturating_sub(*acknowledged + lost), "lost": lost,
            "acknowledged_ms": {"p50": p50, "p95": p95}, "trouble": trouble,
        });
        return format!("{report}\n");
    }
    let millis = |time: Option<usize>| time.map_or_else(|| "--".into(), |millis| format!("{millis} ms"));
    let mut text = format!(
        "SIMULATED fleet of {count} wearables, {} s\n\
         paired                 {paired}\n\
         sessions               {sessions} ({disconnected} connections lost)\n\
         samples taken          {taken}\n\
         acknowledged           {acknowledged}, half within {}, 95 of 100 within {}\n\
         waiting                {}\n\
         lost                   {lost}\n",
        ran.as_secs(),
        millis(p50),
        millis(p95),
        taken.saturating_sub(*acknowledged + lost),
    );
    if let Some(error) = trouble {
        text += &format!("first trouble          {error}\n");
    }
    text
}

/// Returns the exit status: success only if every device paired and every sample was acknowledged.
#[must_use]
pub fn exit_of(count: usize, tally: &FleetStats) -> Exit {
    let all = tally.paired == count && tally.lost == 0 && tally.acknowledged >= tally.taken;
    if all { Exit::Done } else { Exit::InPart }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_parse_from_gateway_output() {
        let expected: VecDeque<PairingCode> =
            ["ABC-DEF-GH2", "ABC-DEF-GH3"].map(|code| code.parse().unwrap()).into();
        for text in [
            "ABC-DEF-GH2\n\nABC-DEF-GH3\n",
            "1  ABC-DEF-GH2  P001\n2  ABC-DEF-GH3  P001\nno code here",
            "{\"code\":\"ABC-DEF-GH2\"}\n{\"code\":\"ABC-DEF-GH3\"}",
            "[{\"code\":\"ABC-DEF-GH2\"},\"ABC-DEF-GH3\"]",
            "{\n  \"code\": \"ABC-DEF-GH2\"\n}\n{\n  \"code\": \"ABC-DEF-GH3\"\n}\n",
            "code ABC-DEF-GH2   good for 10 minutes and 3 tries\n\
             type on the wearable's machine:  wearable --gateway 127.0.0.1:7301 --pair ABC-DEF-GH2\n\
             code ABC-DEF-GH3   good for 10 minutes and 3 tries\n\
             type on the wearable's machine:  wearable --gateway 127.0.0.1:7301 --pair ABC-DEF-GH3\n",
            "bed;code\n1;ABC-DEF-GH2\n2;\"ABC-DEF-GH3\"\n",
        ] {
            assert_eq!(read_codes(text), expected, "{text}");
        }
        assert!(read_codes("nothing\n").is_empty());
    }

    #[test]
    fn percentiles_cover_all_acknowledgements() {
        let mut tally = FleetStats::default();
        assert_eq!(tally.percentile(50), None);
        (1..=100).for_each(|millis| tally.acknowledge(Duration::from_millis(millis)));
        tally.acknowledge(Duration::from_secs(1_000));
        assert_eq!(
            [50, 95, 100].map(|percent| tally.percentile(percent)),
            [Some(51), Some(96), Some(SLOWEST_MS)]
        );
    }

    #[test]
    fn cumulative_acknowledgement_counts_each_sample_once() {
        let (mut tally, mut waiting) = (FleetStats::default(), vec![VecDeque::new(); 2]);
        let start = Instant::now();
        let mut heard = |at, event| {
            let at = start + Duration::from_millis(at);
            record_event(&mut tally, &mut waiting, FleetEvent { device: 1, at, event });
        };
        for number in 1..=3 {
            heard(number, DeviceEvent::Taken(Seq(number), vec![]));
        }
        for at in [10, 20] {
            heard(at, DeviceEvent::Device(Event::Acknowledged(Seq(2))));
        }
        assert_eq!((tally.taken, tally.acknowledged, tally.percentile(100)), (3, 2, Some(9)));
        assert_eq!(exit_of(0, &tally), Exit::InPart);
        assert!(summary(1, &tally, Duration::ZERO, true).contains("\"waiting\":1"));
    }
}
