//! Appliance mode (`--appliance`): the Wi-Fi setup hotspot, `gateway hotspot` and `gateway label`. The hotspot has its
//! own owner-only socket and is independent of the ward, so its failures do not affect monitoring.

use std::{fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt, path::Path, sync::Arc, time::Duration};

use clap::ValueEnum;
use gateway_model::{exit, request::operations as op, view::Status};
use host::{
    Clock,
    control::{ControlClient, ControlHandler, ControlSocket},
    entropy::system_rng,
    events::EventLines,
    exit::ExitError,
};
use provision::{
    hotspot::{Hotspot, HotspotDir, View},
    label::Label,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{net::unix::UCred, sync::broadcast, task::JoinHandle};

use super::{CommonArgs, ask::require_confirmation};
use crate::config::Config;

/// Timeout of a hotspot request. It exceeds the time allowed to the program that controls the radio.
const HOTSPOT_TIMEOUT: Duration = Duration::from_secs(70);

/// Actions of `gateway hotspot`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "snake_case")]
pub enum HotspotCommand {
    /// Show the Wi-Fi and hotspot status.
    Status,
    /// Open the setup hotspot for ten minutes.
    Open,
    /// Close the setup hotspot early.
    Close,
}

/// The Wi-Fi setup hotspot of a running gateway.
#[derive(Debug)]
pub struct Appliance {
    hotspot: Hotspot,
    button: Option<JoinHandle<()>>,
}

impl Appliance {
    /// Starts the hotspot controller if the gateway is an appliance. The caller must hold the data directory's lock.
    #[must_use]
    pub fn start(config: &Config, lines: &EventLines) -> Option<Self> {
        if !config.appliance {
            return None;
        }
        let lines = lines.clone();
        let on_change = move |view: &View| {
            if view.error.is_some() {
                tracing::warn!("{view}");
            }
            lines.emit(view);
        };
        let socket = socket(&HotspotDir::within(&config.data_dir));
        let socket =
            socket.inspect_err(|error| tracing::error!(%error, "the appliance's button does not work"));
        let hotspot = Hotspot::start(&config.data_dir, config.radio.clone(), None, Clock::start(), on_change);
        let button = socket.ok().map(|socket| tokio::spawn(socket.serve(Arc::new(Button(hotspot.clone())))));
        Some(Self { hotspot, button })
    }

    /// Stops the controller and closes any open hotspot.
    pub async fn stop(self) {
        if let Some(button) = self.button {
            button.abort();
            button.await.ok();
        }
        self.hotspot.stop().await;
    }
}

fn socket(folder: &HotspotDir) -> Result<ControlSocket, ExitError> {
    if !folder.has_label() {
        folder.make_label(&mut system_rng())?;
    }
    ControlSocket::bind(folder.path())
}

struct Button(Hotspot);

impl ControlHandler for Button {
    type Request = HotspotCommand;
    type Event = ();
    const PROGRAM: &'static str = "gateway";

    fn watches(_: &HotspotCommand) -> bool {
        false
    }

    fn subscribe(&self, _: &HotspotCommand) -> broadcast::Receiver<()> {
        broadcast::channel(1).1
    }

    async fn carry_out(&self, command: HotspotCommand, _: &UCred) -> Result<Value, ExitError> {
        match command {
            HotspotCommand::Status => {}
            HotspotCommand::Open => {
                if let Ok(why) = self.0.press().await {
                    return Err(exit::failed(why));
                }
            }
            HotspotCommand::Close => {
                self.0.close();
                self.0.closed().await;
            }
        }
        Ok(json!(self.0.view()))
    }
}

/// Returns the selected gateway's status and its hotspot directory.
async fn selected_appliance(common: &CommonArgs) -> Result<(Status, HotspotDir), ExitError> {
    if common.login()?.is_some() {
        return Err(exit::usage(
            "only the machine's owner may do this; run the command without --as and without a token",
        ));
    }
    let status = common.call(op::Status {}).await?;
    let folder = HotspotDir::within(Path::new(&status.data_dir));
    Ok((status, folder))
}

async fn ask(folder: &HotspotDir, command: HotspotCommand) -> Result<View, ExitError> {
    let none = "this gateway has no hotspot; start it with --appliance, or check its log if you already did";
    let radio = ControlClient::connect("gateway", folder.path()).await;
    radio.map_err(|_| exit::failed(none))?.request_within(HOTSPOT_TIMEOUT, &command).await
}

pub(super) async fn hotspot(
    common: &CommonArgs,
    command: HotspotCommand,
    yes: bool,
) -> Result<(), ExitError> {
    let (status, folder) = selected_appliance(common).await?;
    let before = ask(&folder, HotspotCommand::Status).await?;
    let has_network = before.network.is_some() && before.url.is_none();
    // Require confirmation while clients are connected, so that an accidental button press cannot take the ward
    // offline.
    let has_clients = status.patients_connected + status.wearables_connected > 0;
    let cuts_off = command == HotspotCommand::Open && has_network && has_clients;
    let question = "Patients are connected, and the hotspot takes the appliance off their network for up to ten minutes. Open the hotspot?";
    require_confirmation(yes || !cuts_off, question)?;
    let view = ask(&folder, command).await?;
    common.output(&view, &view.to_string())
}

pub(super) async fn label(common: &CommonArgs, file: &Path) -> Result<(), ExitError> {
    let (status, folder) = selected_appliance(common).await?;
    let simulated = ask(&folder, HotspotCommand::Status).await?.simulated;
    // Read the label from disk, because no socket response includes the passphrase.
    let hotspot = &folder.label()?;
    let (serial, id) = (&status.doctor, &status.gateway);
    let label = Label { kind: "gateway", serial, id, hardware: "", simulated, hotspot };
    let svg = label.svg().ok_or_else(|| exit::failed("this gateway's id does not fit on a label"))?;
    let name = file.display().to_string();
    let made = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    made.and_then(|mut file| file.write_all(svg.as_bytes())).map_err(|why| {
        exit::usage(format!("cannot write {name}: {why}; choose a file name that does not exist yet"))
    })?;
    let ssid = hotspot.ssid();
    let text =
        format!("The label is in {name}, with the passphrase of {ssid}: print it, then delete the file.");
    common.output(&json!({ "label": name, "gateway": status.gateway, "hotspot": ssid }), &text)
}
