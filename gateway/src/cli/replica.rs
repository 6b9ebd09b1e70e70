//! Replication commands: setting up a replica, showing its status, and failover.

use std::{net::SocketAddr, path::Path, time::Duration};

use clap::Subcommand;
use gateway_console::client::Client;
use gateway_model::{
    exit,
    request::{Request, operations as op},
    settings::{is_replica_dir, parse_listen},
    time,
    view::{PendingErasure, ReplicaState, ReplicaView, Status},
};
use gateway_replication::{Failover, init_replica};
use host::{
    control::ControlClient,
    datadir::{self, DataDir},
    discovery,
    exit::{Exit, ExitError},
    text::sanitise_line,
};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{
    CommonArgs,
    ask::require_confirmation,
    json, line, now,
    open::{START_STOP_TIMEOUT, start_gateway},
    progress,
    restore::{lost_changes, numbered},
    run::{RunArgs, SettingArgs},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Subcommands of `gateway second`.
#[derive(Debug, Clone, Subcommand)]
pub enum ReplicaCommand {
    /// Make this machine a replica, and show the code to enter on the primary.
    Follow {
        /// Selects the gateway to replicate.
        #[command(flatten)]
        common: CommonArgs,
        /// The address on which the replica listens for the primary [default: 0.0.0.0:7302].
        #[arg(long, value_name = "ADDRESS", value_parser = |text: &str| parse_listen(text, gateway_replication::PORT))]
        on: Option<SocketAddr>,
        /// Only create the data directory. A script can then start `gateway --headless`, and repeat this command to get
        /// the code.
        #[arg(long)]
        no_start: bool,
        /// The replica's settings after a failover [default: the primary's].
        #[command(flatten)]
        settings: Box<SettingArgs>,
    },
    /// Add a replica and keep it in sync. Run this on the primary.
    Add {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The replica's host name or address, which must not change.
        #[arg(value_name = "HOST[:PORT]")]
        address: String,
        /// The code that `gateway second follow` shows on the replica.
        code: String,
    },
    /// Stop replicating. Run this on the primary.
    Remove {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// List the former primary's erasures that await confirmation. Confirm one with `gateway erase`.
    Erasures {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// Reject this patient's erasure, and retain the record.
        #[arg(long, value_name = "PATIENT")]
        reject: Option<String>,
    },
}

pub(super) async fn execute(command: Option<ReplicaCommand>, common: CommonArgs) -> Result<Exit, ExitError> {
    match command {
        None => print_status(&common, common.call(op::Second {}).await?).await,
        Some(ReplicaCommand::Follow { common, on, no_start, settings }) => {
            follow(&common, on, no_start, *settings).await.map(|()| Exit::Done)
        }
        Some(ReplicaCommand::Add { common, address, code }) => add(&common, address, code).await,
        Some(ReplicaCommand::Erasures { common, reject }) => {
            erasures(&common, reject).await.map(|()| Exit::Done)
        }
        Some(ReplicaCommand::Remove { common, yes }) => remove(&common, yes).await.map(|()| Exit::Done),
    }
}

async fn print_status(common: &CommonArgs, view: Option<ReplicaView>) -> Result<Exit, ExitError> {
    match view {
        Some(view) => return show(common.json, &view),
        None if common.json => json(&view)?,
        None => {
            let id = common.call(op::Status {}).await?.doctor;
            line(&format!(
                "This gateway has no replica. To set one up, run on the other machine: gateway second follow --id {id}"
            ))?;
        }
    }
    Ok(Exit::Done)
}

pub(super) fn show(as_json: bool, view: &ReplicaView) -> Result<Exit, ExitError> {
    if as_json {
        json(view)?;
    } else {
        let which = if view.is_this_machine { "This is the replica" } else { "The replica" };
        let mut text = format!("{which}, at {}: {}.", view.address, format_state(view));
        if !view.lacks.is_empty() {
            text += &(lacking(&view.lacks) + " Set up the missing features on the replica too.");
        }
        if view.is_this_machine && view.trouble.is_some() {
            text += "\nIf the primary has failed, run here: gateway take-over";
        }
        line(&time::localised(&text, now()))?;
    }
    Ok(if view.state == ReplicaState::InStep { Exit::Done } else { Exit::InPart })
}

fn format_state(view: &ReplicaView) -> String {
    ReplicaView { whole_until: view.whole_until.as_deref().map(time::exactly), ..view.clone() }.said()
}

fn lacking(lacks: &[String]) -> String {
    format!("\nUnlike the primary, the replica LACKS {}.", lacks.join(", "))
}

/// Returns the replication status if the connected process is a replica.
pub(super) async fn local_replica(client: &mut Client) -> Option<ReplicaView> {
    let view: Option<ReplicaView> = client.ask(&Request::Second {}).await.ok()?;
    view.filter(|view| view.is_this_machine)
}

async fn follow(
    common: &CommonArgs,
    on: Option<SocketAddr>,
    no_start: bool,
    settings: SettingArgs,
) -> Result<(), ExitError> {
    let args = RunArgs { settings, create: true, ..common.run_args() };
    let usage_error =
        || exit::usage("specify which gateway to replicate, for example: gateway second follow --id D001");
    let start = args.start().map_err(|stop| {
        if args.id.is_none() && ExitError::exit_of(&stop) == Exit::Usage { usage_error() } else { stop }
    })?;
    let config = start.config()?;
    let is_running = datadir::is_in_use(&start.data_dir);
    if is_running && !is_replica_dir(&start.data_dir) {
        let message = "a gateway runs here; run this command on the OTHER machine. If this is a superseded primary, stop it first: gateway stop";
        return Err(exit::unavailable(message));
    }
    if is_running && (on.is_some() || start.is_changed) {
        return Err(exit::unavailable(
            "the replica is already running; to change its settings, stop it first: gateway stop",
        ));
    }
    if !is_running {
        let data_dir = DataDir::open(&start.data_dir)?;
        if on.is_some() || !is_replica_dir(&start.data_dir) {
            init_replica(&data_dir, on.unwrap_or_else(|| ([0; 4], gateway_replication::PORT).into()))?;
        }
        start.keep(&data_dir, config.listen, config.wearable_listen);
        drop(data_dir);
        if no_start {
            let text = format!("{} is now the data directory of a replica.", start.data_dir.display());
            return common.output(&json!({ "data_dir": start.data_dir }), &text);
        }
        start_gateway(&start, None, common.json).await?;
    }
    let gone =
        |error| exit::unavailable(format!("the replica does not respond ({error}); run this command again"));
    let mut caller = ControlClient::connect("gateway", &start.data_dir).await.map_err(gone)?;
    let view: ReplicaView = caller.request(&Request::Second {}).await?;
    let code: String = caller.request(&json!({ "verb": "second_code" })).await?;
    let address = view.address.parse().ok().and_then(discovery::reached_at);
    let address = address.map_or_else(|| view.address.clone(), |address| address.to_string());
    let id = start.id;
    let why = match view.state {
        ReplicaState::Waiting | ReplicaState::Removed => {
            format!(
                "This machine is waiting for the gateway of {id}. Within ten minutes, run on the primary:"
            )
        }
        _ => format!(
            "This is already the replica of {id}: {}.\nOnly if its address has changed, run on the primary within ten minutes:",
            format_state(&view)
        ),
    };
    let text = format!(
        "{why}\n\n    gateway second add {address} {code}\n\n\
         The replica keeps running if you close this window. To start it at boot: gateway install"
    );
    common.output(&json!({ "address": address, "code": code }), &text)
}

async fn add(common: &CommonArgs, address: String, code: String) -> Result<Exit, ExitError> {
    let mut gateway = common.connect().await?;
    let mut view: Option<ReplicaView> = gateway.ask(&Request::AddSecond { address, code }).await?;
    while let Some(copying) =
        view.as_ref().filter(|view| view.state == ReplicaState::Behind && view.trouble.is_none())
    {
        let done = copying.copying.and_then(|so_far| (so_far.done * 100).checked_div(so_far.all));
        progress(&format!("copying (continues after Ctrl-C): {} %", done.unwrap_or(0)));
        sleep(POLL_INTERVAL).await;
        view = gateway.ask(&Request::Second {}).await?;
    }
    progress("");
    print_status(common, view).await
}

async fn remove(common: &CommonArgs, yes: bool) -> Result<(), ExitError> {
    let mut gateway = common.connect().await?;
    let view: Option<ReplicaView> = gateway.ask(&Request::Second {}).await?;
    require_confirmation(yes || view.is_none(), "Remove the replica? It will receive no further changes.")?;
    let was_notified: bool = gateway.ask(&Request::RemoveSecond {}).await?;
    let caveat = if was_notified { "" } else { ", but could not be notified" };
    let text = match view {
        None => "This gateway no longer responds to the former primary.",
        Some(_) => &format!(
            "The replica is removed{caveat}. It STILL HAS all records: on that machine, run gateway stop and delete its data directory."
        ),
    };
    common.output(&json!({ "was_told": was_notified }), text)
}

async fn erasures(common: &CommonArgs, reject: Option<String>) -> Result<(), ExitError> {
    if let Some(patient) = reject {
        let text = format!("The record of {patient} is retained.");
        return common.print(op::RejectErasure { patient }, |()| text).await;
    }
    let row = |PendingErasure { patient, name, is_admitted }: &PendingErasure| {
        let note = if *is_admitted { " (still admitted here)" } else { "" };
        format!("    {patient}  {}{note}\n", sanitise_line(name.as_deref().unwrap_or_default()))
    };
    let render = |pending: &Vec<PendingErasure>| {
        if pending.is_empty() {
            return "No erasures await confirmation.".into();
        }
        format!(
            "The former primary erased these records:\n\n{}\n\
             To confirm: gateway erase PATIENT\nTo reject:  gateway replica erasures --reject PATIENT",
            pending.iter().map(row).collect::<String>()
        )
    };
    common.print(op::PendingErasures {}, render).await
}

/// Makes this machine the primary. Works on a running or stopped replica, and on a superseded primary.
pub(super) async fn take_over(common: &CommonArgs, yes: bool) -> Result<(), ExitError> {
    let mut client = match common.connect().await {
        Ok(client) => client,
        Err(stop) => {
            let start = common.run_args().start().ok();
            if start.is_none()
                && common.id.is_none()
                && common.data_dir.as_deref().is_some_and(is_replica_dir)
            {
                let message = "this replica is not running; to fail over, add the gateway's id: gateway failover --id ID --data-dir DIR";
                return Err(exit::unavailable(message).coded("is_second"));
            }
            let start = start.filter(|start| is_replica_dir(&start.data_dir)).ok_or(stop)?;
            start_gateway(&start, None, common.json).await?;
            start.target().connect().await?
        }
    };
    let Some(mut view) = local_replica(&mut client).await else {
        if let Some(since) = client.ask::<Status>(&Request::Status {}).await?.replaced_since {
            let question = format!(
                "Another machine has been the primary since {}. It will stop serving clients, and the data that it received is MISSING here. Take its place?",
                time::exactly(&since)
            );
            require_confirmation(yes, &question)?;
        }
        let render = |_: &String| {
            "this machine is the primary again: patients and wearables switch to it as they reconnect, and the other copy is superseded".into()
        };
        return common.print(op::TakeOver {}, render).await;
    };
    // Wait a few seconds: detecting a failed primary takes time, and a live one may still have changes to send.
    for _ in 0..50 {
        let is_open = view.state == ReplicaState::Behind || view.state == ReplicaState::InStep && !yes;
        if !is_open || view.trouble.is_some() {
            break;
        }
        sleep(POLL_INTERVAL).await;
        view = client.ask(&Request::Second {}).await?;
    }
    let is_meant = view.state == ReplicaState::Waiting || view.trouble.is_some();
    let question = match view.state {
        ReplicaState::Removed => format!("This replica is {}. Take over anyway?", view.said()),
        _ => "The primary STILL ANSWERS. Take its place? It will stop serving clients.".into(),
    };
    require_confirmation(yes || is_meant, &question)?;
    let took: Failover = client.ask(&Request::TakeOver {}).await?;
    let status = await_promotion(Path::new(&view.data_dir.unwrap_or_default())).await?;
    if common.json {
        let Failover { since, whole_until, was_in_step, lacks, lost_files } = took;
        let (patients, wearables) = (status.patients_listen, status.wearables_listen);
        return json(&json!({
            "since": since, "whole_until": whole_until, "was_in_step": was_in_step, "lacks": lacks,
            "patients": patients, "wearables": wearables, "lost_files": lost_files,
        }));
    }
    line(&time::localised(&format_failover(&took, &status), now()))
}

/// Waits until the promoted replica responds as a gateway.
async fn await_promotion(folder: &Path) -> Result<Status, ExitError> {
    let answered = async {
        // The data directory is briefly unlocked during the failover, so give up only if it stays unlocked.
        let mut unused = 0;
        while unused < 20 {
            if let Ok(mut client) = Client::connect(folder).await
                && let Ok(status) = client.ask(&Request::Status {}).await
            {
                return Some(status);
            }
            unused = if datadir::is_in_use(folder) { 0 } else { unused + 1 };
            sleep(POLL_INTERVAL).await;
        }
        None
    };
    timeout(START_STOP_TIMEOUT, answered).await.ok().flatten().ok_or_else(|| {
        let message = "this machine has taken over, but its gateway is NOT RUNNING; to start it, or to see why it fails: gateway";
        exit::unavailable(message)
    })
}

fn format_failover(took: &Failover, status: &Status) -> String {
    let until = took.whole_until.as_deref().map_or_else(|| "an unknown time".into(), time::exactly);
    let later = if took.was_in_step {
        "The replica was in sync at that time. If the former primary continued alone, its later data is MISSING here."
    } else {
        "The replica was LAGGING at that time: the former primary's later data is MISSING here."
    };
    let mut lacks = if took.lacks.is_empty() { String::new() } else { lacking(&took.lacks) };
    if took.lost_files > 0 {
        let files = gateway_model::text::pluralise(took.lost_files, "file");
        lacks += &format!(
            "\nMISSING here: {files} of older vitals. The backup's `samples` directory may have them."
        );
    }
    let at = status.patients_address.as_ref().unwrap_or(&status.patients_listen);
    format!(
        "This machine is the gateway of {} now, at {at}.\n\
         It has everything up to {until}.\n{later}{lacks}\n\n\
         Most patient apps and wearables on this network find it automatically within 30 seconds.\n\
         For the others, point the clinic's host name, address or forwarded ports at this machine.\n\n    \
         gateway               shows the ward\n    \
         gateway backup DIR    this machine has no backup yet\n\n\
         If the former primary still works, reconnect it to this machine. It then stops serving clients, and sends\n\
         its open alarms, revocations, new patients, observations and samples. Until then, the following applies.\n\
         Afterwards, check what is still missing:\n\n{}",
        status.doctor,
        numbered(lost_changes("the last sync")).trim_end()
    )
}
