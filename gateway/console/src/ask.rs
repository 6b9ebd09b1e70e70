//! The console's requests to the gateway, and their results.

use std::time::Duration;

use gateway_model::{
    request::{Operation, Request, operations as op},
    time::millis,
    view::{
        AlarmView, AlertReport, EntryView, LegacyDeviceView, News2View, ObservedView, OfferView, PersonView,
        RefusalView, ShiftsView, TrendView,
    },
};
use host::exit::Stop;
use protocol::time::{Monotonic, UnixMillis};
use serde_json::{Value, json};

use crate::{
    client::{Client, is_unknown},
    messages::life,
    screen::{Draft, Span},
    talk,
    talk::{Deed, Talked},
};

/// Maximum number of refused connections to list.
const REFUSALS: usize = 200;

/// A console request, which takes one or more API calls.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ask {
    /// A single API operation.
    Call(Call),
    /// Fetches the newest `messages` broadcasts, the active pairing codes and, optionally, refused connections.
    Lists { messages: usize, refusals: bool, asked: Monotonic },
    /// Fetches recent journal events for the event log.
    Past,
    /// Fetches a patient's trend. `overview` is true if it is for the ward overview rather than an opened bed.
    Trend { patient: String, span: Span, until: UnixMillis, overview: bool },
    /// Fetches a patient's latest observation, so that the user can confirm its withdrawal.
    LastObserved { patient: String },
    /// Verifies a staff member's PIN to sign them in at this console.
    SignIn,
    /// Performs an action in the conversation with a patient.
    Talk { patient: String, deed: Deed },
}

/// An API request with equality, so that a response can be matched to the form and PIN that were entered for it.
#[derive(Debug, Clone)]
pub(crate) struct Call(Request);

impl PartialEq for Call {
    fn eq(&self, other: &Self) -> bool {
        json!(self.0) == json!(other.0)
    }
}

impl Ask {
    pub(crate) fn call(operation: impl Operation) -> Self {
        Self::Call(Call(operation.into()))
    }

    /// Builds a request that sends a broadcast without waiting for receipts; they are displayed as they arrive.
    pub(crate) fn send(Draft { is_emergency, to, text }: Draft) -> Self {
        let (message, expires_ms) = (!is_emergency, millis(life(is_emergency)));
        Self::call(op::Alert { text, to, wait_ms: 0, expires_ms, cancels: None, message })
    }

    /// Cancels a message. Its recipients are sent `text`, which expires after `life`.
    pub(crate) fn call_off(message: String, text: String, life: Duration) -> Self {
        let (cancels, expires_ms) = (Some(message), millis(life));
        Self::call(op::Alert { text, to: None, wait_ms: 0, expires_ms, cancels, message: false })
    }

    /// Builds a request that starts pairing. Pass `code` if the device displays its own pairing code.
    pub(crate) fn pair(kind: &str, patient: String, replace: bool, code: Option<String>) -> Self {
        Self::call(op::Pair { kind: kind.into(), patient, replace, code, network: None, valid_ms: None })
    }

    /// The request, if it is a single operation.
    pub(crate) const fn request(&self) -> Option<&Request> {
        if let Self::Call(Call(request)) = self { Some(request) } else { None }
    }

    /// Whether this is a background read that only refreshes the display.
    pub(crate) const fn is_reading(&self) -> bool {
        matches!(self, Self::Lists { .. } | Self::Past | Self::Trend { .. })
            || matches!(self.request(), Some(Request::People { .. } | Request::Shifts {}))
    }

    /// Whether the request affects patient safety or is attributed to a staff member, and so requires sign-in.
    pub(crate) const fn can_harm(&self) -> bool {
        let Some(request) = self.request() else { return matches!(self, Self::Talk { .. }) };
        matches!(
            request,
            Request::Stop {}
                | Request::DisconnectAll {}
                | Request::Discharge { .. }
                | Request::Standby { until_ms: Some(_), .. }
                | Request::Observe { .. }
                | Request::WithdrawObservation { .. }
                | Request::LegacyAssign { .. }
                | Request::Revoke { .. }
                | Request::Pair { replace: true, .. }
        )
    }

    /// Whether the request is sent with the signed-in user's PIN and permissions. Other requests carry only the user's
    /// name, so that an emergency broadcast is never blocked by a PIN or role check.
    pub(crate) fn is_personal(&self) -> bool {
        self.can_harm() || (self.alarm().is_some() && self.name().is_none())
    }

    /// The alarm that this request accepts or escalates, if any.
    pub(crate) fn alarm(&self) -> Option<u64> {
        match self.request()? {
            Request::TakeAlarm { alarm, .. } | Request::PassAlarm { alarm, .. } => Some(*alarm),
            _ => None,
        }
    }

    /// The staff member named in a request that accepts or escalates an alarm without a PIN.
    pub(crate) fn name(&self) -> Option<&str> {
        match self.request()? {
            Request::TakeAlarm { name, .. } | Request::PassAlarm { name, .. } => name.as_deref(),
            _ => None,
        }
    }

    /// Attributes an accept or escalate request to `name`, or to the authenticated user if `None`.
    pub(crate) fn by(self, name: Option<String>) -> Self {
        match self.request() {
            Some(&Request::TakeAlarm { alarm, .. }) => Self::call(op::TakeAlarm { alarm, name }),
            Some(&Request::PassAlarm { alarm, .. }) => Self::call(op::PassAlarm { alarm, name }),
            _ => self,
        }
    }

    /// The text sent to patients, if this request is a broadcast.
    pub(crate) fn text(&self) -> Option<&str> {
        if let Request::Alert { text, .. } = self.request()? { Some(text) } else { None }
    }
}

/// Lists that the console fetches on demand. The gateway pushes beds, wearables and its own status instead.
#[derive(Debug)]
pub(crate) struct Lists {
    pub(crate) messages: Vec<AlertReport>,
    pub(crate) offers: Vec<OfferView>,
    pub(crate) refusals: Option<Vec<RefusalView>>,
    /// When the lists were requested; items created later may be missing.
    pub(crate) asked: Monotonic,
}

/// The result of a console request.
#[derive(Debug)]
pub(crate) enum Answer {
    Listed(Lists),
    /// Fetching the lists failed, with this error message.
    NotListed(String),
    People(Vec<PersonView>),
    /// Recent journal events, newest first.
    Past(Vec<EntryView>),
    Shifts(ShiftsView),
    /// A patient's trend; `trend` is `None` if the request failed.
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
    /// Alarms are silenced for this duration.
    Silent(Duration),
    SignedIn,
    Talked(Talked),
    /// Authentication failed or a PIN is required, with the message to display.
    Unproven(String),
    /// The operation succeeded, and has nothing to show.
    Done,
    /// The user's request failed, with this error message.
    Refused(String),
    /// The connection to the gateway was lost.
    Gone,
}

pub(crate) async fn carry_out(client: &mut Client, ask: Ask) -> Result<Answer, Stop> {
    Ok(match ask {
        Ask::Call(Call(request)) => execute(client, &request).await?,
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
        Ask::Past => Answer::Past(match client.call(op::RecentEvents {}).await {
            Ok(events) => events,
            // Older gateways lack `RecentEvents`, so fall back to the unfiltered journal.
            Err(_) => client.call(op::Journal { last: gateway_model::arguments::RECENT_EVENTS }).await?,
        }),
        Ask::Trend { patient, span, until, overview } => {
            let step_ms = millis(span.step());
            // Align the period to whole steps, or every chart point would shift on each refresh.
            let until_ms = (until.0 / step_ms + 1) * step_ms;
            let since_ms = until_ms.saturating_sub(millis(span.length()));
            let request =
                |overview| Request::Trend { patient: patient.clone(), since_ms, until_ms, step_ms, overview };
            let trend = match client.request(&request(overview)).await {
                Err(stop) if is_unknown(&stop, "overview") => client.request(&request(false)).await,
                trend => trend,
            };
            Answer::Trend { patient, span, trend: Some(trend?) }
        }
        Ask::LastObserved { patient } => {
            let scores = client.call(op::News2 { patient: Some(patient.clone()) }).await?;
            match scores.into_iter().flat_map(|score| score.observed).find(|one| one.withdrawn_by.is_none()) {
                Some(last) => Answer::LastObserved { patient, last },
                None => Answer::Refused("there is no observation to withdraw".into()),
            }
        }
        Ask::Talk { patient, deed } => talk::carry_out(client, patient, deed).await?,
        Ask::SignIn => {
            // Any harmless request verifies the PIN, because the gateway authenticates first.
            client.call(op::Clinic { name: None, phone: None }).await?;
            Answer::SignedIn
        }
    })
}

/// Sends one request, and decodes its response.
async fn execute(client: &mut Client, request: &Request) -> Result<Answer, Stop> {
    Ok(match request {
        Request::People { .. } => Answer::People(client.request(request).await?),
        Request::Shifts {} => Answer::Shifts(client.request(request).await?),
        Request::Alert { .. } => Answer::Sent(client.request(request).await?),
        Request::DisconnectAll {} => Answer::Disconnected(client.request(request).await?),
        Request::Pair { code, .. } => {
            Answer::Offered { offer: client.request(request).await?, is_shown_here: code.is_none() }
        }
        Request::CancelOffer { code } => {
            let _was_open: bool = client.request(request).await?;
            Answer::OfferCancelled { code: code.clone() }
        }
        Request::LegacyAssign { patient, .. } => {
            let device: LegacyDeviceView = client.request(request).await?;
            Answer::Given { device: device.name, patient: patient.clone() }
        }
        Request::Revoke { .. } => client.request::<String>(request).await.map(|_| Answer::TakenOff)?,
        Request::Admit { .. } => Answer::Admitted(client.request(request).await?),
        Request::EditPatient { .. } | Request::Standby { .. } | Request::Discharge { .. } => {
            Answer::Changed(client.request(request).await?)
        }
        Request::Observe { .. } => Answer::Observed(client.request(request).await?),
        Request::WithdrawObservation { .. } => {
            client.request::<News2View>(request).await.map(|_| Answer::Withdrawn)?
        }
        Request::TakeAlarm { .. } => Answer::Taken(client.request(request).await?),
        Request::PassAlarm { .. } => Answer::Passed(client.request(request).await?),
        Request::Silence { .. } => Answer::Silent(Duration::from_millis(client.request(request).await?)),
        _ => client.request::<Value>(request).await.map(|_| Answer::Done)?,
    })
}
