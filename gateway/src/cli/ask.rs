//! Questions before what others would notice; and what people call each other.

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
use host::exit::Stop;
use tokio::time::timeout;

use super::{Common, notice, wearables::named};

/// Asks whether to go on. Without a terminal, as over `ssh`, nobody can answer, and it takes `--yes`.
pub(super) fn agreed(yes: bool, question: &str) -> Result<(), Stop> {
    if yes {
        return Ok(());
    }
    if !can_ask() {
        return Err(exit::usage(format!("nothing was done. {question} If so, add --yes")).coded("needs_yes"));
    }
    match prompt(&format!("{question} y/N "))?.to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(exit::failed("nothing was done")),
    }
}

/// As [`agreed`], for what a missing flag must not hold up, such as revoking a stolen device: a script has said yes by calling.
pub(super) fn not_declined(yes: bool, question: &str) -> Result<(), Stop> {
    agreed(yes || !can_ask(), question)
}

/// Prints a warning on standard error.
pub(super) fn warn(text: &str) {
    notice(format!("warning: {}", host::plain::shown(text)));
}

/// Prints the warnings. If there are any, a terminal asks the question; a script continues.
pub(super) fn confirm(yes: bool, warnings: &[String], question: &str) -> Result<(), Stop> {
    warnings.iter().for_each(|warning| warn(warning));
    not_declined(yes || warnings.is_empty(), &host::plain::shown(question))
}

/// A patient's open alarms. A caller who may not see alarms gets none.
pub(super) async fn alarms_of(common: &Common, patient: &str) -> Vec<AlarmView> {
    let mut alarms = common.call(op::Alarms { past: None, patient: None }).await.unwrap_or_default();
    alarms.retain(|alarm| alarm.patient.as_deref() == Some(patient));
    alarms
}

/// Warnings about a patient's open alarms.
pub(super) async fn open_alarms(common: &Common, patient: &str) -> Vec<String> {
    alarm_warnings(&alarms_of(common, patient).await, Duration::ZERO)
}

/// Names the open alarms of the patients who wear these devices.
pub(super) async fn warn_of_wearers(common: &Common, devices: &[String]) {
    let worn = common.call(op::Wearables {}).await.unwrap_or_default();
    let wearers: BTreeSet<_> = devices.iter().filter_map(|name| Some(&named(&worn, name)?.patient)).collect();
    for patient in wearers {
        open_alarms(common, patient).await.iter().for_each(|warning| warn(&format!("{patient}: {warning}")));
    }
}

/// Asks on a terminal and returns the trimmed answer. The end of input cancels the command.
pub(super) fn prompt(question: &str) -> Result<String, Stop> {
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

/// How long a sentence may wait for names, and an emergency for who gets it.
const PATIENCE: Duration = Duration::from_secs(1);

/// Who is a patient here, if the gateway says so at once.
pub(super) async fn people(common: &Common) -> Option<Vec<PersonView>> {
    at_once(common, op::People { all: false }).await
}

/// A further line that names some patients, if there are any. No alarm says that somebody has no device.
pub(super) async fn those(common: &Common, label: &str, is: fn(&PersonView) -> bool) -> String {
    // A gateway of the first release knows no such patients, nor the request.
    let people = common.call(op::People { all: false }).await.unwrap_or_default();
    let mut ids: Vec<&str> = people.iter().filter(|one| is(one)).map(|one| one.id.as_str()).collect();
    ids.sort_by_cached_key(|id| gateway_model::bed::pieces(id));
    if ids.is_empty() { String::new() } else { format!("\n{}", super::print::behind(label, &ids.join(", "))) }
}

/// The last alerts and messages and all older ones that are still valid, if the gateway says them at once.
pub(super) async fn last_alerts(common: &Common) -> Vec<AlertReport> {
    const LAST: u32 = 200;
    let mut last = at_once(common, op::Alerts { limit: LAST }).await.unwrap_or_default();
    if last.len() >= LAST as usize {
        let mut older = at_once(common, op::ValidAlerts {}).await.unwrap_or_default();
        older.retain(|one| last.iter().all(|known| known.alert != one.alert));
        last.extend(older);
    }
    last
}

/// What people call a device of which the gateway says the UUID.
pub(super) async fn device_names(common: &Common) -> impl Fn(&str) -> String + use<> {
    let all = if common.json { None } else { at_once(common, op::DeviceNames {}).await }.unwrap_or_default();
    move |id| all.get(id).map_or(id, String::as_str).to_owned()
}

/// Asked on a connection of its own: a late answer must not be taken for that to something else.
async fn at_once<O: Operation>(common: &Common, operation: O) -> Option<O::Response> {
    timeout(PATIENCE, common.call(operation)).await.ok()?.ok()
}

/// What people call the patients, by id.
#[derive(Debug, Default)]
pub(super) struct Called(BTreeMap<String, String>);

impl Called {
    /// Asks the gateway; one that is older than names has none.
    pub(super) async fn ask(common: &Common) -> Self {
        Self::of_people(&people(common).await.unwrap_or_default())
    }

    pub(super) fn of_people(people: &[PersonView]) -> Self {
        let named = people.iter().filter_map(|person| Some((person.id.clone(), person.name.clone()?)));
        Self(named.collect())
    }

    pub(super) fn of_beds(patients: &[PatientView]) -> Self {
        let named = patients.iter().filter_map(|patient| Some((patient.id.clone(), patient.name.clone()?)));
        Self(named.collect())
    }

    /// `Patient C (P003)`, or the id alone.
    pub(super) fn of(&self, id: &str) -> String {
        self.find(id).unwrap_or_else(|| id.to_owned())
    }

    /// A sentence with `Patient C (P003)'s` for each `P003's` in it.
    pub(super) fn within(&self, sentence: &str) -> String {
        let named = |word: &str| {
            word.split_once('\'')
                .map_or_else(|| word.to_owned(), |(id, rest)| format!("{}'{rest}", self.of(id)))
        };
        sentence.split(' ').map(named).collect::<Vec<_>>().join(" ")
    }

    /// [`Self::of`] for who has a name.
    pub(super) fn find(&self, id: &str) -> Option<String> {
        self.0.get(id).map(|name| format!("{name} ({id})"))
    }
}
