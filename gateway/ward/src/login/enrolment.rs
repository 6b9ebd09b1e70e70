//! Enrolment of a client that presents a pairing code. Its first login confirms the pairing.

use gateway_store::{StoreError, clients::BindingState, offers::Offer};
use protocol::{
    client_error::ClientProtocolError,
    credential::{ClientKind, GatewayIdentity},
    error::Fault,
    id::ClientId,
    pairing::{code::Selector, responder::Enrolment},
};

use super::LoginConnection;
use crate::services::SessionService;

impl SessionService<'_> {
    /// Checks that a code is for a patient's app, so that the portal cannot use up the attempts of a wearable's code.
    ///
    /// # Errors
    /// [`Fault::DeniedCodeUnknown`], [`Fault::LocalStorage`].
    pub async fn require_patient_offer(self, selector: Selector) -> Result<(), Fault> {
        let now = self.ward.now().wall;
        let offers = self.ward.store.read(move |view| view.open_offers(now)).await?;
        let is_open =
            offers.iter().any(|offer| (offer.code.selector, offer.kind) == (selector, ClientKind::Patient));
        is_open.then_some(()).ok_or(Fault::DeniedCodeUnknown)
    }

    /// Uses up one attempt of a pairing code, and commits the new count before returning.
    ///
    /// # Errors
    /// [`Fault::DeniedCodeUnknown`], [`Fault::LocalStorage`].
    pub async fn spend_guess(self, selector: Selector) -> Result<Offer, Fault> {
        let now = self.ward.now().wall;
        let offer = self.ward.store.write(move |ledger| ledger.spend_guess(selector, now)).await?;
        offer.ok_or(Fault::DeniedCodeUnknown)
    }

    /// Stores a client that proved its pairing code as pending until its first login. Returns the client's id and the
    /// gateway keys for it to pin.
    ///
    /// # Errors
    /// [`Fault::DeniedCodeForAnother`], [`Fault::DeniedPairedElsewhere`], [`Fault::LocalStorage`]. If another client
    /// has used the code, a wearable gets [`ClientProtocolError::CodeUsed`]. A patient client gets [`Fault::DeniedBusy`] and
    /// retries, because the other client may be its own interrupted attempt.
    pub async fn enrol(
        self,
        enrolment: &Enrolment,
        offer: &Offer,
        arrival: &LoginConnection,
    ) -> Result<(ClientId, GatewayIdentity), Fault> {
        let id = match enrolment.wanted() {
            Some(ClientId::Wearable(device)) => ClientId::Wearable(*device),
            _ => ClientId::Patient(offer.patient.clone()),
        };
        if matches!(id, ClientId::Wearable(device) if self.ward.state().devices.only_sends(device)) {
            return Err(Fault::DeniedUnknown);
        }
        let pinned = enrolment.binding(id.clone())?;
        let (granted, pins) = self.ward.keyring().to_grant(arrival.tls_key.map(|(n, _)| n))?;
        let pins = arrival.pins(pins, true);
        let (name, selector, now) = (enrolment.name().cloned(), enrolment.selector(), self.ward.now().wall);
        let (replaces, wanted, is_phone) = (offer.replaces, id.clone(), arrival.is_phone);
        let kept = self.ward.store.write(move |ledger| {
            if let Some(active) = ledger.client(&wanted)?
                && active.standing == BindingState::Active
                && matches!(wanted, ClientId::Patient(_))
                && !replaces
            {
                return Err(StoreError::AlreadyPaired {
                    since: active.paired_at,
                    last_seen: active.last_seen,
                });
            }
            ledger.enrol_pending(&pinned, name.as_ref(), selector, now)?;
            if is_phone {
                ledger.mark_phone(&wanted)?;
            }
            ledger.pin(&wanted, pinned.login.key_id(), pins)
        });
        match kept.await {
            Ok(()) => {
                if matches!(id, ClientId::Wearable(_)) {
                    let at = self.ward.now().mono;
                    self.ward.state().refusals.has_paired(&arrival.source, at);
                }
                Ok((id, granted))
            }
            Err(StoreError::CodeInUse) => {
                self.ward.store.write(move |ledger| ledger.give_back_guess(selector)).await?;
                let tries_again = matches!(id, ClientId::Patient(_));
                Err(if tries_again {
                    Fault::DeniedBusy
                } else {
                    Fault::Mistake(ClientProtocolError::CodeUsed)
                })
            }
            Err(error) => Err(error.into()),
        }
    }
}
