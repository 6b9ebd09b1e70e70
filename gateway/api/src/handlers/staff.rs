//! Staff, duty, tokens, access to patients and notification channels.

use std::time::Duration;

use gateway_model::{
    actor::{By, Role},
    errors::usage,
    pin::{Hash, Pin},
    request::{Handle, operations as op},
    view,
    view::{MemberView, TokenView},
};
use host::exit::{Exit, Stop};
use tokio::task::spawn_blocking;

use super::Reply;
use crate::{Api, login::new_token};

impl Handle<op::Staff> for Api {
    async fn handle(&self, _: op::Staff, _: &By) -> Reply<Vec<MemberView>> {
        Ok(self.ward.personnel().staff())
    }
}

impl Handle<op::AddStaff> for Api {
    async fn handle(&self, op: op::AddStaff, by: &By) -> Reply<MemberView> {
        let op::AddStaff { name, role, pin, again } = op;
        let role = role.parse().map_err(usage)?;
        let (hash, pin) = hashed(pin).await?;
        let member = self.ward.personnel().add_member(&name, role, hash, again, by).await?;
        Ok(MemberView { pin, ..member })
    }
}

impl Handle<op::RemoveStaff> for Api {
    async fn handle(&self, op::RemoveStaff { name }: op::RemoveStaff, by: &By) -> Reply<String> {
        Ok(self.ward.personnel().remove_member(&name, by).await?)
    }
}

impl Handle<op::ChangePin> for Api {
    async fn handle(&self, op::ChangePin { name, pin }: op::ChangePin, by: &By) -> Reply<MemberView> {
        let (hash, pin) = hashed(pin).await?;
        let member = self.ward.personnel().change_pin(&name, hash, by).await?;
        self.tries.lock().await.forgive(&member.name);
        Ok(MemberView { pin, ..member })
    }
}

impl Handle<op::Duty> for Api {
    async fn handle(&self, op::Duty { name, on, patient }: op::Duty, by: &By) -> Reply<view::DutyView> {
        let patient = self.named_if_any(patient).await?;
        Ok(self.ward.personnel().set_duty(&name, on, patient, by).await?)
    }
}

impl Handle<op::Channels> for Api {
    async fn handle(&self, _: op::Channels, by: &By) -> Reply<Vec<view::ChannelView>> {
        Ok(self.channels(by))
    }
}

impl Handle<op::AddChannel> for Api {
    async fn handle(&self, op: op::AddChannel, by: &By) -> Reply<view::AddedChannel> {
        self.add_channel(&op.name, (op.kind, op.address), op.names, by).await
    }
}

impl Handle<op::RemoveChannel> for Api {
    async fn handle(&self, op::RemoveChannel { name, kind }: op::RemoveChannel, by: &By) -> Reply<String> {
        self.remove_channel(&name, kind, by).await
    }
}

impl Handle<op::TestChannel> for Api {
    async fn handle(&self, op: op::TestChannel, by: &By) -> Reply<Vec<view::ChannelTest>> {
        self.test_channel(&op.name, by).await
    }
}

impl Handle<op::Hours> for Api {
    async fn handle(&self, op::Hours { kind }: op::Hours, _: &By) -> Reply<Vec<view::HoursView>> {
        Ok(self.ward.personnel().timetables().into_iter().filter(|one| one.kind == kind).collect())
    }
}

impl Handle<op::Rota> for Api {
    async fn handle(&self, op::Rota { name, hours }: op::Rota, by: &By) -> Reply<Option<view::HoursView>> {
        self.set_hours(&name, view::HoursKind::Rota, &hours, by).await
    }
}

impl Handle<op::QuietHours> for Api {
    async fn handle(&self, op: op::QuietHours, by: &By) -> Reply<Option<view::HoursView>> {
        self.set_hours(&op.name, view::HoursKind::Quiet, &op.hours, by).await
    }
}

impl Handle<op::Tokens> for Api {
    async fn handle(&self, _: op::Tokens, _: &By) -> Reply<Vec<TokenView>> {
        Ok(self.ward.personnel().tokens())
    }
}

impl Handle<op::CreateToken> for Api {
    async fn handle(&self, op: op::CreateToken, by: &By) -> Reply<TokenView> {
        let op::CreateToken { role, valid_ms, label } = op;
        let (role, valid) = (Role::of_token(&role).map_err(usage)?, Duration::from_millis(valid_ms));
        let (token, hash) = if role == Role::Scorer { self.new_scorer(valid)? } else { new_token() };
        let view = self.ward.personnel().create_token(hash, role, valid, label, by).await?;
        Ok(TokenView { token: Some(token), ..view })
    }
}

impl Handle<op::RevokeToken> for Api {
    async fn handle(&self, op::RevokeToken { number }: op::RevokeToken, by: &By) -> Reply<u64> {
        Ok(self.ward.personnel().revoke_token(number, by).await?)
    }
}

impl Handle<op::Access> for Api {
    async fn handle(&self, _: op::Access, by: &By) -> Reply<Vec<view::AccessView>> {
        Ok(self.ward.grants().access_list().into_iter().map(|one| self.told(by, one)).collect::<Vec<_>>())
    }
}

impl Handle<op::GrantAccess> for Api {
    async fn handle(&self, op: op::GrantAccess, by: &By) -> Reply<view::AccessView> {
        self.give(&op.patient, Some((&op.name, true)), by).await
    }
}

impl Handle<op::RevokeAccess> for Api {
    async fn handle(&self, op: op::RevokeAccess, by: &By) -> Reply<view::AccessView> {
        self.give(&op.patient, Some((&op.name, false)), by).await
    }
}

impl Handle<op::OpenAccess> for Api {
    async fn handle(&self, op::OpenAccess { patient }: op::OpenAccess, by: &By) -> Reply<view::AccessView> {
        self.give(&patient, None, by).await
    }
}

impl Handle<op::EmergencyAccess> for Api {
    async fn handle(&self, op: op::EmergencyAccess, by: &By) -> Reply<view::AccessView> {
        Ok(self.ward.grants().take_emergency_access(&self.named(&op.patient).await?, &op.reason, by).await?)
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
