//! The patient's call for help: said until the clinic has heard it, over as many connections as that takes. Without an answer the patient
//! is told to telephone.

use std::time::Duration;

use protocol::{
    error::Fault,
    help::{Help, HelpStage, HelpState},
    message::FromClient,
    time::{Monotonic, Now, UnixMillis},
};

use super::{Agent, AgentEvent, Call, Link, Member};

/// Longest wait for the clinic's answer, while there is a connection.
const ANSWER: Duration = Duration::from_secs(5);
/// Longest wait for a connection.
const CONNECTION: Duration = Duration::from_secs(2);
/// The same once the clinic has heard the call: its alarm stands there.
const HEARD: Duration = Duration::from_secs(10);
/// The same while somebody is on the way.
const COMING: Duration = Duration::from_secs(60);
/// For so long a call is remembered that staff have not accepted.
const REMEMBERED: Duration = Duration::from_secs(86_400);
/// How often a call is said that has no answer.
const AGAIN: Duration = Duration::from_secs(2);
/// Presses that follow one another faster are one: the key is held down.
const HELD: Duration = Duration::from_secs(2);

/// A call that is not over.
#[derive(Debug)]
pub(super) struct OwnCall {
    /// False: the patient has taken it back, and the clinic may not know.
    is_needed: bool,
    /// When the patient said so; and how long before, if it was an earlier run of this program.
    said: Monotonic,
    before: Duration,
    /// Since when it waits for an answer; absent: it has one.
    waits: Option<Monotonic>,
    /// When it is said next; absent: there is no session.
    next: Option<Monotonic>,
    /// Whether the clinic has said since that there is no call. The first time it may not have heard this one.
    is_denied: bool,
    told: Call,
}

impl Agent {
    /// When something is to be done about a call.
    pub(super) fn call_due(&self) -> impl Future<Output = ()> + use<> {
        let now = self.clock.now().mono;
        let due = self.call.as_ref().and_then(OwnCall::due).map(|due| due.since(now));
        async move {
            match due {
                Some(wait) => tokio::time::sleep(wait).await,
                None => std::future::pending().await,
            }
        }
    }

    /// The patient calls for help, or needs none any more.
    pub(super) async fn want_help(&mut self, member: &Member, is_needed: bool, in_session: bool) {
        let now = self.clock.now().mono;
        let told = if is_needed { Call::Sent } else { Call::Over };
        let is_same = self.call.as_ref().is_some_and(|call| {
            // Who was told that somebody comes, or that nobody has heard, and calls again, waits in vain.
            let waits =
                matches!(call.told, Call::Coming { .. } | Call::NotReached { .. } | Call::Unanswered { .. });
            call.is_needed == is_needed && (!is_needed || !waits || now.since(call.said) < HELD)
        });
        if is_same || (self.call.is_none() && !is_needed) {
            return;
        }
        self.call = Some(OwnCall {
            is_needed,
            said: now,
            before: Duration::ZERO,
            waits: Some(now),
            next: in_session.then_some(now),
            is_denied: false,
            told: told.clone(),
        });
        self.tell(AgentEvent::Help(told)).await;
        self.store_call(member).await;
    }

    /// Keeps the call on disk until staff have accepted it: a gateway that has only received it may still lose it in a power cut.
    async fn store_call(&self, member: &Member) {
        let open =
            self.call.as_ref().filter(|call| call.is_needed && !matches!(call.told, Call::Coming { .. }));
        member.keep_call(open.map(|call| call.made(self.clock.now()))).await;
    }

    /// A call that staff had not accepted when this program ended goes on.
    pub(super) async fn resume_call(&mut self, member: &Member) {
        let now = self.clock.now();
        let Some(called) = member.store.call().filter(|called| now.wall.since(*called) < REMEMBERED) else {
            return;
        };
        self.call = Some(OwnCall {
            is_needed: true,
            said: now.mono,
            before: now.wall.since(called),
            waits: Some(now.mono),
            next: None,
            is_denied: false,
            told: Call::Sent,
        });
        self.tell(AgentEvent::Help(Call::Sent)).await;
    }

    /// Whether nobody has heard a call.
    pub(super) fn is_calling(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.is_needed && call.waits.is_some())
    }

    /// Says a call that has no answer, and tells the patient if that takes too long.
    pub(super) async fn go_on_calling(
        &mut self,
        member: &Member,
        link: Option<&mut Link>,
    ) -> Result<(), Fault> {
        let now = self.clock.now().mono;
        let Some(call) = &mut self.call else { return Ok(()) };
        if let Some(link) = link
            && call.next.is_some_and(|next| now >= next)
        {
            let ms_ago = u64::try_from(call.ago(now).as_millis()).unwrap_or(u64::MAX);
            // A gateway that knows of no calls is sent nothing, and so gives no answer.
            link.say(&FromClient::Help(Help { is_needed: call.is_needed, ms_ago }))?;
            call.next = Some(now + AGAIN);
        }
        if call.given_up().is_some_and(|due| now >= due) {
            call.told = Call::NotReached { phone: member.names.phone.clone() };
            let told = call.told.clone();
            self.tell(AgentEvent::Help(told)).await;
            self.store_call(member).await;
        }
        Ok(())
    }

    /// A session begins. What nobody has taken is said again: a gateway that lost its memory hears of it.
    pub(super) fn call_again(&mut self) {
        let now = self.clock.now().mono;
        if let Some(call) = &mut self.call {
            let waits = Some(now).filter(|_| !matches!(call.told, Call::Coming { .. }));
            (call.next, call.waits, call.is_denied) = (Some(now), waits, false);
        }
    }

    /// The session is over, and how the call stands is in doubt.
    pub(super) fn lose_call(&mut self) {
        let now = self.clock.now().mono;
        if let Some(call) = &mut self.call {
            (call.next, call.is_denied) = (None, false);
            call.waits.get_or_insert(now);
        }
    }

    /// The clinic says what became of a call, perhaps of one that was made on a device.
    pub(super) async fn hear_of_call(&mut self, member: &Member, HelpState { stage, by }: HelpState) {
        let is_over = stage == HelpStage::OVER;
        let told = match &mut self.call {
            None if is_over => return,
            Some(call) if !call.is_needed => {
                if is_over {
                    self.call = None;
                }
                return;
            }
            Some(call) if is_over && call.waits.is_some() && !call.is_denied => {
                call.is_denied = true;
                return;
            }
            _ if is_over => Call::Over,
            _ if stage == HelpStage::COMING => Call::Coming { by },
            _ if stage == HelpStage::UNANSWERED => Call::Unanswered { phone: member.names.phone.clone() },
            _ => Call::Heard,
        };
        let before = self.call.take();
        if !is_over {
            let known = before.as_ref().map(|call| (call.said, call.before));
            let (said, before_then) = known.unwrap_or_else(|| (self.clock.now().mono, Duration::ZERO));
            let next = before.as_ref().and_then(|call| call.next);
            self.call = Some(OwnCall {
                is_needed: true,
                said,
                before: before_then,
                waits: None,
                next,
                is_denied: false,
                told: told.clone(),
            });
        }
        let before = before.map(|call| call.told);
        if before.as_ref() != Some(&told) {
            self.tell(AgentEvent::Help(told)).await;
            self.store_call(member).await;
        }
    }
}

impl OwnCall {
    /// When the patient called.
    fn made(&self, now: Now) -> UnixMillis {
        let ago = u64::try_from(self.ago(now.mono).as_millis()).unwrap_or(u64::MAX);
        UnixMillis(now.wall.0.saturating_sub(ago))
    }

    /// How long ago the patient said it.
    fn ago(&self, now: Monotonic) -> Duration {
        now.since(self.said).saturating_add(self.before)
    }

    /// When the patient is told that the clinic was not reached.
    fn given_up(&self) -> Option<Monotonic> {
        let wait = match (&self.told, self.next) {
            (Call::NotReached { .. }, _) => return None,
            (_, Some(_)) => ANSWER,
            (Call::Coming { .. }, None) => COMING,
            (Call::Heard | Call::Unanswered { .. }, None) => HEARD,
            (Call::Sent | Call::Over, None) => CONNECTION,
        };
        Some(self.waits.filter(|_| self.is_needed)? + wait)
    }

    fn due(&self) -> Option<Monotonic> {
        self.given_up().into_iter().chain(self.waits.and(self.next)).min()
    }
}
