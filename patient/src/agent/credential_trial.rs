//! Stores newly provisioned credentials beside the old ones and tests them while the old session continues. They are
//! retained after an inconclusive test, because the gateway may have accepted them and revoked the old keys even though
//! its response was lost.

use std::{mem, sync::Arc, time::Duration};

use host::Clock;
use patient_core::LATE_LOGIN_WINDOW;
use protocol::{
    endpoint::client::Event,
    error::{Fault, Refusal},
    id::ClientId,
    incarnation::SignedIncarnation,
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

use super::{Login, off_thread};
use crate::{
    link::{self, LinkSettings},
    store::{Binding, ClientCertificate, Store, StoreError, StoreLocation},
    trust::Rejection,
};

/// Timeout for one test login, from connecting to an established session.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between test logins.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// New credentials that are stored beside the active ones until they pass a login test.
#[derive(Debug)]
pub(super) struct PendingCredentials {
    pub(super) store: Arc<Store>,
    pub(super) binding: Binding,
}

/// Pending credentials that passed the test, with their open login.
pub(super) type VerifiedCredentials = Box<(PendingCredentials, Login)>;
/// The result of testing new credentials. A failure includes the credentials if they are worth retrying.
type Outcome = Result<VerifiedCredentials, (Failure, Option<Box<PendingCredentials>>)>;

#[derive(Debug)]
pub(super) struct CredentialTrial {
    provisioner: Provisioner,
    pushes: mpsc::Receiver<Push>,
    place: StoreLocation,
    clock: Clock,
    /// The data directory that the agent has locked.
    pub(super) held: Option<Arc<Store>>,
    test: JoinSet<Outcome>,
    is_running: watch::Sender<bool>,
    /// Whether to report this test's failure to the user. Background retries stay silent so that they do not disturb a
    /// displayed pairing code.
    is_awaited: bool,
    /// Credentials whose test failed without an explicit rejection by the gateway, and the time of that failure.
    in_doubt: Option<(PendingCredentials, Monotonic)>,
}

impl CredentialTrial {
    pub(super) fn new(
        provisioner: Provisioner,
        pushes: mpsc::Receiver<Push>,
        place: StoreLocation,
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

    /// Tests each newly provisioned configuration and returns the first that logs in. Cancel-safe.
    pub(super) async fn passed(&mut self) -> VerifiedCredentials {
        loop {
            let outcome = tokio::select! {
                Some(push) = self.pushes.recv() => {
                    let (held, place, clock) = (self.held.clone(), self.place.clone(), self.clock);
                    self.begin(true, async move {
                        let kept = off_thread(move || store_pending(push, held, &place, clock)).await;
                        let kept = kept.inspect_err(|error| tracing::warn!("the new configuration was rejected: {error}"));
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
                    self.in_doubt = pending.map(|pending| (*pending, self.clock.now().mono));
                    if self.is_awaited {
                        self.provisioner.failed(failure);
                    }
                }
            }
        }
    }

    /// Tests stored pending credentials by logging in. If `is_awaited`, the test's progress and result appear in the
    /// provisioning status.
    pub(super) fn resume(&mut self, pending: PendingCredentials, is_awaited: bool) {
        if is_awaited {
            self.provisioner.resume();
        }
        self.begin(is_awaited, test(pending, self.clock));
    }

    /// Retests credentials whose last test was inconclusive.
    pub(super) fn retry(&mut self) {
        if let Some((pending, _)) = self.in_doubt.take() {
            self.resume(pending, false);
        }
    }

    fn begin(&mut self, is_awaited: bool, test: impl Future<Output = Outcome> + Send + 'static) {
        let mut earlier = mem::take(&mut self.test);
        (self.is_awaited, self.in_doubt) = (is_awaited, None);
        self.is_running.send_replace(true);
        self.test.spawn(async move {
            // Stop the previous test first, because it may hold the data directory lock.
            earlier.shutdown().await;
            test.await
        });
    }

    /// Waits until no credential test is running. The caller must poll [`Self::passed`] concurrently.
    pub(super) fn wait_idle(&self) -> impl Future<Output = ()> + use<> {
        let mut is_running = self.is_running.subscribe();
        async move { drop(is_running.wait_for(|is_running| !is_running).await) }
    }

    /// Whether any pending credentials may still prove valid.
    pub(super) fn is_open(&self) -> bool {
        self.in_doubt.is_some() || !self.test.is_empty()
    }

    /// Discards credentials whose test was inconclusive more than `LATE_LOGIN_WINDOW` ago, and returns whether it did.
    /// If the gateway had accepted them, it would have closed the old session by now.
    pub(super) fn is_outlived(&mut self) -> bool {
        let now = self.clock.now().mono;
        self.in_doubt.take_if(|(_, failed)| now.since(*failed) > LATE_LOGIN_WINDOW).is_some()
    }

    /// Cancels any credential test and releases its data directory.
    pub(super) async fn give_up(&mut self) {
        self.test.shutdown().await;
        self.in_doubt = None;
        if self.is_running.send_replace(false) && self.is_awaited {
            self.provisioner.failed(Failure::ConnectionTest);
        }
    }
}

fn store_pending(
    push: Push,
    held: Option<Arc<Store>>,
    place: &StoreLocation,
    clock: Clock,
) -> Result<PendingCredentials, String> {
    let Push { granted, configuration, key } = push;
    let ClientId::Patient(patient) = granted.identity.id.clone() else {
        return Err("the credentials are for a wearable, not a patient app".to_owned());
    };
    let describe = |error: StoreError| error.to_string();
    let store = place.take(&patient, held).map_err(describe)?;
    if let Some(old) = store.binding().map_err(describe)?
        && (old.patient != patient
            || !old.gateway.doctor.as_str().eq_ignore_ascii_case(granted.gateway.doctor.as_str()))
    {
        let folder = store.path().display();
        return Err(format!(
            "{folder} belongs to patient {} of clinic {}; give another --data-dir",
            old.patient, old.gateway.doctor
        ));
    }
    let binding = Binding {
        patient,
        identity: granted.identity.into(),
        gateway: granted.gateway,
        former: Vec::new(),
        life: SignedIncarnation::default(),
        paired: clock.now().wall,
        certified: Some(ClientCertificate { configuration, key: key.into() }),
    };
    store.save_pending(&binding).map_err(describe)?;
    Ok(PendingCredentials { store, binding })
}

/// Why a test login failed.
enum LoginFailure {
    Unanswered,
    /// The pinned gateway explicitly rejected the new credentials.
    Refused(Failure),
}

async fn test(pending: PendingCredentials, clock: Clock) -> Outcome {
    let mut missed = LoginFailure::Unanswered;
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            sleep(RETRY_DELAY).await;
        }
        match timeout(ATTEMPT_TIMEOUT, Box::pin(log_in(&pending.binding, clock)))
            .await
            .unwrap_or(Err(LoginFailure::Unanswered))
        {
            Ok(login) => return Ok(Box::new((pending, login))),
            Err(why) => missed = why,
        }
    }
    let LoginFailure::Refused(failure) = missed else {
        return Err((Failure::ConnectionTest, Some(Box::new(pending))));
    };
    // If the delete fails, the gateway simply rejects these credentials again at the next start.
    off_thread(move || pending.store.drop_pending()).await.ok();
    Err((failure, None))
}

async fn log_in(binding: &Binding, clock: Clock) -> Result<Login, LoginFailure> {
    let settings = LinkSettings::to(binding.address().unwrap_or_default());
    let connection = link::dial_as(&settings, binding).await.map_err(unanswered)?;
    let mut login = Login::begin(binding, connection, clock).map_err(unanswered)?;
    while !matches!(login.heard.back(), Some(Event::Established { .. })) {
        match login.link.next_event().await {
            Ok(Event::Closed(Fault::Refused(Refusal::NotPaired))) => {
                return Err(LoginFailure::Refused(Failure::ConnectionTest));
            }
            Ok(Event::Closed(fault)) => return Err(unanswered(fault)),
            Ok(Event::Disconnected(reason)) => return Err(unanswered(reason)),
            Ok(event) => login.heard.push_back(event),
            Err(error) if Rejection::of(&error).is_some() => {
                return Err(LoginFailure::Refused(Failure::Certificate));
            }
            Err(error) => return Err(unanswered(error)),
        }
    }
    Ok(login)
}

fn unanswered(why: impl std::fmt::Display) -> LoginFailure {
    tracing::warn!("cannot log in with the new configuration: {why}");
    LoginFailure::Unanswered
}
