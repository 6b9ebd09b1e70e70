//! Export and erasure of a patient's record, for example for GDPR requests.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use gateway_model::{
    actor::Actor,
    errors::{ErrorCode, usage},
    request::{Handle, operations as op},
    view::{ErasureView, ExportPart},
};
use gateway_reports::record::Part;
use gateway_store::StoreError;
use gateway_ward::{
    export::{Export, ExportScope},
    pairing::PeopleError,
};
use host::{exit::ExitError, lock};
use protocol::time::UnixMillis;

use super::{Reply, records::convert};
use crate::Api;

/// Maximum number of exports in progress. The oldest is dropped, which clears abandoned ones.
const MAX_EXPORTS: usize = 32;
/// How long an erasure waits for the record to be removed from the backup too.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// The position of each export in progress. It is held in the gateway, so that a client cannot fetch part of an export
/// that was never journalled.
#[derive(Debug, Default)]
pub(crate) struct Exports(Mutex<ActiveExports>);

#[derive(Debug, Default)]
struct ActiveExports {
    last: u64,
    all: BTreeMap<u64, (Actor, Export)>,
}

impl Exports {
    /// Stores an unfinished export, and adds the cursor for its next part to `part`.
    fn save_cursor(&self, export: Export, by: &Actor, mut part: Part) -> Part {
        if !export.is_over() {
            let ActiveExports { last, all } = &mut *lock(&self.0);
            *last += 1;
            all.insert(*last, (by.clone(), export));
            part.export = Some(*last);
            if all.len() > MAX_EXPORTS {
                all.pop_first();
            }
        }
        part
    }
}

/// Explains why an export failed on a full disk, since users do not expect a read to need disk space.
fn export_start_error(error: PeopleError) -> ExitError {
    match &error {
        PeopleError::Store(cause @ (StoreError::Full | StoreError::Reserved)) => {
            let message = format!("not done: an export must be recorded in the journal first, and {cause}");
            ErrorCode::Storage.error(message)
        }
        _ => ExitError::from(error),
    }
}

impl Handle<op::Export> for Api {
    async fn handle(&self, op: op::Export, by: &Actor) -> Reply<ExportPart> {
        let patient = self.resolve_patient(&op.patient).await?;
        let span = UnixMillis(op.since_ms.unwrap_or(0))..UnixMillis(op.until_ms.unwrap_or(u64::MAX));
        if span.is_empty() {
            return Err(usage("--until must be later than --since"));
        }
        let conversation = self.patient_access(by, &patient).conversation;
        let wanted = ExportScope { patient, span, conversation, files: op.files };
        let (export, part) = self.ward.records().export(wanted, by).await.map_err(export_start_error)?;
        convert(&self.exports.save_cursor(export, by, part))
    }
}

impl Handle<op::ExportMore> for Api {
    async fn handle(&self, op: op::ExportMore, by: &Actor) -> Reply<ExportPart> {
        let patient = self.resolve_patient(&op.patient).await?;
        let may_read = self.patient_access(by, &patient).conversation;
        let is_theirs = |_: &u64, (owner, Export { wanted, .. }): &mut (Actor, Export)| {
            owner.is_same_person(by) && wanted.patient == patient && (may_read || !wanted.conversation)
        };
        let found = lock(&self.exports.0).all.extract_if(op.export..=op.export, is_theirs).next();
        let Some((_, (_, mut export))) = found else {
            return Err(ErrorCode::Unknown.error("this export cannot be continued; start it again"));
        };
        let part = self.ward.records().export_more(&mut export).await.map_err(PeopleError::from)?;
        convert(&self.exports.save_cursor(export, by, part))
    }
}

impl Handle<op::Erase> for Api {
    async fn handle(&self, op: op::Erase, by: &Actor) -> Reply<ErasureView> {
        let patient = self.resolve_patient(&op.patient).await?;
        if !op.confirmed {
            let view = self.ward.records().erasure(&patient).await?;
            return Ok(ErasureView { name: view.name.filter(|_| self.sees(by, patient.as_str())), ..view });
        }
        let amounts = self.ward.records().erase(&patient, by).await?;
        self.backup.load_erased().await;
        if let Ok(copy) = self.backup.ask() {
            self.backup.wait(copy, BACKUP_TIMEOUT).await;
        }
        Ok(ErasureView { amounts, ..self.ward.records().erasure(&patient).await? })
    }
}

#[cfg(test)]
mod tests {
    use protocol::help::Help;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::api;

    async fn ask(api: &Api, who: &str, request: Value) -> Result<Value, String> {
        let done = api.carry_out(serde_json::from_value(request).unwrap(), &Actor::program(who)).await;
        done.map_err(|stop| stop.code().unwrap_or_default().to_owned())
    }

    #[tokio::test]
    async fn export_cursor_is_single_use_private_and_ends_on_erasure() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        for name in ["Ann", "Bob"] {
            ask(&api, "a", json!({"verb": "admit", "person": {"name": name}})).await.unwrap();
        }
        let more = |patient, part: &Value| json!({"verb": "export_more", "patient": patient, "export": part["export"]});
        let first =
            ask(&api, "a", json!({"verb": "export", "patient": "P001", "files": true})).await.unwrap();
        assert_eq!(ask(&api, "b", more("P001", &first)).await, Err("unknown".into()));
        assert_eq!(ask(&api, "a", more("P002", &first)).await, Err("unknown".into()));
        let second = ask(&api, "a", more("P001", &first)).await.unwrap();
        assert_eq!(ask(&api, "a", more("P001", &first)).await, Err("unknown".into()));
        ask(&api, "a", json!({"verb": "discharge", "patient": "P001"})).await.unwrap();
        ask(&api, "a", json!({"verb": "erase", "patient": "P001", "confirmed": true})).await.unwrap();
        assert_eq!(ask(&api, "a", more("P001", &second)).await, Err("erased".into()));
    }

    #[tokio::test]
    async fn open_call_for_help_blocks_discharge_and_erasure() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        ask(&api, "a", json!({"verb": "admit", "person": {"name": "Ann"}})).await.unwrap();
        api.ward.monitoring().handle_help(&"P001".parse().unwrap(), Help { is_needed: true, ms_ago: 0 });
        let discharge = ask(&api, "a", json!({"verb": "discharge", "patient": "P001"}));
        assert_eq!(discharge.await, Err("alarm_open".into()));
        // Bypass the API's check, as if the call for help had arrived during the discharge.
        api.ward.admissions().discharge(&"P001".parse().unwrap(), &Actor::program("a test")).await.unwrap();
        let erase = || ask(&api, "a", json!({"verb": "erase", "patient": "P001", "confirmed": true}));
        assert_eq!(erase().await, Err("alarm_open".into()));
        ask(&api, "a", json!({"verb": "take_alarm", "alarm": 1})).await.unwrap();
        assert_eq!(erase().await.unwrap()["alarms"], 1);
        let left = api.ward.store().read(|view| Ok((view.alarm(1)?, view.active_alarms()?.1))).await;
        assert_eq!(left, Ok((None, 1)));
    }
}
