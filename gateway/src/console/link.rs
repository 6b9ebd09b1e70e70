//! The console's connections to the gateway: one on which events come, one for what only fills the screen, one for each wish of a person,
//! and while a bed is open one for its signals. None waits for another, and none holds up the screen: an emergency goes out also while the
//! gateway is slow to answer all else.

use std::{path::PathBuf, time::Duration};

use host::{
    control::{ANSWER_LIMIT, answered_within},
    exit::{Exit, Stop},
};
use protocol::time::{Monotonic, UnixMillis};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
    time::timeout,
};

use super::{
    messages::life,
    screen::{Draft, Span},
    signals::{Look, SIGNALS, watch_signals},
    talk::{self, Deed, Talked},
};
use crate::{
    api::Details,
    cli,
    control::{
        Login, Request,
        client::{Client, Target, Watch, is_unknown},
    },
    ward::{
        event::WardEvent,
        view::{
            AlarmView, AlertReport, ClinicView, EntryView, LegacyDeviceView, News2View, OfferView,
            PersonView, RefusalView, ShiftsView, TrendView,
        },
    },
};

/// Questions that may wait; a person asks one at a time.
const QUEUE: usize = 16;
/// Refusals that are listed.
const REFUSALS: usize = 200;
/// How much of what happened before the console was opened is looked through: most of it only concerns the machine.
const PAST: u32 = 2_000;

/// Longest wait for a gateway that is told that nobody looks any more.
const GOODBYE: Duration = Duration::from_secs(1);

/// What the console asks the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ask {
    /// So many of the newest messages, and open codes; with or without what was refused.
    Lists {
        messages: usize,
        refusals: bool,
        asked: Monotonic,
    },
    /// What the clinic knows of its patients.
    People,
    /// What happened before.
    Past,
    /// How often alarms called somebody.
    Shifts,
    Trend {
        patient: String,
        span: Span,
        until: UnixMillis,
        /// Whether the ward draws it by itself: nobody has opened the bed.
        overview: bool,
    },
    Send(Draft),
    CallOff {
        message: String,
        /// What those are told who got it.
        told: String,
        /// For how long that matters, as long as what it calls off.
        life: Duration,
    },
    DisconnectAll,
    /// To open an offer; `code` if the device shows one.
    Pair {
        kind: &'static str,
        patient: String,
        replace: bool,
        code: Option<String>,
    },
    CancelOffer {
        code: String,
    },
    /// An old device, by name, to a patient.
    Give {
        device: String,
        patient: String,
    },
    /// The same back, by UUID.
    TakeOff {
        device: String,
    },
    Admit(Details),
    Edit {
        patient: String,
        person: Details,
    },
    Standby {
        patient: String,
        until: Option<UnixMillis>,
    },
    Discharge {
        patient: String,
    },
    /// What somebody has typed at a bed: see [`cli::typed`].
    Observe {
        patient: String,
        typed: [String; 7],
    },
    /// To end the gateway.
    Stop,
    /// Somebody says "I take it"; `name`: who, if that needs no PIN.
    Take {
        alarm: u64,
        name: Option<String>,
    },
    /// Somebody passes an alarm on, or gives it back.
    Pass {
        alarm: u64,
        name: Option<String>,
    },
    /// To hear no alarms for so long.
    Silence(Duration),
    /// To be known at this screen.
    SignIn,
    /// Something in the conversation with a patient.
    Talk {
        patient: String,
        deed: Deed,
    },
}

impl Ask {
    /// Whether nobody waits for it: it only fills the screen.
    const fn is_reading(&self) -> bool {
        matches!(self, Self::Lists { .. } | Self::People | Self::Past | Self::Shifts | Self::Trend { .. })
    }

    /// Whether it can harm somebody or stands under a name, and so is only done by who may do that.
    pub(super) const fn can_harm(&self) -> bool {
        matches!(
            self,
            Self::Stop
                | Self::DisconnectAll
                | Self::Discharge { .. }
                | Self::Standby { until: Some(_), .. }
                | Self::Observe { .. }
                | Self::Talk { .. }
                | Self::Give { .. }
                | Self::TakeOff { .. }
                | Self::Pair { replace: true, .. }
        )
    }

    /// Whether it is asked for with the PIN and the rights of who is signed in. All else only has their name: an emergency waits for no PIN
    /// and no role.
    pub(super) const fn is_personal(&self) -> bool {
        self.can_harm() || matches!(self, Self::Take { name: None, .. } | Self::Pass { name: None, .. })
    }

    /// The alarm that somebody answers with it.
    pub(super) const fn alarm(&self) -> Option<u64> {
        match self {
            Self::Take { alarm, .. } | Self::Pass { alarm, .. } => Some(*alarm),
            _ => None,
        }
    }

    /// Who answers it.
    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Take { name, .. } | Self::Pass { name, .. } => name.as_deref(),
            _ => None,
        }
    }

    /// The same, answered by somebody; absent: by whoever shows who they are.
    pub(super) fn by(self, name: Option<String>) -> Self {
        match self {
            Self::Take { alarm, .. } => Self::Take { alarm, name },
            Self::Pass { alarm, .. } => Self::Pass { alarm, name },
            other => other,
        }
    }

    /// What patients are to read, if it is a message.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Send(draft) => Some(&draft.text),
            Self::CallOff { told, .. } => Some(told),
            _ => None,
        }
    }
}

/// What is asked for when it has changed; beds, wearables and the gateway come by themselves.
#[derive(Debug)]
pub(super) struct Lists {
    pub(super) messages: Vec<AlertReport>,
    pub(super) offers: Vec<OfferView>,
    pub(super) refusals: Option<Vec<RefusalView>>,
    /// When they were asked for: what is newer cannot be in them.
    pub(super) asked: Monotonic,
}

/// What came of it.
#[derive(Debug)]
pub(super) enum Answer {
    Listed(Lists),
    /// The lists could not be read; why.
    NotListed(String),
    People(Vec<PersonView>),
    /// Newest first.
    Past(Vec<EntryView>),
    Shifts(ShiftsView),
    /// Absent: there is no answer.
    Trend {
        patient: String,
        span: Span,
        trend: Option<TrendView>,
    },
    Sent(Box<AlertReport>),
    Disconnected(usize),
    Offered {
        offer: OfferView,
        is_shown_here: bool,
    },
    OfferCancelled {
        code: String,
    },
    Given {
        device: String,
        patient: String,
    },
    TakenOff,
    Admitted(PersonView),
    Changed(PersonView),
    Observed(Box<News2View>),
    Taken(Box<AlarmView>),
    Passed(Box<AlarmView>),
    /// For so long there is no sound.
    Silent(Duration),
    SignedIn,
    Talked(Talked),
    /// Whoever wants it has not shown that it is they; why.
    Unproven(String),
    /// The gateway ends now.
    Stopping,
    /// A person's wish was refused; why.
    Refused(String),
    /// There is no gateway any more.
    Gone,
}

/// All connections.
#[derive(Debug)]
pub(super) struct Link {
    target: Target,
    /// The gateway's folder, once it has said so.
    folder: Option<PathBuf>,
    wishes: JoinSet<()>,
    /// Who is signed in at the screen.
    signed_in: Option<String>,
    readings: mpsc::Sender<(Option<String>, Ask)>,
    replies: mpsc::Sender<(Ask, Answer)>,
    pub(super) answers: mpsc::Receiver<(Ask, Answer)>,
    pub(super) events: Watch,
    /// Signals of the device that is looked at.
    pub(super) signals: mpsc::Receiver<WardEvent>,
    looked_at: [watch::Sender<Option<Look>>; 2],
    reader: JoinHandle<()>,
    watchers: JoinSet<()>,
}

impl Link {
    /// Connects.
    ///
    /// # Errors
    /// A [`Stop`] that says how to start a gateway.
    pub(super) async fn open(target: &Target) -> Result<Self, Stop> {
        let broken =
            |error: std::io::Error| Stop::new(Exit::Unavailable, format!("the gateway went away: {error}"));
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

    /// Connects again to the same gateway, if it is back.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub(super) async fn again(&self) -> Result<Self, Stop> {
        match &self.folder {
            Some(folder) => Self::open(&Target { id: None, data_dir: Some(folder.clone()) }).await,
            None => Self::open(&self.target).await,
        }
    }

    /// Takes note of where the gateway is: another one that is started later on this machine must not be taken for it.
    pub(super) fn stay_with(&mut self, folder: &str) {
        self.folder.get_or_insert_with(|| folder.into());
    }

    /// From now on all is asked in this name, or in the screen's own.
    pub(super) fn sign(&mut self, name: Option<&str>) {
        self.signed_in = name.map(str::to_owned);
    }

    /// Asks; false if the gateway has not answered so much that nothing more is taken. A message always is.
    pub(super) fn ask(&mut self, ask: Ask) -> bool {
        self.ask_as(None, ask)
    }

    /// The same for somebody who shows who they are.
    pub(super) fn ask_as(&mut self, login: Option<Login>, ask: Ask) -> bool {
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

    /// From now on signals of this wearable and this old device come, or none.
    pub(super) fn look_at(&self, devices: [Option<&str>; 2]) {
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

    /// Lets a message go out that was sent at the last moment, and a device that is looked at know that nobody does any more.
    pub(super) async fn close(mut self) {
        timeout(GOODBYE, async { while self.wishes.join_next().await.is_some() {} }).await.ok();
        self.look_at([None, None]);
        // They end when nobody can look at anything any more.
        self.looked_at = SIGNALS.map(|_| watch::channel(None).0);
        timeout(GOODBYE, async { while self.watchers.join_next().await.is_some() {} }).await.ok();
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Asks on a connection of its own. How long a message waits, the person sees and decides; all else is given up after a while.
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
        let known = match folder {
            Some(folder) => Client::connect(&folder).await.ok(),
            None => None,
        };
        let client = match known {
            Some(client) => client,
            None => target.connect().await?,
        };
        carry_out(&mut client.logged_in(login).signed_in(signed_in), ask).await
    };
    let done = if takes_long { done.await } else { answered_within("gateway", ANSWER_LIMIT, done).await };
    // Whether the gateway is gone, its events tell.
    done.unwrap_or_else(|stop| match (Stop::exit_of(&stop), stop.code()) {
        (Exit::Unavailable, _) if is_message => {
            Answer::Refused(format!("{stop}. It may have been sent all the same: l tells."))
        }
        (_, Some("pin_needed")) => {
            Answer::Unproven("Somebody else is asked now, so this needs the PIN.".into())
        }
        (_, Some("wrong_pin" | "locked" | "no_such_staff")) => Answer::Unproven(stop.to_string()),
        (_, Some("not_allowed")) => {
            Answer::Refused(format!("{stop}. Press u twice to sign in as somebody else."))
        }
        (_, Some("over")) => Answer::Refused("This alarm is over; nothing more to do.".into()),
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
        let failed = |stop: Stop, ask| match (Stop::exit_of(&stop), ask) {
            (Exit::Unavailable, _) => Answer::Gone,
            (_, Ask::Trend { patient, span, .. }) => Answer::Trend { patient, span, trend: None },
            (_, Ask::People) => Answer::People(Vec::new()),
            _ => Answer::NotListed(stop.to_string()),
        };
        let answer = carry_out(&mut client, ask.clone()).await;
        let answer = answer.unwrap_or_else(|stop| failed(stop, ask.clone()));
        if replies.send((ask, answer)).await.is_err() {
            return;
        }
    }
}

async fn carry_out(client: &mut Client, ask: Ask) -> Result<Answer, Stop> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Ok(match ask {
        Ask::Lists { messages, refusals, asked } => Answer::Listed(Lists {
            asked,
            messages: match u32::try_from(messages).unwrap_or(u32::MAX) {
                0 => Vec::new(),
                limit => client.request(&Request::Alerts { limit }).await?,
            },
            offers: client.request(&Request::Offers {}).await?,
            refusals: match refusals {
                true => Some(client.request(&Request::Refusals { limit: REFUSALS }).await?),
                false => None,
            },
        }),
        Ask::People => Answer::People(client.request(&Request::People { all: false }).await?),
        Ask::Past => Answer::Past(client.request(&Request::Journal { last: PAST }).await?),
        Ask::Shifts => Answer::Shifts(client.request(&Request::Shifts {}).await?),
        Ask::Trend { patient, span, until, overview } => {
            let step_ms = ms(span.step());
            // Whole steps, or every point would change with each answer.
            let until_ms = (until.0 / step_ms + 1) * step_ms;
            let since_ms = until_ms.saturating_sub(ms(span.length()));
            let request =
                |overview| Request::Trend { patient: patient.clone(), since_ms, until_ms, step_ms, overview };
            let trend = match client.request(&request(overview)).await {
                Err(stop) if is_unknown(&stop, "overview") => client.request(&request(false)).await,
                trend => trend,
            };
            Answer::Trend { patient, span, trend: Some(trend?) }
        }
        // Without waiting: receipts are shown as they come.
        Ask::Send(Draft { is_emergency, to, text }) => {
            let (message, expires_ms) = (!is_emergency, ms(life(is_emergency)));
            let request = Request::Alert { text, to, wait_ms: 0, expires_ms, cancels: None, message };
            Answer::Sent(Box::new(client.request(&request).await?))
        }
        Ask::CallOff { message, told: text, life } => {
            let (cancels, expires_ms) = (Some(message), ms(life));
            let request = Request::Alert { text, to: None, wait_ms: 0, expires_ms, cancels, message: false };
            Answer::Sent(Box::new(client.request(&request).await?))
        }
        Ask::DisconnectAll => Answer::Disconnected(client.request(&Request::DisconnectAll {}).await?),
        Ask::Pair { kind, patient, replace, code } => {
            let is_shown_here = code.is_none();
            let request =
                Request::Pair { kind: kind.into(), patient, replace, code, network: None, valid_ms: None };
            Answer::Offered { offer: client.request(&request).await?, is_shown_here }
        }
        Ask::CancelOffer { code } => {
            let _was_open: bool = client.request(&Request::CancelOffer { code: code.clone() }).await?;
            Answer::OfferCancelled { code }
        }
        Ask::Give { device, patient } => {
            let request = Request::LegacyAssign { name: device, patient: patient.clone() };
            Answer::Given { device: client.request::<LegacyDeviceView>(&request).await?.name, patient }
        }
        Ask::TakeOff { device } => {
            client.request::<String>(&Request::Revoke { kind: "wearable".into(), name: device }).await?;
            Answer::TakenOff
        }
        Ask::Admit(person) => {
            Answer::Admitted(client.request(&Request::Admit { patient: None, person }).await?)
        }
        Ask::Edit { patient, person } => {
            Answer::Changed(client.request(&Request::EditPatient { patient, person }).await?)
        }
        Ask::Standby { patient, until } => {
            let request = Request::Standby { patient, until_ms: until.map(|until| until.0) };
            Answer::Changed(client.request(&request).await?)
        }
        Ask::Observe { patient, typed } => match cli::typed(&typed) {
            Ok(observation) => {
                let request = Request::Observe { patient, observation };
                Answer::Observed(Box::new(client.request(&request).await?))
            }
            Err(why) => Answer::Refused(why),
        },
        Ask::Stop => {
            client.request::<()>(&Request::Stop {}).await?;
            Answer::Stopping
        }
        Ask::Discharge { patient } => Answer::Changed(client.request(&Request::Discharge { patient }).await?),
        Ask::Take { alarm, name } => {
            Answer::Taken(Box::new(client.request(&Request::TakeAlarm { alarm, name }).await?))
        }
        Ask::Pass { alarm, name } => {
            Answer::Passed(Box::new(client.request(&Request::PassAlarm { alarm, name }).await?))
        }
        Ask::Silence(time) => {
            let silent_ms = client.request(&Request::Silence { time_ms: ms(time) }).await?;
            Answer::Silent(Duration::from_millis(silent_ms))
        }
        Ask::Talk { patient, deed } => talk::carry_out(client, patient, deed).await?,
        Ask::SignIn => {
            // Anything will do: the gateway looks at the PIN first.
            client.request::<ClinicView>(&Request::Clinic { name: None, phone: None }).await?;
            Answer::SignedIn
        }
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    const UNKNOWN: &str =
        "{\"refused\":{\"exit\":2,\"message\":\"no request: unknown field `signed_in`\"}}\n";

    /// A link to a gateway that hears everything, does not know `signed_in`, and answers nothing else.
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
    async fn all_is_asked_in_the_name_of_who_is_signed_in_and_of_an_older_gateway_without_it() {
        let folder = tempfile::tempdir().unwrap();
        let (mut link, mut lines, serving) = link(folder.path()).await;
        let mut next = async || lines.recv().await.unwrap();
        assert!(next().await.contains("watch"));
        link.sign(Some("Ann"));
        let fire = Draft { is_emergency: true, to: None, text: "Fire".into() };
        for (ask, verb) in [(Ask::Send(fire), "alert"), (Ask::People, "people")] {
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
    async fn an_emergency_waits_behind_no_other_wish() {
        let folder = tempfile::tempdir().unwrap();
        let (mut link, mut lines, serving) = link(folder.path()).await;
        let message = |text: &str| Draft { is_emergency: false, to: None, text: text.into() };
        assert!(link.ask(Ask::Standby { patient: "P001".into(), until: None }));
        assert!(link.ask(Ask::Send(message("Tea"))));
        assert!(link.ask(Ask::Send(Draft { is_emergency: true, ..message("Fire") })));
        while !lines.recv().await.unwrap().contains("Fire") {}
        serving.abort();
    }
}
