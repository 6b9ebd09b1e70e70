//! The conversation on the browser page: its JSON state, message uploads and attachment downloads.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{Path, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use protocol::{
    consult::{FileState, Private, Status},
    time::Now,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{PageAction, ServerState};
use crate::{
    console::{
        chat::{describe_attachment, heading, message_text, progress},
        state::Screen,
    },
    conversation::{ChatMessage, Draft, LocalAttachment, Source},
};

/// The JSON header line of a message upload, which precedes the attachment's bytes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UploadHeader {
    clinic: usize,
    text: String,
    file: Option<String>,
}

pub(super) fn conversation_state(screen: &Screen, now: Now) -> Value {
    let to_json = |letter: &ChatMessage| {
        let file = letter.file.as_ref().map(|file| {
            json!({
                "said": describe_attachment(file), "name": file.attachment.file_name(), "is_here": is_here(file),
                "is_drawn": file.attachment.kind().is_drawn(),
            })
        });
        json!({
            "id": letter.id.to_string(), "heading": heading(screen, letter, now), "progress": progress(letter),
            "text": message_text(letter), "is_own": letter.is_own(), "is_new": letter.is_new(), "file": file,
            "is_grave": letter.is_access() || matches!(letter.status, Status::Rejected(_)),
            "can_withdraw": screen.can_write() && letter.is_own() && letter.status != Status::Withdrawn,
        })
    };
    let talk = &screen.talk;
    json!({
        "letters": talk.letters.iter().rev().map(to_json).collect::<Vec<_>>(), "older": talk.older,
        "waiting": crate::console::chat::unread_notice(screen).map(|(text, _)| text),
        "can_write": screen.can_write(), "deafness": talk.unsupported_notice(), "answers": talk.answers, "refused": talk.refused,
        "is_file_refused": talk.file_refused == Some(talk.answers),
    })
}

const fn is_here(file: &LocalAttachment) -> bool {
    !matches!(file.state, FileState::Receiving(_))
}

/// Lists the downloadable attachments by message ID, so that the browser never supplies a file path.
pub(super) fn files(screen: &Screen) -> Vec<(String, LocalAttachment)> {
    let file = |letter: &ChatMessage| Some((letter.id.to_string(), letter.file.clone().filter(is_here)?));
    screen.talk.letters.iter().filter_map(file).collect()
}

pub(super) async fn write(State(door): State<Arc<ServerState>>, body: Bytes) -> StatusCode {
    let mut parts = body.splitn(2, |byte| *byte == b'\n');
    let Some(UploadHeader { clinic, text, file }) =
        parts.next().and_then(|line| serde_json::from_slice(line).ok())
    else {
        return StatusCode::BAD_REQUEST;
    };
    let file = file.map(|name| Source::Bytes(name, Private(parts.next().unwrap_or_default().to_vec())));
    door.pass(PageAction::Write { clinic, draft: Draft { text, file } })
}

/// Serves an attachment with its detected media type. Scripts are blocked, and only images are displayed inline.
pub(super) async fn file(
    State(door): State<Arc<ServerState>>,
    Path(id): Path<String>,
) -> Result<Response, StatusCode> {
    let found = door.files.borrow().iter().find(|(own, _)| *own == id).map(|(_, file)| file.clone());
    let LocalAttachment { attachment, path, .. } = found.ok_or(StatusCode::NOT_FOUND)?;
    let bytes = tokio::task::spawn_blocking(move || std::fs::read(path)).await;
    let bytes = bytes.ok().and_then(Result::ok).ok_or(StatusCode::NOT_FOUND)?;
    let kind = attachment.kind();
    let headers = [
        (header::CONTENT_TYPE, kind.media_type()),
        (header::CONTENT_DISPOSITION, if kind.is_drawn() { "inline" } else { "attachment" }),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, bytes).into_response())
}
