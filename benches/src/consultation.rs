//! Benchmarks a patient client on a busy gateway: latency with and without a photo upload, and the time to open
//! conversations of different lengths.

use std::{collections::BTreeSet, fmt::Write, fs, path::Path, sync::Arc, time::Duration};

use gateway::ward::alarms::Condition;
use gateway_model::{
    actor::Actor,
    event::WardEvent,
    journal::{ConsultationStep, JournalEvent},
    view::{AlertKind, MessageState},
};
use gateway_ward::{
    Ward,
    alerts::AlertRequest,
    pairing::{Invitation, OFFER_LIFETIME},
};
use host::datadir::DataDir;
use patient::{
    agent::{Agent, AgentCommand, AgentConfig, AgentEvent, AgentHandle},
    conversation::{ConversationAction, Draft, Source},
    link::LinkSettings,
    store::StoreLocation,
};
use protocol::{
    consult::MAX_FILE,
    credential::ClientKind,
    id::{MessageId, PatientId},
    pairing::code::PairingCode,
};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use tokio::{
    runtime::Runtime,
    sync::{broadcast::error::RecvError, mpsc},
    task::{JoinHandle, JoinSet},
};

use crate::{
    alarms::{SAMPLE_BACKDATE, format_ms, percentile},
    clinic::Clinic,
    table,
};

/// Delay between latency probes, which spreads them over the whole upload.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
const MINUTE: Duration = Duration::from_secs(60);

fn bench_actor() -> Actor {
    Actor::program("a bench")
}

/// Subscribes immediately, and returns a future that waits for the next matching event.
fn next(ward: &Ward, is_it: impl Fn(&WardEvent) -> bool) -> impl Future<Output = ()> {
    let mut events = ward.subscribe();
    async move {
        loop {
            match events.recv().await {
                Ok(event) if is_it(&event) => return,
                Err(RecvError::Closed) => panic!("the gateway stopped unexpectedly"),
                _ => {}
            }
        }
    }
}

/// A simulated patient's computer with its own runtime and data directory.
struct Computer<'a> {
    clinic: &'a Clinic,
    runtime: Runtime,
    patient: PatientId,
    folder: tempfile::TempDir,
}

/// A running patient client.
struct RunningClient {
    commands: mpsc::Sender<AgentCommand>,
    ended: JoinHandle<()>,
}

impl Computer<'_> {
    /// Starts the patient client and waits for a matching event.
    async fn start(&self, code: Option<PairingCode>, is_it: fn(&AgentEvent) -> bool) -> RunningClient {
        let config = AgentConfig { id: None, doctor: None, code, asks_for_code: false, acknowledges: false };
        let (place, link) = (
            StoreLocation::Folder(self.folder.path().join("patient")),
            self.clinic.gateway().facts().patients,
        );
        let (AgentHandle { mut events, commands }, task) = {
            let _inside = self.runtime.enter();
            Agent::start(config, place, LinkSettings::to(link.to_string()))
        };
        while !is_it(&events.recv().await.unwrap()) {}
        let ended = self.runtime.spawn(async move {
            while events.recv().await.is_some() {}
            task.await.unwrap().unwrap();
        });
        RunningClient { commands, ended }
    }

    /// Triggers an asystole, then sends this client an emergency broadcast. Returns the latencies of the alarm, the
    /// sample's commit and the broadcast's receipt.
    async fn probe(&self, heart: usize) -> [Duration; 3] {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let (ward, clock, patient_id) =
            (self.clinic.gateway().ward(), self.clinic.clock, format!("P{heart:04}"));
        let alarm = next(
            ward,
            |event| matches!(event, WardEvent::Happened(JournalEvent::Alarm { condition: Condition::NoHeartbeat, patient: Some(patient), .. }) if patient.as_str() == patient_id),
        );
        let stored = next(
            ward,
            |event| matches!(event, WardEvent::Vitals { patient, sample, .. } if *patient == patient_id && serde_json::to_string(sample).unwrap().contains("no beat")),
        );
        let (sent, _) = self.clinic.stop_heart(heart).await;
        let since = || clock.elapsed() - sent;
        let (alarm, stored) = tokio::join!(
            async {
                alarm.await;
                since()
            },
            async {
                stored.await;
                since()
            }
        );
        let (begin, to) = (clock.elapsed(), Some(BTreeSet::from([self.patient.clone()])));
        let request = AlertRequest {
            text: "Fire".into(),
            kind: AlertKind::Emergency,
            to,
            expires_in: MINUTE,
            cancels: None,
            by: bench_actor(),
        };
        let report = ward
            .broadcasts()
            .await_receipts(ward.broadcasts().raise_alert(request).await.unwrap(), MINUTE)
            .await
            .unwrap();
        assert!(report.missing.is_empty());
        [alarm, stored, clock.elapsed() - begin]
    }

    async fn measure_during_uploads(&self, program: &RunningClient, pictures: usize, file: &Path) -> String {
        let (ward, clock) = (self.clinic.gateway().ward(), self.clinic.clock);
        let (mut hearts, mut busy, mut quiet, mut took) =
            (1..self.clinic.patients(), Vec::new(), Vec::new(), Vec::new());
        for _ in 0..pictures {
            let came = next(ward, |event| {
                matches!(
                    event,
                    WardEvent::Happened(JournalEvent::Consultation {
                        step: ConsultationStep::FileCame { is_good: true, .. },
                        ..
                    })
                )
            });
            let (begin, draft) =
                (clock.elapsed(), Draft { text: String::new(), file: Some(Source::Path(file.into())) });
            let has_come = std::cell::OnceCell::new();
            program.commands.send(AgentCommand::Talk(ConversationAction::Say(draft))).await.unwrap();
            let probing = async {
                // Each patient can go into asystole only once, so reserve half of them for the baseline without an
                // upload.
                while has_come.get().is_none() && hearts.len() > busy.len() + 1 {
                    busy.push(self.probe(hearts.next().unwrap()).await);
                }
            };
            tokio::join!(
                async {
                    came.await;
                    has_come.get_or_init(|| clock.elapsed() - begin)
                },
                probing
            );
            took.extend(has_come.get());
            while quiet.len() < busy.len() {
                quiet.push(self.probe(hearts.next().unwrap()).await);
            }
        }
        let mut table = format!(
            "| {} measurements each | median | median during upload | ratio | worst | worst during upload |\n|---|---:|---:|---:|---:|---:|\n",
            busy.len()
        );
        for (at, what) in [
            "from sample to alarm",
            "from sample to commit",
            "from emergency broadcast to the uploading patient's receipt",
        ]
        .iter()
        .enumerate()
        {
            let of = |percent| {
                [&quiet, &busy]
                    .map(|all| percentile(&all.iter().map(|times| times[at]).collect::<Vec<_>>(), percent))
            };
            let ([without, with], [worst, worst_with]) = (of(50), of(100).map(format_ms));
            writeln!(
                table,
                "| {what} | {} | {} | {:.1} | {worst} | {worst_with} |",
                format_ms(without),
                format_ms(with),
                with.div_duration_f64(without)
            )
            .unwrap();
        }
        table + &format!("\nThe median photo upload takes {:.1} s.\n", percentile(&took, 50).as_secs_f64())
    }

    async fn measure_conversation_lengths(&self, mut program: RunningClient, lengths: &[u64]) -> String {
        let (ward, clock) = (self.clinic.gateway().ward(), self.clinic.clock);
        let mut table = String::from(
            "| messages | staff open the last 50 | ratio | the patient app starts and shows them |\n|---:|---:|---:|---:|\n",
        );
        let (mut count, mut shortest) = (
            ward.messaging().messages(&self.patient, 1, None, &bench_actor()).await.unwrap().messages[0]
                .number,
            None,
        );
        for length in lengths {
            let writing = async {
                let mut sending = JoinSet::new();
                for n in count..*length {
                    let (ward, patient, id) = (
                        Arc::clone(ward),
                        self.patient.clone(),
                        MessageId::from_bytes(u128::from(n).to_be_bytes()),
                    );
                    let text = "Keep it dry, and write again tomorrow if it is still red.";
                    sending.spawn_on(
                        async move {
                            ward.messaging()
                                .send_message(&patient, id, text, None, &bench_actor())
                                .await
                                .unwrap()
                        },
                        self.runtime.handle(),
                    );
                    if sending.len() >= 16 {
                        sending.join_next().await.unwrap().unwrap();
                    }
                }
                sending.join_all().await;
            };
            writing.await;
            let last = ward.messaging().await_delivery(&self.patient, *length, 3 * MINUTE).await.unwrap();
            assert_eq!(last.state, MessageState::Delivered);
            count = *length;
            let mut opened = Vec::new();
            for reader in 0..21 {
                let begin = clock.elapsed();
                ward.messaging()
                    .messages(&self.patient, 50, None, &Actor::program(&format!("reader {reader}")))
                    .await
                    .unwrap();
                opened.push(clock.elapsed() - begin);
            }
            drop(program.commands);
            program.ended.await.unwrap();
            // Wait for the data directory's lock. A real client would release it immediately when its process exits.
            while DataDir::open(&self.folder.path().join("patient")).is_err() {
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
            let (begin, opened) = (clock.elapsed(), percentile(&opened, 50));
            program = self.start(None, |event| matches!(event, AgentEvent::Conversation(_))).await;
            let ratio = opened.div_duration_f64(*shortest.get_or_insert(opened));
            writeln!(
                table,
                "| {length} | {} | {ratio:.1} | {} |",
                format_ms(opened),
                format_ms(clock.elapsed() - begin)
            )
            .unwrap();
        }
        table
    }
}

/// Runs the consultation benchmark and returns Markdown tables.
#[must_use]
pub fn measure(wearables: usize, pictures: usize, lengths: &[u64]) -> String {
    let clinic = Clinic::open(wearables, SAMPLE_BACKDATE);
    // Use the target directory: the default temporary directory may be in RAM, where commits are unrealistically fast.
    let folder = tempfile::tempdir_in(table::target()).unwrap();
    let (mut picture, file) = (vec![0; MAX_FILE as usize], folder.path().join("wound.jpg"));
    ChaCha8Rng::seed_from_u64(1).fill_bytes(&mut picture);
    picture[..3].copy_from_slice(b"\xff\xd8\xff");
    fs::write(&file, picture).unwrap();
    let computer = Computer {
        clinic: &clinic,
        runtime: Runtime::new().unwrap(),
        patient: "P0000".parse().unwrap(),
        folder,
    };
    let invitation = Invitation {
        kind: ClientKind::Patient,
        patient: computer.patient.clone(),
        replaces: false,
        code: None,
        network: None,
        lifetime: OFFER_LIFETIME,
        by: bench_actor(),
    };
    clinic.run(Box::pin(async {
        let code = clinic.gateway().ward().pairing().invite(invitation).await.unwrap().code.parse().ok();
        let program = computer.start(code, |event| matches!(event, AgentEvent::Session { .. })).await;
        // Wait until every wearable has reported a normal heartbeat.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let times = computer.measure_during_uploads(&program, pictures, &file).await;
        format!("{times}\n{}", computer.measure_conversation_lengths(program, lengths).await)
    }))
}
