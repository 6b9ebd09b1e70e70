//! Prints the demo's events as timestamped text or as JSON lines. A JSON line is what its program prints when run
//! alone, plus `from` and `at_ms`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    time::Duration,
};

use gateway::ward::alarms::{Level, Limits, Priority, Sign};
use gateway_model::{
    event::{QuantityView, SampleView, WardEvent},
    journal::JournalEvent,
    view::AlertReport,
};
use host::{
    events::EventLines,
    plain::{self, OutputMode},
};
use patient::agent::AgentEvent;
use protocol::{
    alert::Stage,
    credential::{ClientKind, Suite},
    vitals::KnownQuantity,
};
use serde_json::{Value, json};
use tokio::{
    sync::broadcast::{Receiver, error::RecvError},
    time::MissedTickBehavior,
};
use wearable::agent::DeviceEvent;
use wearable_core::device::Event;

use crate::{
    cost::ResourceUsage,
    event_bus::{DemoEvent, DemoEventKind},
    ward::SampleCounts,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::{Narrator as Teller, Printer as Voice, RunStatistics as Heard};

/// Number of patients whose vitals fit on one line.
const PATIENTS_PER_LINE: usize = 3;
/// Logins are reported individually for up to this many patients; with more, only every tenth is reported.
const MAX_DETAILED_PATIENTS: usize = 6;

/// Writes the demo's output in the selected format.
#[derive(Debug, Clone)]
pub struct Printer {
    form: OutputMode,
    json: EventLines,
}

impl Printer {
    /// Creates a writer for standard output.
    #[must_use]
    pub fn new(form: OutputMode) -> Self {
        let json = if form == OutputMode::Json { EventLines::to_stdout() } else { EventLines::silent() };
        Self { form, json }
    }

    /// Prints a timestamped message in plain-text mode only.
    pub fn say(&self, at: Duration, sentence: &str) {
        if self.form == OutputMode::Plain {
            self.print(&format!("{:>5.1} s  {sentence}", at.as_secs_f32()));
        }
    }

    /// Prints a line verbatim, except in JSON mode.
    pub fn print(&self, line: &str) {
        if self.form != OutputMode::Json {
            // A closed output pipe must not stop the demo.
            plain::print(line).ok();
        }
    }

    /// Prints a program's event in JSON mode only.
    pub(crate) fn emit(&self, at: Duration, from: &str, mut event: Value) {
        if let Some(fields) = event.as_object_mut() {
            fields.insert("from".into(), from.into());
            fields.insert("at_ms".into(), u64::try_from(at.as_millis()).unwrap_or(u64::MAX).into());
            fields.insert("simulated".into(), true.into());
        }
        self.json.emit(&event);
    }
}

/// Turns events into output, with the state needed to relate them to earlier events.
#[derive(Debug)]
pub struct Narrator {
    voice: Printer,
    patients: usize,
    /// When each client began its current pairing or connection attempt.
    began: BTreeMap<String, Duration>,
    codes: BTreeMap<String, String>,
    newest: BTreeMap<String, SampleView>,
    stored: usize,
    /// Number of wearables that have logged in.
    arrived: usize,
    absent: BTreeSet<String>,
    /// The (alert, patient) pairs for which the patient was offline when the alert was sent.
    missed: BTreeSet<(String, String)>,
    counted: BTreeSet<String>,
    /// Receipt latencies of online patients, in milliseconds.
    latencies: Vec<u64>,
    /// Whether the gateway is shutting down, in which case refused connections are expected.
    is_over: bool,
    troubles: Vec<String>,
}

/// Statistics and errors collected for the final summary.
#[derive(Debug, Default)]
pub struct RunStatistics {
    /// Median milliseconds from sending an alert to its receipt, for online patients.
    pub median_ms: Option<u64>,
    /// Number of receipts from which the median latency was calculated.
    pub receipts: usize,
    /// Unexpected errors during the run.
    pub troubles: Vec<String>,
}

impl Narrator {
    /// Creates a narrator for a ward with `patients` patients.
    #[must_use]
    pub const fn new(voice: Printer, patients: usize) -> Self {
        Self {
            voice,
            patients,
            began: BTreeMap::new(),
            codes: BTreeMap::new(),
            newest: BTreeMap::new(),
            stored: 0,
            arrived: 0,
            absent: BTreeSet::new(),
            missed: BTreeSet::new(),
            counted: BTreeSet::new(),
            latencies: Vec::new(),
            is_over: false,
            troubles: Vec::new(),
        }
    }

    /// Prints events until the channel closes, and the latest vitals at the interval `vitals_every`.
    pub async fn listen(mut self, mut news: Receiver<DemoEvent>, vitals_every: Duration) -> RunStatistics {
        let mut tick = tokio::time::interval(vitals_every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                heard = news.recv() => match heard {
                    Ok(DemoEvent { at, what }) => {
                        last = at;
                        self.handle_event(at, &what);
                    }
                    Err(RecvError::Lagged(missed)) => {
                        self.voice.say(last, &format!("({missed} events were skipped because the output could not keep up)"));
                    }
                    Err(RecvError::Closed) => return self.into_statistics(),
                },
                _ = tick.tick() => self.print_vitals(last),
            }
        }
    }

    fn into_statistics(mut self) -> RunStatistics {
        self.latencies.sort_unstable();
        RunStatistics {
            median_ms: self.latencies.get(self.latencies.len() / 2).copied(),
            receipts: self.latencies.len(),
            troubles: self.troubles,
        }
    }

    fn handle_event(&mut self, at: Duration, what: &DemoEventKind) {
        match what {
            DemoEventKind::Gateway(event) => {
                if let Ok(line) = serde_json::to_value(event) {
                    self.voice.emit(at, "gateway", line);
                }
                self.handle_gateway_event(at, event);
            }
            DemoEventKind::Patient(patient, event) => {
                for line in patient::report::lines(event) {
                    self.voice.emit(at, patient.as_str(), line);
                }
                self.handle_patient_event(at, patient.as_str(), event);
            }
            DemoEventKind::Wearable(name, event) => {
                for line in wearable::headless::lines(event) {
                    self.voice.emit(at, name.as_str(), line);
                }
                self.handle_wearable_event(at, name.as_str(), event);
            }
            DemoEventKind::Invited { kind, patient, code } => {
                let line = json!({"event": "invited", "kind": kind.to_string(), "patient": patient.as_str(), "code": code.to_string()});
                self.voice.emit(at, "demo", line);
                if *kind == ClientKind::Patient {
                    self.began.insert(patient.to_string(), at);
                    self.codes.insert(patient.to_string(), code.to_string());
                }
            }
            DemoEventKind::Pulled(patient) => {
                self.voice.emit(at, "demo", json!({"event": "cable_pulled", "patient": patient.as_str()}));
                self.absent.insert(patient.to_string());
                self.voice.say(at, &format!("The network cable of {patient}'s computer is unplugged"));
            }
            DemoEventKind::PluggedIn(patient) => {
                self.voice.emit(
                    at,
                    "demo",
                    json!({"event": "cable_plugged_in", "patient": patient.as_str()}),
                );
                self.voice.say(at, &format!("The network cable of {patient}'s computer is plugged in again"));
            }
            DemoEventKind::Counted(report) => self.count(at, report),
        }
    }

    fn handle_gateway_event(&mut self, at: Duration, event: &WardEvent) {
        let sentence = match event {
            WardEvent::Listening { patients, wearables, doctor, data_dir, .. } => format!(
                "Gateway {doctor} is up: patients over TLS 1.3 on {patients}, wearables on {wearables}\n\
                 {:9}its encrypted database is in {data_dir}",
                ""
            ),
            WardEvent::Vitals { patient, sample, count, .. } => {
                self.stored += count;
                self.newest.insert(patient.clone(), sample.clone());
                return;
            }
            WardEvent::LinesLost { count } => {
                format!("({count} gateway events were skipped because the output could not keep up)")
            }
            WardEvent::Waveform { .. }
            | WardEvent::Picture(_)
            | WardEvent::Beds(_)
            | WardEvent::Alarms(_) => return,
            WardEvent::Happened(journal_event) => match self.describe_journal_event(at, journal_event) {
                Some(sentence) => sentence,
                None => return,
            },
        };
        self.voice.say(at, &sentence);
    }

    /// Returns the demo's own message for a journal event, if any. Unexpected events are reported as errors in the
    /// journal's wording.
    fn describe_journal_event(&mut self, at: Duration, event: &JournalEvent) -> Option<String> {
        match event {
            JournalEvent::Alert { alert, text, recipients, sent, cancels, .. } => {
                self.missed.extend(self.absent.iter().map(|absent| (alert.to_string(), absent.clone())));
                let what = if cancels.is_some() { "cancels the alert" } else { "sends an emergency alert" };
                let sent = sent.unwrap_or_default();
                Some(format!("The doctor {what}: {text:?} (encrypted once, sent to {sent} of {recipients})"))
            }
            JournalEvent::Receipt { alert, patient, stage: Stage::Decrypted, after_ms } => {
                if self.missed.contains(&(alert.to_string(), patient.to_string())) {
                    return Some(format!(
                        "{patient} received the missed alert {:.1} s after it was sent, and returned the receipt",
                        Duration::from_millis(*after_ms).as_secs_f32()
                    ));
                }
                self.latencies.push(*after_ms);
                None
            }
            JournalEvent::Disconnected { client, reason, on_purpose: false, asleep: false }
                if !self.is_over =>
            {
                let should_report = self.absent.contains(client.patient.as_str());
                should_report.then(|| format!("The gateway detects that {} is offline ({reason})", client.id))
            }
            JournalEvent::Alarm { priority: Priority::High, .. } if !self.is_over => {
                Some(event.sentence(ToString::to_string).1)
            }
            JournalEvent::Stopping { .. } => {
                self.print_vitals(at);
                self.is_over = true;
                Some(
                    "The gateway is shutting down; after a restart, clients would reconnect automatically"
                        .into(),
                )
            }
            JournalEvent::Refused { .. }
            | JournalEvent::Gap { .. }
            | JournalEvent::NobodysSamples { .. }
            | JournalEvent::Renumbered { .. }
            | JournalEvent::BrokenChain { .. }
            | JournalEvent::Storage { .. } => {
                self.record_error(at, event.sentence(ToString::to_string).1);
                None
            }
            _ => None,
        }
    }

    fn handle_patient_event(&mut self, at: Duration, patient: &str, event: &AgentEvent) {
        match event {
            AgentEvent::Paired { .. } => {
                let took = self.step_elapsed_ms(patient, at);
                let code = self.codes.get(patient).map(String::as_str).unwrap_or_default();
                self.print_detail(
                    at,
                    &format!("{patient} paired: code {code} typed in, keys exchanged and pinned on both sides, {took} ms"),
                );
            }
            AgentEvent::Connecting { .. } => {
                self.began.insert(patient.to_owned(), at);
            }
            AgentEvent::Session { resumed: false, protected, .. } => {
                let took = self.step_elapsed_ms(patient, at);
                let exchange = if *protected { "post-quantum" } else { "classical" };
                self.print_detail(
                    at,
                    &format!("{patient} logged in: ElGamal signatures verified both ways, TLS with {exchange} key exchange, {took} ms"),
                );
            }
            AgentEvent::Session { resumed: true, .. } => {
                let took = self.step_elapsed_ms(patient, at);
                self.absent.remove(patient);
                self.voice.say(
                    at,
                    &format!("{patient} reconnected automatically with its single-use ticket, {took} ms"),
                );
            }
            AgentEvent::AlertRefused { reason }
            | AgentEvent::Refused { reason }
            | AgentEvent::Storage { fault: Some(reason) } => {
                self.record_error(at, format!("{patient}: {reason}"));
            }
            AgentEvent::Stopped { message } => self.record_error(at, format!("{patient} stopped: {message}")),
            _ => {}
        }
    }

    fn handle_wearable_event(&mut self, at: Duration, name: &str, event: &DeviceEvent) {
        let event = match event {
            DeviceEvent::Device(event) => event,
            DeviceEvent::NotStored(reason) => return self.record_error(at, format!("{name}: {reason}")),
            _ => return,
        };
        match event {
            Event::Session { resumed: false, suite, .. } => {
                self.arrived += 1;
                let exchange = match suite {
                    Suite::Hybrid => "X25519 and ML-KEM-768 together",
                    _ => "X25519",
                };
                self.print_detail(
                    at,
                    &format!("{name} paired and logged in: Ed25519 signatures, key exchange by {exchange}; one sample a second"),
                );
                let should_report = self.arrived.is_multiple_of(10) || self.arrived == self.patients;
                if self.patients > MAX_DETAILED_PATIENTS && should_report {
                    let sentence = format!(
                        "{} of {} patients and their wearables are connected",
                        self.arrived, self.patients
                    );
                    self.voice.say(at, &sentence);
                }
            }
            Event::Session { resumed: true, .. } => self.voice.say(at, &format!("{name} reconnected")),
            Event::Lost(gap) => self.record_error(at, format!("{name} dropped {} samples", gap.samples)),
            Event::Storage(reason) | Event::Refused(reason) => {
                self.record_error(at, format!("{name}: {reason}"));
            }
            _ => {}
        }
    }

    fn print_detail(&self, at: Duration, sentence: &str) {
        if self.patients <= MAX_DETAILED_PATIENTS {
            self.voice.say(at, sentence);
        }
    }

    fn step_elapsed_ms(&mut self, client: &str, at: Duration) -> u128 {
        let began = self.began.insert(client.to_owned(), at).unwrap_or(at);
        at.saturating_sub(began).as_millis()
    }

    fn record_error(&mut self, at: Duration, sentence: String) {
        if self.is_over {
            return;
        }
        self.voice.say(at, &format!("TROUBLE: {sentence}"));
        self.troubles.push(sentence);
    }

    fn count(&mut self, at: Duration, report: &AlertReport) {
        if let Ok(mut line) = serde_json::to_value(report) {
            if let Some(fields) = line.as_object_mut() {
                fields.insert("event".into(), "counted".into());
            }
            self.voice.emit(at, "demo", line);
        }
        let AlertReport { alert, recipients, decrypted, acknowledged, missing, p50_ms, last_ms, .. } = report;
        let mut message = format!("{decrypted} of {recipients} received the alert, {acknowledged} read it");
        let is_first = self.counted.insert(alert.clone());
        if let (true, true, Some(p50), Some(last)) = (is_first, missing.is_empty(), p50_ms, last_ms) {
            // Writing to a string cannot fail.
            write!(message, "; receipts after {p50} ms (median), the last after {last} ms").ok();
        }
        if !missing.is_empty() {
            let names: Vec<&str> = missing.iter().map(|missing| missing.patient.as_str()).collect();
            write!(message, "; missing: {} (queued until they reconnect)", names.join(", ")).ok();
        }
        self.voice.say(at, &message);
    }

    fn print_vitals(&mut self, at: Duration) {
        if self.newest.is_empty() {
            return;
        }
        let cells: Vec<String> = self
            .newest
            .iter()
            .take(PATIENTS_PER_LINE)
            .map(|(patient, sample)| cell(patient, sample))
            .collect();
        let more = match self.newest.len().saturating_sub(PATIENTS_PER_LINE) {
            0 => String::new(),
            more => format!("   and {more} more"),
        };
        self.newest.clear();
        self.voice.say(at, &format!("{}{more}   [{} samples stored]", cells.join("   "), self.stored));
    }
}

/// Formats vitals as `P001 HR  98 SpO2 97 %`. A missing value shows `--` and its reason; `!` marks a value outside its
/// alarm limits.
fn cell(patient: &str, sample: &SampleView) -> String {
    let shown = |known: KnownQuantity, sign: Sign, unit: &str| {
        let range = Limits::default().rule(sign).map(|rule| rule.range).unwrap_or_default();
        let mark = |value: Level| {
            let is_beyond =
                range.low.is_some_and(|low| value < low) || range.high.is_some_and(|high| value > high);
            if is_beyond { "!" } else { "" }
        };
        let found = sample.quantities.iter().find(|quantity| quantity.name == known.name);
        match (found.and_then(QuantityView::measured), found.and_then(QuantityView::why_not)) {
            (Some(measured), _) if measured.plausible => {
                format!("{:>3.0}{unit}{}", measured.value, mark(Level::of(measured.value)))
            }
            (Some(_), _) => " -- implausible".into(),
            (None, why_not) => format!(" -- {}", why_not.unwrap_or("not measured")),
        }
    };
    format!(
        "{patient} HR {} SpO2 {}",
        shown(KnownQuantity::HEART_RATE, Sign::HeartRate, ""),
        shown(KnownQuantity::SPO2, Sign::SpO2, " %")
    )
}

/// The results of a demo run.
#[derive(Debug)]
pub struct Summary {
    /// Sample counts for each wearable.
    pub stocks: Vec<SampleCounts>,
    /// The alerts, newest first.
    pub alerts: Vec<AlertReport>,
    /// Receipt latency and errors collected during the run.
    pub heard: RunStatistics,
    /// Descriptions of the failed checks.
    pub broken: Vec<String>,
    /// Whether the user stopped the demo early.
    pub interrupted: bool,
}

impl Summary {
    /// Adds lost samples, duplicate samples and unexpected errors to the failed checks.
    pub fn judge(&mut self) {
        for SampleCounts { wearable, lost, twice, .. } in self.stocks.iter().filter(|s| s.lost + s.twice > 0)
        {
            self.broken.push(format!("{wearable}: {lost} samples were lost and {twice} were stored twice"));
        }
        self.broken.append(&mut self.heard.troubles);
    }

    pub fn tell(&self, voice: &Printer, at: Duration) {
        let total = |of: fn(&SampleCounts) -> u64| self.stocks.iter().map(of).sum::<u64>();
        let count = |of: fn(&AlertReport) -> usize| self.alerts.iter().map(of).sum::<usize>();
        let (taken, stored, waiting) = (total(|s| s.taken), total(|s| s.stored), total(|s| s.waiting));
        let (lost, twice) = (total(|s| s.lost), total(|s| s.twice));
        let (recipients, decrypted) = (count(|a| a.recipients), count(|a| a.decrypted));
        let acknowledged = count(|a| a.acknowledged);
        let mut line = json!({
            "event": "summary",
            "ok": self.broken.is_empty(),
            "broken": self.broken,
            "interrupted": self.interrupted,
            "samples": {"taken": taken, "stored": stored, "waiting": waiting, "lost": lost, "twice": twice},
            "wearables": self.stocks,
            "broadcasts": self.alerts.len(),
            "recipients": recipients,
            "decrypted": decrypted,
            "acknowledged": acknowledged,
            "p50_ms": self.heard.median_ms,
        });
        let cost = ResourceUsage::so_far();
        if let (Some(cost), Some(line)) = (cost, line.as_object_mut()) {
            line.insert("memory_bytes".into(), cost.memory_bytes.into());
            line.insert("cpu_ms".into(), json!(cost.cpu.as_millis()));
        }
        voice.emit(at, "demo", line);

        let kept = match waiting {
            0 => String::new(),
            _ => format!(", {waiting} buffered on the wearables until they reconnect"),
        };
        let none = |count: u64| if count == 0 { "none".to_owned() } else { count.to_string() };
        let (lost, twice) = (none(lost), none(twice));
        voice.print("\nSummary (SIMULATED patients and signals)");
        voice.print(&format!(
            "  samples     {taken} taken, {stored} stored, {lost} lost, {twice} duplicated{kept}"
        ));
        voice.print(&format!(
            "  emergencies {} to {} patients: {decrypted} of {recipients} arrived, {acknowledged} were read",
            self.alerts.len(),
            self.stocks.len()
        ));
        if let Some(median) = self.heard.median_ms {
            voice.print(&format!(
                "  latency     {median} ms from sending an alert to storing its receipt (median of {} from online patients)",
                self.heard.receipts
            ));
        }
        if let Some(cost) = cost {
            let share = cost.cpu.as_secs_f64() * 100.0 / at.as_secs_f64().max(1.0);
            let memory = cost.memory_bytes / 1_000_000;
            voice.print(&format!("  machine     {memory} MB peak memory, {share:.0} % of a core"));
        }
        voice.print("  data        the temporary directory was removed");
        for broken in &self.broken {
            voice.print(&format!("  FAILED      {broken}"));
        }
        voice.print(match (self.broken.is_empty(), self.interrupted) {
            (true, true) => "  Stopped early on request; all checks up to that point passed.",
            (true, false) => "  All checks passed.",
            (false, _) => "  Some checks FAILED.",
        });
    }
}
