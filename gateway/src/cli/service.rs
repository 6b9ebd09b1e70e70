//! The verbs that make a gateway a service of this machine, and take that back.

use std::ffi::OsString;

use gateway_model::{exit, request::Request, view::Status};
use host::{
    exit::Stop,
    service::{Service, Unit},
};
use serde::Serialize;
use serde_json::json;

use super::{
    Common,
    ask::agreed,
    open::{end, wait_for},
    run::{RunArgs, SettingArgs, Start},
    unlock,
};

/// What goes to the log is what only the gateway's machine concerns: what happened is in the journal of the gateway.
const MORE: &str = "StandardOutput=null\nLimitNOFILE=20000\n";

#[derive(Debug, Serialize)]
struct Installed {
    service: String,
    doctor: String,
    data_dir: String,
}

/// The service of a gateway, if it is one.
pub(super) fn service_of(start: &Start) -> Option<Service> {
    Service::installed(&name(start)).filter(|service| service.is_of(&start.data_dir))
}

fn name(start: &Start) -> String {
    format!("vitalward-gateway-{}", start.id)
}

pub(super) async fn install(common: &Common, user: bool, settings: SettingArgs) -> Result<(), Stop> {
    let start = RunArgs { settings, ..common.run_args() }.start()?;
    let config = start.config()?;
    // One that is a service already may have been given a credential.
    if service_of(&start).is_none() || config.secret_file.is_some() {
        unlock::check_for_service(&config)?;
    }
    let program = std::env::current_exe().map_err(exit::failed)?;
    let command: Vec<OsString> = [program.into_os_string()].into_iter().chain(start.command_line()).collect();
    let said = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let service = Service::new(name(&start), user, &said)?;
    let description = format!("Vitalward, the gateway of {}", start.id);
    service.install(&Unit { description: &description, command: &command, more: MORE })?;
    // One that was started by hand makes room for it, now that nothing is left to ask or to refuse.
    if let Ok(client) = start.target().connect().await {
        end(client).await?;
    }
    service.start()?;
    wait_for(&start, &service).await?;
    let (doctor, role, log) = (start.id.to_string(), start.role(), service.log());
    let text = format!(
        "The {role} of {doctor} runs, and starts with this machine. To see it: gateway. To end it: gateway stop. Its log: {log}"
    );
    let data_dir = start.data_dir.display().to_string();
    common.output(&Installed { service: service.name, doctor, data_dir }, &text)
}

pub(super) fn uninstall(common: &Common, yes: bool) -> Result<(), Stop> {
    let start = common.run_args().start()?;
    let service = service_of(&start)
        .ok_or_else(|| exit::failed(format!("the gateway of {} is no service here", start.id)))?;
    let question =
        "The gateway ends now, and does not start with this machine any more. All data is kept. Go on?";
    agreed(yes, question)?;
    service.uninstall()?;
    let text = format!("The gateway of {} is no service any more. To start it by hand: gateway", start.id);
    common.output(&json!({ "service": service.name }), &text)
}

/// Ends a gateway. A service starts again with the machine, or with `gateway`.
pub(super) async fn stop(common: &Common, yes: bool) -> Result<(), Stop> {
    let mut client = common.connect().await?;
    if let Some(second) = super::second::here(&mut client).await {
        agreed(yes, "Stop the second machine? The first goes on alone, and says so.")?;
        end(client).await?;
        let text = "The second machine is stopped. To start it again: gateway";
        return common.output(&json!({ "stopped_second": second.address }), text);
    }
    let status: Status = client.ask(&Request::Status {}).await?;
    let doctor = &status.doctor;
    let question = format!(
        "Stop the gateway of {doctor}? Nobody watches over its patients then, and no emergency is sent."
    );
    agreed(yes, &question)?;
    end(client).await?;
    let text = format!("The gateway of {doctor} is stopped. To start it again: {}", status.start_command());
    common.output(&json!({ "stopped": doctor }), &text)
}
