//! `gateway waveform`: streams a wearable's signal live, and reports missing samples.

use std::{fmt::Write as _, io, time::Duration};

use gateway_model::{
    event::WardEvent,
    exit,
    journal::JournalEvent,
    request::{Request, operations as op},
    time,
    view::{EpisodeView, WaveformAsked},
};
use gateway_reports::{
    sheet::SheetFormat,
    waveform::{Strip, WaveformTable},
};
use host::{
    exit::{Exit, ExitError, written},
    signals::Signals,
};
use protocol::waveform::{MAX_SECONDS, Signal};
use serde_json::{Value, json};

use super::{CommonArgs, line, notice, print::or_empty, vitals::scratch, wearables::find_wearable};

/// Extra time to wait for the last samples after the requested duration.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Parses a signal name.
pub(super) fn parse_signal(text: &str) -> Result<Signal, String> {
    let named = Signal::ALL.iter().find(|signal| signal.to_string() == text);
    let names = || Signal::ALL.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    named.copied().ok_or_else(|| format!("the signal must be one of {}", names()))
}

/// Tracks which samples of a waveform have arrived.
#[derive(Debug, Default)]
struct Received {
    boot: Option<String>,
    /// Number of the next expected sample.
    next: Option<u64>,
    /// Number of samples covered so far, including gaps.
    samples: u64,
    /// Number of samples requested, known once a batch gives the sample rate.
    wanted: u64,
    missing: Vec<String>,
}

impl Received {
    /// Records a batch. Returns `false` if it has no new samples.
    fn record_batch(&mut self, boot: &str, first: u64, count: u64, rate_hz: f64, seconds: u16) -> bool {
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
            reason = "the sample count is small and non-negative: at most 600 s at 10 kHz"
        )]
        let wanted = (rate_hz * f64::from(seconds)).floor() as u64;
        self.wanted = wanted;
        let end = next.max(first + count);
        self.samples += end - next;
        self.next = Some(end);
        end > next
    }

    /// Describes each range of missing samples, including any at the end of the waveform.
    fn missing(&self) -> Vec<String> {
        let mut missing = self.missing.clone();
        match self.next {
            None => missing.push("everything: no samples arrived".into()),
            Some(next) if self.samples < self.wanted => {
                missing.push(format!("the end of the waveform, from sample {next} on"));
            }
            Some(_) => {}
        }
        missing
    }
}

/// The default signal: the ECG, or the pulse for a legacy device, which has no other.
async fn default_signal(common: &CommonArgs, typed: &str) -> Result<Signal, ExitError> {
    let all = common.call(op::Wearables {}).await?;
    let found = find_wearable(&all, typed);
    Ok(if found.is_some_and(|found| found.origin.is_some()) { Signal::PULSE } else { Signal::ECG })
}

/// Streams a waveform. Interrupting the command also stops the stream on the device.
pub(super) async fn waveform(
    common: &CommonArgs,
    wearable: String,
    signal: Option<Signal>,
    seconds: u16,
    csv: bool,
) -> Result<Exit, ExitError> {
    let signal = match signal {
        Some(signal) => signal,
        None => default_signal(common, &wearable).await?,
    };
    let mut signals = Signals::listen(false).map_err(exit::unavailable)?;
    let asks = |seconds| Request::Waveform { name: wearable.clone(), signal: signal.to_string(), seconds };
    let (request, mut received) = (asks(seconds), Received::default());
    let mut table = None;
    if let Some(format) = common.added.format {
        let all = common.call(op::Wearables {}).await?;
        table = Some(open_table(find_wearable(&all, &wearable).map(|worn| worn.patient.clone()), format)?);
    }
    let interrupted = tokio::select! {
        shown = show(common, &request, seconds, (csv, table.as_mut()), &mut received) => shown.map(|()| false)?,
        () = signals.next() => true,
    };
    table.map_or(Ok(()), |mut table| written(table.sheet.finish()))?;
    if interrupted {
        let stop = asks(0);
        tokio::select! {
            stopped = common.ask::<WaveformAsked>(&stop) => drop(stopped?),
            // A second interrupt exits without waiting for the stop request.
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

fn open_table(patient: Option<String>, format: SheetFormat) -> Result<WaveformTable<io::Stdout>, ExitError> {
    WaveformTable::new(io::stdout(), format, patient.unwrap_or_default(), &scratch(format)?)
        .map_err(exit::failed)
}

/// Prints the ECG at an alarm's onset.
pub(super) fn print_strip(
    EpisodeView { alarm, ecg, .. }: &EpisodeView,
    format: SheetFormat,
) -> Result<(), ExitError> {
    let ecg = ecg.as_ref().ok_or_else(|| exit::failed("no ECG was recorded for this alarm"))?;
    if alarm.origin.as_deref() == Some(gateway_model::view::WRONG_PATIENT) {
        super::ask::warn("this ECG was entered in error: the device was on another person");
    }
    let strip = Strip {
        signal: "ecg",
        unit: &ecg.unit,
        time: ecg.time.as_deref(),
        first: 0,
        rate_hz: ecg.rate_hz,
        is_simulated: ecg.simulated,
    };
    let (mut table, values) = (
        open_table(alarm.patient.clone(), format)?,
        ecg.samples.iter().map(|sample| Some(f64::from((*sample)?) * ecg.scale)),
    );
    written(table.add(strip, values).and_then(|()| table.sheet.finish()))
}

async fn show(
    common: &CommonArgs,
    request: &Request,
    seconds: u16,
    (csv, mut table): (bool, Option<&mut WaveformTable<io::Stdout>>),
    received: &mut Received,
) -> Result<(), ExitError> {
    let went_away =
        |error: io::Error| exit::unavailable(format!("lost the connection to the gateway: {error}"));
    let mut client = common.connect().await?;
    if common.who.is_some() {
        // Verify the PIN first. A subscription reports its error late, so a wrong PIN would otherwise use up two
        // attempts.
        client.ask::<Value>(&Request::Status {}).await?;
    }
    let mut watch = client.watch(false).await.map_err(went_away)?;
    let asked: WaveformAsked = common.ask(request).await?;
    let end = tokio::time::Instant::now() + Duration::from_secs(seconds.into()) + GRACE_PERIOD;
    while let Ok(event) = tokio::time::timeout_at(end, watch.next()).await {
        let event = event.ok_or_else(|| exit::unavailable("lost the connection to the gateway"))?;
        match &event {
            WardEvent::Waveform {
                device,
                signal,
                boot,
                first,
                rate_hz,
                origin,
                samples,
                time,
                scale,
                unit,
                simulated,
                ..
            } if *device == asked.device && *signal == asked.signal => {
                if samples.is_empty() {
                    let why =
                        if origin.is_some() { ": a legacy device has only --signal pulse" } else { " now" };
                    return Err(exit::failed(format!("the device has no {signal}{why}")));
                }
                let is_first = received.boot.is_none();
                if !received.record_batch(boot, *first, samples.len() as u64, *rate_hz, seconds) {
                    continue;
                }
                if common.json {
                    super::json(&event)?;
                } else if let Some(table) = &mut table {
                    let first = u32::try_from(received.samples.saturating_sub(samples.len() as u64))
                        .unwrap_or(u32::MAX);
                    let strip = Strip {
                        signal,
                        unit,
                        time: time.as_deref(),
                        first,
                        rate_hz: *rate_hz,
                        is_simulated: *simulated,
                    };
                    written(table.add(strip, samples.iter().map(|sample| Some(f64::from(*sample) * scale))))?;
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

/// Formats a waveform batch as text or CSV. SIMULATED and the origin appear on every text line, or in the CSV header.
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

/// Formats a value without trailing zeros. Nine decimals are enough for every signal's scale.
fn trimmed(value: f64) -> String {
    let text = format!("{value:.9}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Parses and validates `--seconds`.
pub(super) fn parse_seconds(text: &str) -> Result<u16, String> {
    // Also accept `10s`, for consistency with other duration flags.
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
            received.record_batch(boot, *first, *count, 100.0, 3);
        }
        received.missing()
    }

    #[test]
    fn gaps_and_device_restarts_are_reported() {
        assert_eq!(after(&[("a", 7, 100), ("a", 107, 200)]), [""; 0]);
        assert_eq!(after(&[("a", 0, 100), ("a", 150, 150)]), ["samples 100 to 149"]);
        assert_eq!(after(&[("a", 0, 100)]), ["the end of the waveform, from sample 100 on"]);
        assert_eq!(after(&[]), ["everything: no samples arrived"]);
        assert_eq!(after(&[("a", 0, 100), ("b", 0, 200)]), ["the device restarted"]);
    }

    #[test]
    fn duplicate_samples_count_once() {
        let again = [("a", 0, 100), ("a", 0, 100), ("a", 50, 100)];
        assert_eq!(after(&again), ["the end of the waveform, from sample 150 on"]);
        assert_eq!(after(&[&again[..], &[("a", 150, 150)]].concat()), [""; 0]);
    }

    #[test]
    fn csv_and_text_mark_simulated_waveforms() {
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
