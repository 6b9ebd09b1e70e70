//! The gateway's side: whether it has a second machine, calling that for as long as it runs, and telling people how it stands.

use std::{
    io::ErrorKind,
    net::{Shutdown, TcpStream},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use host::Boxed;
use protocol::time::UnixMillis;
use tokio::{
    sync::{Notify, watch},
    task::spawn_blocking,
    time::timeout,
};

use super::{
    feed::Feed,
    folder::Inherited,
    message::{Ended, Equipment, FromFirst},
    replaced::refuse_former,
    wire::{Met, Wire},
};
use crate::{
    config::Config,
    happening::{Happening, SecondStep},
    store::{
        StoreError,
        mirror::{Mirror, Step},
        partners::{Partner, Role},
    },
    ward::{
        Ward,
        event::rfc3339,
        view::{SecondProgress, SecondState, SecondView},
    },
};

const DIAL: Duration = Duration::from_secs(2);
/// How soon a second that is not there is called again.
const AGAIN: Duration = Duration::from_secs(1);

/// What a ward knows of its second machine.
#[derive(Debug, Default)]
pub(crate) struct Second {
    wanted: watch::Sender<Option<Arc<Partner>>>,
    /// Held while it is called.
    turn: tokio::sync::Mutex<()>,
    /// Held while somebody adds or removes it.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// A call has shown whether it is still the second.
    asked: Notify,
    pub(super) former_is_forgotten: Notify,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    whole_until: Option<UnixMillis>,
    trouble: Option<String>,
    copying: Option<SecondProgress>,
    lacks: Vec<String>,
    /// What the journal says: whether it is in step.
    told: Option<bool>,
}

impl Second {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_copying(&self, so_far: SecondProgress) {
        self.seen().copying = Some(so_far);
    }

    pub(super) fn has_until(&self, time: UnixMillis) {
        let mut seen = self.seen();
        (seen.whole_until, seen.copying, seen.trouble) = (Some(time), None, None);
    }

    /// This one is called from now on, and nothing is known of it yet.
    pub(super) fn want(&self, second: Option<Arc<Partner>>) {
        *self.seen() = Seen::default();
        self.wanted.send_replace(second);
    }

    /// Ends the calling; nobody calls until the guard is dropped and one is wanted again.
    pub(super) async fn hang_up(&self) -> (Option<Arc<Partner>>, tokio::sync::MutexGuard<'_, ()>) {
        (self.wanted.send_replace(None), self.turn.lock().await)
    }
}

impl Ward {
    /// How its second machine stands, if it has one.
    pub(crate) fn second_view(&self) -> Option<SecondView> {
        let address = self.second.wanted.borrow().as_ref()?.address.clone();
        let state = match self.store().mirror().step() {
            Step::Together => SecondState::InStep,
            Step::Alone | Step::Joining => SecondState::Behind,
            Step::Held => SecondState::TakingOver,
            Step::Refused => SecondState::Replaced,
        };
        let seen = self.second.seen();
        Some(SecondView {
            is_this_machine: false,
            address,
            state,
            whole_until: seen.whole_until.map(rfc3339),
            trouble: seen.trouble.clone(),
            copying: seen.copying,
            lacks: seen.lacks.clone(),
            data_dir: None,
        })
    }

    fn tell_of_second(&self, is_in_step: bool) {
        let mut seen = self.second.seen();
        if seen.told.replace(is_in_step) != Some(is_in_step) {
            let reason = seen.trouble.clone().unwrap_or_else(|| "it did not answer in time".into());
            drop(seen);
            let step = if is_in_step { SecondStep::InStep {} } else { SecondStep::Behind { reason } };
            self.happened(Happening::Second { step });
        }
    }
}

/// What a gateway has to keep running. It has asked its second machine once when this returns, so that one which was replaced while it
/// was off serves nobody.
pub(crate) async fn keep(ward: &Arc<Ward>, config: &Config) -> Result<Boxed<'static, ()>, StoreError> {
    let read = ward.store().read(|view| Ok((view.partner(Role::Second)?, view.partner(Role::Former)?)));
    let (second, former) = read.await?;
    let has_second = second.is_some();
    ward.second.want(second.map(Arc::new));
    let own = Arc::new((Inherited::of(config), Equipment::of(config)));
    let keeping = Arc::clone(ward);
    let mut kept: Boxed<'static, ()> = Box::pin(async move {
        tokio::join!(keep_calling(&keeping, &own), keep_telling(&keeping), refuse_former(&keeping, former));
    });
    if has_second {
        tokio::select! {
            () = &mut kept => {}
            () = ward.second.asked.notified() => {}
        }
    }
    Ok(kept)
}

async fn keep_telling(ward: &Ward) {
    let mut standing = ward.store().mirror().watch();
    for is_in_step in [true, false].into_iter().cycle() {
        standing.wait_for(|now| (now.step == Step::Together) == is_in_step).await.map(drop).ok();
        if ward
            .second_view()
            .is_some_and(|second| matches!(second.state, SecondState::InStep | SecondState::Behind))
        {
            ward.tell_of_second(is_in_step);
        }
    }
}

/// However the calling ends, nobody goes on waiting for the second.
struct Calling<'a>(&'a Mirror);

impl Drop for Calling<'_> {
    fn drop(&mut self) {
        self.0.go(Step::Alone);
    }
}

async fn keep_calling(ward: &Arc<Ward>, own: &Arc<(Inherited, Vec<Equipment>)>) {
    let (second, mirror) = (&ward.second, ward.store().mirror());
    let mut wanted = second.wanted.subscribe();
    loop {
        wanted.wait_for(Option::is_some).await.map(drop).ok();
        let _turn = second.turn.lock().await;
        let Some(partner) = wanted.borrow_and_update().clone() else { continue };
        let _calling = Calling(mirror);
        while !wanted.has_changed().unwrap_or(true) {
            if ward.replaced_since().is_some() {
                mirror.go(Step::Refused);
            } else {
                if mirror.step() == Step::Refused {
                    mirror.go(Step::Alone);
                }
                let before = second.seen().whole_until;
                let ended = Box::pin(call(ward, &partner, own, wanted.clone())).await;
                if wanted.has_changed().unwrap_or(true) {
                    break;
                }
                // A connection that worked may have ended because this machine slept. What waits goes on waiting for the next call.
                let has_worked = mirror.step() == Step::Together && second.seen().whole_until != before;
                if has_worked && matches!(ended, Ended::Trouble(_)) {
                    continue;
                }
                hear(ward, ended).await;
            }
            second.asked.notify_one();
            timeout(AGAIN, wanted.clone().changed()).await.ok();
        }
    }
}

async fn hear(ward: &Ward, ended: Ended) {
    let trouble = match ended {
        Ended::Lives(began) if began > ward.own_life() => {
            ward.store().mirror().go(Step::Refused);
            return ward.yield_to(began).await;
        }
        Ended::Lives(_) => "it is an old copy of this gateway; set it up anew: gateway second follow".into(),
        Ended::HoldOn => "it has not said whether it has taken over".into(),
        Ended::Trouble(trouble) => trouble,
    };
    {
        let mut seen = ward.second.seen();
        (seen.trouble, seen.copying) = (Some(trouble), None);
    }
    ward.store().mirror().go(Step::Alone);
    ward.tell_of_second(false);
}

/// Ends the thread that uses a socket.
struct HangUp(TcpStream, Arc<Mirror>);

impl Drop for HangUp {
    fn drop(&mut self) {
        self.0.shutdown(Shutdown::Both).ok();
        self.1.wake();
    }
}

pub(super) async fn dial(address: &str) -> std::io::Result<TcpStream> {
    let dialled = timeout(DIAL, tokio::net::TcpStream::connect(address)).await;
    dialled.map_err(|_| ErrorKind::TimedOut)??.into_std()
}

/// One connection, until it ends or somebody changes what is `wanted`.
async fn call(
    ward: &Arc<Ward>,
    partner: &Arc<Partner>,
    own: &Arc<(Inherited, Vec<Equipment>)>,
    mut wanted: watch::Receiver<Option<Arc<Partner>>>,
) -> Ended {
    let (socket, same) =
        match dial(&partner.address).await.and_then(|socket| Ok((socket.try_clone()?, socket))) {
            Ok(both) => both,
            Err(error) => return error.into(),
        };
    let hang_up = HangUp(same, Arc::clone(ward.store().mirror()));
    let (ward, partner, own) = (Arc::clone(ward), Arc::clone(partner), Arc::clone(own));
    let mut feeding = spawn_blocking(move || {
        let Met { wire, .. } = Wire::call(socket, &ward.identity().doctor, partner.secret.expose(), false)?;
        let (settings, has) = (*own).clone();
        let hello = |schema| FromFirst::Hello { life: ward.own_life(), schema, settings, has };
        Ok(Feed::new(wire, &ward).run(hello, |has| {
            let mut seen = ward.second.seen();
            (seen.lacks, seen.trouble) = (Equipment::lacking(&own.1, has), None);
            ward.second.asked.notify_one();
        }))
    });
    let ended = tokio::select! {
        ended = &mut feeding => ended,
        _ = wanted.changed() => {
            drop(hang_up);
            feeding.await
        }
    };
    ended.map_or_else(|error| Ended::said(error.to_string()), |(Ok(ended) | Err(ended))| ended)
}
