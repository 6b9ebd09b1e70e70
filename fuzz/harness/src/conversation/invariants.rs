//! The invariants checked after each fuzzed operation and at the end of a run.

use std::{collections::BTreeSet, time::Duration};

use gateway_store::{StoreError, alerts::RecipientProgress, clients::BindingState};
use protocol::{
    alert::Alert,
    credential::ClientKind,
    frame::{HEADER_LEN, MAX_BODY, MAX_BODY_BEFORE_LOGIN},
    id::{AlertId, ClientId, Seq},
};

use super::World;

impl World {
    /// Returns the ids of the connected clients.
    fn in_session(&mut self) -> BTreeSet<String> {
        self.node.ask(async |ward| {
            let patients =
                ward.overview().patients().await.unwrap().into_iter().map(|one| (one.id, one.connected));
            let wearables =
                ward.overview().wearables().await.unwrap().into_iter().map(|one| (one.id, one.connected));
            patients.chain(wearables).filter(|(_, is_in)| *is_in).map(|(id, _)| id).collect()
        })
    }

    pub(super) fn check(&mut self) {
        let (cursor, alerts) = (self.cursor, self.alerts.clone());
        let (new, progress, enrolled) = self.node.look(move |view| {
            let progress = alerts.into_iter().map(|id| Ok((id, view.progress(id)?.unwrap())));
            let progress: Result<Vec<_>, StoreError> = progress.collect();
            let clients =
                view.clients()?.into_iter().filter(|client| client.standing == BindingState::Active);
            let enrolled: BTreeSet<ClientId> = clients.map(|client| client.id).collect();
            Ok((view.outbox_after(cursor, u32::MAX)?, progress?, enrolled))
        });
        for row in new {
            self.cursor = row.cursor;
            *self.rows.entry((row.device, row.sample.seq)).or_default() += 1;
        }
        assert!(self.rows.values().all(|stored| *stored == 1), "a sample was stored twice");
        for client in &self.clients {
            match &client.identity.id {
                ClientId::Wearable(device) => {
                    let acknowledged = (1..=client.acknowledged.map_or(0, |seq| seq.0)).map(Seq);
                    let mut lost = acknowledged.filter(|seq| !self.rows.contains_key(&(*device, *seq)));
                    assert_eq!(lost.next(), None, "a sample was acknowledged but not stored");
                }
                ClientId::Patient(patient) => {
                    let shown: BTreeSet<AlertId> = client.shown.iter().map(Alert::id).collect();
                    let has_confirmed = |recipients: &[RecipientProgress]| {
                        recipients.iter().any(|one| one.patient == *patient && one.decrypted.is_some())
                    };
                    let mut confirmed = progress.iter().filter(|(_, alert)| has_confirmed(&alert.recipients));
                    assert!(
                        confirmed.all(|(id, _)| shown.contains(id)),
                        "the gateway recorded a receipt that the patient did not send"
                    );
                }
            }
            if let Some(talk) = client.talk.as_ref().filter(|talk| !talk.endpoint.is_closed()) {
                let is_in = talk.endpoint.is_established() && !talk.closed;
                assert!(
                    !is_in || enrolled.contains(&client.identity.id),
                    "an unenrolled client has a session"
                );
                let limit = if talk.endpoint.is_established() { MAX_BODY } else { MAX_BODY_BEFORE_LOGIN };
                let is_bounded = talk.endpoint.buffered() <= HEADER_LEN + limit;
                assert!(is_bounded, "a client buffered more than one frame");
            }
        }
    }

    /// Checks that all clients can log in, send samples and receive alerts once the faults stop.
    pub(super) fn recover(&mut self) {
        (0..self.clients.len()).for_each(|who| self.cut(who));
        self.advance_time(Duration::from_secs(60));
        for who in 0..self.clients.len() {
            self.enrol(who);
            match self.clients[who].identity.id.kind() {
                ClientKind::Wearable => self.clients[who].ticket = None,
                ClientKind::Patient => self.issue_ticket(who),
            }
            self.connect(who);
        }
        self.measure(1);
        self.settle();
        let alert = self.raise(None).unwrap();
        self.settle();
        self.check();
        let in_session = self.in_session();
        for client in &self.clients {
            let id = &client.identity.id;
            assert!(
                client.talk.as_ref().is_some_and(|talk| talk.endpoint.is_established()),
                "{id} cannot log in"
            );
            assert!(in_session.contains(&id.to_string()), "the gateway has no session for {id}");
            assert!(client.unsent.is_empty(), "{id} cannot deliver its samples");
            let sees = client.shown.iter().any(|shown| shown.id() == alert);
            assert_eq!(
                sees,
                id.kind() == ClientKind::Patient,
                "{id} must receive the alert if and only if it is a patient"
            );
        }
    }
}
