//! Handles client messages: immediately if they need no disk access, otherwise one at a time through the ward.

use std::{sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_store::vitals::Arrival;
use gateway_ward::{ClientSession, SessionEnd};
use protocol::{
    consult::Request,
    credential::GatewayIdentity,
    endpoint::gateway::{Event, Work},
    error::Fault,
    home::Upload,
    id::{ClientId, DeviceId},
    message::Instruction,
    pacing::FAST_WINDOW,
    vitals::VitalsBatch,
};

use super::{Connection, TaskOutcome};
use crate::{login, login::Refused};

/// Released clients upload chunks larger than the window. After one that took this long, the reply waits as long again,
/// so that a wearable on the same link can get through.
const UPLOAD_PAUSE: Duration = Duration::from_secs(5);

impl Connection {
    /// Queues the endpoint's new events and starts the next one unless a task is still running.
    pub(super) fn process_events(&mut self) {
        while let Some(event) = self.endpoint.poll_event() {
            if self.context.ward.is_production() && gateway_model::settings::is_simulated(&event) {
                self.endpoint.refuse(gateway_model::settings::SIMULATED, self.context.ward.now());
                continue;
            }
            match &event {
                Event::Disconnected(farewell) => self.end = Some(SessionEnd::ByClient(*farewell)),
                Event::Closed(fault) if self.end.is_none() => {
                    self.end = Some(SessionEnd::Lost(fault.to_string()));
                }
                _ if self.handle_immediately(&event) => continue,
                _ => {}
            }
            // If a wearable repeats a request while its samples wait for the disk, answer only the latest.
            self.events.retain(|waiting| !is_repeated_request(waiting, &event));
            let is_vitals = |event: &Event| matches!(event, Event::Vitals(_));
            if is_vitals(&event) && !self.events.iter().any(is_vitals) {
                self.vitals_arrived = self.context.ward.now().wall;
            }
            self.events.push_back(event);
        }
        while self.task.is_none()
            && let Some(event) = self.events.pop_front()
        {
            self.begin(event);
        }
        if self.events.is_empty() {
            // Free the empty queue: capacity for four events takes 3 KiB, and most sessions are usually idle.
            self.events.shrink_to_fit();
        }
    }

    /// Handles the part of a client message that needs no disk access. Returns true if the message is then fully
    /// handled and need not be queued.
    fn handle_immediately(&self, event: &Event) -> bool {
        use ClientId::{Patient, Wearable};
        let is_transient = matches!(
            event,
            Event::LiveSample(_)
                | Event::FirmwareStatus(_)
                | Event::NoReceipt(..)
                | Event::Help(_)
                | Event::Home(_)
        );
        let Some(ClientSession { client, patient, paired, .. }) = &self.admitted else { return is_transient };
        let ward = &self.context.ward;
        match (event, client) {
            (Event::Vitals(batch), Wearable(id)) => {
                ward.show_vitals(*id, patient, *paired, &batch.samples, false);
            }
            (Event::LiveSample(sample), Wearable(id)) => {
                ward.show_vitals(*id, patient, *paired, std::slice::from_ref(sample), true);
            }
            (Event::Status(status), Wearable(id)) => ward.devices().handle_status(*id, patient, status),
            (Event::FirmwareStatus(status), Wearable(id)) => {
                ward.updates().handle_firmware_status(*id, *status);
            }
            (Event::NoReceipt(alert, why), Patient(id)) => {
                ward.broadcasts().handle_no_receipt(*alert, id, *why);
            }
            (Event::Help(help), Patient(id)) => ward.monitoring().handle_help(id, *help),
            (Event::Home(body), Patient(id)) => {
                // A bad upload must not end the session, which also carries calls for help.
                if let Err(fault) = Upload::decode(body).and_then(|upload| ward.home().receive(id, &upload)) {
                    self.record_refusal(&fault);
                }
                let (ward, patient) = (Arc::clone(ward), id.clone());
                tokio::spawn(async move { ward.home().store(&patient).await });
            }
            // A requested waveform is published without waiting for the disk. An unrequested one is queued and
            // rejected later.
            (Event::Waveform(wave), Wearable(id)) => {
                return ward.devices().handle_waveform(*id, wave).is_ok();
            }
            _ => {}
        }
        is_transient
    }

    fn begin(&mut self, event: Event) {
        let ward = Arc::clone(&self.context.ward);
        let client = self.admitted.as_ref().map(|admitted| admitted.client.clone());
        let patient = self.admitted.as_ref().map(|admitted| admitted.patient.clone());
        match (event, client, patient) {
            (Event::Work(work), ..) if !self.endpoint.is_closed() => self.log_in(work),
            (Event::Vitals(batch), Some(ClientId::Wearable(device)), Some(patient)) => {
                let mut batches = vec![batch];
                // Consecutive queued batches share one commit and one acknowledgement.
                while let Some(Event::Vitals(_)) = self.events.front()
                    && let Some(Event::Vitals(batch)) = self.events.pop_front()
                {
                    batches.push(batch);
                }
                let arrival = Arrival { patient, time: self.vitals_arrived };
                self.store_vitals(device, Arc::new(batches), arrival, Duration::ZERO);
            }
            (Event::Status(status), Some(ClientId::Wearable(device)), _) => self.start(async move {
                let offer = ward.updates().firmware_offer(device, status.firmware).await?;
                Ok(offer.map_or(TaskOutcome::Noted, |offer| TaskOutcome::Instruct(Instruction::Offer(offer))))
            }),
            (Event::Waveform(waveform), Some(ClientId::Wearable(device)), _) => {
                // Drop unrequested waveforms, and record the refusal only once per session.
                if let Err(fault) = ward.devices().handle_waveform(device, &waveform)
                    && !std::mem::replace(&mut self.dropped, true)
                {
                    self.record_refusal(&fault);
                }
            }
            (Event::FirmwareRequest(request), Some(ClientId::Wearable(device)), _) => {
                self.start(async move {
                    Ok(TaskOutcome::Instruct(ward.updates().firmware_piece(device, request).await?))
                });
            }
            (Event::Receipt(receipt), Some(ClientId::Patient(_)), Some(patient)) => {
                let keys = self.keys();
                self.start(async move {
                    let (key, gateway) = keys?;
                    let alert_key = gateway.alerts.verifying_key();
                    ward.broadcasts().handle_receipt(patient, key, &alert_key, receipt).await?;
                    Ok(TaskOutcome::Noted)
                });
            }
            (Event::Consult(request), Some(ClientId::Patient(_)), Some(patient)) => {
                let has_blocked_link = ward.now().mono.since(self.replied) >= UPLOAD_PAUSE
                    && matches!(&request, Request::Put(chunk) if chunk.bytes.0.len() > FAST_WINDOW as usize);
                let keys = self.keys();
                self.start(async move {
                    let (key, gateway) = keys?;
                    let reply = Box::pin(ward.messaging().consult(patient, key, gateway, request)).await?;
                    if has_blocked_link {
                        tokio::time::sleep(UPLOAD_PAUSE).await;
                    }
                    Ok(TaskOutcome::Consult(reply))
                });
            }
            (Event::Audit(body), Some(ClientId::Patient(_)), Some(patient)) => {
                let keys = self.keys();
                self.start(async move {
                    Ok(TaskOutcome::Audit(ward.audit().prove(patient, &keys?.1.alerts, &body).await?))
                });
            }
            (Event::Provision(body), Some(client), _) => self.start(async move {
                if let Err(error) = ward.provisioning().handle_answer(&client, &body).await {
                    tracing::warn!(%client, %error, "cannot renew the client's certificate");
                }
                Ok(TaskOutcome::Noted)
            }),
            (Event::Life(life), Some(_), _) => self.start(async move {
                ward.failover().hear_life(&life).await?;
                Ok(TaskOutcome::Noted)
            }),
            (Event::Closed(fault), ..) if !matches!(fault, Fault::PeerSilent(_)) => {
                self.record_refusal(&fault);
            }
            // The endpoint has already rejected any message that this kind of client may not send.
            _ => {}
        }
    }

    /// Returns the patient client's receipt key and the gateway identity that the client has pinned.
    fn keys(&self) -> Result<(VerifyingKey, Arc<GatewayIdentity>), Fault> {
        let keys =
            |admitted: &ClientSession| Some((admitted.receipt_key.clone()?, Arc::clone(&admitted.gateway)));
        self.admitted.as_ref().and_then(keys).ok_or(Fault::DeniedProof("no receipt key"))
    }

    /// Stores samples after the delay `after`. Failed writes are retried, and only stored samples are acknowledged.
    pub(super) fn store_vitals(
        &mut self,
        device: DeviceId,
        batches: Arc<Vec<VitalsBatch>>,
        arrival: Arrival,
        after: Duration,
    ) {
        let ward = Arc::clone(&self.context.ward);
        self.start(async move {
            if !after.is_zero() {
                tokio::time::sleep(after).await;
            }
            let stored = ward.commit_upload(device, Arc::clone(&batches), arrival.clone()).await?;
            Ok(stored.map_or(TaskOutcome::NotStored(device, batches, arrival), TaskOutcome::Stored))
        });
    }

    fn start(&mut self, work: impl Future<Output = Result<TaskOutcome, Refused>> + Send + 'static) {
        self.task = Some(Box::pin(work));
    }

    fn log_in(&mut self, work: Work) {
        if let Work::Proof(proof) = &work {
            self.claimed = Some(proof.client().clone());
        }
        self.logs_in = true;
        let (context, offer) = (Arc::clone(&self.context), self.offer.take());
        self.start(login::step(work, context, self.source, self.arrival.clone(), offer));
    }
}

fn is_repeated_request(before: &Event, now: &Event) -> bool {
    match (before, now) {
        (Event::Status(_), Event::Status(_)) => true,
        (Event::FirmwareRequest(before), Event::FirmwareRequest(now)) => before == now,
        _ => false,
    }
}
