//! Verbs about wearables: settings, waveforms, firmware.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Subcommand;
use host::{
    Clock,
    exit::{Exit, Stop},
    file,
    signals::Signals,
};
use protocol::{
    cadence::{Cadence, Interval, IntervalError, Settings},
    image,
    waveform::{MAX_SECONDS, Signal},
};
use serde::Serialize;
use serde_json::json;

use super::{
    Common,
    ask::{agreed, device_names},
    line,
    print::{firmware, interval},
};
use crate::{
    console::bed::pieces,
    control::Request,
    happening::Happening,
    sentence::several,
    ward::{
        event::WardEvent,
        view::{ClockSet, ImageView, PatientView, SettingsView, WaveformAsked, WearableView},
    },
    when,
};

/// How long after a signal's last second its last samples are waited for.
const LATE: Duration = Duration::from_secs(5);
/// Longest file of the maker's public key, and of a signed image, in bytes.
const MAX_KEY_FILE: usize = 256;
const MAX_IMAGE: usize = image::HEADER + image::MAX_BODY as usize;

/// What can be done with firmware.
#[derive(Debug, Subcommand)]
pub enum FirmwareVerb {
    /// Keep a signed image and offer it to the wearables that it fits.
    Publish {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// The image, as made by: maker firmware sign.
        file: PathBuf,
        /// The maker's public key (64 hexadecimal digits): refuse what it did not sign.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
    },
    /// List the images that are offered.
    List {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
    },
    /// Offer an image no more; wearables that run it keep it.
    Withdraw {
        /// Which gateway.
        #[command(flatten)]
        common: Common,
        /// Its number in the list.
        image: u32,
    },
}

/// A signal by its name.
pub(super) fn parse_signal(text: &str) -> Result<Signal, String> {
    let named = Signal::ALL.iter().find(|signal| signal.to_string() == text);
    let names = || Signal::ALL.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    named.copied().ok_or_else(|| format!("a signal is one of {}", names()))
}

pub(super) async fn list(common: &Common, is_wide: bool) -> Result<(), Stop> {
    let mut all: Vec<WearableView> = common.ask(&Request::Wearables {}).await?;
    if common.json {
        return super::json(&all);
    }
    // Whose they are and when they last sent something, the beds know.
    let beds: Vec<PatientView> = common.ask(&Request::Patients {}).await?;
    let images: Vec<ImageView> = common.ask(&Request::Firmware {}).await?;
    for told in all.iter_mut().filter_map(|wearable| wearable.status.as_mut()) {
        // A wearable tells of its last refusal for good, also when that image was withdrawn.
        let is_offered = |version: u32| {
            images.iter().any(|image| image.version == version && image.hardware == told.hardware)
        };
        if let Some(update) = told.update.as_mut().filter(|update| !is_offered(update.version)) {
            update.refusal = None;
        }
    }
    line(super::print::wearables(&all, &beds, Clock::start().now().wall, is_wide).trim_end())
}

/// The intervals that somebody typed.
#[derive(Debug, Clone, Copy)]
struct Wanted {
    sample: Option<Interval>,
    upload: Option<Interval>,
}

impl Wanted {
    fn new(sample: Option<Duration>, upload: Option<Duration>) -> Result<Self, IntervalError> {
        let interval = |typed: Option<Duration>| typed.map(Interval::try_from).transpose();
        let (sample, upload) = (interval(sample)?, interval(upload)?);
        sample.zip(upload).map(|(sample, upload)| Settings::new(sample, upload)).transpose()?;
        Ok(Self { sample, upload })
    }

    /// What is left out stays, and gives way only as far as no upload may be without a new sample.
    fn over(self, before: Cadence) -> Cadence {
        let [sample, upload] = [self.sample, self.upload].map(|typed| typed.map(Interval::millis));
        let sample_ms = sample.unwrap_or_else(|| before.sample_ms.min(upload.unwrap_or(u32::MAX)));
        Cadence { sample_ms, upload_ms: upload.unwrap_or_else(|| before.upload_ms.max(sample_ms)) }
    }

    /// What to ask before all these are set; nothing if none is slowed.
    fn question(self, all: &[Cadence]) -> Option<String> {
        let is_slowed = |before: &&Cadence| self.over(**before).age_by_design() > before.age_by_design();
        let slowed = all.iter().filter(is_slowed).count();
        let all = several(all.len(), "wearable");
        (slowed > 0).then(|| format!("This slows {slowed} of {all}: alarms of limits come later. Go on?"))
    }
}

/// What a wearable is set to. Of one that an earlier version paired, only its own word is known.
fn cadence_of(wearable: &WearableView) -> Cadence {
    let told = wearable.status.as_ref().map(|told| (told.sample_ms, told.upload_ms));
    let can_be_set = |both: &(u32, u32)| [both.0, both.1].iter().all(|ms| Interval::try_from(*ms).is_ok());
    let known = wearable.set.or_else(|| told.filter(can_be_set));
    known.map_or(Cadence::UNTOLD, |(sample_ms, upload_ms)| Cadence { sample_ms, upload_ms })
}

/// The wearable of a name or the start of a UUID.
fn named<'a>(all: &'a [WearableView], typed: &str) -> Option<&'a WearableView> {
    let called = |is: fn(&str, &str) -> bool| {
        all.iter().find(|one| one.name.as_deref().is_some_and(|name| is(name, typed)))
    };
    let called = called(str::eq).or_else(|| called(str::eq_ignore_ascii_case));
    called.or_else(|| all.iter().find(|one| one.id.starts_with(&typed.to_ascii_lowercase())))
}

/// Sets one wearable; `None`: all that take settings.
pub(super) async fn settings(
    common: &Common,
    wearable: Option<String>,
    sample: Option<Duration>,
    upload: Option<Duration>,
    yes: bool,
) -> Result<(), Stop> {
    let wanted = Wanted::new(sample, upload).map_err(|error| Stop::new(Exit::Usage, error.to_string()))?;
    let request = |name, before| {
        let Cadence { sample_ms, upload_ms } = wanted.over(before);
        Request::Settings { name, sample_ms, upload_ms }
    };
    let called = device_names(common).await;
    let said = |set: &SettingsView| said_of_settings(set, &called(&set.wearable));
    let mut gateway = common.connect().await?;
    let mut all: Vec<WearableView> = gateway.ask(&Request::Wearables {}).await?;
    if let Some(wearable) = wearable {
        // The gateway says what is wrong with a name.
        let before = named(&all, &wearable).map_or(Cadence::UNTOLD, cadence_of);
        return common.print(&request(wearable, before), said).await.map(drop);
    }
    all.sort_by_cached_key(|wearable| (pieces(&wearable.patient), wearable.name.clone()));
    all.retain(|wearable| !wearable.only_sends());
    if let Some(question) = wanted.question(&all.iter().map(cadence_of).collect::<Vec<_>>()) {
        agreed(yes, || question)?;
    }
    let mut done: Vec<SettingsView> = Vec::new();
    for wearable in all {
        let set = gateway.ask(&request(wearable.id.clone(), cadence_of(&wearable))).await?;
        if !common.json {
            line(&said(&set))?;
        }
        done.push(set);
    }
    match (common.json, done.is_empty()) {
        (true, _) => super::json(&done),
        (false, true) => line("no wearable that takes settings is paired; see: gateway wearables"),
        (false, false) => Ok(()),
    }
}

pub(super) async fn set_clock(common: &Common, wearable: Option<String>) -> Result<Vec<ClockSet>, Stop> {
    let called = device_names(common).await;
    let said = |set: &Vec<ClockSet>| {
        let said = |set: &ClockSet| {
            format!("wearable {} is told that it is {}", called(&set.wearable), when::exactly(&set.time))
        };
        let none = "no wearable that is connected and can be told is without a time; see: gateway wearables";
        if set.is_empty() { none.into() } else { set.iter().map(said).collect::<Vec<_>>().join("\n") }
    };
    common.print(&Request::SetClock { name: wearable }, said).await
}

fn said_of_settings(set: &SettingsView, name: &str) -> String {
    let [sample, upload] = [set.sample_ms, set.upload_ms].map(interval);
    let when = if set.told { "it is being told" } else { "it is told after its next login" };
    format!("wearable {name} shall measure every {sample} and send every {upload}; {when}")
}

pub(super) async fn firmware_verb(verb: FirmwareVerb) -> Result<(), Stop> {
    match verb {
        FirmwareVerb::Publish { common, file: image, key } => {
            let image = hex::encode(read(&image, MAX_IMAGE)?);
            let key = key.as_deref().map(read_public_key).transpose()?;
            // Asked first: an error would not tell whether the image is published.
            let wearables: Vec<WearableView> = common.ask(&Request::Wearables {}).await?;
            let published: ImageView = common.ask(&Request::PublishFirmware { image, key }).await?;
            let offered = Offered::of(&published, &wearables);
            if common.json {
                let told =
                    Published { image: &published, offered: offered.fits, not_connected: offered.absent };
                return line(&serde_json::to_string(&told).unwrap_or_default());
            }
            let judged = if published.verified {
                "its signature was checked"
            } else {
                "its signature was not checked here; publish it again with --key FILE"
            };
            let ImageView { image, version, hardware, length, .. } = &published;
            line(&format!("image {image}: version {version} for {hardware}, {length} bytes, {judged}"))?;
            line(&offered.sentence(hardware))?;
            if offered.fits > 0 { line("how far each is: gateway wearables --wide") } else { Ok(()) }
        }
        FirmwareVerb::List { common } => {
            common.print(&Request::Firmware {}, |images: &Vec<ImageView>| firmware(images)).await.map(drop)
        }
        FirmwareVerb::Withdraw { common, image } => {
            let said = |image: &u32| format!("image {image} is offered no more");
            common.print(&Request::WithdrawFirmware { image }, said).await.map(drop)
        }
    }
}

fn read(path: &Path, limit: usize) -> Result<Vec<u8>, Stop> {
    file::read(path, limit).map_err(|error| Stop::new(Exit::Usage, format!("{}: {error}", path.display())))
}

/// The text of a maker's public key.
pub(super) fn read_public_key(path: &Path) -> Result<String, Stop> {
    let usage = |why: String| Stop::new(Exit::Usage, format!("{} {why}", path.display()));
    let text = file::text(&read(path, MAX_KEY_FILE)?)
        .map_err(|error| usage(format!("is no maker's key: {error}")))?;
    if text.starts_with("secret ") {
        return Err(usage(format!(
            "is the private key; here belongs its public half, {}.pub",
            path.display()
        )));
    }
    Ok(text.trim().to_owned())
}

/// What a program is told of an image.
#[derive(Serialize)]
struct Published<'a> {
    #[serde(flatten)]
    image: &'a ImageView,
    /// Wearables that it fits.
    offered: usize,
    /// Of them, not connected now.
    not_connected: usize,
}

/// Whom an image fits, as far as the wearables have told what they are.
#[derive(Debug, Default, PartialEq)]
struct Offered {
    fits: usize,
    /// Of them, not connected now.
    absent: usize,
    /// They run it, or a newer one.
    up_to_date: usize,
    /// Not heard since the gateway's start.
    unknown: usize,
    /// Other hardware.
    others: BTreeSet<String>,
}

impl Offered {
    fn of(image: &ImageView, wearables: &[WearableView]) -> Self {
        let mut offered = Self::default();
        // Old devices take no firmware.
        for wearable in wearables.iter().filter(|wearable| !wearable.only_sends()) {
            match &wearable.status {
                None => offered.unknown += 1,
                Some(is) if is.hardware != image.hardware => {
                    offered.others.insert(is.hardware.clone());
                }
                Some(is) if is.firmware_version >= image.version => offered.up_to_date += 1,
                Some(_) => {
                    offered.fits += 1;
                    offered.absent += usize::from(!wearable.connected);
                }
            }
        }
        offered
    }

    fn sentence(&self, hardware: &str) -> String {
        let Self { fits, absent, up_to_date, unknown, others } = self;
        let mut said = match (fits, up_to_date) {
            (0, 0) if others.is_empty() => "no wearable here has told what it is".to_owned(),
            (0, 0) => {
                let others = others.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                format!("no wearable here is {hardware}; there are: {others}")
            }
            (0, _) => "all wearables that it is for run this version or a newer one".to_owned(),
            (fits, _) => format!("offered to {fits} wearable{}", if *fits == 1 { "" } else { "s" }),
        };
        if *absent > 0 {
            said += &format!(", {absent} of them not connected now: offered when they are");
        }
        if *unknown > 0 {
            said += &format!("; {unknown} not heard since the gateway's start, and offered then if it fits");
        }
        said
    }
}

/// What came of a signal that was asked for.
#[derive(Debug, Default)]
struct Received {
    boot: Option<String>,
    /// Number of the first sample, and of the one that comes next.
    span: Option<(u64, u64)>,
    /// Samples that came or are missing.
    samples: u64,
    /// Samples that were asked for, once the rate is known.
    wanted: u64,
    missing: Vec<String>,
}

impl Received {
    /// Takes a batch in; false: it brings nothing new.
    fn take(&mut self, boot: &str, first: u64, count: u64, rate_hz: f64, seconds: u16) -> bool {
        if self.boot.as_deref().is_some_and(|known| known != boot) {
            self.missing.push("the device restarted".into());
            self.span = None;
        }
        self.boot = Some(boot.to_owned());
        let (begin, next) = self.span.unwrap_or((first, first));
        if first > next {
            self.missing.push(format!("samples {next} to {}", first - 1));
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "at most 600 s at 10 kHz"
        )]
        let wanted = (rate_hz * f64::from(seconds)).floor() as u64;
        self.wanted = wanted;
        let end = next.max(first + count);
        self.samples += end - next;
        self.span = Some((begin, end));
        end > next
    }

    /// What is missing, the end included.
    fn missing(&self) -> Vec<String> {
        let mut missing = self.missing.clone();
        match self.span {
            None => missing.push("everything: nothing came".into()),
            Some((_, next)) if self.samples < self.wanted => {
                missing.push(format!("the end, from sample {next} on"));
            }
            Some(_) => {}
        }
        missing
    }
}

/// The ECG, or the only signal that an old device has.
async fn usual_signal(common: &Common, typed: &str) -> Result<Signal, Stop> {
    let all: Vec<WearableView> = common.ask(&Request::Wearables {}).await?;
    let found = named(&all, typed);
    Ok(if found.is_some_and(|found| found.origin.is_some()) { Signal::PULSE } else { Signal::ECG })
}

/// Shows a signal. Whoever interrupts it stops it on the device, too.
pub(super) async fn waveform(
    common: &Common,
    wearable: String,
    signal: Option<Signal>,
    seconds: u16,
    csv: bool,
) -> Result<Exit, Stop> {
    let signal = match signal {
        Some(signal) => signal,
        None => usual_signal(common, &wearable).await?,
    };
    let mut signals =
        Signals::listen(false).map_err(|error| Stop::new(Exit::Unavailable, error.to_string()))?;
    let asks = |seconds| Request::Waveform { name: wearable.clone(), signal: signal.to_string(), seconds };
    let (request, mut received) = (asks(seconds), Received::default());
    let interrupted = tokio::select! {
        shown = show(common, &request, seconds, csv, &mut received) => shown.map(|()| false)?,
        () = signals.next() => true,
    };
    if interrupted {
        let stop = asks(0);
        tokio::select! {
            stopped = common.ask::<WaveformAsked>(&stop) => drop(stopped?),
            // Whoever does not want to wait for that either.
            () = signals.next() => {}
        }
    }
    let missing = received.missing();
    if common.json {
        super::json(&json!({ "complete": missing.is_empty(), "missing": missing }))?;
    } else if !missing.is_empty() {
        let stopped = if interrupted { "stopped; " } else { "" };
        writeln!(io::stderr(), "{stopped}missing: {}", missing.join("; ")).ok();
    }
    Ok(if missing.is_empty() { Exit::Done } else { Exit::InPart })
}

async fn show(
    common: &Common,
    request: &Request,
    seconds: u16,
    csv: bool,
    received: &mut Received,
) -> Result<(), Stop> {
    let went_away =
        |error: io::Error| Stop::new(Exit::Unavailable, format!("the gateway went away: {error}"));
    let mut watch = common.connect().await?.watch(false).await.map_err(went_away)?;
    let asked: WaveformAsked = common.ask(request).await?;
    let end = tokio::time::Instant::now() + Duration::from_secs(seconds.into()) + LATE;
    while let Ok(event) = tokio::time::timeout_at(end, watch.next()).await {
        let Some(event) = event else {
            return Err(Stop::new(Exit::Unavailable, "the gateway went away"));
        };
        match &event {
            WardEvent::Waveform { device, signal, boot, first, rate_hz, origin, samples, .. }
                if *device == asked.device && *signal == asked.signal =>
            {
                if samples.is_empty() {
                    let why = if origin.is_some() { ": an old one has only --signal pulse" } else { " now" };
                    return Err(Stop::new(Exit::Failed, format!("the device has no {signal}{why}")));
                }
                let is_first = received.boot.is_none();
                if !received.take(boot, *first, samples.len() as u64, *rate_hz, seconds) {
                    continue;
                }
                if common.json {
                    super::json(&event)?;
                } else {
                    line(batch(&event, is_first, csv).trim_end())?;
                }
                if received.samples >= received.wanted {
                    break;
                }
            }
            WardEvent::Happened(Happening::Disconnected { client, .. })
                if client.id.to_string() == asked.device =>
            {
                break;
            }
            _ => {}
        }
    }
    Ok(())
}

/// A batch for people or for a table; SIMULATED and an origin stand on every line for people and in the head of a table.
fn batch(event: &WardEvent, is_first: bool, csv: bool) -> String {
    let WardEvent::Waveform { signal, first, time, rate_hz, scale, unit, simulated, origin, samples, .. } =
        event
    else {
        return String::new();
    };
    let simulated = if *simulated { " SIMULATED" } else { "" };
    let origin = origin.as_ref().map_or_else(String::new, |origin| format!(" ({origin})"));
    let value = |sample: &i32| f64::from(*sample) * scale;
    let mut text = String::new();
    if csv {
        if is_first {
            writeln!(text, "# {signal}, {rate_hz} Hz, {unit}{simulated}{origin}\nnumber,value").ok();
        }
        for (number, sample) in (*first..).zip(samples) {
            writeln!(text, "{number},{}", trimmed(value(sample))).ok();
        }
        return text;
    }
    let low = samples.iter().min().map(value).unwrap_or_default();
    let high = samples.iter().max().map(value).unwrap_or_default();
    let last = first + samples.len() as u64 - 1;
    let time = time.as_deref().map_or_else(|| "time uncertain".into(), when::exactly);
    format!(
        "{time}{simulated} {signal} {first} to {last}: {} to {} {unit}{origin}",
        trimmed(low),
        trimmed(high)
    )
}

/// Nine decimals are more than any scale has.
fn trimmed(value: f64) -> String {
    let text = format!("{value:.9}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The number of seconds that may be asked for.
pub(super) fn parse_seconds(text: &str) -> Result<u16, String> {
    // Other flags are typed `10s`.
    let seconds = text
        .strip_suffix('s')
        .unwrap_or(text)
        .parse()
        .ok()
        .filter(|seconds| (1..=MAX_SECONDS).contains(seconds));
    seconds.ok_or_else(|| format!("1 to {MAX_SECONDS} seconds"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(batches: &[(&str, u64, u64)]) -> Vec<String> {
        let mut received = Received::default();
        for (boot, first, count) in batches {
            received.take(boot, *first, *count, 100.0, 3);
        }
        received.missing()
    }

    fn wanted(sample: Option<u64>, upload: Option<u64>) -> Wanted {
        Wanted::new(sample.map(Duration::from_secs), upload.map(Duration::from_secs)).unwrap()
    }

    const fn every(sample: u32, upload: u32) -> Cadence {
        Cadence { sample_ms: sample * 1_000, upload_ms: upload * 1_000 }
    }

    #[test]
    fn an_interval_that_is_left_out_stays_unless_it_has_to_give_way() {
        assert_eq!(wanted(Some(1), None).over(every(30, 60)), every(1, 60));
        assert_eq!(wanted(None, Some(300)).over(every(30, 60)), every(30, 300));
        assert_eq!(wanted(Some(120), None).over(every(30, 60)), every(120, 120));
        assert_eq!(wanted(None, Some(1)).over(every(30, 60)), every(1, 1));
    }

    #[test]
    fn whoever_sets_all_is_asked_only_if_some_are_slowed() {
        let all = [every(1, 1), every(1, 60), every(1, 300)];
        assert!(wanted(None, Some(60)).question(&all).unwrap().starts_with("This slows 1 of 3 wearables"));
        assert_eq!(wanted(None, Some(60)).question(&all[1..]), None);
        assert_eq!(wanted(Some(1), None).question(&all), None);
    }

    #[test]
    fn what_is_missing_is_told() {
        assert_eq!(after(&[("a", 7, 100), ("a", 107, 200)]), [""; 0]);
        assert_eq!(after(&[("a", 0, 100), ("a", 150, 150)]), ["samples 100 to 149"]);
        assert_eq!(after(&[("a", 0, 100)]), ["the end, from sample 100 on"]);
        assert_eq!(after(&[]), ["everything: nothing came"]);
        assert_eq!(after(&[("a", 0, 100), ("b", 0, 200)]), ["the device restarted"]);
    }

    #[test]
    fn samples_that_come_twice_count_once() {
        let again = [("a", 0, 100), ("a", 0, 100), ("a", 50, 100)];
        assert_eq!(after(&again), ["the end, from sample 150 on"]);
        assert_eq!(after(&[&again[..], &[("a", 150, 150)]].concat()), [""; 0]);
    }

    #[test]
    fn who_publishes_an_image_hears_whom_it_reaches() {
        let wearable = |hardware: Option<&str>, version: u32, connected: bool| -> WearableView {
            let status = hardware.map(|hardware| {
                json!({
                    "sample_ms": 1, "upload_ms": 1, "reconnects": 0, "waiting": 0, "lost": 0, "firmware": "",
                    "firmware_version": version, "hardware": hardware, "age_ms": 0,
                })
            });
            let view = json!({
                "id": "", "patient": "P001", "connected": connected, "overdue": false, "status": status,
            });
            serde_json::from_value(view).unwrap()
        };
        let image = json!({"image": 1, "hardware": "x", "version": 7, "length": 1, "verified": true, "published": ""});
        let image: ImageView = serde_json::from_value(image).unwrap();
        let said = |wearables: &[WearableView]| Offered::of(&image, wearables).sentence("x");
        let others =
            [wearable(Some("z"), 1, true), wearable(Some("y"), 1, false), wearable(Some("y"), 1, true)];
        assert_eq!(said(&others), "no wearable here is x; there are: y, z");
        let [here, away, newer] =
            [(6, true), (6, false), (7, true)].map(|(v, there)| wearable(Some("x"), v, there));
        assert_eq!(said(std::slice::from_ref(&here)), "offered to 1 wearable");
        let told = said(&[here, away, newer.clone(), wearable(None, 0, false)]);
        assert!(
            told.starts_with("offered to 2 wearables, 1 of them not connected now")
                && told.contains("; 1 not heard")
        );
        assert!(said(&[newer]).contains("run this version"));
    }

    #[test]
    fn a_table_says_what_was_simulated() {
        let event = WardEvent::Waveform {
            device: String::new(),
            signal: "ecg".into(),
            boot: String::new(),
            first: 7,
            time: None,
            rate_hz: 360.0,
            scale: 0.005,
            unit: "mV".into(),
            simulated: true,
            origin: None,
            samples: vec![200, -1],
        };
        assert_eq!(batch(&event, true, true), "# ecg, 360 Hz, mV SIMULATED\nnumber,value\n7,1\n8,-0.005\n");
        assert_eq!(batch(&event, false, false), "time uncertain SIMULATED ecg 7 to 8: -0.005 to 1 mV");
    }
}
