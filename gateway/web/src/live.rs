//! Streams real-time ward updates to the browser as server-sent events, at least once a second so that the page can
//! detect an outage.

use axum::response::sse::{Event, Sse};
use futures_util::{Stream, StreamExt, stream};
use gateway_api::{Values, Viewer};
use gateway_model::{
    event::{Latest, WardEvent},
    journal::JournalEvent,
    text::Tone,
};
use serde_json::{Value, json};
use tokio::sync::broadcast::{Receiver, error::RecvError};

use crate::request::{HttpError, WebCaller, signed_out, with_display_text};

/// Number of past events sent when a stream opens.
const PAST_EVENTS: u32 = 200;

#[derive(serde::Serialize)]
#[serde(tag = "event", rename = "values")]
struct ValuesEvent<'a> {
    #[serde(flatten)]
    values: &'a Values,
}

struct LiveStream {
    visitor: WebCaller,
    viewer: Viewer,
    events: Receiver<WardEvent>,
    values: Receiver<Latest<Values>>,
}

pub(crate) async fn live(visitor: WebCaller) -> Result<Sse<impl Stream<Item = Result<Event, !>>>, HttpError> {
    let api = &visitor.api;
    let by = visitor.actor().ok_or_else(signed_out)?;
    api.audit_ward_view(&by);
    let (events, values) = (api.watch_snapshots(), api.watch_values());
    // Start with recent events, so that a new page shows the same event log as the others.
    let past = api.recent_events(PAST_EVENTS, &by).await.unwrap_or_default();
    let past = json!({ "event": "past", "entries": with_display_text(past) }).to_string();
    let live = LiveStream { visitor: visitor.clone(), viewer: Viewer::new(by), events, values };
    let events = stream::unfold(live, async |mut live| Some((live.next().await?, live)));
    let events = events.take_until(async move { visitor.ended().await });
    Ok(Sse::new(stream::iter([past]).chain(events).map(|text| Ok(Event::default().data(text)))))
}

impl LiveStream {
    /// Returns the next event, or `None` when the gateway stops.
    async fn next(&mut self) -> Option<String> {
        loop {
            let text = tokio::select! {
                event = self.events.recv() => match event {
                    Ok(event) => self.viewer.event(&self.visitor.api, event).as_ref().and_then(text),
                    Err(RecvError::Lagged(count)) => text(&WardEvent::LinesLost { count }),
                    Err(RecvError::Closed) => return None,
                },
                values = self.values.recv() => match values {
                    // Skip an update that was superseded before it was read.
                    Ok(values) => values.get().map(|values| self.viewer.values(&self.visitor.api, values)).and_then(|values| serde_json::to_string(&ValuesEvent { values: &values }).ok()),
                    Err(RecvError::Lagged(_)) => None,
                    Err(RecvError::Closed) => return None,
                },
            };
            if text.is_some() {
                return text;
            }
        }
    }
}

/// Serialises an event as JSON, adding display text to journal events. Returns `None` for a superseded snapshot.
fn text(event: &WardEvent) -> Option<String> {
    let WardEvent::Happened(journal_event) = event else { return serde_json::to_string(event).ok() };
    let mut value = serde_json::to_value(event).ok()?;
    add_display_text(journal_event, &mut value);
    Some(value.to_string())
}

/// Adds display fields to a journal event's JSON: `said` (its text), `tone` and, if relevant to nurses, `care` (their
/// wording).
pub(crate) fn add_display_text(event: &JournalEvent, value: &mut Value) {
    let (tone, sentence) = event.sentence(ToString::to_string);
    let tone = match tone {
        Tone::Plain => "plain",
        Tone::Good => "good",
        Tone::Warning => "warning",
        Tone::Severe => "severe",
    };
    if let Value::Object(fields) = value {
        fields.extend([("said".into(), sentence.into()), ("tone".into(), tone.into())]);
        fields.extend(event.for_nurses(ToString::to_string).map(|care| ("care".into(), care.into())));
    }
}
