//! The client and server of the `patient ctl` control socket. The socket is in the patient's data directory or, before
//! that exists, in a sibling directory named `patient.new-ID`.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use host::{
    control::{ANSWER_LIMIT, Caller, ControlSocket, Desk},
    datadir::{self, DataDir},
    exit::{Exit, Stop, written},
};
use protocol::id::PatientId;
use provision::{
    device::{Action, Provisioner},
    view::View,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    net::unix::UCred,
    sync::{broadcast, mpsc, oneshot, watch},
    task::JoinSet,
};

use crate::{
    audit::auditor::Order,
    cli::Ctl,
    provisioning,
    store::{self, Store},
};

const NEW: &str = "patient.new";
pub(crate) const PROGRAM: &str = "patient app";

/// A control request to the running patient app.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, clap::Subcommand)]
#[serde(tag = "verb", rename_all = "snake_case")]
pub enum Request {
    /// Manage the QR code and pairing code that a technician uses to set up this computer
    Provision {
        /// Provisioning action to perform
        #[arg(default_value = "show")]
        action: Action,
    },
    /// Requests the report for `patient audit`.
    #[command(skip)]
    Audit,
}

/// A weak handle to the audit task, if one has been started.
type Auditor = Option<mpsc::WeakSender<Order>>;

struct Answers(Provisioner, watch::Receiver<Auditor>);

impl Desk for Answers {
    type Request = Request;
    type Event = ();
    const PROGRAM: &'static str = PROGRAM;

    fn watches(_: &Request) -> bool {
        false
    }

    fn subscribe(&self, _: &Request) -> broadcast::Receiver<()> {
        broadcast::channel(1).1
    }

    async fn carry_out(&self, request: Request, _: &UCred) -> Result<Value, Stop> {
        if let Request::Provision { action } = request {
            return provisioning::act(&self.0, action).await.map(|view| json!(view));
        }
        let (to, report) = oneshot::channel();
        if let Some(auditor) = self.1.borrow().as_ref().and_then(mpsc::WeakSender::upgrade) {
            auditor.try_send(Order::Report(to)).ok();
        } else {
            drop(to);
        }
        let busy = |_| {
            Stop::new(Exit::Unavailable, "the patient app is busy or is being paired; try again in a moment")
        };
        report.await.map(|report| json!(report)).map_err(busy)
    }
}

/// A temporary directory that holds only the control socket and is removed on drop.
struct Lobby(DataDir);

impl Drop for Lobby {
    fn drop(&mut self) {
        fs::remove_file(self.0.path().join("lock")).and_then(|()| fs::remove_dir(self.0.path())).ok();
    }
}

/// The control socket server. A failure to bind is only logged, because messages arrive without it.
#[derive(Debug)]
pub(crate) struct Control {
    provisioner: Provisioner,
    auditor: watch::Sender<Auditor>,
    serving: Option<(PathBuf, JoinSet<()>)>,
}

impl Control {
    pub(crate) fn new(provisioner: Provisioner) -> Self {
        Self { provisioner, auditor: watch::Sender::new(None), serving: None }
    }

    pub(crate) fn audits_by(&self, auditor: mpsc::WeakSender<Order>) {
        self.auditor.send_replace(Some(auditor));
    }

    /// Starts serving the control socket in the patient's data directory.
    pub(crate) fn serve_in(&mut self, store: &Arc<Store>) {
        self.serve(store.path(), || Ok(Arc::clone(store)));
    }

    /// Serves the control socket from a temporary directory, for a computer that has no data directory yet.
    pub(crate) fn serve_below(&mut self, home: &Path, id: Option<&PatientId>) {
        let folder = home.join(format!("{NEW}-{}", id.map_or("", PatientId::as_str)));
        self.serve(&folder, || Ok(Lobby(DataDir::open(&folder)?)));
    }

    fn serve<L: Send + 'static>(&mut self, folder: &Path, lock: impl FnOnce() -> Result<L, Stop>) {
        if self.serving.as_ref().is_some_and(|(served, _)| served == folder) {
            return;
        }
        let (desk, mut task) =
            (Arc::new(Answers(self.provisioner.clone(), self.auditor.subscribe())), JoinSet::new());
        match lock().and_then(|lock| Ok((ControlSocket::bind(folder)?, lock))) {
            Ok(bound) => drop(task.spawn(async move {
                // Remove the socket before releasing the lock. Afterwards its path may belong to another instance.
                let (socket, _lock) = { bound };
                socket.serve(desk).await;
            })),
            Err(error) => tracing::warn!(%error, "cannot open the control socket; patient ctl will not work"),
        }
        self.serving = Some((folder.to_owned(), task));
    }
}

/// Sends a request to the running patient app and prints the response.
///
/// # Errors
/// [`Stop`] if no instance is running, several match, or the request is rejected.
pub async fn ask(ctl: Ctl) -> Result<(), Stop> {
    let view: View = find(&ctl).await?.request_within(ANSWER_LIMIT, &ctl.request).await?;
    let said = if ctl.json { json!(view).to_string() } else { view.printed() };
    written(writeln!(io::stdout(), "{said}"))
}

async fn find(ctl: &Ctl) -> Result<Caller, Stop> {
    let none = || {
        let said =
            "the patient app is not running; start it (patient --provision), or give its --id or --data-dir";
        Stop::new(Exit::Unavailable, said)
    };
    if let Some(folder) = &ctl.data_dir {
        return Caller::connect(Answers::PROGRAM, folder).await.map_err(|_| none());
    }
    let (home, wanted) = (datadir::home()?, ctl.id.as_ref().map_or("", PatientId::as_str));
    let (mut ids, mut found) = (Vec::new(), None);
    for kind in [store::PROGRAM, NEW] {
        for id in datadir::existing(&home, kind) {
            if (wanted.is_empty() || wanted.eq_ignore_ascii_case(&id))
                && let Ok(caller) =
                    Caller::connect(Answers::PROGRAM, &home.join(format!("{kind}-{id}"))).await
            {
                if id == wanted {
                    return Ok(caller);
                }
                ids.push(id);
                found = Some(caller);
            }
        }
    }
    if ids.len() > 1 {
        let said = format!("the patient app is running for {}; choose one with --id", ids.join(", "));
        return Err(Stop::new(Exit::Usage, said));
    }
    found.ok_or_else(none)
}
