//! The verb `waveform`: a signal of a wearable as it comes, and what is missing of it.

use std::{fmt::Write as _, io, time::Duration};

use gateway_model::{
    event::WardEvent,
    exit,
    journal::JournalEvent,
    request::{Request, operations as op},
    time,
    view::WaveformAsked,
};
use host::{
    exit::{Exit, Stop},
    signals::Signals,
};
use protocol::waveform::{MAX_SECONDS, Signal};
use serde_json::{Value, json};

use super::{Common, line, notice, print::or_empty, wearables::named};

/// How long after a signal's last second its last samples are waited for.
const LATE: Duration = Duration::from_secs(5);

/// A signal by its name.
pub(super) fn parse_signal(text: &str) -> Result<Signal, String> {
    let named = Signal::ALL.iter().find(|signal| signal.to_string() == text);
    let names = || Signal::ALL.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    named.copied().ok_or_else(|| format!("a signal is one of {}", names()))
}

/// What came of a signal that was asked for.
#[derive(Debug, Default)]
struct Received {
    boot: Option<String>,
    /// Number of the sample that comes next.
    next: Option<u64>,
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
            self.next = None;
        }
        self.boot = Some(boot.to_owned());
        let next = self.next.unwrap_or(first);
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
        self.next = Some(end);
        end > next
    }

    /// What is missing, the end included.
    fn missing(&self) -> Vec<String> {
        let mut missing = self.missing.clone();
        match self.next {
            None => missing.push("everything: nothing came".into()),
            Some(next) if self.samples < self.wanted => {
                missing.push(format!("the end, from sample {next} on"));
            }
            Some(_) => {}
        }
        missing
    }
}

/// The ECG, or the only signal that an old device has.
async fn usual_signal(common: &Common, typed: &str) -> Result<Signal, Stop> {
    let all = common.call(op::Wearables {}).await?;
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
    let mut signals = Signals::listen(false).map_err(exit::unavailable)?;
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
        notice(format!("{stopped}missing: {}", missing.join("; ")));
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
    let went_away = |error: io::Error| exit::unavailable(format!("the gateway went away: {error}"));
    let mut client = common.connect().await?;
    if common.who.is_some() {
        // A stream's refusal is read only later: a wrong PIN would cost a second try.
        client.ask::<Value>(&Request::Status {}).await?;
    }
    let mut watch = client.watch(false).await.map_err(went_away)?;
    let asked: WaveformAsked = common.ask(request).await?;
    let end = tokio::time::Instant::now() + Duration::from_secs(seconds.into()) + LATE;
    while let Ok(event) = tokio::time::timeout_at(end, watch.next()).await {
        let event = event.ok_or_else(|| exit::unavailable("the gateway went away"))?;
        match &event {
            WardEvent::Waveform { device, signal, boot, first, rate_hz, origin, samples, .. }
                if *device == asked.device && *signal == asked.signal =>
            {
                if samples.is_empty() {
                    let why = if origin.is_some() { ": an old one has only --signal pulse" } else { " now" };
                    return Err(exit::failed(format!("the device has no {signal}{why}")));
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
            WardEvent::Happened(JournalEvent::Disconnected { client, .. })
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
    let origin = or_empty(origin.as_ref(), |origin| format!(" ({origin})"));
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
    let low = trimmed(samples.iter().min().map(value).unwrap_or_default());
    let high = trimmed(samples.iter().max().map(value).unwrap_or_default());
    let last = first + samples.len() as u64 - 1;
    let time = time.as_deref().map_or_else(|| "time uncertain".into(), time::exactly);
    format!("{time}{simulated} {signal} {first} to {last}: {low} to {high} {unit}{origin}")
}

/// Nine decimals are more than any scale has.
fn trimmed(value: f64) -> String {
    let text = format!("{value:.9}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The number of seconds that may be asked for.
pub(super) fn parse_seconds(text: &str) -> Result<u16, String> {
    // Other flags are typed `10s`.
    let seconds = text.strip_suffix('s').unwrap_or(text).parse().ok();
    seconds
        .filter(|seconds| (1..=MAX_SECONDS).contains(seconds))
        .ok_or_else(|| format!("1 to {MAX_SECONDS} seconds"))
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
