//! What the console asks the gateway, the requests that this takes, and what comes of it.

use std::time::Duration;

use gateway_model::{
    person::Details,
    request::{Request, operations as op},
    view::{
        AlarmView, AlertReport, EntryView, LegacyDeviceView, News2View, ObservedView, OfferView, PersonView,
        RefusalView, ShiftsView, TrendView,
    },
};
use host::exit::Stop;
use protocol::time::{Monotonic, UnixMillis};

use crate::{
    client::{Client, is_unknown},
    messages::life,
    observed,
    screen::{Draft, Span},
    talk,
    talk::{Deed, Talked},
};

/// Refusals that are listed.
const REFUSALS: usize = 200;

/// What the console asks the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ask {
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
    /// What somebody has typed at a bed: see `observed::typed`.
    Observe {
        patient: String,
        typed: [String; 7],
    },
    /// Which observation of a patient would be withdrawn.
    LastObserved {
        patient: String,
    },
    WithdrawObservation {
        patient: String,
        number: u64,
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
    pub(crate) const fn is_reading(&self) -> bool {
        matches!(self, Self::Lists { .. } | Self::People | Self::Past | Self::Shifts | Self::Trend { .. })
    }

    /// Whether it can harm somebody or stands under a name, and so is only done by who may do that.
    pub(crate) const fn can_harm(&self) -> bool {
        matches!(
            self,
            Self::Stop
                | Self::DisconnectAll
                | Self::Discharge { .. }
                | Self::Standby { until: Some(_), .. }
                | Self::Observe { .. }
                | Self::WithdrawObservation { .. }
                | Self::Talk { .. }
                | Self::Give { .. }
                | Self::TakeOff { .. }
                | Self::Pair { replace: true, .. }
        )
    }

    /// Whether it is asked for with the PIN and the rights of who is signed in. All else only has their name: an emergency waits for no PIN
    /// and no role.
    pub(crate) const fn is_personal(&self) -> bool {
        self.can_harm() || matches!(self, Self::Take { name: None, .. } | Self::Pass { name: None, .. })
    }

    /// The alarm that somebody answers with it.
    pub(crate) const fn alarm(&self) -> Option<u64> {
        match self {
            Self::Take { alarm, .. } | Self::Pass { alarm, .. } => Some(*alarm),
            _ => None,
        }
    }

    /// Who answers it.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Take { name, .. } | Self::Pass { name, .. } => name.as_deref(),
            _ => None,
        }
    }

    /// The same, answered by somebody; absent: by whoever shows who they are.
    pub(crate) fn by(self, name: Option<String>) -> Self {
        match self {
            Self::Take { alarm, .. } => Self::Take { alarm, name },
            Self::Pass { alarm, .. } => Self::Pass { alarm, name },
            other => other,
        }
    }

    /// What patients are to read, if it is a message.
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Send(draft) => Some(&draft.text),
            Self::CallOff { told, .. } => Some(told),
            _ => None,
        }
    }
}

/// What is asked for when it has changed; beds, wearables and the gateway come by themselves.
#[derive(Debug)]
pub(crate) struct Lists {
    pub(crate) messages: Vec<AlertReport>,
    pub(crate) offers: Vec<OfferView>,
    pub(crate) refusals: Option<Vec<RefusalView>>,
    /// When they were asked for: what is newer cannot be in them.
    pub(crate) asked: Monotonic,
}

/// What came of it.
#[derive(Debug)]
pub(crate) enum Answer {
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
    LastObserved {
        patient: String,
        last: ObservedView,
    },
    Withdrawn,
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

pub(crate) async fn carry_out(client: &mut Client, ask: Ask) -> Result<Answer, Stop> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Ok(match ask {
        Ask::Lists { messages, refusals, asked } => Answer::Listed(Lists {
            asked,
            messages: match u32::try_from(messages).unwrap_or(u32::MAX) {
                0 => Vec::new(),
                limit => client.call(op::Alerts { limit }).await?,
            },
            offers: client.call(op::Offers { patient: None }).await?,
            refusals: match refusals {
                true => Some(client.call(op::Refusals { limit: REFUSALS }).await?),
                false => None,
            },
        }),
        Ask::People => Answer::People(client.call(op::People { all: false }).await?),
        Ask::Past => Answer::Past(match client.call(op::RecentEvents {}).await {
            Ok(events) => events,
            // An older gateway cannot filter.
            Err(_) => client.call(op::Journal { last: gateway_model::arguments::RECENT_EVENTS }).await?,
        }),
        Ask::Shifts => Answer::Shifts(client.call(op::Shifts {}).await?),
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
        Ask::DisconnectAll => Answer::Disconnected(client.call(op::DisconnectAll {}).await?),
        Ask::Pair { kind, patient, replace, code } => {
            let is_shown_here = code.is_none();
            let request =
                Request::Pair { kind: kind.into(), patient, replace, code, network: None, valid_ms: None };
            Answer::Offered { offer: client.request(&request).await?, is_shown_here }
        }
        Ask::CancelOffer { code } => {
            let _was_open = client.call(op::CancelOffer { code: code.clone() }).await?;
            Answer::OfferCancelled { code }
        }
        Ask::Give { device, patient } => {
            let request = Request::LegacyAssign { name: device, patient: patient.clone() };
            Answer::Given { device: client.request::<LegacyDeviceView>(&request).await?.name, patient }
        }
        Ask::TakeOff { device } => {
            client.call(op::Revoke { kind: "wearable".into(), name: device, lost: false }).await?;
            Answer::TakenOff
        }
        Ask::Admit(person) => Answer::Admitted(client.call(op::Admit { patient: None, person }).await?),
        Ask::Edit { patient, person } => {
            Answer::Changed(client.call(op::EditPatient { patient, person }).await?)
        }
        Ask::Standby { patient, until } => {
            let request = Request::Standby { patient, until_ms: until.map(|until| until.0) };
            Answer::Changed(client.request(&request).await?)
        }
        Ask::Observe { patient, typed } => match observed::typed(&typed) {
            Ok(observation) => {
                let request = Request::Observe { patient, observation };
                Answer::Observed(Box::new(client.request(&request).await?))
            }
            Err(why) => Answer::Refused(why),
        },
        Ask::LastObserved { patient } => {
            let scores = client.call(op::News2 { patient: Some(patient.clone()) }).await?;
            match scores.into_iter().flat_map(|score| score.observed).find(|one| one.withdrawn_by.is_none()) {
                Some(last) => Answer::LastObserved { patient, last },
                None => Answer::Refused("there is no observation to withdraw".into()),
            }
        }
        Ask::WithdrawObservation { patient, number } => {
            client.call(op::WithdrawObservation { patient, number }).await?;
            Answer::Withdrawn
        }
        Ask::Stop => {
            client.call(op::Stop {}).await?;
            Answer::Stopping
        }
        Ask::Discharge { patient } => Answer::Changed(client.call(op::Discharge { patient }).await?),
        Ask::Take { alarm, name } => {
            Answer::Taken(Box::new(client.call(op::TakeAlarm { alarm, name }).await?))
        }
        Ask::Pass { alarm, name } => {
            Answer::Passed(Box::new(client.call(op::PassAlarm { alarm, name }).await?))
        }
        Ask::Silence(time) => {
            let silent_ms = client.call(op::Silence { time_ms: ms(time) }).await?;
            Answer::Silent(Duration::from_millis(silent_ms))
        }
        Ask::Talk { patient, deed } => talk::carry_out(client, patient, deed).await?,
        Ask::SignIn => {
            // Anything will do: the gateway looks at the PIN first.
            client.call(op::Clinic { name: None, phone: None }).await?;
            Answer::SignedIn
        }
    })
}
