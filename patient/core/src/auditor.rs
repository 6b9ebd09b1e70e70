//! Requests proofs of the gateway's journal in each session, and judges the results. Its findings never end a session.

use alloc::collections::VecDeque;
use core::time::Duration;

use audit::{
    wire::{self, Request},
    witness::{ReplyOutcome, Witness, WitnessState},
};
use crypto::identity::VerifyingKey;
use protocol::{consult::Private, id::GatewayId, time::UnixMillis};
use serde::{Deserialize, Serialize};

/// Gateway heartbeats without an audit response before the request is resent. After `TIMEOUT_HEARTBEATS` (one minute,
/// counted across sessions), the proof is overdue.
const RETRY_HEARTBEATS: u32 = 2;
const TIMEOUT_HEARTBEATS: u32 = 12;
/// How long the screen shows a notice of an altered or restored journal. The full report shows both permanently.
const ALTERED_IS_SHOWN: Duration = Duration::from_secs(30 * 86_400);
const RESTORED_IS_SHOWN: Duration = Duration::from_secs(3 * 86_400);

/// The result of verifying the clinic's audit journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The journal provably still contains all its earlier entries.
    Proved,
    /// The gateway reports that it was restored from a backup that lacked the latest journal entries.
    Restored,
    /// The gateway supplies no proof: it does not respond, or no longer accepts AUDIT messages.
    Unproved,
    /// The journal was rewritten, or an entry about the patient was changed or removed.
    Altered,
}

/// Why the journal could not be verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unchecked {
    NoSession,
    /// The gateway does not accept AUDIT messages.
    Unsupported,
    /// The gateway does not answer.
    Silent,
}

/// Something that the shell must do for the audit.
#[derive(Debug)]
pub enum AuditEffect {
    /// Send this body of an AUDIT message, if there is a session.
    Send(Private),
    /// Store [`Auditor::memory`].
    Save,
    /// Show [`Auditor::verdict`].
    Status,
    /// The round is over, with the reason if it failed.
    Finished(Option<Unchecked>),
}

/// Audits one gateway's journal. After each call, the shell carries out the effects from [`Self::poll`].
#[derive(Debug)]
pub struct Auditor {
    witness: Witness,
    /// Whether the gateway accepts AUDIT messages; `None` without a session.
    takes: Option<bool>,
    /// Heartbeats spent waiting for an audit reply. Set to the timeout if the gateway does not support audits.
    waited: u32,
    is_rechecking: bool,
    effects: VecDeque<AuditEffect>,
}

impl Auditor {
    /// Continues from the stored state.
    #[must_use]
    pub const fn new(gateway: GatewayId, memory: WitnessState) -> Self {
        let witness = Witness::new(gateway, memory);
        Self { witness, takes: None, waited: 0, is_rechecking: false, effects: VecDeque::new() }
    }

    /// The verified entries and the findings.
    #[must_use]
    pub const fn memory(&self) -> &WitnessState {
        self.witness.memory()
    }

    /// Judges the findings. With `now`, ignores those that are too old to show on screen.
    #[must_use]
    pub fn verdict(&self, now: Option<UnixMillis>) -> Verdict {
        let counts = |found: Option<UnixMillis>, shown| {
            found.is_some_and(|found| now.is_none_or(|now| now.since(found) < shown))
        };
        if counts(self.memory().altered(), ALTERED_IS_SHOWN) {
            Verdict::Altered
        } else if self.is_unproved() {
            Verdict::Unproved
        } else if counts(self.memory().restored(), RESTORED_IS_SHOWN) {
            Verdict::Restored
        } else {
            Verdict::Proved
        }
    }

    /// Returns the next effect.
    pub fn poll(&mut self) -> Option<AuditEffect> {
        self.effects.pop_front()
    }

    /// Starts a session, with a gateway that accepts AUDIT messages or not.
    pub fn begin(&mut self, takes: bool) {
        self.takes = Some(takes);
        if takes {
            self.witness.begin(self.is_rechecking);
            self.send_evidence();
            self.request_proof();
        } else {
            self.waited = TIMEOUT_HEARTBEATS;
            self.give_up(Unchecked::Unsupported);
        }
    }

    /// Handles the body of an AUDIT message. `key` is the gateway's currently pinned alert key.
    pub fn hear(&mut self, body: &Private, key: &VerifyingKey, now: UnixMillis) {
        match wire::decode(body).map_or(ReplyOutcome::Nothing, |reply| self.witness.hear(reply, key, now)) {
            ReplyOutcome::Nothing => return,
            ReplyOutcome::More => {}
            ReplyOutcome::Break => {
                self.effects.push_back(AuditEffect::Save);
                self.send_evidence();
                self.effects.push_back(AuditEffect::Status);
            }
            ReplyOutcome::Done => {
                self.effects.extend([AuditEffect::Save, AuditEffect::Status]);
                self.finish(None);
            }
        }
        self.waited = 0;
        self.request_proof();
    }

    /// Counts a heartbeat of the gateway.
    pub fn tick(&mut self) {
        if self.takes == Some(true) && self.witness.question().is_some() {
            self.waited = self.waited.saturating_add(1);
            if self.waited.is_multiple_of(TIMEOUT_HEARTBEATS) {
                self.give_up(Unchecked::Silent);
            }
            if self.waited.is_multiple_of(RETRY_HEARTBEATS) {
                self.request_proof();
            }
        }
    }

    /// Ends the session.
    pub fn lost(&mut self) {
        self.takes = None;
        self.finish(Some(Unchecked::NoSession));
    }

    /// Verifies all entries again.
    pub fn recheck(&mut self) {
        match self.takes {
            Some(true) => {
                self.is_rechecking = true;
                self.witness.begin(true);
                self.request_proof();
            }
            Some(false) => self.finish(Some(Unchecked::Unsupported)),
            None => self.finish(Some(Unchecked::NoSession)),
        }
    }

    /// Whether a proof is overdue. None is expected from a gateway that has never sent a signed tree head.
    const fn is_unproved(&self) -> bool {
        self.waited >= TIMEOUT_HEARTBEATS && self.memory().head.is_some()
    }

    fn give_up(&mut self, why: Unchecked) {
        if self.is_unproved() {
            self.effects.push_back(AuditEffect::Status);
        }
        self.finish(Some(why));
    }

    fn finish(&mut self, unchecked: Option<Unchecked>) {
        self.is_rechecking = false;
        self.effects.push_back(AuditEffect::Finished(unchecked));
    }

    fn send_evidence(&mut self) {
        self.effects.extend(self.witness.evidence().map(|request| send(&request)));
    }

    fn request_proof(&mut self) {
        self.effects.extend(self.witness.question().as_ref().map(send));
    }
}

fn send(request: &Request) -> AuditEffect {
    AuditEffect::Send(wire::encode(request))
}
