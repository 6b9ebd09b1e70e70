//! Applies a superseded primary's revocations. A right is removed if both servers had it at the failover and the
//! superseded primary no longer has it. Rights granted here since the failover are therefore out of its reach.

use alarms::ForeignAlarm;
use gateway_model::journal::{AccessStep, JournalEvent, KeyStep, LegacyStep, ReconciliationStep};
use gateway_store::{
    StoreError, WriteTx,
    grants::Grant,
    hospital::HospitalDevice,
    legacy::LegacyDevice,
    reconciliation::{Fingerprint, Right},
    staff::Member,
};
use host::exit::ExitError;
use protocol::id::ClientId;

use super::{HeldRights, former_primary};
use crate::{mqtt_monitors::KeyChange, services::FailoverService};

impl FailoverService<'_> {
    pub(super) async fn remove_rights(self, theirs: Option<HeldRights>) -> Result<(), ExitError> {
        let now = self.ward.now().wall;
        let Some(theirs) = theirs else {
            let reported = self.ward.commit_if_changed(now, |ledger| {
                let was_known = ledger.update_fork(|fork| std::mem::replace(&mut fork.has_diverged, true))?;
                Ok((!was_known)
                    .then_some(JournalEvent::Reconciliation { step: ReconciliationStep::Diverged {} }))
            });
            return Ok(reported.await.map(drop)?);
        };
        let (fork, own) = self
            .ward
            .store
            .list(move |view| Ok((view.fork()?.unwrap_or_default(), view.rights(now)?)))
            .await?;
        let mut removed: Vec<_> = own
            .into_iter()
            .filter(|(key, _)| fork.rights.contains(key) && !theirs.held.contains(key))
            .collect();
        // Remove accounts first, because that also removes their PINs, contacts and grants.
        removed.sort_by_key(|(_, right)| !matches!(right, Right::Account(_)));
        let mut result = Ok(());
        for (key, right) in removed {
            result = result.and(self.remove_right(key, right, &theirs).await);
        }
        result?;
        // Forget the removed rights, so that staff can grant them again.
        let forgotten = self.ward.store.write(move |ledger| {
            ledger.update_fork(|fork| fork.rights.retain(|key| theirs.held.contains(key)))
        });
        Ok(forgotten.await?)
    }

    async fn remove_right(
        self,
        key: Fingerprint,
        right: Right,
        theirs: &HeldRights,
    ) -> Result<(), ExitError> {
        let (ward, by, now) = (self.ward, former_primary(), self.ward.now().wall);
        match right {
            // An earlier attempt has revoked the client, and the write is pending.
            Right::Pairing(client) if ward.unrecorded().revoked.contains(&client.key_id) => {
                ward.pairing().write_revocations().await?;
            }
            Right::Pairing(client) => {
                let is_lost = theirs.lost.contains(&client.key_id);
                let wearer = matches!(client.id, ClientId::Wearable(_)).then(|| client.patient.clone());
                let revoked = ward.pairing().revoke_client(client, is_lost, &by).await;
                // A revoked device raises no "no data" alarm, but the staff here may still rely on it.
                if let Some(person) = wearer.and_then(|patient| ward.admissions().known(&patient)) {
                    ward.with_monitor(|monitor, _, now| {
                        monitor.adopt(key, Some(&person), &ForeignAlarm::unmonitored(now.wall), &[], now);
                    });
                }
                revoked?;
            }
            Right::Account(name) => drop(ward.personnel().remove_member(&name, &by).await?),
            Right::Token(number) => ward.personnel().revoke_token(number, &by).await.map(drop)?,
            Right::Pin(name) | Right::Contact(name, _) if ward.personnel().member(&name).is_none() => {}
            Right::Contact(name, kind) => {
                ward.notifications().remove_contact(&name, kind, &by).await.map(drop)?;
            }
            Right::Pin(who) => {
                let disabled = self.change_access(move |ledger| {
                    let Some(member) = ledger.member(&who)? else { return Ok(None) };
                    ledger.keep_member(&Member { pin: None, ..member })?;
                    Ok(Some(JournalEvent::Reconciliation { step: ReconciliationStep::PinDisabled { who } }))
                });
                disabled.await?;
            }
            // These also disappear when a patient is discharged or opened to all staff, which revokes nothing.
            Right::Grant(Grant { patient, .. }) | Right::WardAccess(patient)
                if !theirs.restricted.contains(&patient) => {}
            Right::Grant(Grant { patient, holder, .. }) => {
                let revoked = self.change_access(move |ledger| {
                    let existed = ledger.delete_grant(&patient, Some(&holder))?;
                    let who = ledger.member(&holder)?.map_or(holder, |member| member.name);
                    Ok(existed.then_some(JournalEvent::Access {
                        patient,
                        step: AccessStep::Revoked { who },
                        by,
                    }))
                });
                revoked.await?;
            }
            Right::WardAccess(patient) => {
                let restricted = self.change_access(move |ledger| {
                    ledger.restrict(&patient, &by.to_string(), now)?;
                    Ok(Some(JournalEvent::Reconciliation {
                        step: ReconciliationStep::PatientRestricted { patient },
                    }))
                });
                restricted.await?;
            }
            Right::MonitorKey(name) => {
                drop(ward.mqtt().change_keys(&[name.to_string()], KeyChange::Revoke, &by).await?);
            }
            Right::PreviousMonitorKey(name) => {
                let device = name.clone();
                let ended = ward.commit_if_changed(now, move |ledger| {
                    let Some(stored) = ledger.hospital_device(&device)? else { return Ok(None) };
                    ledger.save_hospital_device(&HospitalDevice { grace_until: None, ..stored })?;
                    Ok(Some(JournalEvent::Key { step: KeyStep::Rotated { grace_s: 0 }, device, by }))
                });
                ended.await?;
                ward.mqtt().reload_devices(vec![name]).await?;
            }
            Right::LegacyKey(device) => {
                let event =
                    JournalEvent::Legacy { step: LegacyStep::Removed { by }, name: device.name.clone() };
                ward.commit(event, now, move |ledger| {
                    ledger.save_legacy_device(&LegacyDevice { key: None, ..device })
                })
                .await?;
                ward.legacy().load_legacy().await?;
            }
        }
        Ok(())
    }

    async fn change_access(
        self,
        change: impl FnOnce(&WriteTx<'_>) -> Result<Option<JournalEvent>, StoreError> + Send + 'static,
    ) -> Result<(), ExitError> {
        Ok(self.ward.personnel().change_staff(move |ledger, _| Ok(((), change(ledger)?))).await?)
    }
}
