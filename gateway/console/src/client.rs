//! A verb's or console's end of the control socket.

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
    control::{Asked, Login},
    event::{Parts, WardEvent},
    exit,
    request::{Operation, Request},
    time,
};
use host::{
    control::{ANSWER_LIMIT, Caller, Reply},
    datadir,
    exit::{Exit, Stop},
};
use protocol::id::DoctorId;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Longest wait for a gateway that is only asked where its folder is.
const FOLDER_LIMIT: Duration = Duration::from_secs(1);

/// The code of a refusal: somebody else's gateway runs.
pub const NOT_YOURS: &str = "another_user";

/// A connection to a running gateway, and who asks there: without a login the owner of the data folder.
#[derive(Debug)]
pub struct Client {
    caller: Caller,
    login: Option<Login>,
    signed_in: Option<String>,
    /// Its doctor, if it is this user's but was found outside their folders: perhaps not the one that they mean.
    elsewhere: Option<String>,
}

/// Which gateway a verb means.
#[derive(Debug, Clone, Default)]
pub struct Target {
    /// By its doctor.
    pub id: Option<DoctorId>,
    /// By its data folder.
    pub data_dir: Option<PathBuf>,
}

/// A gateway that runs.
struct Running {
    doctor: String,
    /// `None` if only the gateway itself knows.
    folder: Option<PathBuf>,
    client: Client,
}

impl Target {
    /// Connects; without id and folder, to the only one that runs. An id means the gateway whose folder is where its id puts it, and
    /// only without such a folder one that runs with another.
    ///
    /// # Errors
    /// A [`Stop`] with [`Exit::Unavailable`] that says how to start one, or with [`Exit::Usage`] which there are.
    pub async fn connect(&self) -> Result<Client, Stop> {
        if let Some(folder) = &self.data_dir {
            return Client::connect(folder).await.map_err(|error| match error.kind() {
                io::ErrorKind::PermissionDenied => not_yours(&folder.display().to_string()),
                _ if gateway_model::settings::follows(folder) => second_is_off(),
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
            is_second |= is_named(&doctor) && gateway_model::settings::follows(&folder);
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
            (0, 0) if is_second => Err(second_is_off()),
            (0, 0) => match others_users.iter().find(|doctor| is_named(doctor)) {
                Some(doctor) => Err(not_yours(&format!("the gateway of {doctor}"))),
                None => Err(not_running(&where_, id)),
            },
            (0, _) => {
                let said = format!("no gateway runs {where_}; for one that runs add {}", flags(others).await);
                Err(exit::unavailable(said))
            }
            _ => Err(exit::usage(format!("several gateways run; add {}", flags(meant).await))),
        }
    }

    /// As [`Self::connect`], until it succeeds.
    pub async fn connect_again(&self, every: Duration) -> Client {
        loop {
            match self.connect().await {
                Ok(client) => return client,
                Err(_) => tokio::time::sleep(every).await,
            }
        }
    }
}

/// Adds the gateways of this user, for root of all, whose folders are elsewhere. The doctors of those that are another user's.
async fn find_elsewhere(running: &mut Vec<Running>) -> Vec<String> {
    let user = rustix::process::geteuid();
    let mut others_users = Vec::new();
    for (doctor, caller) in Caller::running("gateway").await {
        let (Ok(peer), Ok(_)) = (caller.peer(), doctor.parse::<DoctorId>()) else { continue };
        let is_it = |known: &Running| known.client.caller.peer().is_ok_and(|known| known.pid() == peer.pid());
        if !user.is_root() && user.as_raw() != peer.uid() {
            others_users.push(doctor);
        } else if !running.iter().any(is_it) {
            // The packaged service is another user's, and is always reached so.
            let elsewhere = (user.as_raw() == peer.uid()).then(|| doctor.clone());
            let client = Client { elsewhere, ..Client::new(caller) };
            running.push(Running { doctor, folder: None, client });
        }
    }
    others_users
}

/// The flag that chooses one of these, and its values.
async fn flags(gateways: Vec<Running>) -> String {
    let by_id = gateways.iter().all(|gateway| gateway.folder.is_some());
    let mut values = Vec::new();
    for Running { doctor, folder, mut client } in gateways {
        let folder = match folder {
            _ if by_id => doctor,
            Some(folder) => folder.display().to_string(),
            None => {
                let status: Option<Value> =
                    client.caller.request_within(FOLDER_LIMIT, &Request::Status {}).await.ok();
                let folder = status.as_ref().and_then(|status| status.get("data_dir")?.as_str());
                folder.map_or_else(
                    || format!("(that of {doctor}, which does not answer)"),
                    |folder| folder.replace(char::is_control, "?"),
                )
            }
        };
        values.push(folder);
    }
    format!("{}: {}", if by_id { "--id" } else { "--data-dir" }, values.join(", "))
}

fn not_running(where_: &str, id: Option<&str>) -> Stop {
    let id = id.map_or_else(String::new, |id| format!(" --id {id}"));
    exit::unavailable(format!(
        "no gateway runs {where_}; start one with: gateway{id}, or if its machine or folder was lost, with the backup: gateway restore DIR"
    ))
}

fn second_is_off() -> Stop {
    let said = "this is a second machine, and its program does not run; to follow again: gateway. If the first is gone: gateway take-over";
    exit::unavailable(said).coded("is_second")
}

fn not_yours(what: &str) -> Stop {
    let said = format!("{what} is another user's; ask as that user or as root, with sudo");
    exit::unavailable(said).coded(NOT_YOURS)
}

/// Whether a request was refused for this field by an older gateway, which was not started again with its new program. Its screens must
/// still work.
pub fn is_unknown(stop: &Stop, field: &str) -> bool {
    stop.to_string().starts_with(&format!("no request: unknown field `{field}`"))
}

impl Client {
    const fn new(caller: Caller) -> Self {
        Self { caller, login: None, signed_in: None, elsewhere: None }
    }

    /// Connects to the gateway of a data folder.
    ///
    /// # Errors
    /// The socket's; mostly that nobody listens.
    pub async fn connect(data_dir: &Path) -> io::Result<Self> {
        Ok(Self::new(Caller::connect("gateway", data_dir).await?))
    }

    /// The same connection for somebody who shows who they are.
    #[must_use]
    pub fn logged_in(self, login: Option<Login>) -> Self {
        Self { login, ..self }
    }

    /// The same connection for a terminal at which somebody is signed in, whose PIN this process has shown.
    #[must_use]
    pub fn signed_in(self, signed_in: Option<String>) -> Self {
        Self { signed_in, ..self }
    }

    /// Asks for something and waits for the answer.
    ///
    /// # Errors
    /// A [`Stop`] with the exit code that the gateway gave, or [`Exit::Unavailable`] if it went away.
    pub async fn request<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, Stop> {
        loop {
            let asked = Asked { login: self.login.as_ref(), signed_in: self.signed_in.clone(), request };
            match self.caller.request(&asked).await {
                Err(stop) if self.signed_in.is_some() && is_unknown(&stop, "signed_in") => {
                    self.signed_in = None;
                }
                answer => return answer,
            }
        }
    }

    /// Runs an operation, with its declared response type.
    ///
    /// # Errors
    /// The gateway's.
    pub async fn call<O: Operation>(&mut self, operation: O) -> Result<O::Response, Stop> {
        self.request(&operation.into()).await
    }

    /// As [`Self::request`], this once for somebody else.
    ///
    /// # Errors
    /// As [`Self::request`]; coded `wrong_pin`, `locked`, `no_such_staff`, `token_expired` or `not_allowed` if it is not for them.
    pub async fn request_as<T: DeserializeOwned>(
        &mut self,
        login: &Login,
        request: &Request,
    ) -> Result<T, Stop> {
        self.caller.request(&Asked { login: Some(login), signed_in: None, request }).await
    }

    /// As [`Self::request`], for verbs: whoever typed one hears within seconds what came of it, or that nobody answers; and
    /// on standard error, once, that what they read is from an old copy.
    ///
    /// # Errors
    /// As [`Self::request`], and [`Exit::Unavailable`] if there is no answer in time.
    pub async fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, Stop> {
        // A verb asks several things, and goes on where some fail: a PIN that was typed once costs one try.
        static WRONG_PIN: OnceLock<Stop> = OnceLock::new();
        if let Some(refusal) = WRONG_PIN.get().filter(|_| self.login.is_some()) {
            return Err(refusal.clone());
        }
        let asked_for = Duration::from_millis(request.policy().wait_ms);
        let asked = Asked { login: self.login.as_ref(), signed_in: self.signed_in.clone(), request };
        let answer = self.caller.request_within(ANSWER_LIMIT.saturating_add(asked_for), &asked).await;
        let answer = answer.inspect_err(|stop| {
            if stop.code() == Some("wrong_pin") {
                WRONG_PIN.get_or_init(|| stop.clone());
            }
        })?;
        if request.may_be_stale() {
            self.warn_of_old_copy().await?;
        }
        Ok(answer)
    }

    /// Says once which gateway a verb goes to, where nobody named it and its folder is not among the user's.
    pub fn say_if_elsewhere(&self) {
        static IS_SAID: AtomicBool = AtomicBool::new(false);
        if let Some(doctor) = self.elsewhere.as_ref().filter(|_| !IS_SAID.swap(true, Ordering::Relaxed)) {
            let said = "whose data folder is elsewhere; --data-dir or VITALWARD_HOME chooses another";
            writeln!(io::stderr(), "note: this goes to the running gateway of {doctor}, {said}").ok();
        }
    }

    async fn warn_of_old_copy(&mut self) -> Result<(), Stop> {
        // A verb asks several things, each on a connection of its own.
        static IS_ASKED: AtomicBool = AtomicBool::new(false);
        if IS_ASKED.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        match self.caller.request_within::<Option<String>>(ANSWER_LIMIT, &Request::ReplacedSince {}).await {
            Ok(Some(since)) => {
                let since = time::exactly(&since);
                let said =
                    format!("this gateway is an OLD COPY, and knows nothing of the ward after {since}");
                writeln!(io::stderr(), "WARNING: {said}. What to do: gateway status").ok();
                Ok(())
            }
            // Its answer may still come, and be taken for the next one.
            Err(stop) if Stop::exit_of(&stop) == Exit::Unavailable => Err(stop),
            // A gateway of an earlier version does not know the question.
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Turns into a stream of events; `picture`: for a screen.
    ///
    /// # Errors
    /// The socket's.
    pub async fn watch(self, picture: bool) -> io::Result<Watch> {
        self.stream(Request::Watch { picture, parts: picture, signals_of: None }).await
    }

    /// Turns into a stream of the signals that somebody asks a wearable for; `device`: its UUID.
    ///
    /// # Errors
    /// The socket's.
    pub async fn watch_signals(mut self, device: &str) -> io::Result<Watch> {
        if self.signed_in.is_some() {
            // A stream is not asked for twice: this finds out whether the gateway takes the name.
            self.request::<Value>(&Request::Clinic { name: None, phone: None }).await.ok();
        }
        self.stream(Request::Watch { picture: false, parts: false, signals_of: Some(device.to_owned()) })
            .await
    }

    async fn stream(mut self, request: Request) -> io::Result<Watch> {
        self.caller.send(&Asked { login: self.login.as_ref(), signed_in: self.signed_in, request }).await?;
        Ok(Watch(self.caller, Parts::default()))
    }
}

/// Events of a running gateway.
#[derive(Debug)]
pub struct Watch(Caller, Parts);

impl Watch {
    /// The next event; `None` when the gateway went away. May be cancelled.
    pub async fn next(&mut self) -> Option<WardEvent> {
        loop {
            // What a later gateway tells and this program does not know is left out.
            let line = self.0.next_line().await?;
            if let Ok(event) = WardEvent::of_line(&line) {
                match self.1.join(event) {
                    Some(event) => return Some(event),
                    None => continue,
                }
            }
            // An older gateway, which was not started again with its new program, does not know what was asked.
            if serde_json::from_str::<Reply>(&line).is_ok() {
                return None;
            }
        }
    }
}
