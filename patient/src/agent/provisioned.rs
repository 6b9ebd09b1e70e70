//! What provisioning means to the agent: it goes over to a configuration that has passed its test, and obeys the gateway's orders.

use std::{mem, sync::Arc, time::Duration};

use crypto::identity::SigningKey;
use host::entropy::system_rng;
use protocol::{
    credential::ClientKind, endpoint::client::Event, id::ClientId, message::FromClient, own::Names,
    time::UnixMillis,
};
use provision::{
    certificate::signing_request,
    configuration::server_url,
    device::{Action, Standing},
    message::{Answer, Order, decode, encode},
};

use super::{
    Agent, AgentError, AgentEvent, Halt, Link, Meanwhile, Member, Places, off_thread, trial::Pending,
};
use crate::{
    provisioning,
    store::{Binding, Certified, Place, Store},
    wording,
};

/// Longest wait for the gateway to have heard the last word.
const LAST_WORD: Duration = Duration::from_secs(2);

/// How far the next certificate is. It ends with its session: the old one is good until the gateway has heard of the new one.
pub(super) enum Renewal {
    None,
    Requested(Arc<SigningKey>),
    /// With its serial number; not on the disk yet.
    Issued(Certified, [u8; 16]),
}

impl Agent {
    /// From now on a technician can reach this computer, whose folder this is if it has one. Goes on with a provisioning that was cut
    /// off, and begins the one that the command line asks for.
    pub(super) async fn open_up(&mut self, store: Option<&Arc<Store>>) -> Result<(), Halt> {
        match (&mut self.control, store, &self.place) {
            (Some(control), Some(store), _) => control.serve_in(store),
            (Some(control), None, Place::Home { home, .. }) => {
                control.serve_below(home, self.config.id.as_ref());
            }
            _ => {}
        }
        let shows_code = mem::take(&mut self.shows_code);
        if shows_code {
            store.map(|store| store.writable()).transpose()?;
            provisioning::act(&self.provisioner, Action::Start).await.map_err(AgentError::NoCode)?;
        }
        let is_first = mem::replace(&mut self.trial.held, store.cloned()).is_none();
        if let Some(store) = store.filter(|_| is_first).cloned()
            && let Some(pending) =
                off_thread(move || Some(Pending { binding: store.pending()?, store })).await
        {
            self.trial.resume(pending, !shows_code);
        }
        Ok(())
    }

    /// Says what this computer works with.
    pub(super) fn stand(&self, binding: &Binding) {
        let server_url = server_url(ClientKind::Patient, self.places.said(&self.link));
        self.provisioner.belongs_to(ClientId::Patient(binding.patient.clone()));
        self.provisioner.stand(Some(match &binding.certified {
            Some(certified) => Standing { server_url, ..Standing::from(&certified.configuration) },
            None => Standing { server_url, expires: None, timestamp: UnixMillis(0) },
        }));
    }

    /// Drops the old binding for one that has logged in.
    pub(super) async fn go_over(&mut self, Pending { store, binding }: Pending) -> Result<Member, Halt> {
        let now = self.clock.now().wall;
        self.trial.held = Some(Arc::clone(&store));
        let member = off_thread(move || Member::open(store, binding, now)).await?;
        if let Err(error) = member.with_store(Store::promote).await {
            tracing::warn!(%error, "the old keys may stay until the next start");
        }
        self.open_up(Some(&member.store)).await?;
        if let Some(Certified { configuration, .. }) = &member.binding.certified {
            (self.link.gateway, self.places) = (configuration.address().to_owned(), Places::default());
            self.provisioner.passed(configuration);
        }
        self.tell_paired(&member).await;
        self.tell(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
        Ok(member)
    }

    /// The old keys are refused, perhaps because the gateway has taken new ones: nobody is alarmed before those were tried.
    pub(super) async fn try_pending(&mut self, member: &mut Member) -> Result<(), Halt> {
        if self.trial.is_open() {
            self.trial.again();
            self.lose_call();
            self.tell(AgentEvent::Connecting { gateway: self.link.gateway.clone() }).await;
            if let Meanwhile::Left = self.meanwhile(member, self.trial.over(), false).await? {
                self.leave_unheard(member).await?;
                self.stay_out(member).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn obey(
        &mut self,
        member: &mut Member,
        link: &mut Link,
        renewal: &mut Renewal,
        order: &[u8],
    ) -> Result<(), Halt> {
        match (decode(order), &member.binding.certified, &*renewal) {
            (Some(Order::Show), ..) if !self.provisioner.view().provisioning_state.is_ready() => {
                if let Err(stop) = provisioning::act(&self.provisioner, Action::Start).await {
                    self.tell_refusal(
                        &format!("The clinic asks for a code, and none is shown: {stop}."),
                        None,
                    )
                    .await;
                }
            }
            // There may be nothing to cancel.
            (Some(Order::Cancel), ..) => drop(provisioning::act(&self.provisioner, Action::Cancel).await),
            (Some(Order::Erase), ..) => return Err(self.erase(member, link).await.into()),
            (Some(Order::Renew), Some(_), _) => {
                // Asked twice, either answer may be the one that is certified.
                let key = match &*renewal {
                    Renewal::Requested(key) => Arc::clone(key),
                    _ => Arc::new(SigningKey::generate(&mut system_rng())),
                };
                if let Ok(request) = signing_request(&key) {
                    say(link, &Answer::SigningRequest(request));
                    *renewal = Renewal::Requested(key);
                }
            }
            (Some(order @ (Order::Certificate(_) | Order::Authority(..))), Some(old), _) => {
                let key = Arc::clone(if let Renewal::Requested(key) = &*renewal { key } else { &old.key });
                match old.configuration.renewed(order, &key.verifying_key()) {
                    Ok((configuration, issued)) => {
                        *renewal = Renewal::Issued(Certified { configuration, key }, issued.serial);
                    }
                    Err(error) => tracing::warn!(%error, "the old certificate stays"),
                }
                self.install(member, link, renewal).await;
            }
            _ => {}
        }
        Ok(())
    }

    /// Keeps key and certificate in one write, and only then has the old ones revoked.
    pub(super) async fn install(&self, member: &mut Member, link: &mut Link, renewal: &mut Renewal) {
        let (Renewal::Issued(certified, serial), false) = (&*renewal, member.is_stalled()) else { return };
        let renewed = Binding { certified: Some(certified.clone()), ..member.binding.clone() };
        let kept = renewed.clone();
        if let Err(error) = member.with_store(move |store| store.update_binding(&kept)).await {
            return tracing::warn!(%error, "the new certificate is not kept yet");
        }
        say(link, &Answer::Installed(*serial));
        self.stand(&renewed);
        (member.binding, *renewal) = (renewed, Renewal::None);
    }

    /// Erases before it answers: the clinic must not believe in what a power cut has prevented.
    async fn erase(&mut self, member: &Member, link: &mut Link) -> AgentError {
        self.trial.give_up().await;
        // Nothing may be written after it.
        self.talk.close().await;
        let store = Arc::clone(&member.store);
        if let Err(error) = off_thread(move || store.erase()).await {
            return error.into();
        }
        say(link, &Answer::Erasing);
        let heard = async {
            while !matches!(link.next_event().await, Err(_) | Ok(Event::Disconnected(_) | Event::Closed(_))) {
            }
        };
        tokio::time::timeout(LAST_WORD, heard).await.ok();
        self.provisioner.stand(None);
        let (patient, doctor) = (member.binding.patient.clone(), member.binding.gateway.doctor.clone());
        self.tell(AgentEvent::Identified { patient, doctor, kept: Vec::new() }).await;
        self.tell(AgentEvent::Names(Names { patient: String::new(), ..member.names.clone() })).await;
        AgentError::Revoked(wording::ERASED.to_owned())
    }
}

fn say(link: &mut Link, answer: &Answer) {
    // A session that can say nothing ends by itself.
    if let Err(fault) = link.say(&FromClient::Provision(&encode(answer))) {
        tracing::warn!(%fault, "the gateway's order has no answer");
    }
}
