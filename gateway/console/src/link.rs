//! The console's connections to the gateway: one for events, one for background reads, one per user request, and those
//! for an opened bed's waveforms. They are independent, so a slow request blocks neither the screen nor an emergency
//! broadcast.

use std::{path::PathBuf, time::Duration};

use gateway_model::{control::Login, event::WardEvent, exit, request::Request};
use host::{
    control::{ANSWER_LIMIT, answered_within},
    exit::{Exit, Stop},
};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
    time::timeout,
};

use crate::{
    ask::{Answer, Ask, carry_out},
    client::{Client, Target, Watch},
    signals::{Look, SIGNALS, watch_signals},
};

/// Capacity of each queue, and the limit on concurrent user requests.
const QUEUE: usize = 16;
/// How long closing the console waits for pending requests, and for waveform streams to stop.
const GOODBYE: Duration = Duration::from_secs(1);

/// The console's connections to one gateway.
#[derive(Debug)]
pub(crate) struct Link {
    target: Target,
    /// The gateway's data directory, once its status has arrived.
    folder: Option<PathBuf>,
    wishes: JoinSet<()>,
    /// The name of the signed-in staff member.
    signed_in: Option<String>,
    readings: mpsc::Sender<(Option<String>, Ask)>,
    replies: mpsc::Sender<(Ask, Answer)>,
    pub(crate) answers: mpsc::Receiver<(Ask, Answer)>,
    pub(crate) events: Watch,
    /// Waveform samples from the opened bed's devices.
    pub(crate) signals: mpsc::Receiver<WardEvent>,
    looked_at: [watch::Sender<Option<Look>>; 2],
    reader: JoinHandle<()>,
    watchers: JoinSet<()>,
}

impl Link {
    /// Connects to the gateway.
    ///
    /// # Errors
    /// Fails if the gateway is unreachable.
    pub(crate) async fn open(target: &Target) -> Result<Self, Stop> {
        let broken =
            |error: std::io::Error| exit::unavailable(format!("lost the connection to the gateway: {error}"));
        let events = target.connect().await?.watch(true).await.map_err(broken)?;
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
    pub(crate) async fn again(&self) -> Result<Self, Stop> {
        match &self.folder {
            Some(folder) => Self::open(&Target { id: None, data_dir: Some(folder.clone()) }).await,
            None => Self::open(&self.target).await,
        }
    }

    /// Pins the gateway's data directory, so that later connections cannot reach a different gateway on this machine.
    pub(crate) fn stay_with(&mut self, folder: &str) {
        self.folder.get_or_insert_with(|| folder.into());
    }

    /// Sets the staff member to whom later requests are attributed; `None` attributes them to the console's system
    /// user.
    pub(crate) fn sign(&mut self, name: Option<&str>) {
        self.signed_in = name.map(str::to_owned);
    }

    /// Queues a request. Returns false if too many are pending; a broadcast is always accepted.
    pub(crate) fn ask(&mut self, ask: Ask) -> bool {
        self.ask_as(None, ask)
    }

    /// Queues a request with optional credentials. Returns false if too many are pending.
    pub(crate) fn ask_as(&mut self, login: Option<Login>, ask: Ask) -> bool {
        let signed_in = self.signed_in.clone();
        if ask.is_reading() {
            return self.readings.try_send((signed_in, ask)).is_ok();
        }
        while self.wishes.try_join_next().is_some() {}
        if self.wishes.len() >= QUEUE && ask.text().is_none() {
            return false;
        }
        let (target, folder, replies) = (self.target.clone(), self.folder.clone(), self.replies.clone());
        self.wishes.spawn(async move {
            let answer = wish(&target, folder, login, signed_in, ask.clone()).await;
            replies.send((ask, answer)).await.ok();
        });
        true
    }

    /// Selects the wearable and the legacy device whose waveforms are streamed; `None` stops a stream.
    pub(crate) fn look_at(&self, devices: [Option<&str>; 2]) {
        for (looked_at, device) in self.looked_at.iter().zip(devices) {
            looked_at.send_if_modified(|looked_at| {
                let look =
                    device.map(|device| Look { device: device.to_owned(), by: self.signed_in.clone() });
                let is_other = *looked_at != look;
                *looked_at = look;
                is_other
            });
        }
    }

    /// Waits briefly for pending requests to finish, then stops the waveform streams.
    pub(crate) async fn close(mut self) {
        timeout(GOODBYE, async { while self.wishes.join_next().await.is_some() {} }).await.ok();
        self.look_at([None, None]);
        // Dropping the senders ends the waveform tasks.
        self.looked_at = SIGNALS.map(|_| watch::channel(None).0);
        timeout(GOODBYE, async { while self.watchers.join_next().await.is_some() {} }).await.ok();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Runs a user's request on its own connection. Broadcasts and conversation actions have no overall timeout; the user
/// sees them pending.
async fn wish(
    target: &Target,
    folder: Option<PathBuf>,
    login: Option<Login>,
    signed_in: Option<String>,
    ask: Ask,
) -> Answer {
    let is_message = ask.text().is_some();
    let takes_long = is_message || matches!(ask, Ask::Talk { .. });
    let done = async {
        let client = match folder {
            Some(folder) if let Ok(client) = Client::connect(&folder).await => client,
            _ => target.connect().await?,
        };
        carry_out(&mut client.logged_in(login).signed_in(signed_in), ask).await
    };
    let done = if takes_long { done.await } else { answered_within("gateway", ANSWER_LIMIT, done).await };
    // Report only this request as failed: the event stream detects a lost gateway.
    done.unwrap_or_else(|stop| match (Stop::exit_of(&stop), stop.code()) {
        (Exit::Unavailable, _) if is_message => {
            Answer::Refused(format!("{stop}. The message may still have been sent: press l to check."))
        }
        (_, Some("pin_needed")) => {
            Answer::Unproven("The alarm is now with a colleague, so your PIN is required.".into())
        }
        (_, Some("wrong_pin" | "locked" | "no_such_staff")) => Answer::Unproven(stop.to_string()),
        (_, Some("not_allowed")) => {
            Answer::Refused(format!("{stop}. To switch user, press u until the staff list opens."))
        }
        (_, Some("over")) => Answer::Refused("This alarm is already resolved.".into()),
        _ => Answer::Refused(stop.to_string()),
    })
}

async fn read(
    mut client: Client,
    mut questions: mpsc::Receiver<(Option<String>, Ask)>,
    replies: mpsc::Sender<(Ask, Answer)>,
) {
    while let Some((signed_in, ask)) = questions.recv().await {
        client = client.signed_in(signed_in);
        let failed = |stop: Stop| match (Stop::exit_of(&stop), ask.clone()) {
            (Exit::Unavailable, _) => Answer::Gone,
            (_, Ask::Trend { patient, span, .. }) => Answer::Trend { patient, span, trend: None },
            (_, ask) if matches!(ask.request(), Some(Request::People { .. })) => Answer::People(Vec::new()),
            _ => Answer::NotListed(stop.to_string()),
        };
        let answer = carry_out(&mut client, ask.clone()).await.unwrap_or_else(failed);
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
        link.sign(Some("Ann"));
        let fire = Draft { is_emergency: true, to: None, text: "Fire".into() };
        for (ask, verb) in [(Ask::send(fire), "alert"), (Ask::call(op::People { all: false }), "people")] {
            assert!(link.ask(ask));
            let (first, again) = (next().await, next().await);
            assert!(first.contains(r#""signed_in":"Ann""#) && first.contains(verb), "{first}");
            assert!(!again.contains("Ann") && again.contains(verb), "{again}");
        }
        link.look_at([Some("a device"), None]);
        assert!(next().await.contains("Ann"));
        serving.abort();
    }

    #[tokio::test]
    async fn pending_requests_do_not_block_an_emergency() {
        let folder = tempfile::tempdir().unwrap();
        let (mut link, mut lines, serving) = link(folder.path()).await;
        let message = |text: &str| Draft { is_emergency: false, to: None, text: text.into() };
        assert!(link.ask(Ask::call(op::Standby { patient: "P001".into(), until_ms: None })));
        assert!(link.ask(Ask::send(message("Tea"))));
        assert!(link.ask(Ask::send(Draft { is_emergency: true, ..message("Fire") })));
        while !lines.recv().await.unwrap().contains("Fire") {}
        serving.abort();
    }
}
