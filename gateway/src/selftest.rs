//! `gateway selftest`: runs known-answer tests of every cryptographic primitive, then times one operation of each.
//! Needs no gateway or data directory.

use std::{
    collections::BTreeMap,
    hint::black_box,
    io::{self, Write},
    time::Duration,
};

use crypto::{
    AeadKey, Prk, Secret, elgamal, exchange, identity, mac,
    pake::Pake,
    purpose::{MacKey, TrafficKey},
    selftest::{SUITES, Suite, Tally},
    sha256,
};
use gateway_model::exit;
use host::{
    Clock,
    entropy::system_rng,
    exit::{Exit, ExitError, written},
};
use serde::Serialize;

/// The `--json` output of `gateway selftest`.
#[derive(Debug, Serialize)]
struct Report {
    /// Whether every suite passed.
    passed: bool,
    /// Number of test vectors that passed.
    run: usize,
    /// Number of test vectors skipped because they cover features that the gateway does not use.
    skipped: usize,
    /// Total run time of all suites, in milliseconds.
    ms: f64,
    /// The result of each suite.
    suites: Vec<SuiteReport>,
    /// Timings of each primitive; empty if a suite failed.
    operations: Vec<Operation>,
}

/// The result of one known-answer suite.
#[derive(Debug, Serialize)]
struct SuiteReport {
    /// The name of the cryptographic primitive.
    name: &'static str,
    /// The source of the test vectors.
    origin: &'static str,
    /// The gateway features that use the primitive.
    used_for: &'static str,
    /// Sizes of the primitive's keys, nonces, tags, shares or signatures, in bytes.
    sizes: &'static str,
    /// Number of test vectors that passed; 0 if any failed.
    run: usize,
    /// Number of skipped test vectors, by reason.
    skipped: BTreeMap<&'static str, usize>,
    /// The suite's run time in milliseconds.
    ms: f64,
    /// A description of the first failed test vector.
    failure: Option<String>,
}

/// The timing of one cryptographic operation.
#[derive(Debug, Serialize)]
struct Operation {
    /// The primitive and operation, such as "Ed25519 sign".
    name: &'static str,
    /// Size in bytes of the key, signature or message involved.
    bytes: usize,
    /// Median duration in microseconds.
    us: f64,
}

/// Runs every known-answer suite and prints the results.
///
/// # Errors
/// An [`ExitError`] with [`Exit::Failed`] that names every primitive that failed.
pub(crate) fn run(json: bool, is_wide: bool) -> Result<Exit, ExitError> {
    let mut out = io::stdout().lock();
    if json {
        let report = check(SUITES, is_wide, &mut io::sink())?;
        print_line(&mut out, &serde_json::to_string(&report).unwrap_or_default())?;
        report.verdict()
    } else {
        let report = check(SUITES, is_wide, &mut out)?;
        let exit = report.verdict()?;
        let summary =
            format!("\nAll {} answers are right: this program may be used on this machine.", report.run);
        print_line(&mut out, &summary)?;
        Ok(exit)
    }
}

fn check(suites: &[Suite], is_wide: bool, out: &mut impl Write) -> Result<Report, ExitError> {
    let clock = Clock::start();
    let width = |text: fn(&Suite) -> &'static str| suites.iter().map(text).map(str::len).max().unwrap_or(0);
    let widths = [width(|suite| suite.name), width(|suite| suite.origin), width(|suite| suite.used_for)];
    let sizes = |sizes| if is_wide { sizes } else { "" };
    let heads = ["PRIMITIVE", "VECTORS", "RUN", "SKIP", "MS", "USED FOR", sizes("BYTES")];
    print_line(out, &row(widths, heads))?;
    let mut results = Vec::new();
    for suite in suites {
        let report = SuiteReport::of(suite, &clock);
        let (run, skipped) = match &report.failure {
            None => (report.run.to_string(), report.skipped.values().sum::<usize>().to_string()),
            Some(_) => ("WRONG".into(), "-".into()),
        };
        let ms = format!("{:.1}", report.ms);
        let cells = [suite.name, suite.origin, &run, &skipped, &ms, suite.used_for, sizes(suite.sizes)];
        print_line(out, &row(widths, cells))?;
        results.push(report);
    }
    let mut report = Report {
        passed: results.iter().all(|suite| suite.failure.is_none()),
        run: results.iter().map(|suite| suite.run).sum(),
        skipped: results.iter().flat_map(|suite| suite.skipped.values()).sum(),
        ms: rounded(clock.elapsed().as_secs_f64() * 1e3),
        suites: results,
        operations: Vec::new(),
    };
    let [run, skipped, ms] =
        [report.run.to_string(), report.skipped.to_string(), format!("{:.1}", report.ms)];
    print_line(out, &row(widths, ["total", "", &run, &skipped, &ms, "", ""]))?;
    for (reason, count) in report.reasons() {
        print_line(out, &format!("skipped {count}: {reason}"))?;
    }
    if report.passed {
        print_line(out, &format!("\n{:<24}  {:>5}  {:>12}", "OPERATION", "BYTES", "MICROSECONDS"))?;
        let mut result = Ok(());
        report.operations = operations(&clock, |Operation { name, bytes, us }| {
            if result.is_ok() {
                result = print_line(out, &format!("{name:<24}  {bytes:>5}  {us:>12.2}"));
            }
        });
        result?;
    }
    Ok(report)
}

/// Prints a line and flushes it.
fn print_line(out: &mut impl Write, line: &str) -> Result<(), ExitError> {
    written(writeln!(out, "{line}").and_then(|()| out.flush()))
}

fn row(widths: [usize; 3], cells: [&str; 7]) -> String {
    let [name, origin, run, skipped, ms, used_for, sizes] = cells;
    let [of_name, of_origin, of_use] = widths;
    let row = format!(
        "{name:<of_name$}  {origin:<of_origin$}  {run:>5}  {skipped:>4}  {ms:>7}  {used_for:<of_use$}  {sizes}"
    );
    row.trim_end().into()
}

impl Report {
    /// How many vectors were skipped for which reason.
    fn reasons(&self) -> BTreeMap<&'static str, usize> {
        let mut reasons = BTreeMap::new();
        for (reason, count) in self.suites.iter().flat_map(|suite| &suite.skipped) {
            *reasons.entry(*reason).or_default() += count;
        }
        reasons
    }

    fn verdict(&self) -> Result<Exit, ExitError> {
        let wrong: Vec<&str> = self.suites.iter().filter_map(|suite| suite.failure.as_deref()).collect();
        if wrong.is_empty() {
            return Ok(Exit::Done);
        }
        Err(exit::failed(format!(
            "the cryptographic self-test failed; do not use this program on this machine: {}",
            wrong.join("; ")
        )))
    }
}

impl SuiteReport {
    fn of(suite: &Suite, clock: &Clock) -> Self {
        let begun = clock.elapsed();
        let (tally, failure) = match suite.run() {
            Ok(tally) => (tally, None),
            Err(failure) => (Tally::default(), Some(failure.to_string())),
        };
        let ms = rounded((clock.elapsed() - begun).as_secs_f64() * 1e3);
        let Suite { name, origin, used_for, sizes, .. } = *suite;
        Self { name, origin, used_for, sizes, run: tally.run, skipped: tally.skipped, ms, failure }
    }
}

/// Times one operation of each primitive that the gateway uses.
fn operations(clock: &Clock, mut done: impl FnMut(&Operation)) -> Vec<Operation> {
    let mut rng = system_rng();
    let mut operations = Vec::new();
    let mut time = |name, bytes, work: &mut dyn FnMut()| {
        let operation = Operation { name, bytes, us: median(clock, work) };
        done(&operation);
        operations.push(operation);
    };
    let message = [0x5a; 256];
    let parts: &[&[u8]] = &[&message];

    let key = elgamal::SigningKey::generate(&mut rng);
    let signature = key.sign("selftest", &[], &message, &mut rng);
    time("ElGamal key pair", 384, &mut || {
        black_box(elgamal::SigningKey::generate(&mut rng));
    });
    time("ElGamal sign", 416, &mut || {
        black_box(key.sign("selftest", &[], &message, &mut rng));
    });
    time("ElGamal verify", 416, &mut || {
        black_box(key.verifying_key().verify("selftest", &[], &message, &signature)).ok();
    });
    let peer = elgamal::kem::Ephemeral::generate(&mut rng).public();
    time("ElGamal KEM, one side", 384, &mut || {
        black_box(elgamal::kem::Ephemeral::generate(&mut rng).agree(&peer)).ok();
    });

    let key = identity::SigningKey::generate(&mut rng);
    let (public, signature) = (key.verifying_key(), key.sign("selftest", parts));
    time("Ed25519 sign", 64, &mut || {
        black_box(key.sign("selftest", parts));
    });
    time("Ed25519 verify", 64, &mut || {
        black_box(public.verify("selftest", parts, &signature)).ok();
    });
    let peer = exchange::Ephemeral::generate(&mut rng).public();
    time("X25519, one side", 32, &mut || {
        black_box(exchange::Ephemeral::generate(&mut rng).agree(&peer)).ok();
    });
    let (_, peer) = Pake::start_b(&mut rng, b"code", b"a", b"b");
    time("SPAKE2, one side", 33, &mut || {
        let (state, _) = Pake::start_a(&mut rng, b"code", b"a", b"b");
        black_box(state.finish(&peer)).ok();
    });

    let key = AeadKey::new(&Secret::<TrafficKey>::generate(&mut rng));
    let sealed = key.seal(&[0; 12], &[], &message).unwrap_or_default();
    time("AES-256-GCM seal", message.len(), &mut || {
        black_box(key.seal(&[0; 12], &[], &message)).ok();
    });
    time("AES-256-GCM open", message.len(), &mut || {
        black_box(key.open(&[0; 12], &[], &sealed)).ok();
    });
    let key = Secret::<MacKey>::generate(&mut rng);
    time("HMAC-SHA256", message.len(), &mut || {
        black_box(mac(&key, "selftest", parts));
    });
    time("HKDF-SHA256, one key", 32, &mut || {
        black_box(Prk::extract(&[0; 32], parts).expand::<TrafficKey, 32>("selftest", &[]));
    });
    time("SHA-256", message.len(), &mut || {
        black_box(sha256("selftest", parts));
    });
    operations
}

/// The median duration of a call in microseconds. Fast calls are timed in batches to exceed the clock's resolution.
fn median(clock: &Clock, work: &mut dyn FnMut()) -> f64 {
    const SAMPLES: usize = 21;
    let mut calls = |count: u32| {
        let begun = clock.elapsed();
        (0..count).for_each(|_| work());
        (clock.elapsed() - begun) / count
    };
    let count = 50_000 / calls(1).as_nanos().max(1);
    let count = u32::try_from(count).unwrap_or(u32::MAX).max(1);
    let mut samples: Vec<Duration> = (0..SAMPLES).map(|_| calls(count)).collect();
    samples.sort_unstable();
    samples.get(SAMPLES / 2).map_or(0.0, |median| rounded(median.as_secs_f64() * 1e6))
}

/// Rounds to three decimal places.
fn rounded(number: f64) -> f64 {
    (number * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_answer_fails_and_the_other_suites_still_run() {
        let [first, second, ..] = SUITES else { panic!("expected at least two suites") };
        let wrong = String::leak(first.vectors().replace("MD = e", "MD = f"));
        let mut out = Vec::new();
        let report = check(&[first.with_vectors(wrong), *second], false, &mut out).unwrap();
        let output = String::from_utf8(out).unwrap();

        let stop = report.verdict().unwrap_err();
        assert_eq!(ExitError::exit_of(&stop), Exit::Failed);
        let failure = "SHA-256 (NIST CAVP), vector 1: digest mismatch";
        assert!(stop.to_string().ends_with(failure), "{stop}");
        assert_eq!(report.suites[0].failure.as_deref(), Some(failure));
        assert!(!report.passed && report.suites[1].run > 0 && report.run == report.suites[1].run);
        assert!(
            report.operations.is_empty() && output.contains("WRONG") && !output.contains("OPERATION"),
            "{output}"
        );
    }

    #[test]
    fn a_suite_without_vectors_fails() {
        let none = r#"{"numberOfTests": 0, "testGroups": []}"#;
        let gcm = SUITES.iter().find(|suite| suite.name == "AES-256-GCM").unwrap();
        let report = check(&[gcm.with_vectors(none)], false, &mut io::sink()).unwrap();
        assert!(report.verdict().unwrap_err().to_string().ends_with("no vector was run"));
    }
}
