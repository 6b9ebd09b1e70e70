//! A configuration that was pushed is kept beside the old one and tested, while the old session goes on. One whose test fails stays
//! until it is sure that the gateway has not taken it: the answer may have been lost, and the old keys be void.

use std::{mem, sync::Arc, time::Duration};

use host::Clock;
use protocol::{
    endpoint::client::Event,
    error::{Fault, Refusal},
    id::ClientId,
    life::Life,
    time::Monotonic,
};
use provision::{
    ATTEMPTS,
    device::{Provisioner, Push},
    failure::Failure,
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{Login, OWN_LOGIN, off_thread};
use crate::{
    link::{self, LinkSettings},
    store::{Binding, Certified, Place, Store, StoreError},
    trust::Rejection,
};

/// Longest that one attempt takes, from dialling to the session.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// A binding that is kept beside the one in use.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) store: Arc<Store>,
    pub(super) binding: Binding,
}

/// It has logged in.
pub(super) type Passed = Box<(Pending, Login)>;
/// Or why not, and whether it still may.
type Outcome = Result<Passed, (Failure, Option<Pending>)>;

#[derive(Debug)]
pub(super) struct Trial {
    provisioner: Provisioner,
    pushes: mpsc::Receiver<Push>,
    place: Place,
    clock: Clock,
    /// The folder that the agent has locked.
    pub(super) held: Option<Arc<Store>>,
    test: JoinSet<Outcome>,
    is_running: watch::Sender<bool>,
    /// Whether people wait for this test. One that is repeated must not disturb a code that is shown.
    is_awaited: bool,
    /// What failed without a no from the gateway, and when.
    in_doubt: Option<(Pending, Monotonic)>,
}

impl Trial {
    pub(super) fn new(
        provisioner: Provisioner,
        pushes: mpsc::Receiver<Push>,
        place: Place,
        clock: Clock,
    ) -> Self {
        let (test, is_running) = (JoinSet::new(), watch::Sender::new(false));
        Self {
            provisioner,
            pushes,
            place,
            clock,
            held: None,
            test,
            is_running,
            is_awaited: false,
            in_doubt: None,
        }
    }

    /// Tests what is pushed until something passes. May be cancelled.
    pub(super) async fn passed(&mut self) -> Passed {
        loop {
            let outcome = tokio::select! {
                Some(push) = self.pushes.recv() => {
                    let (held, place, clock) = (self.held.clone(), self.place.clone(), self.clock);
                    self.begin(true, async move {
                        let kept = off_thread(move || keep(push, held, &place, clock)).await;
                        let kept = kept.inspect_err(|error| tracing::warn!("the configuration is not taken: {error}"));
                        test(kept.map_err(|_| (Failure::Configuration, None))?, clock).await
                    });
                    continue;
                }
                Some(outcome) = self.test.join_next() => outcome,
            };
            self.is_running.send_replace(false);
            match outcome.unwrap_or(Err((Failure::ConnectionTest, None))) {
                Ok(passed) => return passed,
                Err((failure, pending)) => {
                    self.in_doubt = pending.map(|pending| (pending, self.clock.now().mono));
                    if self.is_awaited {
                        self.provisioner.failed(failure);
                    }
                }
            }
        }
    }

    /// Tests what a start has found; `is_awaited`: as the provisioning that it was.
    pub(super) fn resume(&mut self, pending: Pending, is_awaited: bool) {
        if is_awaited {
            self.provisioner.resume();
        }
        self.begin(is_awaited, test(pending, self.clock));
    }

    /// Tests once more what is in doubt.
    pub(super) fn again(&mut self) {
        if let Some((pending, _)) = self.in_doubt.take() {
            self.resume(pending, false);
        }
    }

    fn begin(&mut self, is_awaited: bool, test: impl Future<Output = Outcome> + Send + 'static) {
        let mut earlier = mem::take(&mut self.test);
        (self.is_awaited, self.in_doubt) = (is_awaited, None);
        self.is_running.send_replace(true);
        self.test.spawn(async move {
            // It may hold the folder.
            earlier.shutdown().await;
            test.await
        });
    }

    /// Until no test runs; somebody must wait for [`Self::passed`] meanwhile.
    pub(super) fn over(&self) -> impl Future<Output = ()> + use<> {
        let mut is_running = self.is_running.subscribe();
        async move { drop(is_running.wait_for(|is_running| !is_running).await) }
    }

    /// Whether there is a binding that may still turn out to be the right one.
    pub(super) fn is_open(&self) -> bool {
        self.in_doubt.is_some() || !self.test.is_empty()
    }

    /// The old session lives. Whether that settles a doubt: a gateway that took the new binding would have ended it by now.
    pub(super) fn is_outlived(&mut self) -> bool {
        let now = self.clock.now().mono;
        self.in_doubt.take_if(|(_, failed)| now.since(*failed) > OWN_LOGIN).is_some()
    }

    /// Tests nothing any more, and lets go of the folder of that.
    pub(super) async fn give_up(&mut self) {
        self.test.shutdown().await;
        self.in_doubt = None;
        if self.is_running.send_replace(false) && self.is_awaited {
            self.provisioner.failed(Failure::ConnectionTest);
        }
    }
}

fn keep(push: Push, held: Option<Arc<Store>>, place: &Place, clock: Clock) -> Result<Pending, String> {
    let Push { granted, configuration, key } = push;
    let ClientId::Patient(patient) = granted.identity.id.clone() else {
        return Err("it is a wearable's".to_owned());
    };
    let said = |error: StoreError| error.to_string();
    let store = place.take(&patient, held).map_err(said)?;
    if let Some(old) = store.binding().map_err(said)?
        && (old.patient != patient
            || !old.gateway.doctor.as_str().eq_ignore_ascii_case(granted.gateway.doctor.as_str()))
    {
        let folder = store.path().display();
        return Err(format!(
            "{folder} belongs to {} of {}; give another --data-dir",
            old.patient, old.gateway.doctor
        ));
    }
    let binding = Binding {
        patient,
        identity: granted.identity.into(),
        gateway: granted.gateway,
        former: Vec::new(),
        life: Life::default(),
        paired: clock.now().wall,
        certified: Some(Certified { configuration, key: key.into() }),
    };
    store.keep_pending(&binding).map_err(said)?;
    Ok(Pending { store, binding })
}

/// Why an attempt came to nothing.
enum Missed {
    Unanswered,
    /// The pinned gateway says that it does not have this binding.
    Refused(Failure),
}

async fn test(pending: Pending, clock: Clock) -> Outcome {
    let mut missed = Missed::Unanswered;
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            sleep(PAUSE).await;
        }
        match timeout(ATTEMPT, Box::pin(log_in(&pending.binding, clock)))
            .await
            .unwrap_or(Err(Missed::Unanswered))
        {
            Ok(login) => return Ok(Box::new((pending, login))),
            Err(why) => missed = why,
        }
    }
    let Missed::Refused(failure) = missed else { return Err((Failure::ConnectionTest, Some(pending))) };
    // One that stays is refused again after the next start.
    off_thread(move || pending.store.drop_pending()).await.ok();
    Err((failure, None))
}

async fn log_in(binding: &Binding, clock: Clock) -> Result<Login, Missed> {
    let settings = LinkSettings::to(binding.address().unwrap_or_default());
    let connection = link::dial_as(&settings, binding).await.map_err(unanswered)?;
    let mut login = Login::begin(binding, connection, None, clock).map_err(unanswered)?;
    while !matches!(login.heard.back(), Some(Event::Established { .. })) {
        match login.link.next_event().await {
            Ok(Event::Closed(Fault::Refused(Refusal::NotPaired))) => {
                return Err(Missed::Refused(Failure::ConnectionTest));
            }
            Ok(Event::Closed(fault)) => return Err(unanswered(fault)),
            Ok(Event::Disconnected(said)) => return Err(unanswered(said)),
            Ok(event) => login.heard.push_back(event),
            Err(error) if Rejection::of(&error).is_some() => {
                return Err(Missed::Refused(Failure::Certificate));
            }
            Err(error) => return Err(unanswered(error)),
        }
    }
    Ok(login)
}

fn unanswered(why: impl std::fmt::Display) -> Missed {
    tracing::warn!("no login with the new configuration: {why}");
    Missed::Unanswered
}
