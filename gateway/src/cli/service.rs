//! The verbs that make a gateway a service of this machine, and take that back.

use std::ffi::OsString;

use gateway_console::client::Target;
use gateway_model::{request::Request, view::Status};
use host::{
    exit::{Exit, Stop},
    service::{Service, Unit},
};
use serde::Serialize;
use serde_json::json;

use super::{
    Common,
    ask::agreed,
    json, line,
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

fn meant(common: &Common, settings: SettingArgs) -> Result<Start, Stop> {
    let args =
        RunArgs { id: common.id.clone(), data_dir: common.data_dir.clone(), settings, ..RunArgs::default() };
    args.start()
}

pub(super) async fn install(common: &Common, user: bool, settings: SettingArgs) -> Result<(), Stop> {
    let start = meant(common, settings)?;
    let config = start.config()?;
    // One that is a service already may have been given a credential.
    if service_of(&start).is_none() || config.secret_file.is_some() {
        unlock::check_for_service(&config)?;
    }
    let program = std::env::current_exe().map_err(|error| Stop::new(Exit::Failed, error.to_string()))?;
    let command: Vec<OsString> = [program.into_os_string()].into_iter().chain(start.command_line()).collect();
    let said = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let service = Service::new(name(&start), user, &said)?;
    let description = format!("Vitalward, the gateway of {}", start.id);
    service.install(&Unit { description: &description, command: &command, more: MORE })?;
    // One that was started by hand makes room for it, now that nothing is left to ask or to refuse.
    let target = Target { id: None, data_dir: Some(start.data_dir.clone()) };
    if let Ok(client) = target.connect().await {
        end(client).await?;
    }
    service.start()?;
    wait_for(&start, &service).await?;
    if common.json {
        let installed = Installed {
            service: service.name,
            doctor: start.id.to_string(),
            data_dir: start.data_dir.display().to_string(),
        };
        return json(&installed);
    }
    let what = if gateway_model::settings::follows(&start.data_dir) { "second machine" } else { "gateway" };
    line(&format!(
        "The {what} of {} runs, and starts with this machine. To see it: gateway. To end it: gateway stop. Its log: {}",
        start.id,
        service.log()
    ))
}

pub(super) fn uninstall(common: &Common, yes: bool) -> Result<(), Stop> {
    let start = meant(common, SettingArgs::default())?;
    let service = service_of(&start)
        .ok_or_else(|| Stop::new(Exit::Failed, format!("the gateway of {} is no service here", start.id)))?;
    agreed(yes, || {
        "The gateway ends now, and does not start with this machine any more. All data is kept. Go on?".into()
    })?;
    service.uninstall()?;
    if common.json {
        return json(&json!({ "service": service.name }));
    }
    line(&format!("The gateway of {} is no service any more. To start it by hand: gateway", start.id))
}

/// Ends a gateway. A service starts again with the machine, or with `gateway`.
pub(super) async fn stop(common: &Common, yes: bool) -> Result<(), Stop> {
    let mut client = common.connect().await?;
    if let Some(second) = super::second::here(&mut client).await {
        agreed(yes, || "Stop the second machine? The first goes on alone, and says so.".into())?;
        end(client).await?;
        if common.json {
            return json(&json!({ "stopped_second": second.address }));
        }
        return line("The second machine is stopped. To start it again: gateway");
    }
    let status: Status = client.ask(&Request::Status {}).await?;
    agreed(yes, || {
        format!(
            "Stop the gateway of {}? Nobody watches over its patients then, and no emergency is sent.",
            status.doctor
        )
    })?;
    end(client).await?;
    if common.json {
        return json(&json!({ "stopped": status.doctor }));
    }
    line(&format!(
        "The gateway of {} is stopped. To start it again: {}",
        status.doctor,
        status.start_command()
    ))
}
