//! The service worker's client, and the signed statements. The worker never logs in, which would displace the open app.

use patient_core::{Client, Credentials, Effect as CoreEffect, Input, Message, Saved};
use protocol::{
    portal::{self, Statement},
    time::UnixMillis,
};

use crate::{
    foreground::OPTIONS,
    interface::{Command, Effect, Subscription, Turn},
    storage::{self, CoreStorage, Entries, REVISION},
};

pub(crate) struct Background {
    client: Client,
    storage: CoreStorage,
    notifications: Notifications,
    /// The time stated by the push message that awaits its confirmation.
    pushed: Option<UnixMillis>,
}

impl Background {
    pub(crate) fn start(stored: &Entries, turn: &mut Turn) -> Option<Self> {
        // A call for help belongs to the open app.
        let saved = Saved { called: None, ..stored.saved(turn)? };
        Some(Self {
            client: Client::new(saved, OPTIONS, None, turn.now),
            storage: CoreStorage::new(stored),
            notifications: Notifications::new(stored),
            pushed: None,
        })
    }

    pub(crate) fn step(&mut self, command: Command, payload: Vec<u8>, turn: &mut Turn) {
        match command {
            Command::Pushed { sent } => {
                self.pushed = Some(sent);
                self.client.handle(Input::Pushed(payload));
            }
            Command::Done { request, ok } => match self.storage.finish(request, ok) {
                Some(answer) => self.client.handle(answer),
                None => return,
            },
            Command::Notifications { subscription, language } => {
                self.notifications.report(subscription, &language, self.client.credentials(), turn);
            }
            _ => {}
        }
        let mut receipt = None;
        while let Some(effect) = self.client.poll(turn.now, &mut turn.rng) {
            match effect {
                CoreEffect::Store(id, request) => self.storage.begin(id, request, turn),
                CoreEffect::Send(Message::Receipt(signed)) => receipt = Some(signed.encode()),
                _ => {}
            }
        }
        if let Some(sent) = self.pushed.take_if(|_| !self.client.is_storing()) {
            post(&Statement::Pushed { sent, receipt }, self.client.credentials(), turn);
        }
    }
}

/// Numbers and signs the reports of the notification settings.
pub(crate) struct Notifications {
    revision: u64,
}

impl Notifications {
    pub(crate) fn new(stored: &Entries) -> Self {
        Self { revision: stored.get(REVISION).unwrap_or_default() }
    }

    pub(crate) fn report(
        &mut self,
        subscription: Option<Subscription>,
        language: &str,
        credentials: &Credentials,
        turn: &mut Turn,
    ) {
        // The clock orders the reports of the app and the worker, and the stored number covers a clock that was set back.
        self.revision = turn.now.wall.0.max(self.revision.saturating_add(1));
        turn.store(vec![storage::put(REVISION, &self.revision)]);
        let subscription = subscription.map(|Subscription { endpoint, public_key, auth }| {
            portal::Subscription { endpoint, public_key, auth }
        });
        let language = language.as_bytes().try_into().unwrap_or(*b"en");
        post(
            &Statement::Notifications { revision: self.revision, subscription, language },
            credentials,
            turn,
        );
    }
}

fn post(statement: &Statement, credentials: &Credentials, turn: &mut Turn) {
    turn.effects.extend(sign(statement, credentials).map(|signed| (Effect::Post, signed)));
}

pub(crate) fn sign(
    statement: &Statement,
    Credentials { patient, identity, .. }: &Credentials,
) -> Option<Vec<u8>> {
    identity.receipts.as_ref().map(|key| statement.sign(patient, key))
}
