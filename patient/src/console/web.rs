//! Serves the patient's interface as a large-type page for this computer's browser. It shares its state and logic with
//! the terminal interface. The URL contains a random secret, so other websites cannot reach it.

mod chat;

use std::{io, net::Ipv4Addr, sync::Arc};

use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State},
    http::{StatusCode, header},
    response::{
        IntoResponse,
        sse::{Event, KeepAlive, Sse},
    },
    routing::{get, post},
};
use futures_util::{Stream, stream};
use host::{browser::RedirectFile, entropy::system_rng, invitation::Invitation, plain::print};
use protocol::{consult::MAX_FILE, id::AlertId, time::Now};
use provision::qr::Qr;
use rand_core::Rng;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinHandle,
};

use super::{
    chat::conversation_action,
    formatting::device,
    help,
    input::UiAction,
    messages::Message,
    problems::{active_warnings, clinic, connection_problem, info_notice},
    state::{ConnectionState, Screen},
    view::title_and_text,
};
use crate::{
    agent::AgentCommand,
    conversation::{ConversationAction, Draft, LocalAttachment},
    wording::moment,
};

/// Maximum body size of an action request from the page, in bytes.
const MAX_ACTION_BYTES: usize = 4_096;
/// Maximum request size for a message with its attachment. The margin lets a slightly oversized file be rejected later
/// with a readable error.
const MAX_UPLOAD_BYTES: usize = MAX_FILE as usize + (1 << 20);
/// Maximum number of alerts listed on the page.
const MESSAGES: usize = 50;

/// An action that the patient takes on the browser page.
#[derive(Debug, Deserialize)]
#[serde(tag = "say", rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum PageAction {
    /// Calls for help, or cancels the call.
    Help {
        needed: bool,
    },
    /// Confirms that the patient has read an alert.
    Read {
        alert: String,
    },
    /// Submits the pairing code from the clinic.
    Code {
        code: String,
    },
    /// Reconnects to the gateway now.
    Return {},
    /// Presses a button in the provisioning section.
    Setup {
        key: char,
    },
    /// Switches to the clinic with this index.
    Clinic {
        at: usize,
    },
    /// Marks a conversation message as read.
    Seen {
        message: String,
    },
    Withdraw {
        message: String,
    },
    Older {},
    /// Sends a message. It names its clinic, because the displayed clinic may change during an upload.
    #[serde(skip)]
    Write {
        clinic: usize,
        draft: Draft,
    },
}

/// The browser front end and its local HTTP server.
pub(super) struct Web {
    url: String,
    signpost: Option<RedirectFile>,
    /// The last alert that was printed to the terminal because no browser page was open.
    printed: Option<AlertId>,
    stands: watch::Sender<String>,
    files: watch::Sender<Vec<(String, LocalAttachment)>>,
    actions: mpsc::Receiver<PageAction>,
    serving: JoinHandle<()>,
}

impl Drop for Web {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

struct ServerState {
    stands: watch::Receiver<String>,
    files: watch::Receiver<Vec<(String, LocalAttachment)>>,
    actions: mpsc::Sender<PageAction>,
}

impl ServerState {
    fn pass(&self, action: PageAction) -> StatusCode {
        self.actions.try_send(action).map_or(StatusCode::SERVICE_UNAVAILABLE, |()| StatusCode::NO_CONTENT)
    }
}

impl Web {
    /// Serves the page on the loopback interface and opens it in the browser.
    pub(super) async fn open() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let mut secret = [0; 16];
        system_rng().fill_bytes(&mut secret);
        let root = format!("/{}", hex::encode(secret));
        let url = format!("http://{}{root}/", listener.local_addr()?);
        let (stands, standing) = watch::channel(String::new());
        let (sender, receiver) = mpsc::channel(16);
        let (files, offered) = watch::channel(Vec::new());
        let door = Arc::new(ServerState { stands: standing, files: offered, actions: sender });
        let file = |kind: &'static str, text: &'static str| {
            get(async move || {
                (
                    [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, "default-src 'self'")],
                    text,
                )
            })
        };
        let at = |name: &str| format!("{root}/{name}");
        let routes = Router::new()
            .route(&at(""), file("text/html; charset=utf-8", include_str!("page/page.html")))
            .route(&at("page.js"), file("text/javascript", include_str!("page/page.js")))
            .route(&at("talk.js"), file("text/javascript", include_str!("page/talk.js")))
            .route(&at("page.css"), file("text/css", include_str!("page/page.css")))
            .route(&at("stands"), get(stream_state))
            .route(&at("say"), post(post_action))
            .layer(DefaultBodyLimit::max(MAX_ACTION_BYTES))
            .route(&at("write"), post(chat::write).layer(DefaultBodyLimit::max(MAX_UPLOAD_BYTES)))
            .route(&at("file/{id}"), get(chat::file))
            .with_state(door);
        let serving = tokio::spawn(async move {
            axum::serve(listener, routes).await.ok();
        });
        print(&format!(
            "Your messages are on this page: {url}\nLeave this program open; it rings when there is a message."
        ))?;
        let web = Self {
            signpost: RedirectFile::to(&url).ok(),
            url,
            printed: None,
            stands,
            files,
            actions: receiver,
            serving,
        };
        web.show();
        Ok(web)
    }

    /// Opens the page in the browser. Without a desktop, the user must open the printed URL.
    fn show(&self) {
        if let Some(file) = &self.signpost {
            file.open().ok();
        }
    }

    pub(super) async fn next(&mut self) -> Option<PageAction> {
        self.actions.recv().await
    }

    /// Pushes state changes to the page. If no page is open, prints an emergency alert to the terminal and reopens the
    /// browser.
    pub(super) fn publish(&mut self, screen: &Screen, now: Now) -> io::Result<()> {
        let pressing = screen.messages.next();
        // The server itself holds one receiver, so any further receiver is an open page.
        let is_open = self.stands.receiver_count() > 1;
        if let Some(message) = pressing.filter(|next| !is_open && self.printed != Some(next.notice.id)) {
            self.printed = Some(message.notice.id);
            let (title, text) = title_and_text(screen, message, now);
            print(&format!("{title}\n{text}\nRead it on your page: {}", self.url))?;
            self.show();
        }
        self.files.send_replace(chat::files(screen));
        let stands = page_state(screen, now).to_string();
        self.stands.send_if_modified(|before| {
            let is_new = *before != stands;
            *before = stands;
            is_new
        });
        Ok(())
    }
}

async fn stream_state(State(door): State<Arc<ServerState>>) -> Sse<impl Stream<Item = Result<Event, !>>> {
    let mut stands = door.stands.clone();
    stands.mark_changed();
    let updates = stream::unfold(stands, async |mut stands| {
        stands.changed().await.ok()?;
        let text = stands.borrow_and_update().clone();
        Some((Ok(Event::default().data(text)), stands))
    });
    Sse::new(updates).keep_alive(KeepAlive::default())
}

async fn post_action(
    State(door): State<Arc<ServerState>>,
    Json(action): Json<PageAction>,
) -> impl IntoResponse {
    door.pass(action)
}

/// Builds the JSON state that the page renders.
fn page_state(screen: &Screen, now: Now) -> Value {
    let id = screen.patient.clone().or_else(|| screen.asked_for.clone()).unwrap_or_default();
    let asks = match &screen.standing {
        ConnectionState::Asking { why, .. } => Some(why.clone().unwrap_or_default()),
        _ => None,
    };
    let stood = match &screen.standing {
        ConnectionState::Connected => screen.with_clinic_name("You are connected to your clinic."),
        ConnectionState::Asking { .. } => String::new(),
        _ => connection_problem(screen, now).map_or_else(
            || screen.with_clinic_name("Connecting to your clinic .."),
            |error| without_keys(&error),
        ),
    };
    let call = screen.call.as_ref().map(|call| {
        let [short, _] = help::status_headline(call);
        json!({ "short": short, "full": help::status_text(screen).as_deref().map(without_keys) })
    });
    let to_json = |message: &Message| {
        let (title, text) = title_and_text(screen, message, now);
        let notice = &message.notice;
        json!({
            "id": notice.id.to_string(), "title": title, "text": text, "is_new": message.is_new(),
            "when": moment(notice.created, now.wall),
        })
    };
    let setup = screen.setup.as_ref().map(|view| {
        let qr = view.qr_code_data.as_deref().and_then(Qr::for_paper);
        let buttons = view.buttons().into_iter().map(|(key, words, _)| json!({ "key": key, "words": words }));
        json!({
            "state": view.provisioning_state, "offer": screen.setup_offer(), "sentences": view.sentences(),
            "qr": qr.map(|qr| json!({ "side": qr.side(), "path": qr.svg_path() })), "buttons": buttons.collect::<Vec<_>>(),
        })
    });
    let name = Some(&screen.names.patient).filter(|name| !name.is_empty()).unwrap_or(&id);
    let clinics = screen.clinics.iter().map(|clinic| {
        json!({ "name": clinic.name, "stands": clinic.stands, "is_notable": clinic.is_notable, "is_shown": clinic.is_shown })
    });
    json!({
        "clinics": clinics.collect::<Vec<_>>(), "talk": screen.patient.as_ref().map(|_| chat::conversation_state(screen, now)),
        "name": name, "clinic": clinic(screen), "phone": screen.names.phone,
        "stands": stood, "asks_for_code": asks,
        "can_call": screen.can_call(), "can_return": screen.can_reconnect(), "aside": info_notice(screen),
        "limits": active_warnings(screen).collect::<Vec<_>>(), "call": call, "hint": screen.hint(now),
        "device": device(screen, now).map(|(stands, values)| json!({ "stands": stands, "values": values })),
        "pressing": screen.messages.next().map(to_json), "setup": setup,
        "messages": screen.messages.newest_first().take(MESSAGES).map(to_json).collect::<Vec<_>>(),
    })
}

/// Removes "Press ..." instructions from terminal text, because the browser page has buttons instead.
fn without_keys(text: &str) -> String {
    let sentences = text.split_inclusive(". ").filter(|sentence| !sentence.starts_with("Press "));
    sentences.collect::<String>().trim_end().to_owned()
}

/// Applies an action from the page to the screen state and returns any work for the main loop.
pub(super) fn handle_action(screen: &mut Screen, action: PageAction, now: Now) -> UiAction {
    screen.wakes(now);
    screen.forget_hint();
    match action {
        PageAction::Help { needed: true } => screen.call_for_help(now),
        PageAction::Help { needed: false } => screen.end_call(now),
        PageAction::Clinic { at } => UiAction::Turn(at),
        PageAction::Seen { message } => message
            .parse()
            .map_or(UiAction::Nothing, |id| conversation_action(ConversationAction::Read(vec![id]))),
        PageAction::Withdraw { message } => message
            .parse()
            .map_or(UiAction::Nothing, |id| conversation_action(ConversationAction::Withdraw(id))),
        PageAction::Older {} => conversation_action(ConversationAction::Older),
        PageAction::Write { clinic, draft } => UiAction::Write(clinic, draft),
        PageAction::Return {} => UiAction::Tell(AgentCommand::Return),
        PageAction::Setup { key } => screen.setup_button(key).unwrap_or(UiAction::Nothing),
        PageAction::Read { alert } => match alert.parse::<AlertId>() {
            Ok(alert) if screen.messages.get(alert).is_some() => {
                UiAction::Tell(AgentCommand::Acknowledge(alert))
            }
            _ => UiAction::Nothing,
        },
        PageAction::Code { code } => match code.parse::<Invitation>() {
            Ok(invitation) => UiAction::Tell(AgentCommand::Code(invitation.code)),
            Err(why) => {
                screen.show_hint(crate::wording::sentence(&why), now);
                UiAction::Nothing
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        agent::{AgentEvent, HelpCallStatus, StopReason},
        console::fixtures::{NOW, connected, stop},
    };

    #[test]
    fn discharged_page_has_no_call_or_unusable_buttons() {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Help(HelpCallStatus::Heard), NOW);
        assert_eq!(page_state(&screen, NOW)["can_call"], true);
        stop(&mut screen, StopReason::Revoked, "Off.");
        let page = page_state(&screen, NOW);
        assert_eq!(json!([page["call"], page["can_call"], page["can_return"]]), json!([null, false, false]));
        assert!(page["stands"].as_str().unwrap().contains("no longer monitors you"), "{page}");
    }
}
