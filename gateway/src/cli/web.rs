//! `gateway web`, which opens the web interface, and `gateway handover`, which writes the shift handover report.

use std::{env, fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt, path::Path};

use gateway_model::{exit, request::operations as op, view::WebInterfaceView};
use host::{browser::RedirectFile, exit::ExitError};

use super::{CommonArgs, json, line, print_result};

pub(super) async fn web(common: &CommonArgs, network: Option<bool>) -> Result<(), ExitError> {
    let pages = common.call(op::Web { link: true, network }).await?;
    if common.json {
        return json(&pages);
    }
    if network == Some(true) {
        return line(&on_network(&pages));
    }
    let link = pages.link.as_deref().unwrap_or(&pages.url);
    let opened = if open(link) { "Opening your browser. If it does not open:\n" } else { "" };
    line(&format!(
        "{opened}Open this link in a browser on this machine. It works once, within 10 minutes:\n\n    {link}\n\n\
         The browser warns once about the gateway's own certificate. Staff sign in with their name and PIN (gateway staff add).\n\
         For phones and other computers: gateway web --network"
    ))
}

fn on_network(pages: &WebInterfaceView) -> String {
    let Some(address) = &pages.network else {
        return "This machine has no network address, so other machines cannot reach it.".into();
    };
    format!(
        "On the clinic's network:\n\n    {address}\n\n{}\n\
         Sign in with name and PIN (gateway staff add). Browsers warn until they trust this gateway's certificate.\n\
         To trust it, open {address}/trust and follow the instructions. The certificate's fingerprint must be\n\n    {}\n\n\
         To allow only this machine again: gateway web --network=no",
        provision::qr::printed(address).unwrap_or_default(),
        pages.authority
    )
}

/// Writes the shift handover report to a file or standard output.
pub(super) async fn handover(
    common: &CommonArgs,
    since_ms: u64,
    file: &Path,
    german: bool,
) -> Result<(), ExitError> {
    let page = common.call(op::Handover { since_ms, german }).await?;
    if file == Path::new("-") {
        return print_result(&page);
    }
    let written = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file);
    written
        .and_then(|mut opened| opened.write_all(page.as_bytes()))
        .map_err(|error| exit::failed(format!("{} cannot be written: {error}", file.display())))?;
    line(&format!("{}: open it in a browser, and print it", file.display()))
}

/// Opens the link in a browser if there is a desktop session. Returns whether the opener was started.
fn open(link: &str) -> bool {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| env::var_os(name).is_some());
    has_desktop && RedirectFile::to(link).and_then(|file| file.open().map(|()| file.persist())).is_ok()
}
