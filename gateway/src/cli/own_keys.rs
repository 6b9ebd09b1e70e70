//! The gateway's own keys in `gateway keys list` and `gateway keys rotate`.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use gateway_console::table::table;
use gateway_model::{
    arguments::KeyName,
    exit,
    request::operations as op,
    time,
    view::{Holder, KEYS_WITHHELD, KeyState, OwnKeyView},
};
use host::exit::ExitError;

use super::{CommonArgs, ask::require_confirmation, backup, notice, now, print::or_dash, rotate};

const DATABASE: &str = "database";
const RECOVERY: &str = "recovery";
/// How long to wait for connected clients to reconnect with the new keys before printing the list.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of clients listed as text; `--json` lists all.
const MAX_LISTED_CLIENTS: usize = 50;

/// Whether the name refers to one of the gateway's keys rather than to a device.
pub(super) fn is_own(name: &str) -> bool {
    name.parse::<KeyName>().is_ok() || name == RECOVERY
}

/// Fetches the gateway's keys, optionally filtered by name.
pub(super) async fn fetch(common: &CommonArgs, name: Option<&str>) -> Result<Vec<OwnKeyView>, ExitError> {
    let mut all = common.call(op::OwnKeys {}).await?;
    all.retain(|key| name.is_none_or(|name| key.name.eq_ignore_ascii_case(name)));
    Ok(all)
}

pub(super) async fn rotate(
    common: &CommonArgs,
    typed: &[String],
    secret_file: Option<PathBuf>,
    yes: bool,
    without_backup: bool,
) -> Result<(), ExitError> {
    match typed {
        [name] if name == DATABASE => {
            return rotate::rotate_database_key(rotate::StoppedGatewayArgs::from_common(
                common,
                secret_file,
            )?)
            .await;
        }
        [name] if name == RECOVERY => {
            let question = "The current recovery key will no longer unlock the backup. Can you write down a new one now?";
            require_confirmation(yes, question)?;
            return backup::recovery_key(common, true).await;
        }
        _ => {}
    }
    let key = |name: &String| match name.parse() {
        Ok(key) if key != KeyName::Database => Ok(key),
        _ if is_own(name) => Err(format!("rotate {name} in a separate command")),
        _ => Err(format!(
            "the gateway has no key {name:?}; `gateway keys list` lists them. Rotate device keys in a separate command"
        )),
    };
    let keys: Vec<KeyName> = typed.iter().map(key).collect::<Result<_, _>>().map_err(exit::usage)?;
    let noticed: Vec<&str> = keys.iter().filter_map(|key| rotation_warning(*key)).collect();
    require_confirmation(yes || noticed.is_empty(), &format!("{} Continue?", noticed.join(" ")))?;
    let done = if common.added.compromised {
        common.call(op::RotateCompromisedKeys { keys: keys.clone() }).await?
    } else {
        common.call(op::RotateOwnKeys { keys: keys.clone(), without_backup }).await?
    };
    let changed = await_key_uptake(common, &keys).await?;
    common.output(&changed, format!("{}\n{}", format_keys(&changed), noticed.join("\n")).trim_end())?;
    if done.withheld {
        notice(format!("WARNING: {KEYS_WITHHELD}"));
    }
    if !common.json && keys.iter().any(|key| key.is_pinned()) {
        notice(
            "Update any disconnected backup drives and manual copies: clients reject a copy without the new keys.",
        );
    }
    let replica = done.stranded_replica.map(|address| {
        format!("the replica at {address} lacks them: until it has caught up, every client would have to pair again after a failover")
    });
    let backup = done.not_backed_up.map(|why| {
        format!("the backup may lack them ({why}): after a restore, every client would have to pair again. Next: gateway backup --now")
    });
    let stranded = replica.into_iter().chain(backup).collect::<Vec<_>>().join("; and ");
    if stranded.is_empty() {
        Ok(())
    } else {
        Err(exit::partial(format!("the keys were rotated, but {stranded}")))
    }
}

/// The user-visible effect of rotating this key, if any.
const fn rotation_warning(key: KeyName) -> Option<&'static str> {
    match key {
        KeyName::Alert => {
            Some("With a new alert key every browser has to sign in again, including wall displays.")
        }
        KeyName::Web => {
            Some("With a new web key browsers warn until they trust it: gateway web explains how.")
        }
        KeyName::Login
        | KeyName::Tls
        | KeyName::Devices
        | KeyName::Group
        | KeyName::Samples
        | KeyName::Database => None,
    }
}

/// Returns the rotated keys, after waiting a few seconds for clients that update their keys automatically.
async fn await_key_uptake(common: &CommonArgs, keys: &[KeyName]) -> Result<Vec<OwnKeyView>, ExitError> {
    let is_new =
        |name: KeyName| keys.contains(&name) || name == KeyName::Login && keys.contains(&KeyName::Alert);
    let (began, mut again) = (tokio::time::Instant::now(), tokio::time::interval(RECONNECT_TIMEOUT / 10));
    loop {
        again.tick().await;
        let mut all = fetch(common, None).await?;
        all.retain(|key| key.name.parse().is_ok_and(is_new));
        let is_awaited = all.iter().flat_map(|key| &key.held_by).any(|holder| holder.takes_keys);
        if !is_awaited || began.elapsed() >= RECONNECT_TIMEOUT {
            return Ok(all);
        }
    }
}

/// Formats the gateway's keys, and the clients that still use old ones.
pub(super) fn format_keys(keys: &[OwnKeyView]) -> String {
    let now = now();
    let row = |key: &OwnKeyView| {
        let state = match key.status {
            KeyState::Current => "current",
            KeyState::Old => "old",
            KeyState::Retired => "retired",
        };
        [
            key.name.clone(),
            state.into(),
            key.made.as_ref().map_or_else(|| "first start".into(), |made| time::moment_of(made, now)),
            or_dash(&key.clients),
            key.note.clone().or_else(|| key.fingerprint.clone()).unwrap_or_default(),
        ]
    };
    let mut text = table(["KEY", "STATE", "MADE", "CLIENTS", "FINGERPRINT"], keys.iter().map(row));
    let mut behind: BTreeMap<&Holder, Vec<&str>> = BTreeMap::new();
    for key in keys {
        key.held_by.iter().for_each(|holder| behind.entry(holder).or_default().push(&key.name));
    }
    if behind.is_empty() {
        return text;
    }
    let row = |(holder, keys): (&&Holder, &Vec<&str>)| {
        let Holder { kind, client, patient, takes_keys } = holder;
        let who = if kind == "patient" {
            format!("{patient}'s app")
        } else {
            format!("{patient}'s wearable {client}")
        };
        let next = if *takes_keys { "updates automatically when it connects" } else { "update its program" };
        [who, keys.join(", "), next.into()]
    };
    text += "\n";
    text += &table(["STILL ON OLD KEYS", "WHICH", "NEXT"], behind.iter().take(MAX_LISTED_CLIENTS).map(row));
    if behind.len() > MAX_LISTED_CLIENTS {
        text += &format!("and {} more; add --json to list them all\n", behind.len() - MAX_LISTED_CLIENTS);
    }
    if behind.keys().any(|holder| !holder.takes_keys) {
        text += "\nA client that cannot be updated must pair again to get new login and alert keys.\n";
    }
    if behind.iter().any(|(holder, keys)| !holder.takes_keys && keys.contains(&"tls")) {
        text += "For the tls key, pairing with --replace is not enough: run `gateway revoke ID` for all such apps, then `gateway pair ID` for each.\n";
    }
    text
}
