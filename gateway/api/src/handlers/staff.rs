//! Staff, duty, tokens, access to patients and notification channels.

use gateway_model::{
    actor::By,
    request::{Handle, operations as op},
    view,
};

use super::Reply;
use crate::Api;

impl Handle<op::Staff> for Api {
    async fn handle(&self, _: op::Staff, _: &By) -> Reply<Vec<view::MemberView>> {
        Ok(self.ward.personnel().staff())
    }
}

impl Handle<op::AddStaff> for Api {
    async fn handle(&self, op: op::AddStaff, by: &By) -> Reply<view::MemberView> {
        self.add_staff(&op.name, &op.role, op.pin, op.again, by).await
    }
}

impl Handle<op::RemoveStaff> for Api {
    async fn handle(&self, op::RemoveStaff { name }: op::RemoveStaff, by: &By) -> Reply<String> {
        Ok(self.ward.personnel().remove_member(&name, by).await?)
    }
}

impl Handle<op::ChangePin> for Api {
    async fn handle(&self, op::ChangePin { name, pin }: op::ChangePin, by: &By) -> Reply<view::MemberView> {
        self.change_pin(&name, pin, by).await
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
    async fn handle(&self, _: op::Tokens, _: &By) -> Reply<Vec<view::TokenView>> {
        Ok(self.ward.personnel().tokens())
    }
}

impl Handle<op::CreateToken> for Api {
    async fn handle(&self, op: op::CreateToken, by: &By) -> Reply<view::TokenView> {
        self.create_token(&op.role, op.valid_ms, op.label, by).await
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
