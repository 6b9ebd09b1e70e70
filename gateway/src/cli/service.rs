//! `gateway install`, `uninstall` and `stop`: manage the gateway's systemd service and process.

use std::ffi::OsString;

use gateway_model::{exit, request::Request, settings::is_replica_dir, view::Status};
use host::{
    exit::ExitError,
    service::{Service, Unit},
};
use serde::Serialize;
use serde_json::json;

use super::{
    CommonArgs,
    ask::require_confirmation,
    open::{stop_gateway, wait_for},
    run::{RunArgs, SettingArgs, StartPlan},
    unlock,
};

/// Extra lines for the systemd unit. Standard output is discarded, so ward events stay in the gateway's journal and out
/// of the system log.
const EXTRA_UNIT_LINES: &str = "\
StandardOutput=null
LimitNOFILE=20000
Restart=always
# The gateway exits with this status after `gateway stop`.
Environment=VITALWARD_STOP_STATUS=80
RestartPreventExitStatus=80
SuccessExitStatus=80
WatchdogSec=20
# The default signal would dump keys and patient data to a core file.
WatchdogSignal=SIGKILL
";
/// Advice for a gateway that has no dead man's switch.
const SWITCH_ADVICE: &str = "\nTo be notified if this machine fails, add a dead man's switch or a replica: docs/guides/administration/self-monitoring.md";

#[derive(Debug, Serialize)]
struct Installed {
    service: String,
    doctor: String,
    data_dir: String,
}

/// The gateway's systemd service, if one is installed.
pub(super) fn service_of(start: &StartPlan) -> Option<Service> {
    Service::installed(&name(start)).filter(|service| service.is_of(&start.data_dir))
}

fn name(start: &StartPlan) -> String {
    format!("vitalward-gateway-{}", start.id)
}

pub(super) async fn install(common: &CommonArgs, user: bool, settings: SettingArgs) -> Result<(), ExitError> {
    let start = RunArgs { settings, ..common.run_args() }.start()?;
    let config = start.config()?;
    let advice = if start.extra_config()?.dead_mans_switch.is_none() && !is_replica_dir(&start.data_dir) {
        SWITCH_ADVICE
    } else {
        ""
    };
    // Skip the check for an existing service, which may already get its secret as a systemd credential.
    if service_of(&start).is_none() || config.secret_file.is_some() {
        unlock::check_for_service(&config)?;
    }
    let program = std::env::current_exe().map_err(exit::failed)?;
    let command: Vec<OsString> = [program.into_os_string()].into_iter().chain(start.command_line()).collect();
    let command_line = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    let service = Service::new(name(&start), user, &command_line)?;
    let description = format!("Vitalward, the gateway of {}", start.id);
    service.install(&Unit { description: &description, command: &command, more: EXTRA_UNIT_LINES })?;
    // Stop a manually started gateway only now, after all checks and prompts have passed.
    if let Ok(client) = start.target().connect().await {
        stop_gateway(client).await?;
    }
    service.start()?;
    wait_for(&start, &service).await?;
    let (doctor, role, log) = (start.id.to_string(), start.role(), service.log());
    let text = format!(
        "The {role} of {doctor} is running, and starts with this machine. To see it: gateway. To stop it: gateway stop. Its log: {log}{advice}"
    );
    let data_dir = start.data_dir.display().to_string();
    common.output(&Installed { service: service.name, doctor, data_dir }, &text)
}

pub(super) fn uninstall(common: &CommonArgs, yes: bool) -> Result<(), ExitError> {
    let start = common.run_args().start()?;
    let service = service_of(&start)
        .ok_or_else(|| exit::failed(format!("the gateway of {} is not installed as a service", start.id)))?;
    let question =
        "The gateway stops now, and will no longer start with this machine. All data is kept. Continue?";
    require_confirmation(yes, question)?;
    service.uninstall()?;
    let text = format!("The gateway of {} is no longer a service. To start it manually: gateway", start.id);
    common.output(&json!({ "service": service.name }), &text)
}

/// Stops a gateway. An installed service starts again at boot, or when `gateway` is run.
pub(super) async fn stop(common: &CommonArgs, yes: bool) -> Result<(), ExitError> {
    let mut client = common.connect().await?;
    if let Some(second) = super::replica::local_replica(&mut client).await {
        require_confirmation(yes, "Stop the replica? The primary continues alone and shows a warning.")?;
        stop_gateway(client).await?;
        let text = "The replica is stopped. To start it again: gateway";
        return common.output(&json!({ "stopped_second": second.address }), text);
    }
    let status: Status = client.ask(&Request::Status {}).await?;
    let doctor = &status.doctor;
    let question = format!(
        "Stop the gateway of {doctor}? Its patients will not be monitored, and no emergency can be sent."
    );
    require_confirmation(yes, &question)?;
    stop_gateway(client).await?;
    let text = format!("The gateway of {doctor} is stopped. To start it again: {}", status.start_command());
    common.output(&json!({ "stopped": doctor }), &text)
}
