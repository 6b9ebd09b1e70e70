//! An open wall: curl reads the event stream that a browser would, since the browser itself runs on another computer.

use std::{process::Command, sync::Arc};

use gateway::ward::alarms::Condition;
use serde::Deserialize;

use super::{milestone::Milestone, process::Process, test_gateway::TestGateway};

#[derive(Deserialize)]
struct Snapshot {
    calls: AlarmList,
}

#[derive(Deserialize)]
struct AlarmList {
    alarms: Vec<Alarm>,
}

#[derive(Deserialize)]
struct Alarm {
    condition: Condition,
    patient: Option<String>,
}

/// Opens the wall's stream, and notes when each patient's asystole first appears in its alarm list.
pub(super) fn open(site: &TestGateway, shown: Arc<Milestone>) -> Process {
    let mut curl = Command::new("curl");
    curl.args([
        "--silent",
        "--show-error",
        "--fail",
        "--insecure",
        "--no-buffer",
        "--noproxy",
        "*",
        "--oauth2-bearer",
    ]);
    curl.arg(site.ask(&["token", "create", "--role", "administrator", "--expires", "30d"], "token"));
    Process::follow(curl.arg(site.ask(&["web"], "url") + "/live"), move |line| {
        let event = line.trim_start_matches("data: ");
        let list: AlarmList = if event.starts_with(r#"{"event":"alarms""#) {
            serde_json::from_str(event).unwrap()
        } else if event.starts_with(r#"{"event":"picture""#) {
            serde_json::from_str::<Snapshot>(event).unwrap().calls
        } else {
            return;
        };
        for alarm in list.alarms.into_iter().filter(|alarm| alarm.condition == Condition::NoHeartbeat) {
            shown.set(alarm.patient.unwrap().trim_start_matches('P').parse().unwrap());
        }
    })
}
