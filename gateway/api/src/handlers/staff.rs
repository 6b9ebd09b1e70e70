//! API handlers for staff accounts, duty status, access tokens and care teams.

use std::time::Duration;

use gateway_model::{
    actor::{Actor, Role},
    errors::usage,
    exit,
    limits::network_of,
    pin::{Hash, Pin},
    request::{Handle, operations as op},
    view,
    view::{MemberView, TokenView},
};
use host::exit::ExitError;
use tokio::task::spawn_blocking;

use super::Reply;
use crate::{
    Api,
    login::{Source, new_token},
};

impl Handle<op::Staff> for Api {
    async fn handle(&self, _: op::Staff, _: &Actor) -> Reply<Vec<MemberView>> {
        Ok(self.ward.personnel().staff())
    }
}

impl Handle<op::AddStaff> for Api {
    async fn handle(&self, op: op::AddStaff, by: &Actor) -> Reply<MemberView> {
        let role = op.role.parse().map_err(usage)?;
        let (hash, pin) = hash_or_generate_pin(op.pin).await?;
        let member = self.ward.personnel().add_member(&op.name, role, hash, op.again, by).await?;
        Ok(MemberView { pin, ..member })
    }
}

impl Handle<op::RemoveStaff> for Api {
    async fn handle(&self, op::RemoveStaff { name }: op::RemoveStaff, by: &Actor) -> Reply<String> {
        Ok(self.ward.personnel().remove_member(&name, by).await?)
    }
}

impl Handle<op::ChangePin> for Api {
    async fn handle(&self, op::ChangePin { name, pin }: op::ChangePin, by: &Actor) -> Reply<MemberView> {
        let (hash, pin) = hash_or_generate_pin(pin).await?;
        let member = self.ward.personnel().change_pin(&name, hash, by).await?;
        let mut tries = self.tries.lock().await;
        tries.reset(&member.name);
        tries.save(&self.ward);
        Ok(MemberView { pin, ..member })
    }
}

impl Handle<op::ChangeOwnPin> for Api {
    async fn handle(&self, op::ChangeOwnPin { old, new }: op::ChangeOwnPin, by: &Actor) -> Reply<()> {
        let source = by.browser().filter(|_| by.is_member());
        let source =
            source.ok_or_else(|| usage("sign in to the web interface with your name and PIN first"))?;
        new.parse::<Pin>().map_err(usage)?;
        let member = self.verify_pin(by, Source::Browser(network_of(source)), &by.to_string(), &old).await?;
        <Self as Handle<op::ChangePin>>::handle(
            self,
            op::ChangePin { name: member.name, pin: Some(new) },
            by,
        )
        .await?;
        Ok(())
    }
}

impl Handle<op::Duty> for Api {
    async fn handle(&self, op::Duty { name, on, patient }: op::Duty, by: &Actor) -> Reply<view::DutyView> {
        let patient = self.resolve_optional_patient(patient).await?;
        Ok(self.ward.personnel().set_duty(&name, on, patient, by).await?)
    }
}

impl Handle<op::Tokens> for Api {
    async fn handle(&self, _: op::Tokens, _: &Actor) -> Reply<Vec<TokenView>> {
        Ok(self.ward.personnel().tokens())
    }
}

impl Handle<op::CreateToken> for Api {
    async fn handle(&self, op: op::CreateToken, by: &Actor) -> Reply<TokenView> {
        let (role, valid) = (Role::of_token(&op.role).map_err(usage)?, Duration::from_millis(op.valid_ms));
        let (token, hash) = if role == Role::Scorer { self.new_scorer_token(valid)? } else { new_token() };
        let view = self.ward.personnel().create_token(hash, role, valid, op.label, by).await?;
        Ok(TokenView { token: Some(token), ..view })
    }
}

impl Handle<op::RevokeToken> for Api {
    async fn handle(&self, op::RevokeToken { number }: op::RevokeToken, by: &Actor) -> Reply<u64> {
        Ok(self.ward.personnel().revoke_token(number, by).await?)
    }
}

impl Handle<op::Access> for Api {
    async fn handle(&self, _: op::Access, by: &Actor) -> Reply<Vec<view::AccessView>> {
        Ok(self
            .ward
            .grants()
            .access_list()
            .into_iter()
            .map(|one| self.redact_patient_name(by, one))
            .collect::<Vec<_>>())
    }
}

impl Handle<op::GrantAccess> for Api {
    async fn handle(&self, op: op::GrantAccess, by: &Actor) -> Reply<view::AccessView> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.redact_patient_name(by, self.ward.grants().grant(&op.name, &patient, true, by).await?))
    }
}

impl Handle<op::RevokeAccess> for Api {
    async fn handle(&self, op: op::RevokeAccess, by: &Actor) -> Reply<view::AccessView> {
        let patient = self.resolve_patient(&op.patient).await?;
        Ok(self.redact_patient_name(by, self.ward.grants().grant(&op.name, &patient, false, by).await?))
    }
}

impl Handle<op::OpenAccess> for Api {
    async fn handle(
        &self,
        op::OpenAccess { patient }: op::OpenAccess,
        by: &Actor,
    ) -> Reply<view::AccessView> {
        let patient = self.resolve_patient(&patient).await?;
        Ok(self.redact_patient_name(by, self.ward.grants().open_access(&patient, by).await?))
    }
}

impl Handle<op::EmergencyAccess> for Api {
    async fn handle(&self, op: op::EmergencyAccess, by: &Actor) -> Reply<view::AccessView> {
        Ok(self
            .ward
            .grants()
            .take_emergency_access(&self.resolve_patient(&op.patient).await?, &op.reason, by)
            .await?)
    }
}

impl Handle<op::EmergencyAccessByName> for Api {
    async fn handle(&self, op: op::EmergencyAccessByName, by: &Actor) -> Reply<view::AccessView> {
        let mut found = self.ward.grants().by_name_or_room(&op.name);
        found.retain(|patient| !self.patient_access(by, patient).conversation);
        match &found[..] {
            [patient]
                if by.is_member()
                    && op.reason.trim().chars().count() >= gateway_ward::access::MIN_REASON_CHARS =>
            {
                let request = op::EmergencyAccess { patient: patient.to_string(), reason: op.reason };
                self.handle(request, by).await
            }
            // One message for all cases, so that a search without a reason reveals nothing.
            _ => Err(usage(
                "give a reason of at least 8 characters, and the full name or room of one patient to whom you lack access",
            )),
        }
    }
}

impl Handle<op::DutyAccess> for Api {
    async fn handle(&self, op: op::DutyAccess, by: &Actor) -> Reply<view::AccessView> {
        let access =
            self.ward.grants().allow_duty(&self.resolve_patient(&op.patient).await?, op.allowed, by).await?;
        Ok(self.redact_patient_name(by, access))
    }
}

/// Hashes the given PIN, or a random one if none is given. A generated PIN is returned too.
async fn hash_or_generate_pin(typed: Option<String>) -> Result<(Hash, Option<String>), ExitError> {
    let pin = match &typed {
        Some(typed) => typed.parse().map_err(usage)?,
        None => Pin::made_up(),
    };
    let generated = typed.is_none().then(|| pin.expose().to_owned());
    let hash = spawn_blocking(move || pin.hash()).await;
    Ok((hash.map_err(|_| exit::failed("cannot hash the PIN; try again"))?, generated))
}
