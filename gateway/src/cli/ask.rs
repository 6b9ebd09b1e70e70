//! Confirmation prompts, warnings, and the lookup of patient and device names for CLI output.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IsTerminal, Write},
    time::Duration,
};

use gateway_model::{
    bed::alarm_warnings,
    exit,
    request::{Operation, operations as op},
    view::{AlarmView, AlertReport, PatientView, PersonView},
};
use host::exit::ExitError;
use tokio::time::timeout;

use super::{CommonArgs, notice, wearables::find_wearable};

/// Asks for confirmation. Without a terminal, as in a command run over `ssh`, it fails unless `--yes` was given.
pub(super) fn require_confirmation(yes: bool, question: &str) -> Result<(), ExitError> {
    if yes {
        return Ok(());
    }
    if !can_ask() {
        return Err(
            exit::usage(format!("nothing was done. {question} To confirm, add --yes")).coded("needs_yes")
        );
    }
    match prompt(&format!("{question} y/N "))?.to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(exit::failed("nothing was done")),
    }
}

/// Like [`require_confirmation`], but proceeds without a terminal. For actions that a missing `--yes` must not block, such as
/// revoking a stolen device.
pub(super) fn confirm_if_interactive(yes: bool, question: &str) -> Result<(), ExitError> {
    require_confirmation(yes || !can_ask(), question)
}

/// Prints a warning on standard error.
pub(super) fn warn(text: &str) {
    notice(format!("warning: {}", host::plain::printable(text)));
}

/// Prints the warnings and, if there are any, asks for confirmation. Without a terminal, it proceeds without asking.
pub(super) fn confirm(yes: bool, warnings: &[String], question: &str) -> Result<(), ExitError> {
    warnings.iter().for_each(|warning| warn(warning));
    confirm_if_interactive(yes || warnings.is_empty(), &host::plain::printable(question))
}

/// Fetches the open alarms; empty if the caller may not see alarms.
pub(super) async fn all_alarms(common: &CommonArgs) -> Vec<AlarmView> {
    common.call(op::Alarms { past: None, patient: None }).await.unwrap_or_default()
}

/// Fetches one patient's open alarms.
pub(super) async fn alarms_of(common: &CommonArgs, patient: &str) -> Vec<AlarmView> {
    let mut alarms = all_alarms(common).await;
    alarms.retain(|alarm| alarm.patient.as_deref() == Some(patient));
    alarms
}

/// Warnings about a patient's open alarms.
pub(super) async fn open_alarms(common: &CommonArgs, patient: &str) -> Vec<String> {
    alarm_warnings(&alarms_of(common, patient).await, Duration::ZERO)
}

/// Prints a warning for each open alarm of the patients who wear these devices.
pub(super) async fn warn_of_wearers(common: &CommonArgs, devices: &[String]) {
    let worn = common.call(op::Wearables {}).await.unwrap_or_default();
    let wearers: BTreeSet<_> =
        devices.iter().filter_map(|name| Some(&find_wearable(&worn, name)?.patient)).collect();
    for patient in wearers {
        open_alarms(common, patient).await.iter().for_each(|warning| warn(&format!("{patient}: {warning}")));
    }
}

/// Asks on a terminal and returns the trimmed answer. The end of input cancels the command.
pub(super) fn prompt(question: &str) -> Result<String, ExitError> {
    let mut out = io::stdout();
    let mut answer = String::new();
    let asked = write!(out, "{question}").and_then(|()| out.flush());
    match asked.and_then(|()| io::stdin().read_line(&mut answer)) {
        Ok(1..) => Ok(answer.trim().to_owned()),
        _ => Err(exit::failed("nothing was done")),
    }
}

pub(super) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Timeout for optional lookups, such as patient names and an emergency's recipients.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// The admitted patients, or `None` if the gateway does not respond promptly.
pub(super) async fn people(common: &CommonArgs) -> Option<Vec<PersonView>> {
    quick_lookup(common, op::People { all: false }).await
}

/// Returns a labelled output line with these patient ids, or an empty string if there are none.
pub(super) fn patient_ids_line<'a>(label: &str, ids: impl Iterator<Item = &'a String>) -> String {
    let mut ids = Vec::from_iter(ids.map(String::as_str).collect::<BTreeSet<_>>());
    ids.sort_by_cached_key(|id| gateway_model::bed::natural_sort_key(id));
    if ids.is_empty() {
        String::new()
    } else {
        format!("\n{}", super::print::with_label(label, &ids.join(", ")))
    }
}

/// Recent alerts, plus older ones that are still valid. Empty if the gateway does not respond promptly.
pub(super) async fn last_alerts(common: &CommonArgs) -> Vec<AlertReport> {
    const LAST: u32 = 200;
    let mut last = quick_lookup(common, op::Alerts { limit: LAST }).await.unwrap_or_default();
    if last.len() >= LAST as usize {
        let mut older = quick_lookup(common, op::ValidAlerts {}).await.unwrap_or_default();
        older.retain(|one| last.iter().all(|known| known.alert != one.alert));
        last.extend(older);
    }
    last
}

/// Returns a function that maps a device's UUID to its name.
pub(super) async fn device_names(common: &CommonArgs) -> impl Fn(&str) -> String + use<> {
    let all =
        if common.json { None } else { quick_lookup(common, op::DeviceNames {}).await }.unwrap_or_default();
    move |id| all.get(id).map_or(id, String::as_str).to_owned()
}

/// Runs an optional lookup with a short timeout. It uses its own connection, so that a late response is not mistaken
/// for that of another request.
async fn quick_lookup<O: Operation>(common: &CommonArgs, operation: O) -> Option<O::Response> {
    timeout(LOOKUP_TIMEOUT, common.call(operation)).await.ok()?.ok()
}

/// Patient names by id.
#[derive(Debug, Default)]
pub(super) struct PatientNames {
    names: BTreeMap<String, String>,
    phones: BTreeMap<String, String>,
}

impl PatientNames {
    /// Fetches the patient names. The result is empty for an older gateway that stores none.
    pub(super) async fn fetch(common: &CommonArgs) -> Self {
        Self::of_people(&people(common).await.unwrap_or_default())
    }

    pub(super) fn of_people(people: &[PersonView]) -> Self {
        let named = people.iter().filter_map(|person| Some((person.id.clone(), person.name.clone()?)));
        let phones = people.iter().filter_map(|person| Some((person.id.clone(), person.phone.clone()?)));
        Self { names: named.collect(), phones: phones.collect() }
    }

    pub(super) fn of_beds(patients: &[PatientView]) -> Self {
        let named = patients.iter().filter_map(|patient| Some((patient.id.clone(), patient.name.clone()?)));
        Self { names: named.collect(), phones: BTreeMap::new() }
    }

    /// Formats a patient as `Patient C (P003)`, or as the id if the name is unknown.
    pub(super) fn of(&self, id: &str) -> String {
        self.find(id).unwrap_or_else(|| id.to_owned())
    }

    /// Replaces each possessive id in a sentence, such as `P003's`, with `Patient C (P003)'s`.
    pub(super) fn expand_ids(&self, sentence: &str) -> String {
        let named = |word: &str| {
            word.split_once('\'')
                .map_or_else(|| word.to_owned(), |(id, rest)| format!("{}'{rest}", self.of(id)))
        };
        sentence.split(' ').map(named).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn phone(&self, id: &str) -> Option<&str> {
        self.phones.get(id).map(String::as_str)
    }

    /// Like [`Self::of`], but returns `None` if the patient's name is unknown.
    pub(super) fn find(&self, id: &str) -> Option<String> {
        self.names.get(id).map(|name| format!("{name} ({id})"))
    }
}
