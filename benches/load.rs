//! Ten thousand patients against the real gateway, a bare TLS server, mosquitto and nats-server, each a process of its own.
//!
//! ```text
//! cargo bench -p benches --bench load                  the table; some four minutes
//! cargo bench -p benches --bench load -- --check       ends with 1 if a figure is beyond what is held
//! cargo bench -p benches --bench load -- --slope 60    the gateway's memory over an hour
//! cargo bench -p benches --bench load -- --test        few, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use std::{path::PathBuf, process::ExitCode, time::Duration};

use benches::{
    load::{self, Part, Size, bare},
    markdown::aligned,
};
use clap::Parser;

#[derive(Debug, Parser)]
struct Options {
    /// Patients in session [default: 10000; with --slope 200]
    #[arg(long, value_parser = clap::value_parser!(u16).range(2..=11_000))]
    patients: Option<u16>,
    /// Wearables that send samples
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..=11_000))]
    wearables: u16,
    /// Broadcasts, and rounds of samples, of which the median counts
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Only this part of the table
    #[arg(long)]
    only: Option<Part>,
    /// Another build of the gateway than that of this tree
    #[arg(long, value_name = "FILE")]
    gateway: Option<PathBuf>,
    /// Instead of the table: the gateway's memory over so long, with ten samples a second of each patient
    #[arg(long, value_name = "MINUTES", conflicts_with_all = ["only", "json"], value_parser = clap::value_parser!(u32).range(1..))]
    slope: Option<u32>,
    /// End with 1 if a figure is beyond what is held
    #[arg(long)]
    check: bool,
    /// For programs
    #[arg(long)]
    json: bool,
    /// A few seconds, to see that it runs
    #[arg(long)]
    test: bool,
    /// Be the bare server, in this folder
    #[arg(long, hide = true)]
    bare: Option<PathBuf>,
    /// Cargo says so
    #[arg(long, hide = true)]
    bench: bool,
    /// Cargo hands a filter for criterion to every bench
    #[arg(hide = true)]
    filter: Option<String>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(folder) = options.bare {
        bare::serve(&folder);
        return ExitCode::SUCCESS;
    }
    let gateway = options.gateway.unwrap_or_else(load::gateway);
    let patients = |usual| usize::from(options.patients.unwrap_or(usual));
    let holds = if let Some(minutes) = options.slope {
        load::slope(&gateway, patients(200), Duration::from_secs(60) * minutes, |line| println!("{line}"))
    } else {
        let size = if options.test {
            load::slope(&gateway, 2, Duration::from_secs(1), |_| ());
            Size { patients: 20, wearables: 10, samples: 2, rounds: 1 }
        } else {
            let (wearables, rounds) = (options.wearables.into(), options.rounds.into());
            Size { patients: patients(10_000), wearables, samples: 20, rounds }
        };
        let measured = load::measure(&gateway, size, options.only);
        if options.test && !options.json {
            println!("Too few to measure anything: this only shows that it runs.\n");
        }
        println!(
            "{}",
            if options.json { measured.json().to_string() } else { aligned(&measured.markdown()) }
        );
        measured.holds()
    };
    if holds || !options.check { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
