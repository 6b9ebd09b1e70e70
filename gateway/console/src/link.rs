//! The console's connections to the gateway: one for events, one for background reads, one per user request, and those
//! for an opened bed's waveforms. They are independent, so a slow request blocks neither the screen nor an emergency
//! broadcast.

use std::{path::PathBuf, time::Duration};

use gateway_model::{control::Login, event::WardEvent, exit, request::Request};
use host::{
    control::{CONTROL_REPLY_TIMEOUT, answered_within},
    exit::{Exit, ExitError},
};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
    time::timeout,
};

use crate::{
    client::{Client, Target, Watch, token_from_environment},
    requests::{ConsoleRequest, ConsoleResponse, execute_request},
    signals::{SIGNALS, WaveformView, watch_signals},
};

/// Capacity of each queue, and the limit on concurrent user requests.
const QUEUE: usize = 16;
/// How long closing the console waits for pending requests, and for waveform streams to stop.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The console's connections to one gateway.
#[derive(Debug)]
pub(crate) struct Link {
    target: Target,
    /// The gateway's data directory, once its status has arrived.
    folder: Option<PathBuf>,
    wishes: JoinSet<()>,
    /// The name of the signed-in staff member.
    signed_in: Option<String>,
    readings: mpsc::Sender<(Option<String>, ConsoleRequest)>,
    replies: mpsc::Sender<(ConsoleRequest, ConsoleResponse)>,
    pub(crate) answers: mpsc::Receiver<(ConsoleRequest, ConsoleResponse)>,
    pub(crate) events: Watch,
    /// Waveform samples from the opened bed's devices.
    pub(crate) signals: mpsc::Receiver<WardEvent>,
    looked_at: [watch::Sender<Option<WaveformView>>; 2],
    reader: JoinHandle<()>,
    watchers: JoinSet<()>,
}

impl Link {
    /// Connects to the gateway.
    ///
    /// # Errors
    /// Fails if the gateway is unreachable or rejects the access token.
    pub(crate) async fn open(target: &Target) -> Result<Self, ExitError> {
        let broken =
            |error: std::io::Error| exit::unavailable(format!("lost the connection to the gateway: {error}"));
        let events = authenticate(target).await?.watch(true).await.map_err(broken)?;
        let (replies, answers) = mpsc::channel(QUEUE);
        let (readings, questions) = mpsc::channel(QUEUE);
        let reader = tokio::spawn(read(target.connect().await?, questions, replies.clone()));
        let (samples, signals) = mpsc::channel(QUEUE);
        let mut watchers = JoinSet::new();
        let looked_at = SIGNALS.map(|signals| {
            let (looked_at, devices) = watch::channel(None);
            watchers.spawn(watch_signals(target.clone(), signals, devices, samples.clone()));
            looked_at
        });
        Ok(Self {
            target: target.clone(),
            folder: None,
            signed_in: None,
            wishes: JoinSet::new(),
            readings,
            replies,
            answers,
            events,
            signals,
            looked_at,
            reader,
            watchers,
        })
    }

    /// Reconnects to the same gateway.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub(crate) async fn reconnect(&self) -> Result<Self, ExitError> {
        Self::open(&self.pinned_target()).await
    }

    /// Returns the gateway's error if it no longer accepts the console's access token.
    pub(crate) async fn revocation(&self) -> Option<ExitError> {
        token_from_environment()?;
        let error = timeout(CLOSE_TIMEOUT, authenticate(&self.pinned_target())).await.ok()?.err()?;
        (error.code() == Some("token_expired")).then_some(error)
    }

    fn pinned_target(&self) -> Target {
        match &self.folder {
            Some(folder) => Target { id: None, data_dir: Some(folder.clone()) },
            None => self.target.clone(),
        }
    }

    /// Pins the gateway's data directory, so that later connections cannot reach a different gateway on this machine.
    pub(crate) fn pin_data_dir(&mut self, folder: &str) {
        self.folder.get_or_insert_with(|| folder.into());
    }

    /// Sets the staff member to whom later requests are attributed; `None` attributes them to the console's system
    /// user.
    pub(crate) fn set_signed_in(&mut self, name: Option<&str>) {
        self.signed_in = name.map(str::to_owned);
    }

    /// Queues a request. Returns false if too many are pending; a broadcast is always accepted.
    pub(crate) fn ask(&mut self, ask: ConsoleRequest) -> bool {
        self.ask_as(None, ask)
    }

    /// Queues a request with optional credentials. Returns false if too many are pending.
    pub(crate) fn ask_as(&mut self, login: Option<Login>, ask: ConsoleRequest) -> bool {
        let signed_in = self.signed_in.clone();
        if ask.is_background_read() {
            return self.readings.try_send((signed_in, ask)).is_ok();
        }
        while self.wishes.try_join_next().is_some() {}
        if self.wishes.len() >= QUEUE && ask.text().is_none() {
            return false;
        }
        let (target, folder, replies) = (self.target.clone(), self.folder.clone(), self.replies.clone());
        self.wishes.spawn(async move {
            let answer = run_user_request(&target, folder, login, signed_in, ask.clone()).await;
            replies.send((ask, answer)).await.ok();
        });
        true
    }

    /// Selects the wearable and the legacy device whose waveforms are streamed; `None` stops a stream.
    pub(crate) fn stream_waveforms(&self, devices: [Option<&str>; 2]) {
        for (looked_at, device) in self.looked_at.iter().zip(devices) {
            looked_at.send_if_modified(|looked_at| {
                let look = device
                    .map(|device| WaveformView { device: device.to_owned(), by: self.signed_in.clone() });
                let is_other = *looked_at != look;
                *looked_at = look;
                is_other
            });
        }
    }

    /// Waits briefly for pending requests to finish, then stops the waveform streams.
    pub(crate) async fn close(mut self) {
        timeout(CLOSE_TIMEOUT, async { while self.wishes.join_next().await.is_some() {} }).await.ok();
        self.stream_waveforms([None, None]);
        // Dropping the senders ends the waveform tasks.
        self.looked_at = SIGNALS.map(|_| watch::channel(None).0);
        timeout(CLOSE_TIMEOUT, async { while self.watchers.join_next().await.is_some() {} }).await.ok();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Opens the connection for the event stream. With an access token, the gateway closes it when the token ends.
async fn authenticate(target: &Target) -> Result<Client, ExitError> {
    let (mut client, token) = (target.connect().await?, token_from_environment());
    if let Some(token) = &token {
        client.request_as::<serde_json::Value>(token, &Request::ReplacedSince {}).await?;
    }
    Ok(client.logged_in(token))
}

/// Runs a user's request on its own connection. Broadcasts and conversation actions have no overall timeout; the user
/// sees them pending.
async fn run_user_request(
    target: &Target,
    folder: Option<PathBuf>,
    login: Option<Login>,
    signed_in: Option<String>,
    ask: ConsoleRequest,
) -> ConsoleResponse {
    let is_message = ask.text().is_some();
    let takes_long = is_message || matches!(ask, ConsoleRequest::Talk { .. });
    let done = async {
        let client = match folder {
            Some(folder) if let Ok(client) = Client::connect(&folder).await => client,
            _ => target.connect().await?,
        };
        execute_request(&mut client.logged_in(login).signed_in(signed_in), ask).await
    };
    let done =
        if takes_long { done.await } else { answered_within("gateway", CONTROL_REPLY_TIMEOUT, done).await };
    // Report only this request as failed: the event stream detects a lost gateway.
    done.unwrap_or_else(|stop| match (ExitError::exit_of(&stop), stop.code()) {
        (Exit::Unavailable, _) if is_message => ConsoleResponse::Refused(format!(
            "{stop}. The message may still have been sent: press l to check."
        )),
        (_, Some("pin_needed")) => {
            ConsoleResponse::Unproven("The alarm has passed to a colleague, so your PIN is required.".into())
        }
        (_, Some("wrong_pin" | "locked" | "no_such_staff")) => ConsoleResponse::Unproven(stop.to_string()),
        (_, Some("not_allowed")) => {
            ConsoleResponse::Refused(format!("{stop}. To switch user, press u until the staff list opens."))
        }
        (_, Some("over")) => ConsoleResponse::Refused("This alarm is already closed.".into()),
        _ => ConsoleResponse::Refused(stop.to_string()),
    })
}

async fn read(
    mut client: Client,
    mut questions: mpsc::Receiver<(Option<String>, ConsoleRequest)>,
    replies: mpsc::Sender<(ConsoleRequest, ConsoleResponse)>,
) {
    while let Some((signed_in, ask)) = questions.recv().await {
        client = client.signed_in(signed_in);
        let failed = |stop: ExitError| match (ExitError::exit_of(&stop), ask.clone()) {
            (Exit::Unavailable, _) => ConsoleResponse::Gone,
            (_, ConsoleRequest::Trend { patient, span, .. }) => {
                ConsoleResponse::Trend { patient, span, trend: None }
            }
            (_, ask) if matches!(ask.request(), Some(Request::People { .. })) => {
                ConsoleResponse::People(Vec::new())
            }
            _ => ConsoleResponse::NotListed(stop.to_string()),
        };
        let answer = execute_request(&mut client, ask.clone()).await.unwrap_or_else(failed);
        if replies.send((ask, answer)).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::request::operations as op;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;
    use crate::screen::Draft;

    const UNKNOWN: &str =
        "{\"refused\":{\"exit\":2,\"message\":\"no request: unknown field `signed_in`\"}}\n";

    /// Connects to a mock gateway that records all requests, rejects the `signed_in` field and otherwise never
    /// responds.
    async fn link(folder: &std::path::Path) -> (Link, mpsc::Receiver<String>, JoinHandle<()>) {
        let listener = tokio::net::UnixListener::bind(folder.join("control.sock")).unwrap();
        let (heard, lines) = mpsc::channel::<String>(QUEUE);
        let serving = tokio::spawn(async move {
            let mut callers = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let heard = heard.clone();
                callers.spawn(async move {
                    let (reader, mut writer) = stream.into_split();
                    let mut lines = BufReader::new(reader).lines();
                    while let Ok(Some(line)) = lines.next_line().await {
                        if line.contains("signed_in") {
                            writer.write_all(UNKNOWN.as_bytes()).await.ok();
                        }
                        heard.send(line).await.ok();
                    }
                });
            }
        });
        let target = Target { id: None, data_dir: Some(folder.to_owned()) };
        (Link::open(&target).await.unwrap(), lines, serving)
    }

    #[tokio::test]
    async fn requests_are_retried_without_signed_in_on_older_gateways() {
        let folder = tempfile::tempdir().unwrap();
        let (mut link, mut lines, serving) = link(folder.path()).await;
        let mut next = async || lines.recv().await.unwrap();
        assert!(next().await.contains("watch"));
        link.set_signed_in(Some("Ann"));
        let fire = Draft { is_emergency: true, to: None, text: "Fire".into() };
        for (ask, operation) in [
            (ConsoleRequest::send(fire), "alert"),
            (ConsoleRequest::call(op::People { all: false }), "people"),
        ] {
            assert!(link.ask(ask));
            let (first, again) = (next().await, next().await);
            assert!(first.contains(r#""signed_in":"Ann""#) && first.contains(operation), "{first}");
            assert!(!again.contains("Ann") && again.contains(operation), "{again}");
        }
        link.stream_waveforms([Some("a device"), None]);
        assert!(next().await.contains("Ann"));
        serving.abort();
    }

    #[tokio::test]
    async fn pending_requests_do_not_block_an_emergency() {
        let folder = tempfile::tempdir().unwrap();
        let (mut link, mut lines, serving) = link(folder.path()).await;
        let message = |text: &str| Draft { is_emergency: false, to: None, text: text.into() };
        assert!(link.ask(ConsoleRequest::call(op::Standby { patient: "P001".into(), until_ms: None })));
        assert!(link.ask(ConsoleRequest::send(message("Tea"))));
        assert!(link.ask(ConsoleRequest::send(Draft { is_emergency: true, ..message("Fire") })));
        while !lines.recv().await.unwrap().contains("Fire") {}
        serving.abort();
    }
}
