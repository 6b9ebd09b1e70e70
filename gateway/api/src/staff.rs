//! Requests about who works here: PINs and tokens are made and hashed here, and the ward gets their hashes.

use std::time::Duration;

use gateway_model::{
    actor::{By, Role},
    errors::usage,
    pin::{Hash, Pin},
    view::{MemberView, TokenView},
};
use host::exit::{Exit, Stop};
use tokio::task::spawn_blocking;

use crate::{Api, login::new_token};

impl Api {
    pub(crate) async fn add_staff(
        &self,
        name: &str,
        role: &str,
        pin: Option<String>,
        again: bool,
        by: &By,
    ) -> Result<MemberView, Stop> {
        let role = role.parse().map_err(usage)?;
        let (hash, pin) = hashed(pin).await?;
        let member = self.ward.personnel().add_member(name, role, hash, again, by).await?;
        Ok(MemberView { pin, ..member })
    }

    pub(crate) async fn change_pin(
        &self,
        name: &str,
        pin: Option<String>,
        by: &By,
    ) -> Result<MemberView, Stop> {
        let (hash, pin) = hashed(pin).await?;
        let member = self.ward.personnel().change_pin(name, hash, by).await?;
        self.tries.lock().await.forgive(&member.name);
        Ok(MemberView { pin, ..member })
    }

    pub(crate) async fn create_token(
        &self,
        role: &str,
        valid_ms: u64,
        label: Option<String>,
        by: &By,
    ) -> Result<TokenView, Stop> {
        let (role, valid) = (Role::of_token(role).map_err(usage)?, Duration::from_millis(valid_ms));
        let (token, hash) = if role == Role::Scorer { self.new_scorer(valid)? } else { new_token() };
        let view = self.ward.personnel().create_token(hash, role, valid, label, by).await?;
        Ok(TokenView { token: Some(token), ..view })
    }
}

/// What is kept of a PIN, and the PIN itself if it was made up.
async fn hashed(typed: Option<String>) -> Result<(Hash, Option<String>), Stop> {
    let chosen = typed.map(|typed| typed.parse::<Pin>()).transpose().map_err(usage)?;
    let made_up = chosen.is_none().then(Pin::made_up);
    let told = made_up.as_ref().map(|pin| pin.expose().to_owned());
    let hash = spawn_blocking(move || chosen.or(made_up).map(|pin| pin.hash())).await;
    match hash {
        Ok(Some(hash)) => Ok((hash, told)),
        _ => Err(Stop::new(Exit::Failed, "no PIN could be made; try again")),
    }
}
