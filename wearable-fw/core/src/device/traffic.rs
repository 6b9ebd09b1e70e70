//! Session traffic: uploads stored samples oldest first, deletes them once acknowledged, and executes the gateway's
//! instructions. Samples take priority over waveforms.

use alloc::string::ToString;
use core::time::Duration;

use protocol::{
    cadence::{Cadence, Settings},
    id::Seq,
    message::{FromClient, Instruction},
    time::Monotonic,
    vitals::Sample,
    waveform::{Signal, WaveformRequest},
};
use rand_core::CryptoRng;

use super::{Device, Event, refusal, waveforms::Waveforms};
use crate::{
    flash::Flash,
    proximity::Proximity,
    uplink::{Acknowledgement, Limits, StoreError},
};

/// Live samples are dropped while this many frames wait for the host, which bounds the outbox.
const MAX_OUTBOX: usize = 8;

impl<F: Flash, P: Proximity, R: CryptoRng> Device<F, P, R> {
    /// Sends any samples, waveforms and ECG strips that are due.
    pub(super) fn transmit(&mut self, now: Monotonic) {
        self.transmit_with(None, now);
    }

    /// Sends all data that is due. If `newest` is queued behind unacknowledged batches, it is also sent as a live
    /// sample for immediate display.
    pub(super) fn transmit_with(&mut self, newest: Option<&Sample>, now: Monotonic) {
        if !self.line.is_established() {
            return;
        }
        if self.upload.is_none_or(|at| now >= at) {
            // Send the whole backlog now. The next upload is scheduled once the gateway has acknowledged it.
            self.upload = None;
            self.send_samples(now);
            self.send_expedited(now);
            if let Some(sample) = newest.filter(|sample| !self.uplink.is_batched(sample.seq)) {
                self.drain();
                if self.outbox.len() < MAX_OUTBOX {
                    self.send_message(&FromClient::LiveSample(sample), now);
                }
            }
        }
        self.send_waveform(now);
        self.send_strip(now);
    }

    fn send_samples(&mut self, now: Monotonic) {
        let Limits { in_flight, batch_bytes, .. } = self.setup.limits;
        self.uplink.set_batch_bytes(batch_bytes.min(self.pacer.window() as usize / in_flight.max(1)));
        while self.line.is_established() {
            let batch =
                self.uplink.next_batch_with(&mut self.flash, &|flash, lost| self.strips.finding(flash, lost));
            if let Some(gap) = self.uplink.poll_unreadable() {
                self.events.emit(Event::Storage(refusal::UNREADABLE.into()));
                self.events.emit(Event::Lost(gap));
            }
            match batch {
                #[cfg(feature = "delta")]
                Ok(Some(batch)) => {
                    let time = self.clock.now(now);
                    if let Some(Err(fault)) =
                        self.line.session().map(|session| session.send_vitals(&batch, &mut self.delta, time))
                    {
                        self.retry_after_disconnect(fault.to_string(), now);
                    }
                }
                #[cfg(not(feature = "delta"))]
                Ok(Some(batch)) => self.send_message(&FromClient::Vitals(&batch), now),
                Ok(None) => break,
                Err(error) => return self.recover(error),
            }
        }
        let Cadence { sample_ms, upload_ms } = self.settings().cadence();
        if upload_ms > sample_ms && self.uplink.waiting() == 0 {
            self.upload = Some(now + Duration::from_millis(upload_ms.into()));
        }
    }

    fn send_waveform(&mut self, now: Monotonic) {
        self.drain();
        if self.outbox.is_empty()
            && let Some(waveform) = self.waveforms.poll(self.boot, |ms| self.clock.sample_time(ms))
        {
            self.send_message(&FromClient::Waveform(&waveform), now);
        }
    }

    pub(super) fn handle_acknowledgement(&mut self, seq: Seq, now: Monotonic) {
        self.pacer.advance(self.setup.limits.in_flight.try_into().unwrap_or(u32::MAX), now);
        match self.uplink.acknowledge(&mut self.flash, seq) {
            Ok(Acknowledgement::Advanced { .. }) => self.events.emit(Event::Acknowledged(seq)),
            Ok(Acknowledgement::Old) => {}
            Ok(Acknowledgement::Future { .. }) => self.refuse(refusal::UNSENT_ACKNOWLEDGED),
            // The samples remain stored and will be resent.
            Err(error) => self.recover(error),
        }
        self.transmit(now);
    }

    /// Reports a storage error and reopens the sample store if it is corrupt. The failed operation is retried with the
    /// next sample.
    pub(super) fn recover(&mut self, error: StoreError) {
        let is_content = matches!(error, StoreError::Damaged | StoreError::WornOut);
        let recovered = if is_content { self.reopen_uplink(error) } else { Err(error) };
        if let Err(error) = recovered {
            self.events.emit(Event::Storage(error.to_string()));
        }
    }

    pub(super) fn handle_instruction(&mut self, instruction: &Instruction, now: Monotonic) {
        match instruction {
            Instruction::Settings(settings) => self.apply_settings(*settings, now),
            Instruction::Waveform(request) => self.handle_waveform_request(*request, now),
            Instruction::Offer(offer) => self.handle_offer(offer, now),
            Instruction::Chunk(chunk) => self.handle_chunk(chunk, now),
            #[cfg(feature = "provisioning")]
            Instruction::Provision(order) => self.provisioning.queue_order(order),
            #[cfg(not(feature = "provisioning"))]
            Instruction::Provision(_) => {}
            Instruction::Clock(time) => {
                self.clock.forget();
                self.configuration.floor = None;
                self.sync_clock(*time, now);
            }
        }
    }

    fn apply_settings(&mut self, settings: Settings, now: Monotonic) {
        let before = self.configuration.settings.replace(settings);
        if before != Some(settings) {
            if self.try_commit() {
                self.upload = None;
                self.events.emit(Event::Settings(settings));
            } else {
                self.configuration.settings = before;
            }
        }
        self.send_status(now);
    }

    fn handle_waveform_request(&mut self, request: WaveformRequest, now: Monotonic) {
        if request.signal == Signal::ECG_STRIPS && self.strips.is_enabled() {
            return if request.seconds == 0 { self.strips.stop() } else { self.handle_strip_request() };
        }
        if self.waveforms.request(request, now) {
            return self.events.emit(Event::Waveform(request));
        }
        let none = Waveforms::unsupported(request.signal, self.boot, self.sample_time(now));
        self.send_message(&FromClient::Waveform(&none), now);
    }
}
