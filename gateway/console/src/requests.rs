//! The console's requests to the gateway, and their results.

use std::time::Duration;

use gateway_model::{
    person::Details,
    request::{Request, operations as op},
    time::millis,
    view::{
        AlarmView, AlertReport, EntryView, LegacyDeviceView, News2View, ObservedView, OfferView, PersonView,
        RefusalView, ShiftsView, TrendView,
    },
};
use host::exit::ExitError;
use protocol::time::{Monotonic, UnixMillis};
use serde_json::{Value, json};

use crate::{
    client::{Client, is_unknown_field, is_unknown_operation},
    conversations,
    conversations::{ConversationAction, ConversationResult},
    messages::broadcast_lifetime,
    screen::{Draft, Span},
};

/// Maximum number of refused connections to list.
const MAX_REFUSALS: usize = 200;

/// A console request, which takes one or more API calls.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ConsoleRequest {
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
    /// Admits a new patient, unless a former patient may be the same person.
    AdmitIfNew { person: Details },
    /// Verifies a staff member's PIN to sign them in at this console.
    SignIn,
    /// Performs an action in the conversation with a patient.
    Talk { patient: String, deed: ConversationAction },
}

/// Wraps an API request to implement `PartialEq`, so that a response can be matched to the form and PIN that were
/// entered for it.
#[derive(Debug, Clone)]
pub(crate) struct Call(Request);

impl PartialEq for Call {
    fn eq(&self, other: &Self) -> bool {
        json!(self.0) == json!(other.0)
    }
}

impl ConsoleRequest {
    pub(crate) fn call(operation: impl Into<Request>) -> Self {
        Self::Call(Call(operation.into()))
    }

    /// Builds a request that sends a broadcast without waiting for receipts; they are displayed as they arrive.
    pub(crate) fn send(Draft { is_emergency, to, text }: Draft) -> Self {
        let (message, expires_ms) = (!is_emergency, millis(broadcast_lifetime(is_emergency)));
        Self::call(op::Alert { text, to, wait_ms: 0, expires_ms, cancels: None, message })
    }

    /// Cancels a message. Its recipients are sent `text`, which expires after `life`.
    pub(crate) fn cancel_broadcast(message: String, text: String, life: Duration) -> Self {
        let (cancels, expires_ms) = (Some(message), millis(life));
        Self::call(op::Alert { text, to: None, wait_ms: 0, expires_ms, cancels, message: false })
    }

    /// Builds a request that starts pairing. Pass `code` if the device displays its own pairing code.
    pub(crate) fn pair(kind: &str, patient: String, replace: bool, code: Option<String>) -> Self {
        Self::call(op::Pair { kind: kind.into(), patient, replace, code, network: None, valid_ms: None })
    }

    /// The underlying API request, if this console request is a single API call.
    pub(crate) const fn request(&self) -> Option<&Request> {
        if let Self::Call(Call(request)) = self { Some(request) } else { None }
    }

    /// Whether this is a background read that only refreshes the display.
    pub(crate) const fn is_background_read(&self) -> bool {
        matches!(self, Self::Lists { .. } | Self::Past | Self::Trend { .. })
            || matches!(self.request(), Some(Request::People { .. } | Request::Shifts {}))
    }

    /// Whether the request affects patient safety or is attributed to a staff member, and so requires sign-in.
    pub(crate) const fn requires_sign_in(&self) -> bool {
        let Some(request) = self.request() else { return matches!(self, Self::Talk { .. }) };
        matches!(
            request,
            Request::Stop {}
                | Request::DisconnectAll {}
                | Request::Discharge { .. }
                | Request::Standby { until_ms: Some(_), .. }
                | Request::Observe { .. }
                | Request::RecordObservation { .. }
                | Request::WithdrawObservation { .. }
                | Request::LegacyAssign { .. }
                | Request::Revoke { .. }
                | Request::Pair { replace: true, .. }
        )
    }

    /// Whether the request is sent with the signed-in user's PIN and permissions. Other requests carry only the user's
    /// name, so that an emergency broadcast is never blocked by a PIN or role check.
    pub(crate) fn needs_credentials(&self) -> bool {
        self.requires_sign_in() || (self.alarm().is_some() && self.name().is_none())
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
pub(crate) enum ConsoleResponse {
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
    /// The patient was not admitted, because they may be one of these former patients.
    MayBeReturning {
        person: Details,
        former: Vec<PersonView>,
    },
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
    Talked(ConversationResult),
    /// Authentication failed or a PIN is required, with the message to display.
    Unproven(String),
    /// The operation succeeded, with no result to display.
    Done,
    /// The user's request failed, with this error message.
    Refused(String),
    /// The connection to the gateway was lost.
    Gone,
}

pub(crate) async fn execute_request(
    client: &mut Client,
    ask: ConsoleRequest,
) -> Result<ConsoleResponse, ExitError> {
    Ok(match ask {
        ConsoleRequest::Call(Call(request)) => execute(client, &request).await?,
        ConsoleRequest::Lists { messages, refusals, asked } => ConsoleResponse::Listed(Lists {
            asked,
            messages: match u32::try_from(messages).unwrap_or(u32::MAX) {
                0 => Vec::new(),
                limit => client.call(op::Alerts { limit }).await?,
            },
            offers: client.call(op::Offers { patient: None }).await?,
            refusals: match refusals {
                true => Some(client.call(op::Refusals { limit: MAX_REFUSALS }).await?),
                false => None,
            },
        }),
        ConsoleRequest::Past => ConsoleResponse::Past(match client.call(op::RecentEvents {}).await {
            Ok(events) => events,
            // Older gateways lack `RecentEvents`, so fall back to the unfiltered journal.
            Err(_) => client.call(op::Journal { last: gateway_model::arguments::RECENT_EVENTS }).await?,
        }),
        ConsoleRequest::Trend { patient, span, until, overview } => {
            let step_ms = millis(span.step());
            // Align the period to whole steps, or every chart point would shift on each refresh.
            let until_ms = (until.0 / step_ms + 1) * step_ms;
            let since_ms = until_ms.saturating_sub(millis(span.length()));
            let request =
                |overview| Request::Trend { patient: patient.clone(), since_ms, until_ms, step_ms, overview };
            let trend = match client.request(&request(overview)).await {
                Err(stop) if is_unknown_field(&stop, "overview") => client.request(&request(false)).await,
                trend => trend,
            };
            ConsoleResponse::Trend { patient, span, trend: Some(trend?) }
        }
        ConsoleRequest::LastObserved { patient } => {
            let scores = client.call(op::News2 { patient: Some(patient.clone()) }).await?;
            match scores.into_iter().flat_map(|score| score.observed).find(|one| one.withdrawn_by.is_none()) {
                Some(last) => ConsoleResponse::LastObserved { patient, last },
                None => ConsoleResponse::Refused("there is no observation to withdraw".into()),
            }
        }
        ConsoleRequest::Talk { patient, deed } => {
            conversations::execute_action(client, patient, deed).await?
        }
        ConsoleRequest::AdmitIfNew { person } => {
            let similar = client.call(op::SimilarPatients { fields: person.clone().into_fields() }).await;
            let mut former = similar
                .or_else(|stop| if is_unknown_operation(&stop) { Ok(Vec::new()) } else { Err(stop) })?;
            former.retain(|known| known.discharged.is_some());
            if former.is_empty() {
                ConsoleResponse::Admitted(client.call(op::Admit { patient: None, person }).await?)
            } else {
                ConsoleResponse::MayBeReturning { person, former }
            }
        }
        ConsoleRequest::SignIn => {
            // Any harmless request verifies the PIN, because the gateway authenticates first.
            client.call(op::Clinic { name: None, phone: None }).await?;
            ConsoleResponse::SignedIn
        }
    })
}

/// Sends one request, and decodes its response.
async fn execute(client: &mut Client, request: &Request) -> Result<ConsoleResponse, ExitError> {
    Ok(match request {
        Request::People { .. } => ConsoleResponse::People(client.request(request).await?),
        Request::Shifts {} => ConsoleResponse::Shifts(client.request(request).await?),
        Request::Alert { .. } => ConsoleResponse::Sent(client.request(request).await?),
        Request::DisconnectAll {} => ConsoleResponse::Disconnected(client.request(request).await?),
        Request::Pair { code, .. } => {
            ConsoleResponse::Offered { offer: client.request(request).await?, is_shown_here: code.is_none() }
        }
        Request::CancelOffer { code } => {
            let _was_open: bool = client.request(request).await?;
            ConsoleResponse::OfferCancelled { code: code.clone() }
        }
        Request::LegacyAssign { patient, .. } => {
            let device: LegacyDeviceView = client.request(request).await?;
            ConsoleResponse::Given { device: device.name, patient: patient.clone() }
        }
        Request::Revoke { .. } => {
            client.request::<String>(request).await.map(|_| ConsoleResponse::TakenOff)?
        }
        Request::Admit { .. } | Request::AdmitPatient { .. } => {
            ConsoleResponse::Admitted(client.request(request).await?)
        }
        Request::EditRecord { .. } | Request::Standby { .. } | Request::Discharge { .. } => {
            ConsoleResponse::Changed(client.request(request).await?)
        }
        Request::Observe { .. } | Request::RecordObservation { .. } => {
            ConsoleResponse::Observed(client.request(request).await?)
        }
        Request::WithdrawObservation { .. } => {
            client.request::<News2View>(request).await.map(|_| ConsoleResponse::Withdrawn)?
        }
        Request::TakeAlarm { .. } => ConsoleResponse::Taken(client.request(request).await?),
        Request::PassAlarm { .. } => ConsoleResponse::Passed(client.request(request).await?),
        Request::Silence { .. } => {
            ConsoleResponse::Silent(Duration::from_millis(client.request(request).await?))
        }
        _ => client.request::<Value>(request).await.map(|_| ConsoleResponse::Done)?,
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;

    #[tokio::test]
    async fn failed_search_for_former_patients_admits_no_one() {
        let older = "no request: unknown variant `similar_patients`";
        for (failure, expected) in [("the store failed", "the store failed"), (older, "admit")] {
            let folder = tempfile::tempdir().unwrap();
            let listener = tokio::net::UnixListener::bind(folder.path().join("control.sock")).unwrap();
            tokio::spawn(async move {
                let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
                let mut lines = BufReader::new(reader).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    let message = if line.contains("similar_patients") { failure } else { "admit" };
                    let refusal = json!({"refused": {"exit": 1, "message": message}});
                    writer.write_all(format!("{refusal}\n").as_bytes()).await.unwrap();
                }
            });
            let mut client = Client::connect(folder.path()).await.unwrap();
            let request = ConsoleRequest::AdmitIfNew { person: Details::default() };
            assert_eq!(execute_request(&mut client, request).await.err().unwrap().to_string(), expected);
        }
    }
}
