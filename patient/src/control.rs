//! The client and server of the `patient ctl` control socket. The socket is in the patient's data directory or, before
//! that exists, in a sibling directory named `patient.new-ID`.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use host::{
    control::{CONTROL_REPLY_TIMEOUT, ControlClient, ControlHandler, ControlSocket},
    datadir::{self, DataDir},
    exit::{Exit, ExitError, written},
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
    audit::auditor::AuditorCommand,
    cli::Ctl,
    provisioning,
    store::{self, Store},
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::run_ctl as ask;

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
type Auditor = Option<mpsc::WeakSender<AuditorCommand>>;

struct RequestHandler(Provisioner, watch::Receiver<Auditor>);

impl ControlHandler for RequestHandler {
    type Request = Request;
    type Event = ();
    const PROGRAM: &'static str = PROGRAM;

    fn watches(_: &Request) -> bool {
        false
    }

    fn subscribe(&self, _: &Request) -> broadcast::Receiver<()> {
        broadcast::channel(1).1
    }

    async fn carry_out(&self, request: Request, _: &UCred) -> Result<Value, ExitError> {
        if let Request::Provision { action } = request {
            return provisioning::act(&self.0, action).await.map(|view| json!(view));
        }
        let (to, report) = oneshot::channel();
        if let Some(auditor) = self.1.borrow().as_ref().and_then(mpsc::WeakSender::upgrade) {
            auditor.try_send(AuditorCommand::Report(to)).ok();
        } else {
            drop(to);
        }
        let busy = |_| {
            ExitError::new(
                Exit::Unavailable,
                "the patient app is busy or is being paired; try again in a moment",
            )
        };
        report.await.map(|report| json!(report)).map_err(busy)
    }
}

/// A temporary directory that holds only the control socket and is removed on drop.
struct TempSocketDir(DataDir);

impl Drop for TempSocketDir {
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

    pub(crate) fn set_auditor(&self, auditor: mpsc::WeakSender<AuditorCommand>) {
        self.auditor.send_replace(Some(auditor));
    }

    /// Starts serving the control socket in the patient's data directory.
    pub(crate) fn serve_in(&mut self, store: &Arc<Store>) {
        self.serve(store.path(), || Ok(Arc::clone(store)));
    }

    /// Serves the control socket from a temporary directory, for a computer that has no data directory yet.
    pub(crate) fn serve_below(&mut self, home: &Path, id: Option<&PatientId>) {
        let folder = home.join(format!("{NEW}-{}", id.map_or("", PatientId::as_str)));
        self.serve(&folder, || Ok(TempSocketDir(DataDir::open(&folder)?)));
    }

    fn serve<L: Send + 'static>(&mut self, folder: &Path, lock: impl FnOnce() -> Result<L, ExitError>) {
        if self.serving.as_ref().is_some_and(|(served, _)| served == folder) {
            return;
        }
        let (desk, mut task) =
            (Arc::new(RequestHandler(self.provisioner.clone(), self.auditor.subscribe())), JoinSet::new());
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
/// [`ExitError`] if no instance is running, several match, or the request is rejected.
pub async fn run_ctl(ctl: Ctl) -> Result<(), ExitError> {
    let view: View = find(&ctl).await?.request_within(CONTROL_REPLY_TIMEOUT, &ctl.request).await?;
    let text = if ctl.json { json!(view).to_string() } else { view.printed() };
    written(writeln!(io::stdout(), "{text}"))
}

async fn find(ctl: &Ctl) -> Result<ControlClient, ExitError> {
    let none = || {
        let message =
            "the patient app is not running; start it (patient --provision), or give its --id or --data-dir";
        ExitError::new(Exit::Unavailable, message)
    };
    if let Some(folder) = &ctl.data_dir {
        return ControlClient::connect(RequestHandler::PROGRAM, folder).await.map_err(|_| none());
    }
    let (home, wanted) = (datadir::home()?, ctl.id.as_ref().map_or("", PatientId::as_str));
    let (mut ids, mut found) = (Vec::new(), None);
    for kind in [store::PROGRAM, NEW] {
        for id in datadir::existing(&home, kind) {
            if (wanted.is_empty() || wanted.eq_ignore_ascii_case(&id))
                && let Ok(caller) =
                    ControlClient::connect(RequestHandler::PROGRAM, &home.join(format!("{kind}-{id}"))).await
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
        let message = format!(
            "the patient app is running for several patients ({}); choose one with --id",
            ids.join(", ")
        );
        return Err(ExitError::new(Exit::Usage, message));
    }
    found.ok_or_else(none)
}
