//! Simulates a legacy Pico device with a two-position switch. In Configuration mode it serves a setup page and saves
//! the submitted [`form`]. In Working mode it sends sensor records. It does not use the firmware core, but accepts a
//! subset of the same [commands](crate::act).

mod files;
pub mod form;
mod link;
mod page;
mod sensors;

use std::{path::PathBuf, sync::Arc};

use anyhow::Context;
use clap::{Args, ValueEnum};
use host::{control::ControlSocket, datadir::DataDir, exit::ExitError};
use pico::{Key, record::FIELDS};
use protocol::id::WearableName;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::{
    sync::{broadcast, mpsc, watch},
    task::JoinHandle,
};

use self::{link::Server, sensors::Sensors};
use crate::{
    act::{SimCommand, UserInput},
    agent::{CommandRequest, Speed},
    control::{RequestHandler, Status},
};

/// Capacity of the command and event queues.
const QUEUE_CAPACITY: usize = 256;
const UNSUPPORTED_COMMAND: &str = "a Pico box supports only: temperature, mcu, mpu, x, y, z, slide, stop";

/// The slide switch's position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Slide {
    Configuration,
    Working,
}

/// Command-line options for a legacy Pico device.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "With --protocol pico")]
pub struct PicoFlags {
    /// Key file: a DEVICES_KEYS.txt with an entry for --name [default: PKEYS_CLIENT_MOD.txt in the data directory];
    /// with --protocol ascon, a device_keys.json [default: the one in --broker-dir]
    #[arg(long, value_name = "FILE")]
    pub keys: Option<PathBuf>,

    /// Initial position of the slide switch [default: working, if --gateway or conf_file.txt names a server]
    #[arg(long, value_name = "MODE")]
    pub slide: Option<Slide>,

    /// Also accept the old setup form, which an eavesdropper can replay
    #[arg(long)]
    pub allow_old_form: bool,
}

/// Start-up configuration of a simulated legacy device.
#[derive(Debug)]
pub struct Config {
    pub name: WearableName,
    pub data_dir: PathBuf,
    /// The gateway's `HOST:PORT`. Overrides `conf_file.txt` until the setup page saves a new configuration.
    pub gateway: Option<String>,
    pub speed: Speed,
    /// Stop after sending this many records.
    pub samples: Option<u64>,
    pub flags: PicoFlags,
}

/// A snapshot of the legacy device's state.
#[derive(Debug, Clone)]
pub(crate) struct State {
    pub(crate) name: WearableName,
    pub(crate) slide: Slide,
    /// A message that describes the current activity.
    pub(crate) doing: String,
    /// Instructions for importing the device's key at the gateway, or `None` if the key came from `--keys`.
    pub(crate) advice: Option<String>,
    pub(crate) sensors: Sensors,
    url: Option<String>,
}

impl Status for State {
    fn status(&self) -> Value {
        let values = FIELDS.iter().zip(self.sensors.record(0).0);
        let values: Value = values.map(|((name, _), value)| (*name, value.to_string())).collect();
        json!({
            "simulated": true, "protocol": "pico", "name": self.name.as_str(), "slide": self.slide, "doing": self.doing,
            "url": self.url, "sent": self.sensors.sent, "values": values,
        })
    }
}

/// Handle to a running legacy device, for [`crate::screen::pico_box::show`].
#[derive(Debug)]
pub struct Running {
    pub(crate) orders: mpsc::Sender<CommandRequest>,
    pub(crate) state: watch::Receiver<State>,
    /// JSON events, each with a readable message in its `text` field.
    pub(crate) lines: broadcast::Receiver<Value>,
    pub(crate) task: JoinHandle<anyhow::Result<()>>,
}

struct PicoBox {
    config: Config,
    folder: DataDir,
    state: watch::Sender<State>,
    lines: broadcast::Sender<Value>,
}

/// The operating mode, with the settings loaded for it.
enum Mode {
    Configuration(Key),
    Working(Server),
}

/// Starts a simulated legacy device.
///
/// # Errors
/// An [`ExitError`] that names the unusable directory or file.
pub fn start(config: Config) -> anyhow::Result<Running> {
    let name = config.name.clone();
    let listed = config.flags.keys.as_deref().map(|file| files::listed_key(file, &name)).transpose()?;
    let folder = DataDir::open(&config.data_dir).map_err(ExitError::from)?;
    let has_server = config.gateway.is_some() || folder.path().join(files::CONF).exists();
    let slide = config.flags.slide.unwrap_or(if has_server { Slide::Working } else { Slide::Configuration });
    let sensors = Sensors::new().context("cannot load the bundled ECG")?;
    let first = State { name: name.clone(), slide, doing: String::new(), advice: None, sensors, url: None };
    let ((shown, state), (sender, lines)) = (watch::channel(first), broadcast::channel(QUEUE_CAPACITY));
    let pico = Arc::new(PicoBox { config, folder, state: shown, lines: sender.clone() });
    pico.emit(
        json!({"event": "started", "name": name.as_str(), "protocol": "pico", "new": pico.folder.is_new(), "simulated": true}),
        &format!("SIMULATED Pico box {name}. Not a medical device."),
    );
    let key = listed.map_or_else(|| pico.own_key(), Ok)?;
    let mode = pico.mode(slide, pico.config.gateway.as_deref())?;
    let socket = ControlSocket::bind(pico.folder.path())?;
    let (orders, taken) = mpsc::channel(QUEUE_CAPACITY);
    let counter = RequestHandler::new(orders.downgrade(), state.clone(), sender);
    let task = tokio::spawn(async move {
        tokio::select! {
            ended = Box::pin(pico.run(mode, &key, taken)) => ended,
            () = socket.serve(counter) => Ok(()),
        }
    });
    Ok(Running { orders, state, lines, task })
}

impl PicoBox {
    async fn run(
        self: &Arc<Self>,
        mut mode: Mode,
        key: &Key,
        mut orders: mpsc::Receiver<CommandRequest>,
    ) -> anyhow::Result<()> {
        let mut gateway = self.config.gateway.as_deref();
        loop {
            let slide = if matches!(mode, Mode::Working(_)) { Slide::Working } else { Slide::Configuration };
            self.state.send_modify(|state| (state.slide, state.url) = (slide, None));
            self.set_activity(json!({"event": "mode", "to": slide}), &format!("The switch is at {slide:?}."));
            let obeying = self.handle_commands(&mut orders, gateway);
            let next = match &mode {
                Mode::Configuration(keys) => tokio::select! {
                    next = obeying => next,
                    saved = page::until_saved(self, keys) => {
                        saved.context("cannot serve the setup page")?;
                        gateway = None;
                        Some(self.mode(Slide::Working, None)?)
                    }
                },
                Mode::Working(server) => tokio::select! {
                    next = obeying => next,
                    ended = self.send_records(server, key) => return ended,
                },
            };
            let Some(next) = next else { return Ok(()) };
            mode = next;
        }
    }

    /// Executes commands until one moves the switch (returns the new mode) or stops the device (returns `None`).
    async fn handle_commands(
        &self,
        orders: &mut mpsc::Receiver<CommandRequest>,
        gateway: Option<&str>,
    ) -> Option<Mode> {
        loop {
            let CommandRequest { act, done } = orders.recv().await?;
            let mut next = None;
            let outcome = match act {
                SimCommand::Stop => return None,
                SimCommand::Body(body) if self.state.send_if_modified(|state| state.sensors.act(body)) => {
                    Ok(())
                }
                SimCommand::Person(UserInput::Slide { configuration }) => {
                    let slide = if configuration { Slide::Configuration } else { Slide::Working };
                    self.mode(slide, gateway).map(|mode| next = Some(mode)).map_err(|why| why.to_string())
                }
                _ => Err(UNSUPPORTED_COMMAND.to_owned()),
            };
            if outcome.is_ok() {
                self.emit(json!({"event": "did", "what": act}), &act.to_string());
            }
            if let Some(done) = done {
                done.send(outcome).ok();
            }
            if next.is_some() {
                return next;
            }
        }
    }

    fn mode(&self, slide: Slide, gateway: Option<&str>) -> Result<Mode, ExitError> {
        Ok(match (slide, gateway) {
            (Slide::Configuration, _) => Mode::Configuration(self.key(files::PAGE_KEYS)?),
            (Slide::Working, Some(address)) => {
                Mode::Working(Server { address: address.into(), network: None })
            }
            (Slide::Working, None) => {
                let conf = self.conf()?;
                Mode::Working(Server { address: conf.address(), network: Some(conf.network().into()) })
            }
        })
    }

    fn emit(&self, mut line: Value, text: &str) {
        if let Some(fields) = line.as_object_mut() {
            fields.insert("text".into(), text.into());
        }
        self.lines.send(line).ok();
    }

    /// Sets the current activity, and emits an event if it changed.
    fn set_activity(&self, line: Value, text: &str) {
        if self.state.send_if_modified(|state| std::mem::replace(&mut state.doing, text.into()) != text) {
            self.emit(line, text);
        }
    }
}
