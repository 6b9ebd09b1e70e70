//! `--phone`: the person who runs the demo is Nurse B, with a chat in Telegram.

use std::{path::Path, time::Duration};

use anyhow::Context;
use gateway::{
    api::Request,
    config::ConfigFile,
    control::client::Client,
    happening::{ChannelStep, Happening},
    ward::{
        event::WardEvent,
        view::{AddedChannel, ChannelKind, ChannelTest},
    },
};
use host::exit::{Exit, Stop};
use serde_json::json;

use crate::{
    news::What,
    story::{NURSES, employ, heard},
    telling::Voice,
    ward::Ward,
};

/// Longest wait for a person with a phone; as long as a code works.
pub const PERSON: Duration = Duration::from_secs(600);

/// Only the `[telegram]` of a gateway's settings file: nothing SIMULATED shall go to its brokers or webhooks.
///
/// # Errors
/// The file cannot be read, or names no bot.
pub fn settings(path: &Path) -> Result<ConfigFile, Stop> {
    let without = || {
        let said = format!("{} has no [telegram]; docs/phones.md shows it", path.display());
        Stop::new(Exit::Configuration, said)
    };
    let telegram = ConfigFile::read(path)?.telegram.ok_or_else(without)?;
    Ok(ConfigFile { telegram: Some(telegram), ..ConfigFile::default() })
}

/// Says a code, and waits until a chat has sent it.
///
/// # Errors
/// The bot does not answer, or nobody sends the code.
pub async fn sign_in(ward: &Ward, voice: &Voice) -> anyhow::Result<()> {
    let [_, nurse] = NURSES;
    let (mut desk, mut news) = (Client::connect(ward.data_dir()).await?, ward.subscribe());
    let kind = ChannelKind::Telegram;
    let tests: Vec<ChannelTest> = desk.request(&Request::TestChannel { name: kind.to_string() }).await?;
    let ChannelTest { confirmed, answer, .. } = tests.first().context("the bot was not tried")?;
    anyhow::ensure!(confirmed, "Telegram: {answer}");
    employ(&mut desk, nurse).await?;
    let add = Request::AddChannel { name: nurse.into(), kind, address: None, names: false };
    let code = desk.request::<AddedChannel>(&add).await?.code.context("there is no code")?;
    voice.print(&format!("You are {nurse}, and {answer}. Send it: /start {code}"));
    voice.emit(ward.age(), "demo", json!({"event": "chat_invited", "who": nurse, "code": code}));
    let signed_in = heard(&mut news, PERSON, |what| {
        matches!(
            what,
            What::Gateway(WardEvent::Happened(Happening::Channel { step: ChannelStep::Added { .. }, .. }))
        )
    });
    signed_in.await.context("no chat has sent the code")?;
    voice.print("Signed in. Soon a heart stops: press \"I take it\" when the phone rings.\n");
    Ok(())
}
