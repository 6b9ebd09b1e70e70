//! `--phone`: the user plays Nurse B and receives the demo's alarm in Telegram.

use std::{path::Path, time::Duration};

use anyhow::Context;
use gateway::config::ConfigFile;
use gateway_console::client::Client;
use gateway_model::{
    event::WardEvent,
    journal::{ChannelStep, JournalEvent},
    request::Request,
    view::{AddedChannel, ChannelKind, ChannelTest},
};
use host::exit::{Exit, ExitError};
use serde_json::json;

use crate::{
    event_bus::DemoEventKind,
    narration::Printer,
    script::{NURSES, add_nurse, wait_for_event},
    ward::Ward,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::USER_TIMEOUT as PERSON;

/// Timeout for the user to respond on their phone; equal to the lifetime of a sign-in code.
pub const USER_TIMEOUT: Duration = Duration::from_secs(600);

/// Reads only `[telegram]` from a gateway's configuration file, so that no SIMULATED data reaches its brokers or
/// webhooks.
///
/// # Errors
/// Fails if the file cannot be read or configures no bot.
pub fn settings(path: &Path) -> Result<ConfigFile, ExitError> {
    let without = || {
        let message = format!(
            "{} has no [telegram] section; see docs/guides/administration/notifications.md",
            path.display()
        );
        ExitError::new(Exit::Configuration, message)
    };
    let telegram = ConfigFile::read(path)?.telegram.ok_or_else(without)?;
    Ok(ConfigFile { telegram: Some(telegram), ..ConfigFile::default() })
}

/// Prints a sign-in code and waits until the user sends it to the Telegram bot.
///
/// # Errors
/// Fails if the bot does not respond or the code is not sent in time.
pub async fn sign_in(ward: &Ward, voice: &Printer) -> anyhow::Result<()> {
    let [_, nurse] = NURSES;
    let (mut desk, mut news) = (Client::connect(ward.data_dir()).await?, ward.subscribe());
    let kind = ChannelKind::Telegram;
    let tests: Vec<ChannelTest> = desk.request(&Request::TestChannel { name: kind.to_string() }).await?;
    let ChannelTest { confirmed, answer, .. } =
        tests.first().context("the gateway returned no result for the Telegram bot test")?;
    anyhow::ensure!(confirmed, "Telegram: {answer}");
    add_nurse(&mut desk, nurse).await?;
    let add = Request::AddChannel { name: nurse.into(), kind, address: None, names: false };
    let code =
        desk.request::<AddedChannel>(&add).await?.code.context("the gateway returned no sign-in code")?;
    voice.print(&format!("You are {nurse}, and {answer}. Send the bot this message: /start {code}"));
    voice.emit(ward.age(), "demo", json!({"event": "chat_invited", "who": nurse, "code": code}));
    let signed_in = wait_for_event(&mut news, USER_TIMEOUT, |what| {
        matches!(
            what,
            DemoEventKind::Gateway(WardEvent::Happened(JournalEvent::Channel {
                step: ChannelStep::Added { .. },
                ..
            }))
        )
    });
    signed_in.await.context("the Telegram bot did not receive the sign-in code")?;
    voice.print(
        "Signed in. A cardiac arrest alarm will follow shortly: press \"Accept\" when your phone rings.\n",
    );
    Ok(())
}
