//! Load-tests the gateway and, for comparison, simpler servers. Each server runs in its own process and is measured in
//! turn. This process simulates all clients, on one thread and from one address.

pub mod bare;
mod client_pool;
mod goals;
mod milestone;
mod mixed;
mod peers;
pub(crate) mod process;
mod rows;
mod samples;
mod slope;
mod test_gateway;
mod wall;
mod ward;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use gateway_model::limits::raise_descriptor_limit;
use host::Clock;
use tokio::runtime::{Builder, Runtime};

use self::{
    goals::CryptoCosts,
    peers::{Kind, Peer},
    rows::Row,
};
pub use self::{mixed::mixed, rows::Table, slope::slope};
use crate::{check, table};

/// Size of a broadcast in bytes.
const MESSAGE: usize = 256;
/// Number of concurrent logins while logins are timed.
const CONCURRENT_LOGINS: usize = 64;
/// Delay before each measurement, so that the server can finish earlier work.
const SETTLE_DELAY: Duration = Duration::from_millis(300);

/// The scale of the load test.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Number of connected patient clients.
    pub patients: usize,
    /// Number of wearables sending samples.
    pub wearables: usize,
    /// Samples per wearable in each round.
    pub samples: u64,
    /// Number of broadcast and sample rounds; the median is reported.
    pub rounds: usize,
}

/// A part of the load test that can be run alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// Measure patient logins, memory use and broadcasts
    Patients,
    /// Measure the storage of wearable samples
    Wearables,
}

/// The measurements taken on every server.
#[derive(Debug, Clone, Copy)]
struct Figures {
    /// Server CPU time per login.
    login_ms: f64,
    broadcast_us: f64,
    idle_kib: f64,
    /// Time until the last client receives a broadcast.
    last_ms: f64,
}

/// Builds the gateway from this source tree and returns the executable's path.
#[must_use]
pub fn gateway() -> PathBuf {
    check::start::program()
}

/// Load-tests the gateway executable `program` and the comparison servers.
#[must_use]
pub fn measure(program: &Path, size: Size, only: Option<Part>) -> Table {
    require_descriptors(size.patients.max(3 * size.wearables));
    let (clock, runtime, mut table) = (Clock::start(), runtime(), Table::default());
    let folder = tempfile::tempdir_in(table::target()).unwrap();
    if only != Some(Part::Wearables) {
        let peers = [Kind::Bare, Kind::Mosquitto, Kind::Nats].map(|kind| {
            let Some(peer) = Peer::start(kind, folder.path()) else {
                table.notes.push(format!("SKIP {0}: it is not installed; apt-get install {0}", kind.name()));
                return None;
            };
            Some(runtime.block_on(peer.measure(size, clock)))
        });
        let (units, beside) = (
            CryptoCosts::measure(),
            Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap(),
        );
        let ours = runtime.block_on(ward::measure(program, size, clock, beside.handle()));
        table.rows.extend(goals::patient_rows(&ours, &peers, units, size.patients));
        let CryptoCosts { exponentiation_ms, verification_us } = units;
        table.notes.push(format!(
            "{} patients. An exponentiation takes {exponentiation_ms:.2} ms, an Ed25519 verification {verification_us:.0} us.",
            size.patients
        ));
    }
    if only != Some(Part::Patients) {
        table.rows.extend(goals::sample_rows(runtime.block_on(samples::measure(
            program,
            folder.path(),
            size,
            clock,
        ))));
        let [[plain, batched], [_, live]] = [5, 1].map(crate::sample_source::wire_bytes);
        table.rows.extend([
            Row::new("sample on the wire, in a batch of five: VITALS", plain, "B"),
            Row::new("the same as DELTA", batched, "B").goal(60.0, ""),
            Row::new("a single sample as DELTA", live, "B"),
        ]);
        table.notes.push(format!("{} wearables, each with one sample in flight.", size.wearables));
    }
    table
}

fn require_descriptors(connections: usize) {
    let (most, needed) = (raise_descriptor_limit(), connections + 500);
    assert!(
        most >= needed,
        "the open file limit is {most}, but {needed} are needed: raise `ulimit -n`, or lower --patients"
    );
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn number(count: usize) -> f64 {
    u32::try_from(count).unwrap().into()
}

fn per_item(all: f64, count: usize) -> f64 {
    all / number(count)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
