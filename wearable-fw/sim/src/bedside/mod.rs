//! SIMULATED MQTT bedside monitors. Each takes one reading per second, encrypts it with its own key and publishes it.
//! They share one broker connection, and one backlog while the broker is unreachable.

mod flags;
mod keys;
mod synthetic;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    pin::pin,
    time::Duration,
};

use hospital::{
    Envelope, Key, Vitals,
    envelope::{Content, Sealed},
    score,
};
use host::{
    Clock, LocalBoxed,
    entropy::system_rng,
    events::EventLines,
    exit::{Exit, ExitError},
    signals::Signals,
};
use mqtt::{BrokerError, Delivery, Link};
use protocol::time::UnixMillis;
use rand_core::Rng;
use serde_json::{Value, json};
use tokio::{
    sync::Notify,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

pub use self::flags::{BedsideFlags, Config};
use self::{
    flags::{LOGGED, Patient},
    keys::KeyFile,
};

/// Maximum queued readings per patient. Beyond this, the oldest are dropped.
const BACKLOG: usize = 300;
/// Number of readings to publish before waiting for the broker's acknowledgement.
const BATCH_SIZE: usize = 200;
/// Delay before reconnecting to the broker.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Time allowed after Ctrl-C for sending queued readings.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Reading<'a> {
    patient: &'a Patient,
    second: u32,
    time: UnixMillis,
}

impl Reading<'_> {
    fn vitals(self) -> Vitals {
        Vitals {
            values: synthetic::values(self.patient.number, self.second, self.patient.deteriorates),
            time: Some(self.time),
            patient: Some(self.patient.bed.patient.to_string()),
            simulated: true,
        }
    }
}

/// Unacknowledged readings with their payloads. They are resent unchanged after a reconnect, because a new nonce would
/// make the gateway store them twice.
type Unconfirmed<'a> = Vec<(Reading<'a>, String)>;

struct Devices<'a> {
    config: &'a Config,
    lines: &'a EventLines,
    clock: Clock,
    keys: RefCell<KeyFile<'a>>,
    backlog: RefCell<VecDeque<Reading<'a>>>,
    news: Notify,
    is_over: Cell<bool>,
    taken: Cell<usize>,
    sent: Cell<usize>,
}

/// Runs the monitors until all requested readings are delivered or a termination signal arrives.
///
/// # Errors
/// An [`ExitError`] if the keys are unusable, or either side rejects the first connection.
pub fn run<'a>(config: &'a Config, lines: &'a EventLines) -> LocalBoxed<'a, anyhow::Result<()>> {
    Box::pin(async move {
        let mut signals = Signals::listen(false)?;
        let devices = Devices::start(config, lines)?;
        let mut sending = pin!(devices.send_loop());
        tokio::select! {
            sent = &mut sending => sent?,
            () = devices.measure_loop() => {}
            () = signals.next() => {
                devices.finish();
                timeout(SHUTDOWN_TIMEOUT, sending).await.unwrap_or(Ok(()))?;
            }
        }
        let (sent, lost) = (devices.sent.get(), devices.taken.get() - devices.sent.get());
        let message = format!("SIMULATED readings: {sent} confirmed by the broker, {lost} not confirmed");
        devices.report(&json!({"event": "ended", "sent": sent, "lost": lost}), &message);
        Ok(())
    })
}

impl<'a> Devices<'a> {
    fn start(config: &'a Config, lines: &'a EventLines) -> Result<Self, ExitError> {
        let (clock, count, path) = (Clock::start(), config.patients.len(), config.keys.display());
        let (keys, made) = KeyFile::open(config, clock.now().wall)
            .map_err(|why| ExitError::new(Exit::Configuration, format!("{path}: {why}")))?;
        let (backlog, news, is_over, taken, sent) = Default::default();
        let devices =
            Self { config, lines, clock, keys: RefCell::new(keys), backlog, news, is_over, taken, sent };
        let notes = [
            Some(format!("SIMULATED patients: {count}. Not a medical device. Press Ctrl-C to stop.")),
            (count > LOGGED as usize)
                .then(|| format!("Only the first {LOGGED} patients' readings are logged.")),
            (!config.is_encrypted).then(|| {
                "NOT encrypted: only a gateway with --profile development accepts these readings.".into()
            }),
            (config.login.user.is_none() && config.login.certificate.is_none())
                .then(|| "Without a login, the broker may acknowledge readings but discard them.".into()),
        ];
        let text = notes.into_iter().flatten().collect::<Vec<_>>().join(" ");
        devices.report(&json!({"event": "started", "patients": count, "simulated": true}), &text);
        devices.report_keys(made);
        Ok(devices)
    }

    fn report(&self, event: &Value, sentence: &str) {
        tracing::info!(target: "hospital", "{sentence}");
        self.lines.emit(event);
    }

    fn report_keys(&self, made: usize) {
        let (keys, path) = (self.keys.borrow(), self.config.keys.display());
        let revoked = self.config.patients.iter().filter(|patient| keys.of(&patient.bed).is_none()).count();
        let mut message = format!("Keys are read from {path}.");
        if revoked > 0 {
            message += &format!(" Devices not sending because their key is revoked: {revoked}.");
        }
        if made > 0 {
            message += &format!(
                " New keys: {made}. A gateway that has no keys yet loads its `keys` file at start-up; otherwise run: gateway keys import {path}"
            );
        }
        self.report(&json!({"event": "keys", "made": made, "revoked": revoked}), &message);
    }

    fn finish(&self) {
        self.is_over.set(true);
        self.news.notify_one();
    }

    /// Adds readings to the backlog at each interval. Never returns.
    async fn measure_loop(&self) {
        let Config { patients, samples, .. } = self.config;
        let mut ticks = interval(self.config.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut was_full = false;
        for second in (0..=u32::MAX).take_while(|second| samples.is_none_or(|most| u64::from(*second) < most))
        {
            ticks.tick().await;
            let (time, mut backlog) = (self.clock.now().wall, self.backlog.borrow_mut());
            let spare = backlog.len().saturating_sub((BACKLOG - 1) * patients.len());
            if spare > 0 && !was_full {
                let message = format!(
                    "The backlog is full ({BACKLOG} readings per patient); the oldest readings are now being dropped."
                );
                self.report(&json!({"event": "backlog_full"}), &message);
            }
            was_full = spare > 0 || was_full && !backlog.is_empty();
            backlog.drain(..spare);
            backlog.extend(patients.iter().map(|patient| Reading { patient, second, time }));
            self.taken.update(|taken| taken + patients.len());
            self.news.notify_one();
        }
        self.finish();
        std::future::pending::<()>().await;
    }

    /// Publishes readings, reconnecting as needed, until sampling has ended and the backlog is empty.
    async fn send_loop(&self) -> Result<(), ExitError> {
        let (login, broker) = (&self.config.login, &self.config.login.broker);
        let id = format!("bedside{:016x}", system_rng().next_u64());
        let (mut unconfirmed, mut was_in, mut last_error) = (Unconfirmed::new(), false, String::new());
        loop {
            let error = match Box::pin(Link::open(login, &id, None)).await {
                Ok(link) => {
                    was_in = true;
                    last_error.clear();
                    self.report(
                        &json!({"event": "mqtt", "connected": true}),
                        &format!("{broker}: connected"),
                    );
                    let Err(error) = self.send(link, &mut unconfirmed).await else { return Ok(()) };
                    error
                }
                Err(error @ (BrokerError::Unreachable(_) | BrokerError::Silent | BrokerError::NoWelcome)) => {
                    error
                }
                Err(error) if was_in => error,
                Err(error) => {
                    return Err(ExitError::new(Exit::Configuration, format!("{broker}: {error}")));
                }
            };
            let error = error.to_string();
            if error != last_error {
                let event = json!({"event": "mqtt", "connected": false, "trouble": error});
                self.report(&event, &format!("Queueing readings until {broker} is available: {error}"));
                last_error = error;
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    async fn send(&self, mut link: Link, unconfirmed: &mut Unconfirmed<'a>) -> Result<(), BrokerError> {
        loop {
            for (reading, payload) in &*unconfirmed {
                link.publish(reading.patient.bed.topic(), payload.as_str(), Delivery::Queued);
            }
            link.confirm().await?;
            self.sent.update(|sent| sent + unconfirmed.len());
            for (reading, _) in unconfirmed.drain(..).filter(|(reading, _)| reading.patient.is_logged) {
                self.log(reading);
            }
            while self.backlog.borrow().is_empty() {
                if self.is_over.get() {
                    link.close().await.ok();
                    return Ok(());
                }
                link.during(self.news.notified()).await?;
            }
            *unconfirmed = self.seal_next();
        }
    }

    /// Encrypts the next batch. This happens just before sending, so that queued readings use the current key.
    fn seal_next(&self) -> Unconfirmed<'a> {
        let refreshed = self.keys.borrow_mut().refresh();
        match refreshed {
            Ok(false) => {}
            Ok(true) => self.report_keys(0),
            Err(why) => {
                let message =
                    format!("Keeping the current keys; cannot reload {}: {why}", self.config.keys.display());
                self.report(&json!({"event": "keys_unread", "trouble": why.to_string()}), &message);
            }
        }
        let (keys, mut backlog) = (self.keys.borrow(), self.backlog.borrow_mut());
        let seal =
            |reading: Reading<'a>| Some((reading, self.payload(reading, keys.of(&reading.patient.bed)?)));
        std::iter::from_fn(|| backlog.pop_front()).filter_map(seal).take(BATCH_SIZE).collect()
    }

    fn payload(&self, reading: Reading<'_>, key: &Key) -> String {
        let (vitals, began) = (reading.vitals(), self.clock.elapsed());
        let content = if self.config.is_encrypted {
            let mut nonce = [0; 16];
            system_rng().fill_bytes(&mut nonce);
            Content::Sealed(Sealed::new(&vitals, key, nonce))
        } else {
            Content::Plain(vitals)
        };
        let sealing = self.clock.elapsed().saturating_sub(began);
        Envelope { content, sent: Some(self.clock.now().wall) }.write(&reading.patient.bed, sealing)
    }

    fn log(&self, reading: Reading<'_>) {
        let (device, is_encrypted) = (&reading.patient.bed.device, self.config.is_encrypted);
        let score = score::of(&reading.vitals().values).map(|score| score.normalized);
        let shown = score.map_or_else(|| "no score".into(), |score| format!("{score:.2}"));
        let form = if is_encrypted { "encrypted" } else { "plain" };
        self.report(
            &json!({"event": "sent", "device": device, "encrypted": is_encrypted, "score": score}),
            &format!("{form} | {device} | Score: {shown} | SIMULATED"),
        );
    }
}
