//! An old Pico box: a switch with two places. In Configuration it serves a `page`, whose [`form`] becomes one of its `files`; in
//! Working its `link` sends what its `sensors` say. It has nothing of the firmware core, and takes the same [acts](crate::act).

mod files;
pub mod form;
mod link;
mod page;
mod sensors;

use std::{path::PathBuf, sync::Arc};

use anyhow::Context;
use clap::{Args, ValueEnum};
use host::{control::ControlSocket, datadir::DataDir, exit::Stop};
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
    act::{Act, Person},
    agent::{Order, Speed},
    control::{Counter, Status},
};

/// Orders and event lines that may wait.
const WAITING: usize = 256;
const ONLY: &str = "a Pico box knows only: temperature, mcu, mpu, x, y, z, slide, stop";

/// Where the switch stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Slide {
    Configuration,
    Working,
}

/// What only a Pico box is asked on the command line.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "With --protocol pico")]
pub struct PicoFlags {
    /// A DEVICES_KEYS.txt with a line for --name [default: the key in PKEYS_CLIENT_MOD.txt in its folder]; with
    /// --protocol ascon a device_keys.json [default: that in --broker-dir]
    #[arg(long, value_name = "FILE")]
    pub keys: Option<PathBuf>,

    /// Where its switch stands [default: working, if --gateway or conf_file.txt names a server]
    #[arg(long, value_name = "MODE")]
    pub slide: Option<Slide>,

    /// Take the form of the old page too, which can be replayed by whoever has overheard it
    #[arg(long)]
    pub allow_old_form: bool,
}

/// What a box is started with.
#[derive(Debug)]
pub struct Config {
    pub name: WearableName,
    pub data_dir: PathBuf,
    /// `HOST:PORT`; it goes before `conf_file.txt` until the page has saved one.
    pub gateway: Option<String>,
    pub speed: Speed,
    /// It ends after so many records.
    pub samples: Option<u64>,
    pub flags: PicoFlags,
}

/// How things stand.
#[derive(Debug, Clone)]
pub(crate) struct State {
    pub(crate) name: WearableName,
    pub(crate) slide: Slide,
    /// What it does, in a sentence.
    pub(crate) doing: String,
    /// How a gateway gets its key, unless that came from a gateway's file.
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

/// A box that runs, for [`crate::screen::pico_box::show`].
#[derive(Debug)]
pub struct Running {
    pub(crate) orders: mpsc::Sender<Order>,
    pub(crate) state: watch::Receiver<State>,
    /// Each has its sentence as `text`.
    pub(crate) lines: broadcast::Receiver<Value>,
    pub(crate) task: JoinHandle<anyhow::Result<()>>,
}

struct PicoBox {
    config: Config,
    folder: DataDir,
    state: watch::Sender<State>,
    lines: broadcast::Sender<Value>,
}

/// A place of the switch, with what it needs from the files.
enum Mode {
    Configuration(Key),
    Working(Server),
}

/// Starts a box.
///
/// # Errors
/// A [`Stop`] that names the folder or file which cannot be used.
pub fn start(config: Config) -> anyhow::Result<Running> {
    let name = config.name.clone();
    let listed = config.flags.keys.as_deref().map(|file| files::listed_key(file, &name)).transpose()?;
    let folder = DataDir::open(&config.data_dir).map_err(Stop::from)?;
    let has_server = config.gateway.is_some() || folder.path().join(files::CONF).exists();
    let slide = config.flags.slide.unwrap_or(if has_server { Slide::Working } else { Slide::Configuration });
    let sensors = Sensors::new().context("the shipped ECG")?;
    let first = State { name: name.clone(), slide, doing: String::new(), advice: None, sensors, url: None };
    let ((shown, state), (told, lines)) = (watch::channel(first), broadcast::channel(WAITING));
    let pico = Arc::new(PicoBox { config, folder, state: shown, lines: told.clone() });
    pico.tell(
        json!({"event": "started", "name": name.as_str(), "protocol": "pico", "new": pico.folder.is_new(), "simulated": true}),
        &format!("SIMULATED Pico box {name}. Not a medical device."),
    );
    let key = listed.map_or_else(|| pico.own_key(), Ok)?;
    let mode = pico.mode(slide, pico.config.gateway.as_deref())?;
    let socket = ControlSocket::bind(pico.folder.path())?;
    let (orders, taken) = mpsc::channel(WAITING);
    let counter = Counter::new(orders.downgrade(), state.clone(), told);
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
        mut orders: mpsc::Receiver<Order>,
    ) -> anyhow::Result<()> {
        let mut gateway = self.config.gateway.as_deref();
        loop {
            let slide = if matches!(mode, Mode::Working(_)) { Slide::Working } else { Slide::Configuration };
            self.state.send_modify(|state| (state.slide, state.url) = (slide, None));
            self.begin(json!({"event": "mode", "to": slide}), &format!("The switch is at {slide:?}."));
            let obeying = self.obey(&mut orders, gateway);
            let next = match &mode {
                Mode::Configuration(keys) => tokio::select! {
                    next = obeying => next,
                    saved = page::until_saved(self, keys) => {
                        saved.context("cannot serve the page")?;
                        gateway = None;
                        Some(self.mode(Slide::Working, None)?)
                    }
                },
                Mode::Working(server) => tokio::select! {
                    next = obeying => next,
                    ended = self.work(server, key) => return ended,
                },
            };
            let Some(next) = next else { return Ok(()) };
            mode = next;
        }
    }

    /// Carries out orders until one moves the switch or ends the box.
    async fn obey(&self, orders: &mut mpsc::Receiver<Order>, gateway: Option<&str>) -> Option<Mode> {
        loop {
            let Order { act, done } = orders.recv().await?;
            let mut next = None;
            let outcome = match act {
                Act::Stop => return None,
                Act::Body(body) if self.state.send_if_modified(|state| state.sensors.act(body)) => Ok(()),
                Act::Person(Person::Slide { configuration }) => {
                    let slide = if configuration { Slide::Configuration } else { Slide::Working };
                    self.mode(slide, gateway).map(|mode| next = Some(mode)).map_err(|why| why.to_string())
                }
                _ => Err(ONLY.to_owned()),
            };
            if outcome.is_ok() {
                self.tell(json!({"event": "did", "what": act}), &act.to_string());
            }
            if let Some(done) = done {
                done.send(outcome).ok();
            }
            if next.is_some() {
                return next;
            }
        }
    }

    fn mode(&self, slide: Slide, gateway: Option<&str>) -> Result<Mode, Stop> {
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

    fn tell(&self, mut line: Value, text: &str) {
        if let Some(fields) = line.as_object_mut() {
            fields.insert("text".into(), text.into());
        }
        self.lines.send(line).ok();
    }

    /// Tells what it does from now on, unless it did that already.
    fn begin(&self, line: Value, text: &str) {
        if self.state.send_if_modified(|state| std::mem::replace(&mut state.doing, text.into()) != text) {
            self.tell(line, text);
        }
    }
}
