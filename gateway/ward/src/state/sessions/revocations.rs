//! Revoked credentials, which are refused even if the revocation has not been stored yet.

use gateway_model::{
    actor::Actor,
    journal::{JournalEvent, Step},
};
use gateway_store::clients::EnrolledClient;
use protocol::{
    id::{ClientId, KeyId, PatientId},
    time::UnixMillis,
};

use super::Sessions;

/// Whose key was revoked, by whom and when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Revoked {
    pub(crate) client: ClientId,
    pub(crate) patient: PatientId,
    pub(crate) key: KeyId,
    pub(crate) by: Option<Actor>,
    pub(crate) at: UnixMillis,
    pub(crate) is_lost: bool,
}

impl Revoked {
    pub(crate) fn journal_event(&self) -> JournalEvent {
        let step =
            Step::Revoked { client: Some(self.client.clone()), by: self.by.clone(), lost: self.is_lost };
        JournalEvent::Pairing { step, kind: self.client.kind(), patient: self.patient.clone() }
    }
}

impl Sessions {
    pub(crate) fn revoke(&mut self, revoked: Revoked) {
        self.revoked.push(revoked);
    }

    pub(crate) fn is_revoked(&self, client: &ClientId, key: KeyId) -> bool {
        self.revoked.iter().any(|revoked| revoked.client == *client && revoked.key == key)
    }

    /// The patients whose computers are revoked in memory but not yet in the store.
    pub(crate) fn revoked_patients(&self) -> impl Iterator<Item = &PatientId> {
        self.revoked.iter().filter_map(|revoked| match &revoked.client {
            ClientId::Patient(patient) => Some(patient),
            ClientId::Wearable(_) => None,
        })
    }

    pub(crate) fn revocations(&self) -> Vec<Revoked> {
        self.revoked.clone()
    }

    pub(crate) fn revocation_is_written(&mut self, written: &Revoked) {
        self.revoked.retain(|revoked| revoked != written);
    }

    /// The clients whose pairing is not revoked.
    pub(crate) fn valid<'a>(
        &self,
        clients: &'a [EnrolledClient],
    ) -> impl Iterator<Item = &'a EnrolledClient> {
        clients.iter().filter(|client| !self.is_revoked(&client.id, client.key_id))
    }

    pub(crate) fn rejects_token(&self, client: &ClientId) -> bool {
        self.void_tokens.contains(client)
    }

    pub(crate) fn reject_token(&mut self, client: &ClientId, is_rejected: bool) {
        if is_rejected {
            self.void_tokens.insert(client.clone())
        } else {
            self.void_tokens.remove(client)
        };
    }

    pub(crate) fn load_certificates(&mut self, revoked: impl IntoIterator<Item = [u8; 16]>, ending: usize) {
        (self.revoked_certificates, self.certificates_ending) = (revoked.into_iter().collect(), ending);
    }

    pub(crate) fn revoke_certificates(&mut self, serials: impl Iterator<Item = [u8; 16]>) {
        self.revoked_certificates.extend(serials);
    }

    pub(crate) fn is_certificate_revoked(&self, serial: &[u8; 16]) -> bool {
        self.revoked_certificates.contains(serial)
    }

    pub(crate) const fn certificates_ending(&self) -> usize {
        self.certificates_ending
    }
}
