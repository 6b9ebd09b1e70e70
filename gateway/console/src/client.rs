//! The control socket client, used by CLI commands and the console.

use std::{
    io,
    io::Write,
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use gateway_model::{
    control::{ControlRequest, Login},
    event::{SnapshotAssembler, WardEvent},
    exit,
    request::{Operation, Request},
    time,
    view::{ReplicaState, ReplicaView},
};
use host::{
    control::{CONTROL_REPLY_TIMEOUT, ControlClient, Reply},
    datadir,
    exit::{Exit, ExitError},
};
use protocol::id::DoctorId;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Timeout for querying a gateway's data directory.
const DATA_DIR_TIMEOUT: Duration = Duration::from_secs(1);

/// The error code for a gateway that belongs to another system user.
pub const NOT_YOURS: &str = "another_user";

/// The access token in the environment variable `VITALWARD_TOKEN`, if any.
pub fn token_from_environment() -> Option<Login> {
    let token = std::env::var("VITALWARD_TOKEN").ok().filter(|token| !token.trim().is_empty());
    token.map(|token| Login::Token { token })
}

/// A connection to a running gateway. Without a login, requests run as the owner of the data directory.
#[derive(Debug)]
pub struct Client {
    caller: ControlClient,
    login: Option<Login>,
    signed_in: Option<String>,
    /// The doctor id to print in a note that this may not be the intended gateway. Set if the gateway belongs to this
    /// user but has a non-default data directory.
    elsewhere: Option<String>,
}

/// Selects the gateway to connect to.
#[derive(Debug, Clone, Default)]
pub struct Target {
    /// Selects the gateway by its doctor id.
    pub id: Option<DoctorId>,
    /// Selects the gateway by its data directory.
    pub data_dir: Option<PathBuf>,
}

/// A running gateway found on this machine.
struct Running {
    doctor: String,
    /// The data directory; `None` if it is not in the default location.
    folder: Option<PathBuf>,
    client: Client,
}

impl Target {
    /// Connects to the selected gateway, or to the only running one if none is selected. An id selects the gateway in
    /// that id's default data directory; other locations count only if that directory does not exist.
    ///
    /// # Errors
    /// [`Exit::Unavailable`] if no matching gateway is running, or [`Exit::Usage`] if several are.
    pub async fn connect(&self) -> Result<Client, ExitError> {
        if let Some(folder) = &self.data_dir {
            return Client::connect(folder).await.map_err(|error| match error.kind() {
                io::ErrorKind::PermissionDenied => not_yours(&folder.display().to_string()),
                _ if gateway_model::settings::is_replica_dir(folder) => replica_not_running(),
                _ => {
                    not_running(&format!("with {}", folder.display()), self.id.as_ref().map(DoctorId::as_str))
                }
            });
        }
        let home = datadir::home()?;
        let is_named = |doctor: &str| self.id.as_ref().is_none_or(|id| id.as_str() == doctor);
        let (mut running, mut is_second) = (Vec::new(), false);
        let kept = datadir::existing(&home, "gateway");
        let id = self.id.as_ref().map(DoctorId::as_str).or_else(|| kept.first().map(String::as_str));
        for doctor in kept.iter().cloned() {
            let folder = home.join(format!("gateway-{doctor}"));
            is_second |= is_named(&doctor) && gateway_model::settings::is_replica_dir(&folder);
            if let Ok(client) = Client::connect(&folder).await {
                running.push(Running { doctor, folder: Some(folder), client });
            }
        }
        let others_users =
            if datadir::is_home_chosen() { Vec::new() } else { find_elsewhere(&mut running).await };
        let has_folder = self.id.as_ref().is_some_and(|id| home.join(format!("gateway-{id}")).exists());
        let is_meant = |found: &Running| is_named(&found.doctor) && (found.folder.is_some() || !has_folder);
        let (mut meant, others): (Vec<_>, Vec<_>) = running.into_iter().partition(is_meant);
        let where_ = self.id.as_ref().map_or_else(|| "here".into(), |id| format!("for {id}"));
        match (meant.len(), others.len()) {
            (1, _) => Ok(meant.remove(0).client),
            (0, 0) if is_second => Err(replica_not_running()),
            (0, 0) => match others_users.iter().find(|doctor| is_named(doctor)) {
                Some(doctor) => Err(not_yours(&format!("the gateway of {doctor}"))),
                None => Err(not_running(&where_, id)),
            },
            (0, _) => {
                let message = format!(
                    "no gateway is running {where_}; to use a running one, add {}",
                    flags(others).await
                );
                Err(exit::unavailable(message))
            }
            _ => Err(exit::usage(format!("several gateways are running; add {}", flags(meant).await))),
        }
    }

    /// Retries [`Self::connect`] at the given interval until it succeeds.
    pub async fn connect_again(&self, every: Duration) -> Client {
        loop {
            match self.connect().await {
                Ok(client) => return client,
                Err(_) => tokio::time::sleep(every).await,
            }
        }
    }
}

/// Adds this user's running gateways (for root, all users') that have a non-default data directory. Returns the doctor
/// ids of the gateways that belong to other users.
async fn find_elsewhere(running: &mut Vec<Running>) -> Vec<String> {
    let user = rustix::process::geteuid();
    let mut others_users = Vec::new();
    for (doctor, caller) in ControlClient::running("gateway").await {
        let (Ok(peer), Ok(_)) = (caller.peer(), doctor.parse::<DoctorId>()) else { continue };
        let is_it = |known: &Running| known.client.caller.peer().is_ok_and(|known| known.pid() == peer.pid());
        if !user.is_root() && user.as_raw() != peer.uid() {
            others_users.push(doctor);
        } else if !running.iter().any(is_it) {
            // Skip the note about a non-default data directory for another user's gateway: that is normal for the
            // packaged service.
            let elsewhere = (user.as_raw() == peer.uid()).then(|| doctor.clone());
            let client = Client { elsewhere, ..Client::new(caller) };
            running.push(Running { doctor, folder: None, client });
        }
    }
    others_users
}

/// Formats the flag and the values that select among these gateways, such as `--id: D001, D002`.
async fn flags(gateways: Vec<Running>) -> String {
    let by_id = gateways.iter().all(|gateway| gateway.folder.is_some());
    let mut values = Vec::new();
    for Running { doctor, folder, mut client } in gateways {
        let folder = match folder {
            _ if by_id => doctor,
            Some(folder) => folder.display().to_string(),
            None => {
                let status: Option<Value> =
                    client.caller.request_within(DATA_DIR_TIMEOUT, &Request::Status {}).await.ok();
                let folder = status.as_ref().and_then(|status| status.get("data_dir")?.as_str());
                folder.map_or_else(
                    || format!("(unknown for {doctor}, which is not responding)"),
                    |folder| folder.replace(char::is_control, "?"),
                )
            }
        };
        values.push(folder);
    }
    format!("{}: {}", if by_id { "--id" } else { "--data-dir" }, values.join(", "))
}

fn not_running(where_: &str, id: Option<&str>) -> ExitError {
    let id = id.map_or_else(String::new, |id| format!(" --id {id}"));
    exit::unavailable(format!(
        "no gateway is running {where_}; start one with: gateway{id}, or if its machine or data directory was lost, restore a backup: gateway restore DIR"
    ))
}

fn replica_not_running() -> ExitError {
    let message = "this replica is not running; to resume replication, run: gateway. If the primary has failed, run: gateway take-over";
    exit::unavailable(message).coded("is_second")
}

fn not_yours(what: &str) -> ExitError {
    let message = format!("{what} belongs to another user; run the command as that user or with sudo");
    exit::unavailable(message).coded(NOT_YOURS)
}

/// Whether the gateway rejected a request because it does not know `field`. The console must still work with an older
/// gateway that has not been restarted since an upgrade.
pub fn is_unknown_field(stop: &ExitError, field: &str) -> bool {
    stop.to_string().starts_with(&format!("no request: unknown field `{field}`"))
}

/// Whether an older gateway rejected a request because it lacks the operation.
pub(crate) fn is_unknown_operation(stop: &ExitError) -> bool {
    stop.to_string().contains("unknown variant")
}

impl Client {
    const fn new(caller: ControlClient) -> Self {
        Self { caller, login: None, signed_in: None, elsewhere: None }
    }

    /// Connects to the gateway that uses this data directory.
    ///
    /// # Errors
    /// Fails if the socket cannot be reached, usually because no gateway is running.
    pub async fn connect(data_dir: &Path) -> io::Result<Self> {
        Ok(Self::new(ControlClient::connect("gateway", data_dir).await?))
    }

    /// Sets the credentials that are sent with each request.
    #[must_use]
    pub fn logged_in(self, login: Option<Login>) -> Self {
        Self { login, ..self }
    }

    /// Sets the signed-in staff member to whom requests are attributed. This process must already have verified their
    /// PIN.
    #[must_use]
    pub fn signed_in(self, signed_in: Option<String>) -> Self {
        Self { signed_in, ..self }
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// Returns the gateway's error, or [`Exit::Unavailable`] if the connection is lost.
    pub async fn request<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, ExitError> {
        loop {
            let asked =
                ControlRequest { login: self.login.as_ref(), signed_in: self.signed_in.clone(), request };
            match self.caller.request(&asked).await {
                Err(stop) if self.signed_in.is_some() && is_unknown_field(&stop, "signed_in") => {
                    self.signed_in = None;
                }
                answer => return answer,
            }
        }
    }

    /// Runs an operation, with its declared response type.
    ///
    /// # Errors
    /// Returns the gateway's error.
    pub async fn call<O: Operation>(&mut self, operation: O) -> Result<O::Response, ExitError> {
        self.request(&operation.into()).await
    }

    /// Sends one request with different credentials.
    ///
    /// # Errors
    /// As [`Self::request`]. Rejected credentials have the code `wrong_pin`, `locked`, `no_such_staff`, `token_expired`
    /// or `not_allowed`.
    pub async fn request_as<T: DeserializeOwned>(
        &mut self,
        login: &Login,
        request: &Request,
    ) -> Result<T, ExitError> {
        self.caller.request(&ControlRequest { login: Some(login), signed_in: None, request }).await
    }

    /// Sends a request with a timeout, for CLI commands. Warns once on standard error if the data comes from a
    /// superseded primary.
    ///
    /// # Errors
    /// As [`Self::request`], and [`Exit::Unavailable`] on timeout.
    pub async fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, ExitError> {
        // A command may send several requests. Cache the rejection, so that one wrong PIN counts as one failed
        // attempt.
        static WRONG_PIN: OnceLock<ExitError> = OnceLock::new();
        if let Some(refusal) = WRONG_PIN.get().filter(|_| self.login.is_some()) {
            return Err(refusal.clone());
        }
        let asked_for = Duration::from_millis(request.policy().wait_ms);
        let asked = ControlRequest { login: self.login.as_ref(), signed_in: self.signed_in.clone(), request };
        let answer =
            self.caller.request_within(CONTROL_REPLY_TIMEOUT.saturating_add(asked_for), &asked).await;
        let answer = answer.inspect_err(|stop| {
            if stop.code() == Some("wrong_pin") {
                WRONG_PIN.get_or_init(|| stop.clone());
            }
        })?;
        if request.may_be_stale() {
            self.warn_if_superseded().await?;
        }
        if request.removes_access() {
            self.warn_if_replica_lags().await;
        }
        Ok(answer)
    }

    /// Prints a note, once, if the command goes to a gateway that was discovered outside the user's default data
    /// directories.
    pub fn note_non_default_gateway(&self) {
        static IS_SAID: AtomicBool = AtomicBool::new(false);
        if let Some(doctor) = self.elsewhere.as_ref().filter(|_| !IS_SAID.swap(true, Ordering::Relaxed)) {
            let message =
                "which has a non-default data directory; select another with --data-dir or VITALWARD_HOME";
            writeln!(io::stderr(), "note: using the running gateway of {doctor}, {message}").ok();
        }
    }

    /// Warns once that the replica lacks a change. The change has succeeded, so a failure here is not an error.
    async fn warn_if_replica_lags(&mut self) {
        static HAS_WARNED: AtomicBool = AtomicBool::new(false);
        let request =
            ControlRequest { login: self.login.as_ref(), signed_in: None, request: &Request::Second {} };
        let replica: Option<ReplicaView> =
            self.caller.request_within(CONTROL_REPLY_TIMEOUT, &request).await.unwrap_or_default();
        if replica.is_some_and(|replica| replica.state != ReplicaState::InStep)
            && !HAS_WARNED.swap(true, Ordering::Relaxed)
        {
            let advice = "If you fail over before it is in sync, repeat the change there";
            writeln!(
                io::stderr(),
                "warning: the replica is LAGGING and does not have this change yet. {advice}"
            )
            .ok();
        }
    }

    async fn warn_if_superseded(&mut self) -> Result<(), ExitError> {
        // A command may open several connections, so check only once per process.
        static IS_ASKED: AtomicBool = AtomicBool::new(false);
        if IS_ASKED.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        match self
            .caller
            .request_within::<Option<String>>(CONTROL_REPLY_TIMEOUT, &Request::ReplacedSince {})
            .await
        {
            Ok(Some(since)) => {
                let since = time::exactly(&since);
                let message =
                    format!("this gateway is a SUPERSEDED PRIMARY and has no ward data after {since}");
                writeln!(io::stderr(), "WARNING: {message}. For advice, run: gateway status").ok();
                Ok(())
            }
            // Treat a timeout as an error, because a late response would be mistaken for the response to the next
            // request.
            Err(stop) if ExitError::exit_of(&stop) == Exit::Unavailable => Err(stop),
            // Ignore other errors: older gateways do not support this request.
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Converts the connection into an event stream, which includes ward snapshots if `picture` is true.
    ///
    /// # Errors
    /// Fails if writing to the socket fails.
    pub async fn watch(self, picture: bool) -> io::Result<Watch> {
        self.stream(Request::Watch { picture, parts: picture, signals_of: None }).await
    }

    /// Converts the connection into a stream of the waveforms requested from the wearable with the UUID `device`.
    ///
    /// # Errors
    /// Fails if writing to the socket fails.
    pub async fn watch_signals(mut self, device: &str) -> io::Result<Watch> {
        if self.signed_in.is_some() {
            // A stream request cannot be retried, so first probe whether the gateway supports the `signed_in` field.
            self.request::<Value>(&Request::Clinic { name: None, phone: None }).await.ok();
        }
        self.stream(Request::Watch { picture: false, parts: false, signals_of: Some(device.to_owned()) })
            .await
    }

    async fn stream(mut self, request: Request) -> io::Result<Watch> {
        self.caller
            .send(&ControlRequest { login: self.login.as_ref(), signed_in: self.signed_in, request })
            .await?;
        Ok(Watch(self.caller, SnapshotAssembler::default()))
    }
}

/// A stream of events from a running gateway.
#[derive(Debug)]
pub struct Watch(ControlClient, SnapshotAssembler);

impl Watch {
    /// Returns the next event, or `None` when the connection closes. Cancel-safe.
    pub async fn next(&mut self) -> Option<WardEvent> {
        loop {
            // Skip unknown events, which a newer gateway may send.
            let line = self.0.next_line().await?;
            if let Ok(event) = WardEvent::of_line(&line) {
                match self.1.join(event) {
                    Some(event) => return Some(event),
                    None => continue,
                }
            }
            // A reply instead of an event means that an older gateway rejected the watch request.
            if serde_json::from_str::<Reply>(&line).is_ok() {
                return None;
            }
        }
    }
}
