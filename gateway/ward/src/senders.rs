//! Wearables that only send: old boxes, and a hospital's devices. They are not paired and have no login, so a person or a first
//! message gives them to a patient, and whoever has checked their key seats them.

use std::sync::Arc;

use gateway_model::journal::{Client, Happening};
use gateway_store::{Ledger, StoreError};
use host::entropy::system_rng;
use protocol::{
    error::Fault,
    id::{ClientId, DeviceId, KeyId, PatientId, Seq, SessionId, WearableName},
    time::UnixMillis,
};
use rand_core::Rng;
use tokio::sync::{SetOnce, mpsc};

use crate::{
    admission::Seat,
    local,
    pairing::PeopleError,
    people::StayError,
    services::InputService,
    state::sessions::{
        LeavingSession,
        roster::{End, Outbound, QUEUE, SessionHandle},
    },
};

/// One that is in session. A gateway that stops waits until this is dropped.
#[derive(Debug)]
pub struct Seated {
    /// Since when the patient wears it.
    pub worn: UnixMillis,
    /// The number after its last stored sample.
    pub(crate) next: Seq,
    seat: Seat,
}

/// What the ward wants of a session.
#[derive(Debug)]
pub struct Orders {
    pub queue: mpsc::Receiver<Box<Outbound>>,
    pub end: Arc<SetOnce<End>>,
}

impl Seated {
    pub const fn patient(&self) -> &PatientId {
        &self.seat.patient
    }

    pub fn leaving(&self) -> LeavingSession {
        let Seat { client, patient, session, .. } = &self.seat;
        LeavingSession { client: client.clone(), patient: patient.clone(), session: *session }
    }
}

impl InputService<'_> {
    /// Begins a session; `None`: it is nobody's. Nothing is written: a disk that takes nothing keeps no values off the screens.
    pub(crate) async fn seat_sender(
        self,
        device: DeviceId,
        source: &str,
    ) -> Result<Option<(Seated, Orders)>, Fault> {
        let read = self.ward.store.read(move |view| {
            Ok((view.client(&ClientId::Wearable(device))?, view.next_seq(device)?, view.wearers_of(device)?))
        });
        let (enrolled, next, wearers) = read.await.map_err(|error| local(&error))?;
        let (client, now) = (ClientId::Wearable(device), self.ward.now());
        let enrolled = enrolled.filter(|enrolled| {
            enrolled.only_sends() && !self.ward.state().sessions.is_revoked(&client, enrolled.key_id)
        });
        let Some(enrolled) = enrolled else { return Ok(None) };
        let ((queue, inbox), ended) = (mpsc::channel(QUEUE), Arc::new(SetOnce::new()));
        let end = Arc::clone(&ended);
        let session = SessionId::from_bytes(random());
        let handle = SessionHandle {
            session,
            since: now.wall,
            order: (enrolled.paired_at, now.mono),
            source: source.into(),
            post_quantum: false,
            takes_probes: false,
            asked: None,
            trusts: None,
            has_next_keys: false,
            queue,
            end,
        };
        let seat = {
            let mut state = self.ward.state();
            if state.sessions.is_stopping() || state.sessions.is_off() {
                return Err(Fault::DeniedBusy);
            }
            state.sessions.open(&client, enrolled.key_id, handle, None, now.mono)?;
            state.devices.entry(device, now.mono).enter(false, wearers, now.mono);
            Seat {
                ward: self.ward.shared(),
                client: client.clone(),
                patient: enrolled.patient.clone(),
                session,
            }
        };
        self.ward.sessions().refuse_if_ended_meanwhile(&client, enrolled.key_id).await?;
        self.ward.happened(Happening::Session {
            client: Client { id: client, patient: enrolled.patient },
            session,
            resumed: false,
            post_quantum: false,
            source: source.into(),
        });
        Ok(Some((Seated { worn: enrolled.paired_at, next, seat }, Orders { queue: inbox, end: ended })))
    }
}

/// Gives one that is nobody's to a patient who is here, and notes what is `told` of that; `false`: it is theirs already.
pub(crate) fn give(
    ledger: &Ledger<'_>,
    device: DeviceId,
    name: &WearableName,
    to: PatientId,
    told: &Happening,
    now: UnixMillis,
) -> Result<Result<bool, PeopleError>, StoreError> {
    let wearer = ledger.client(&ClientId::Wearable(device))?.map(|client| client.patient);
    Ok(match (ledger.person(&to)?, wearer) {
        (None, _) => Err(PeopleError::NoPatient(to)),
        (Some(person), _) if person.discharged.is_some() => Err(StayError::Gone { id: to }.into()),
        (_, Some(wearer)) if wearer == to => Ok(false),
        (_, Some(wearer)) => Err(PeopleError::Worn(name.clone(), wearer)),
        (_, None) => {
            ledger.bind_sender(device, name, KeyId::from_bytes(random()), &to, now)?;
            ledger.note(told, now)?;
            Ok(true)
        }
    })
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    system_rng().fill_bytes(&mut bytes);
    bytes
}
