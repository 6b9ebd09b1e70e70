//! Serves message attachments: images inline and documents as downloads, both sandboxed so that no script runs.

use axum::{
    extract::Query,
    http::header::{CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{errors::usage, request::Request, view::PieceView};
use serde::Deserialize;

use crate::request::{HttpError, WebCaller};

/// Query parameters that identify an attachment by patient and message number.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AttachmentQuery {
    patient: String,
    message: u64,
}

pub(crate) async fn attachment(
    mut visitor: WebCaller,
    Query(AttachmentQuery { patient, message }): Query<AttachmentQuery>,
) -> Result<Response, HttpError> {
    let mut bytes = Vec::new();
    let file = loop {
        let offset = u32::try_from(bytes.len()).map_err(usage)?;
        let request = Request::Attachment { patient: patient.clone(), message, offset };
        let piece = visitor.execute(request).await?;
        let PieceView { of, data } = serde_json::from_value(piece).map_err(usage)?;
        STANDARD.decode_vec(&data, &mut bytes).map_err(usage)?;
        if bytes.len() >= of.size as usize || data.is_empty() {
            break of;
        }
    };
    let name: String = form_urlencoded::byte_serialize(file.name.as_bytes()).collect();
    let how = if file.kind.is_drawn() { "inline" } else { "attachment" };
    let head = [
        (CONTENT_TYPE, file.kind.media_type().to_owned()),
        (CONTENT_DISPOSITION, format!("{how}; filename*=UTF-8''{name}")),
        (CONTENT_SECURITY_POLICY, "sandbox".into()),
    ];
    Ok((head, bytes).into_response())
}
