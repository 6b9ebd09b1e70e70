//! `gateway journal`, which lists events, and `gateway follow`, which streams events or samples to other systems.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
    time::Duration,
};

use gateway_model::{
    arguments::Stream,
    errors::ErrorCode,
    exit,
    request::{Request, operations as op},
    text, time,
    time::millis,
    view::{EntryView, IntactRows, JournalProof, Row, incomplete_notice},
};
use host::exit::{Exit, ExitError, written};
use protocol::id::DeviceId;
use rustix::fs::FileType;

use super::{CommonArgs, ask::PatientNames, json, notice, now, print::with_label};

/// Number of rows per request.
const PAGE: u32 = 500;
/// Interval between attempts to reconnect to the gateway.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// How long each long-poll request waits for new rows.
const WAIT: Duration = Duration::from_secs(30);

/// Returns a function that labels a device by its name, or else by the start of its UUID.
pub(super) fn names(names: BTreeMap<String, String>) -> impl Fn(&DeviceId) -> String {
    move |device: &DeviceId| {
        let id = device.to_string();
        names.get(&id).cloned().unwrap_or_else(|| id.chars().take(8).collect())
    }
}

/// Lists the newest journal rows.
pub(super) async fn journal(common: &CommonArgs, last: u32) -> Result<(), ExitError> {
    if common.json {
        return json(&common.call(op::Journal { last }).await?);
    }
    let name = names(common.call(op::DeviceNames {}).await.unwrap_or_default());
    let called = PatientNames::of_people(&common.call(op::People { all: true }).await?);
    let now = now();
    let describe = |entry: &EntryView| {
        let sentence = time::localised(&entry.happening.sentence(&name).1, now);
        let sentence = text::named(&sentence, |id| called.find(id));
        with_label(&format!("{:>7}  {}  ", entry.n, time::exactly(&entry.time)), &sentence) + "\n"
    };
    common.print(op::Journal { last }, |entries| entries.iter().map(describe).collect()).await
}

/// Verifies the journal's hash chain.
pub(super) async fn verify(common: &CommonArgs) -> Result<Exit, ExitError> {
    // Ignore errors: older gateways have no signed audit head.
    let head = common.call(op::AuditHead { size: None }).await.ok();
    let restored = head.iter().flat_map(|head| super::audit::restore_warnings(&head.restores));
    let restored: String = restored.map(|line| line + "\n").collect();
    let render = |proof: &JournalProof| match proof.broken_at {
        None => format!(
            "all {} rows are as they were written\n{restored}store this count and hash elsewhere, to detect truncation later: {} {}\n\
             for a signed proof: gateway audit export --out FILE",
            proof.rows, proof.rows, proof.hash
        ),
        Some(n) => format!(
            "THE JOURNAL WAS CHANGED: row {n} was modified or is missing; to list all such rows: gateway audit verify"
        ),
    };
    let proof = common.print_response(&Request::VerifyJournal {}, render).await?;
    Ok(if proof.broken_at.is_none() { Exit::Done } else { Exit::Failed })
}

/// Prints a stream as JSON lines. Each request acknowledges the rows printed before it. Reconnects if the gateway
/// stops.
pub(super) async fn follow(
    common: &CommonArgs,
    reader: String,
    stream: Stream,
    after: Option<u64>,
    once: bool,
) -> Result<(), ExitError> {
    let mut client = common.connect().await?;
    let (mut done, mut damaged) = (after, BTreeSet::new());
    loop {
        let wait_ms = if once { 0 } else { millis(WAIT) };
        let request = Request::Follow { reader: reader.clone(), stream, done, limit: PAGE, wait_ms };
        let rows: Vec<Row> = match client.ask(&request).await {
            Err(stop) if !once && ExitError::exit_of(&stop) == Exit::Unavailable => {
                // Report the outage on standard error, so that standard output has only rows.
                notice(format!("gateway: {stop}; waiting to reconnect"));
                client = common.target().connect_again(RECONNECT_INTERVAL).await.logged_in(common.login()?);
                continue;
            }
            // An older gateway lacks the second operation, so its original error is reported.
            Err(error) if stream == Stream::Samples && error.code() == Some(ErrorCode::Storage.as_str()) => {
                let intact = op::IntactRows { reader: reader.clone(), done, limit: PAGE };
                let mut intact = match client.ask::<IntactRows>(&intact.into()).await {
                    Ok(intact) if done < Some(intact.done) => intact,
                    _ => return Err(error),
                };
                intact.damaged_files.retain(|file| damaged.insert(*file));
                if let Some(text) = incomplete_notice(intact.damaged_files).filter(|_| !once) {
                    notice(format!("gateway: {text}"));
                }
                if let Err(error) = print_atomically(&intact.rows) {
                    return written(Err(error));
                }
                done = Some(intact.done);
                continue;
            }
            answer => answer?,
        };
        if let Err(error) = print_atomically(&rows) {
            return written(Err(error));
        }
        match rows.last() {
            Some(last) => done = Some(last.n()),
            None if once => {
                return incomplete_notice(damaged).map_or(Ok(()), |text| Err(exit::partial(text)));
            }
            None => {}
        }
    }
}

/// Prints the rows. If a write to a file fails, as on a full disk, it is undone, because a partial line would corrupt
/// the next one.
fn print_atomically(rows: &[Row]) -> io::Result<()> {
    let mut lines = Vec::new();
    for row in rows {
        serde_json::to_writer(&mut lines, row)?;
        lines.push(b'\n');
    }
    let mut output = io::stdout().lock();
    let file = rustix::fs::fstat(&output).ok().filter(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
    let printed = output.write_all(&lines).and_then(|()| output.flush());
    if let (Err(_), Some(before)) = (&printed, file) {
        rustix::fs::ftruncate(&output, before.st_size.unsigned_abs()).ok();
    }
    printed
}
