//! The only door to the ward for people and scripts: a [`Request`], the right that it needs, and [`By`] whom it is done. A new
//! request is named in `request`, carried out here, and done in the ward.

mod access;
mod audit;
mod browser;
pub mod channels;
mod consultation;
mod errors;
mod fhir;
#[cfg(any(test, feature = "test-support"))]
pub mod fixtures;
mod jwt;
mod keys;
mod legacy;
mod login;
mod own_keys;
mod permissions;
mod provisioning;
mod record;
pub mod scorers;
mod snapshot;
pub mod socket;
mod staff;
mod viewer;
mod web_settings;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crypto::identity::VerifyingKey;
use gateway_ingest::station::Station;
use gateway_model::{
    actor::By,
    arguments::{Assignment, RECENT_EVENTS},
    errors::usage,
    event::rfc3339,
    journal::Shown,
    limits::Limits,
    request::Request,
    settings::Facts,
    text::replaced,
    view::{AlertKind, HoursKind, LimitsView, ShiftsView},
};
use gateway_replication::backup::Backup;
use gateway_reports::handover::Style;
use gateway_ward::{
    Ward,
    alerts::AlertRequest,
    errors::people,
    handover,
    pairing::{Invitation, LONGEST_OFFER, OFFER_LIFETIME},
};
use host::{
    Boxed,
    exit::{Exit, Stop},
};
use protocol::{
    cadence::{Interval, Settings},
    id::PatientId,
    pairing::{code::PairingCode, network::NetworkCredentials},
    time::UnixMillis,
    waveform::{MAX_SECONDS, Signal},
};
use provision::token::Scan;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use self::{
    browser::Browsers,
    consultation::{message_id, piece},
    errors::{alarms, alerts, backup, store, wearables},
    keys::keys,
    legacy::legacy,
    login::{Proved, Tries},
    provisioning::{provisioning, typed},
    snapshot::Pictures,
    staff::staff,
};
pub use self::{
    browser::{Entry, Served, Session},
    snapshot::Values,
    viewer::Viewer,
};

/// Rows of the journal that are listed at once.
pub const MOST_ROWS: u32 = 10_000;
/// Longest name of a reader.
const MAX_READER: usize = 64;
/// Longest that a reader may wait for what comes next, or somebody for a copy.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// What is asked for is done here, whichever way it came.
#[derive(Debug)]
pub struct Api {
    pub ward: Arc<Ward>,
    facts: Facts,
    limits: Limits,
    backup: Arc<Backup>,
    primary: Arc<gateway_replication::Primary>,
    simulator: Option<provisioning::Simulator>,
    pictures: Pictures,
    tries: tokio::sync::Mutex<Tries>,
    proved: Proved,
    browsers: Browsers,
    old_peer: Option<jwt::OldPeer>,
    exports: record::Exports,
    pub chats: channels::Chats,
    station: Arc<Station>,
    /// Who asked the gateway to stop.
    stopping: watch::Sender<Option<By>>,
}

impl Api {
    pub fn new(
        ward: Arc<Ward>,
        facts: Facts,
        limits: Limits,
        backup: Arc<Backup>,
        primary: Arc<gateway_replication::Primary>,
    ) -> Self {
        let (pictures, tries) = (Pictures::new(), tokio::sync::Mutex::default());
        let station = Station::new(Arc::clone(&ward), facts.clone());
        Self {
            old_peer: None,
            exports: record::Exports::default(),
            ward,
            facts,
            station,
            limits,
            backup,
            primary,
            simulator: None,
            pictures,
            tries,
            proved: Proved::default(),
            browsers: Browsers::default(),
            chats: channels::Chats::default(),
            stopping: watch::Sender::new(None),
        }
    }

    /// Who asked the gateway to stop, when somebody does.
    pub fn stopping(&self) -> watch::Receiver<Option<By>> {
        self.stopping.subscribe()
    }

    async fn named(&self, typed: &str) -> Result<PatientId, Stop> {
        self.ward.named(typed).await.map_err(people)
    }

    /// Does what was asked, if whoever asks may.
    ///
    /// # Errors
    /// A [`Stop`] with a code for programs and a sentence for people.
    pub fn carry_out<'a>(&'a self, request: Request, by: &'a By) -> Boxed<'a, Result<Value, Stop>> {
        Box::pin(self.answer(request, by))
    }

    async fn answer(&self, request: Request, by: &By) -> Result<Value, Stop> {
        if let Err(refusal) = self.allow(&request, by).await {
            if request.is_provisioning() {
                self.station.note_refusal(&refusal, by);
            }
            self.note_refusal(&request, by).await;
            return Err(refusal);
        }
        if self.facts.is_only_shown && !request.right().only_reads() {
            let said = "this is a backup that is only looked at; nothing can be changed in it";
            return Err(Stop::new(Exit::Failed, said).coded("only_shown"));
        }
        let ward = &self.ward;
        let replaced_since = ward.replaced_since();
        // Whatever an old copy would change or send, nobody would see it.
        if let Some(since) = replaced_since
            && request.right().is_lost_in_an_old_copy()
            && !matches!(request, Request::Offers { .. } | Request::Tokens {})
        {
            return Err(
                Stop::new(Exit::Failed, format!("not done: {}", replaced(&rfc3339(since)))).coded("old_copy")
            );
        }
        let shown = request.shows(by, self.ward.now().wall);
        let answer = match request {
            Request::Status {} => {
                ward.measure_store().await;
                value(&self.status(&ward.paired().await.map_err(store)?))
            }
            Request::Patients {} => {
                value(&self.seen(by, ward.patients().await.map_err(store)?, |bed| Some(&bed.id)))
            }
            Request::People { all } => {
                value(&self.seen(by, ward.people(all).await.map_err(store)?, |person| Some(&person.id)))
            }
            Request::Person { patient } => {
                let patient = self.named(&patient).await?;
                value(&ward.refresh(&patient).await.map_err(people)?)
            }
            Request::Admit { patient, person } => {
                let patient = match patient {
                    Some(patient) => Some(self.named(&patient).await?),
                    None => None,
                };
                value(&ward.admit_person(patient, person, by).await.map_err(people)?)
            }
            Request::EditPatient { patient, person } => {
                let patient = self.named(&patient).await?;
                value(&ward.edit_person(&patient, person, by).await.map_err(people)?)
            }
            Request::Standby { patient, until_ms } => {
                let patient = self.named(&patient).await?;
                value(&ward.standby(&patient, until_ms.map(UnixMillis), by).await.map_err(people)?)
            }
            Request::Discharge { patient } => {
                let patient = self.named(&patient).await?;
                // It would outlast their stay, with no name or telephone number beside it.
                if ward.calls_in_vain(&patient) {
                    let said = format!(
                        "not discharged: {patient} has called for help, and nobody has taken that call; take it first"
                    );
                    return Err(Stop::new(Exit::Failed, said).coded("alarm_open"));
                }
                value(&ward.discharge(&patient, by).await.map_err(people)?)
            }
            Request::Clinic { name: None, phone: None } => value(&ward.clinic()),
            Request::Clinic { name, phone } => {
                value(&ward.name_clinic(name, phone, by).await.map_err(people)?)
            }
            Request::Staff {} => value(&ward.staff()),
            Request::AddStaff { name, role, pin, again } => {
                value(&self.add_staff(&name, &role, pin, again, by).await?)
            }
            Request::RemoveStaff { name } => value(&ward.remove_member(&name, by).await.map_err(staff)?),
            Request::ChangePin { name, pin } => value(&self.change_pin(&name, pin, by).await?),
            Request::Duty { name, on, patient } => {
                let patient = match patient {
                    Some(patient) => Some(self.named(&patient).await?),
                    None => None,
                };
                value(&ward.set_duty(&name, on, patient, by).await.map_err(staff)?)
            }
            Request::Channels {} => value(&self.channels(by)),
            Request::AddChannel { name, kind, address, names } => {
                self.add_channel(&name, (kind, address), names, by).await
            }
            Request::RemoveChannel { name, kind } => self.remove_channel(&name, kind, by).await,
            Request::TestChannel { name } => self.test_channel(&name, by).await,
            Request::Hours { kind } => {
                value(&Vec::from_iter(ward.timetables().iter().filter(|one| one.kind == kind)))
            }
            Request::Rota { name, hours } => self.set_hours(&name, HoursKind::Rota, &hours, by).await,
            Request::QuietHours { name, hours } => self.set_hours(&name, HoursKind::Quiet, &hours, by).await,
            Request::Tokens {} => value(&ward.tokens()),
            Request::CreateToken { role, valid_ms, label } => {
                value(&self.create_token(&role, valid_ms, label, by).await?)
            }
            Request::RevokeToken { number } => value(&ward.revoke_token(number, by).await.map_err(staff)?),
            Request::Trend { patient, since_ms, until_ms, step_ms, .. } => {
                let patient = self.named(&patient).await?;
                let (since, until) = (UnixMillis(since_ms), UnixMillis(until_ms));
                let step = Duration::from_millis(step_ms);
                value(&ward.trend(&patient, since, until, step).await.map_err(people)?)
            }
            // Not through `seen`: it has ids, and no name or value.
            Request::Wearables {} => value(&ward.wearables().await.map_err(store)?),
            Request::DeviceNames {} => {
                value(&ward.store().list(|view| view.device_names()).await.map_err(store)?)
            }
            Request::Alarms { past: None, patient: None } => {
                ward.watch_over();
                value(&self.seen(by, ward.alarms(), |alarm| alarm.patient.as_deref()))
            }
            Request::Alarms { past, patient } => {
                let patient = match patient {
                    Some(patient) => Some(self.named(&patient).await?),
                    None => None,
                };
                let past = past.unwrap_or(MOST_ROWS).min(MOST_ROWS);
                let past = match patient {
                    Some(_) => ward.past_alarms(patient, past).await,
                    None => ward.visible_alarms(past, |patient| self.sees(by, patient.as_str())).await,
                };
                let past = past.map_err(store)?;
                value(&self.seen(by, past, |alarm| alarm.patient.as_deref()))
            }
            Request::Alarm { alarm } => {
                let episode = ward.alarm(alarm).await.map_err(alarms)?;
                episode.alarm.patient.iter().try_for_each(|patient| self.must_see(by, patient))?;
                self.has_shown(episode.alarm.patient.clone().map(|id| (Shown::Alarms, Some(id))), by).await;
                value(&episode)
            }
            Request::TakeAlarm { alarm, name } => {
                value(&ward.take_alarm(alarm, by, name.as_deref()).await.map_err(alarms)?)
            }
            Request::PassAlarm { alarm, name } => {
                value(&ward.pass_alarm(alarm, by, name.as_deref()).await.map_err(alarms)?)
            }
            Request::Silence { time_ms } => {
                let time = ward.silence(Duration::from_millis(time_ms), by);
                value(&u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
            }
            Request::Limits { patient, profile, own } => {
                let patient = self.named(&patient).await?;
                let own = own.unwrap_or_default();
                value(&LimitsView::new(&ward.limit(&patient, profile, own, by).await.map_err(alarms)?))
            }
            Request::PreviewLimits { patient, profile, own } => {
                for (sign, range) in &own {
                    range.map_or(Ok(()), |range| range.check(*sign)).map_err(|error| alarms(error.into()))?;
                }
                let current = ward.limit(&self.named(&patient).await?, None, [].into(), by).await;
                value(&LimitsView::new(&current.map_err(alarms)?.changed(profile, &own)))
            }
            Request::News2 { patient } => {
                let patient = match patient {
                    Some(patient) => Some(self.named(&patient).await?),
                    None => None,
                };
                let mut scores = ward.news2(patient.as_ref()).map_err(people)?;
                if let (Some(patient), [score]) = (&patient, &mut scores[..]) {
                    score.observed = ward.observed(patient).await.map_err(people)?;
                }
                value(&self.seen(by, scores, |score| Some(&score.patient)))
            }
            Request::Observe { patient, observation } => {
                let patient = self.named(&patient).await?;
                value(&ward.observe(&patient, observation, by).await.map_err(people)?)
            }
            Request::WithdrawObservation { patient, number } => {
                let patient = self.named(&patient).await?;
                value(&ward.withdraw_observation(&patient, number, by).await.map_err(people)?)
            }
            Request::OxygenScale { patient, scale } => {
                let patient = self.named(&patient).await?;
                if !matches!(scale, 1 | 2) {
                    return Err(usage("NEWS2 has the oxygen scales 1 and 2"));
                }
                value(&ward.order_scale(&patient, scale == 2, by).await.map_err(people)?)
            }
            Request::Rehearse { patients, since_ms, profile, own } => {
                let mut whose = Vec::with_capacity(patients.len());
                for patient in patients {
                    let patient = self.named(&patient).await?;
                    self.must_see(by, patient.as_str())?;
                    whose.push(patient);
                }
                let mut all =
                    ward.rehearse(whose, UnixMillis(since_ms), profile, &own).await.map_err(alarms)?;
                all.retain(|one| self.shows(&one.patient, Shown::Vitals, by));
                value(&all)
            }
            Request::Shifts {} => {
                let shifts = ward.shifts().await.map_err(store)?;
                value(&ShiftsView { beds: self.seen(by, shifts.beds, |bed| Some(&bed.patient)), ..shifts })
            }
            Request::AlarmTimes { times: None } => value(&ward.alarm_times()),
            Request::AlarmTimes { times: Some(times) } => {
                value(&ward.set_alarm_times(times, by).await.map_err(alarms)?)
            }
            Request::AlarmReminders { reminders: None } => value(&ward.alarm_reminders()),
            Request::AlarmReminders { reminders: Some(reminders) } => {
                value(&ward.set_alarm_reminders(reminders, by).await.map_err(alarms)?)
            }
            Request::Unmonitor { patient, sign } => {
                value(&ward.unmonitor(&self.named(&patient).await?, sign, by).await.map_err(people)?)
            }
            Request::Alerts { limit } => {
                let reports = ward.alerts(limit).await.map_err(alerts)?;
                value(&reports.into_iter().map(|report| self.seen_report(by, report)).collect::<Vec<_>>())
            }
            Request::ValidAlerts {} => {
                let reports = ward.valid_alerts().await.map_err(alerts)?;
                value(&reports.into_iter().map(|report| self.seen_report(by, report)).collect::<Vec<_>>())
            }
            Request::Proof { alert } => {
                self.must_see_all(by)?;
                value(&ward.proof(&alert).await.map_err(alerts)?)
            }
            Request::Drill { wait_ms } => {
                let wait = Duration::from_millis(wait_ms).min(LONGEST_WAIT);
                value(&ward.drill(wait, by).await.map_err(alerts)?)
            }
            Request::Refusals { limit } => value(&ward.refusals(limit)),
            Request::Offers { patient } => {
                let mut offers = ward.offers().await.map_err(people)?;
                offers.retain(|offer| self.may_pair(by, &offer.patient));
                if let Some(patient) = patient {
                    let patient = self.named(&patient).await?;
                    offers.retain(|offer| offer.patient == patient.as_str());
                }
                value(&offers)
            }
            Request::DisconnectAll {} => value(&ward.disconnect_all(by)),
            Request::Pair { kind, patient, replace, code, network, valid_ms } => {
                let lifetime = valid_ms.map_or(OFFER_LIFETIME, Duration::from_millis);
                if lifetime > LONGEST_OFFER {
                    return Err(usage("a code works for at most 7 days"));
                }
                let network =
                    network.map(|(ssid, passphrase)| NetworkCredentials::new(ssid, passphrase.into()));
                let invitation = Invitation {
                    kind: kind.parse().map_err(usage)?,
                    patient: self.named(&patient).await?,
                    replaces: replace,
                    code: code
                        .map(|code| code.parse::<PairingCode>())
                        .transpose()
                        .map_err(gateway_model::errors::no_code)?,
                    network: network.transpose().map_err(usage)?,
                    lifetime,
                    by: by.clone(),
                };
                value(&ward.invite(invitation).await.map_err(people)?)
            }
            Request::Devices {} => value(&ward.devices().await.map_err(store)?),
            Request::Provisioning {} => value(&self.station.view(by)),
            Request::ProvisionStart { assignment } => {
                value(&self.station.start(self.plan(assignment).await?, by).await.map_err(provisioning)?)
            }
            Request::ProvisionScan { text, start } => {
                value(&self.provision(self.scanned(Scan::parse(&text), by)?, start, by).await?)
            }
            Request::ProvisionPair { device_id, pairing_code, pairing_token } => {
                let target = self.scanned(Scan::of(&device_id, &pairing_code, &pairing_token), by)?;
                value(&self.provision(target, Some(Assignment::default()), by).await?)
            }
            Request::ProvisionEnter { code, address, serial, start } => {
                value(&self.provision(typed(&code, address.as_deref(), serial)?, start, by).await?)
            }
            Request::ProvisionRetry {} => value(&self.station.retry(by).await.map_err(provisioning)?),
            Request::ProvisionCancel {} => value(&self.station.cancel(by).await.map_err(provisioning)?),
            Request::ProvisionSimulate {} => value(&self.simulate(by).await?),
            Request::Reprovision { device, assignment, confirmed } => {
                let plan = self.plan(assignment).await?;
                value(&self.station.reprovision(&device, plan, confirmed, by).await.map_err(provisioning)?)
            }
            Request::ProvisionReset { device, confirmed } => {
                value(&ward.reset_device(&device, confirmed, by).await.map_err(provisioning)?)
            }
            Request::FactoryReset { device, confirmed } => {
                value(&ward.factory_reset(&device, confirmed, by).await.map_err(provisioning)?)
            }
            Request::ImportManifest { manifest, key } => {
                value(&self.import_manifest(&manifest, key, by).await?)
            }
            Request::Legacy {} => value(&ward.legacy_devices().await.map_err(store)?),
            Request::LegacyImport { keys } => value(&self.import_legacy(keys, by).await.map_err(legacy)?),
            Request::LegacyAssign { name, patient } => {
                let patient = self.named(&patient).await?;
                value(&ward.assign_legacy(&name, &patient, by).await.map_err(legacy)?)
            }
            Request::LegacyRemove { name } => value(&ward.remove_legacy(&name, by).await.map_err(legacy)?),
            Request::Keys { device } => value(&ward.keys(device.as_deref()).await.map_err(keys)?),
            Request::KeysProvision { devices } => self.provision_keys(&devices, by).await,
            Request::KeysRotate { devices, grace_ms } => self.rotate_keys(&devices, grace_ms, by).await,
            Request::KeysRevoke { devices } => value(&self.revoke_keys(&devices, by).await?),
            Request::KeysImport { keys } => value(&self.import_keys(keys, by).await?),
            Request::KeysExport { devices } => self.export_keys(&devices, by).await,
            Request::KeysAssign { device, patient } => {
                let patient = self.named(&patient).await?;
                value(&ward.assign_device(&device, &patient, by).await.map_err(keys)?)
            }
            Request::OwnKeys {} => value(&self.own_keys().await?),
            Request::RotateOwnKeys { keys, without_backup } => {
                value(&Box::pin(self.rotate_own_keys(&keys, without_backup, by)).await?)
            }
            Request::Certificates {} => value(&ward.certificates().await.map_err(store)?),
            Request::RotateCertificate { device } => {
                value(&ward.rotate_certificate(&device, by).await.map_err(provisioning)?)
            }
            Request::SetClock { name } => {
                value(&ward.set_clock(name.as_deref(), by).await.map_err(wearables)?)
            }
            Request::Settings { name, sample_ms, upload_ms } => {
                let interval = |ms: u32| Interval::try_from(ms).map_err(usage);
                let settings = Settings::new(interval(sample_ms)?, interval(upload_ms)?).map_err(usage)?;
                value(&ward.set(&name, settings, by).await.map_err(wearables)?)
            }
            Request::Waveform { name, signal, seconds } => {
                let known = Signal::ALL.iter().find(|known| known.to_string() == signal);
                let signal = *known.ok_or_else(|| usage("there is no signal of this name"))?;
                if seconds > MAX_SECONDS {
                    return Err(usage(format!("a signal is asked for for at most {MAX_SECONDS} s")));
                }
                value(&ward.ask_waveform(&name, signal, seconds, by).await.map_err(wearables)?)
            }
            Request::PublishFirmware { image, key, only } => {
                let file = hex::decode(image).map_err(usage)?;
                let key = key.map(|key| maker_key(&key)).transpose()?;
                value(&ward.publish_firmware(&file, key.as_ref(), &only, by).await.map_err(wearables)?)
            }
            Request::Firmware {} => value(&ward.firmware().await.map_err(wearables)?),
            Request::WithdrawFirmware { image } => {
                value(&ward.withdraw_firmware(image, by).await.map_err(wearables)?)
            }
            Request::CancelOffer { code } => {
                let code: PairingCode = code.parse().map_err(gateway_model::errors::no_code)?;
                value(&ward.cancel_offer(code.selector, by).await.map_err(people)?)
            }
            Request::Alert { text, to, wait_ms, expires_ms, cancels, message } => {
                let to = match to {
                    None => None,
                    Some(ids) => {
                        let mut to = BTreeSet::new();
                        for id in ids {
                            to.insert(ward.named_at_once(&id).await.map_err(people)?);
                        }
                        Some(to)
                    }
                };
                let cancels = cancels.map(|id| id.parse()).transpose();
                let cancels = cancels.map_err(|_| usage("an alert's id looks like 0190a3c2-..."))?;
                let expires_in = Duration::from_millis(expires_ms);
                let kind = if message { AlertKind::Message } else { AlertKind::Emergency };
                let id = ward
                    .raise_alert(AlertRequest { text, kind, to, expires_in, cancels, by: by.clone() })
                    .await
                    .map_err(alerts)?;
                let report = ward.await_receipts(id, Duration::from_millis(wait_ms)).await;
                value(&report.map(|report| self.seen_report(by, report)).map_err(|error| {
                    let said = format!("the alert was sent, but {error}; ask later with: gateway alerts");
                    Stop::new(Exit::InPart, said)
                })?)
            }
            Request::Conversations {} => value(&self.conversations(by).await?),
            Request::Messages { patient, last, before } => {
                value(&ward.messages(&self.named(&patient).await?, last, before, by).await?)
            }
            Request::Message { patient, text, id, attachment, wait_ms } => {
                let (patient, wait) =
                    (self.named(&patient).await?, Duration::from_millis(wait_ms).min(LONGEST_WAIT));
                let sent = ward.send_message(&patient, message_id(&id)?, &text, attachment, by).await?;
                value(&ward.await_delivery(&patient, sent, wait).await?)
            }
            Request::Attach { patient, id, size, offset, data } => {
                let patient = self.named(&patient).await?;
                value(&ward.attach(&patient, message_id(&id)?, size, offset, piece(&data)?).await?)
            }
            Request::Attachment { patient, message, offset } => {
                value(&ward.attachment(&self.named(&patient).await?, message, offset, by).await?)
            }
            Request::Withdraw { patient, message } => {
                value(&ward.withdraw(&self.named(&patient).await?, message, by).await?)
            }
            Request::NeedsNoAnswer { patient } => {
                value(&ward.needs_no_answer(&self.named(&patient).await?, by).await?)
            }
            Request::Access {} => {
                value(&ward.access_list().into_iter().map(|one| self.told(by, one)).collect::<Vec<_>>())
            }
            Request::GrantAccess { name, patient } => self.give(&patient, Some((&name, true)), by).await,
            Request::RevokeAccess { name, patient } => self.give(&patient, Some((&name, false)), by).await,
            Request::OpenAccess { patient } => self.give(&patient, None, by).await,
            Request::EmergencyAccess { patient, reason } => {
                value(&ward.take_emergency_access(&self.named(&patient).await?, &reason, by).await?)
            }
            Request::Vitals { patient, last, before, since_ms: None, until_ms: None } => {
                let patient = self.named(&patient).await?;
                value(&ward.vitals(&patient, before, last).await.map_err(people)?)
            }
            Request::Vitals { patient, last, before, since_ms, until_ms } => {
                let patient = self.named(&patient).await?;
                let since = UnixMillis(since_ms.unwrap_or_default());
                let until = (UnixMillis(until_ms.unwrap_or(u64::MAX)), before.unwrap_or_default());
                value(&ward.vitals_between(&patient, since, until, last).await.map_err(people)?)
            }
            Request::Export { patient, since_ms, until_ms, files } => {
                value(&Box::pin(self.export(&patient, [since_ms, until_ms], files, by)).await?)
            }
            Request::ExportMore { patient, export } => {
                value(&Box::pin(self.export_more(&patient, export, by)).await?)
            }
            Request::Fhir { kind, patient, parameters } => {
                value(&Box::pin(self.fhir(kind, patient, &parameters, by)).await?)
            }
            Request::Erase { patient, confirmed } => {
                value(&Box::pin(self.erase(&patient, confirmed, by)).await?)
            }
            Request::Compact {} => value(&ward.compact().await.map_err(store)?),
            Request::Holds {} => value(&ward.holds().await.map_err(store)?),
            Request::Hold { patient, held } => {
                value(&ward.hold(&self.named(&patient).await?, held, by).await.map_err(people)?)
            }
            Request::Revoke { kind, name, lost } => {
                let kind = kind.parse().map_err(usage)?;
                let id = if lost {
                    ward.revoke_lost(kind, &name, by).await
                } else {
                    ward.revoke(kind, &name, by).await
                };
                value(&id.map_err(people)?.to_string())
            }
            Request::TakeOver {} if replaced_since.is_none() => {
                Err(Stop::new(Exit::Failed, "this is the gateway; no other copy has taken its place")
                    .coded("not_replaced"))
            }
            Request::TakeOver {} => value(&ward.begin_life(by).await.map_err(store)?),
            Request::Stop {} => {
                self.stopping.send_replace(Some(by.clone()));
                Ok(Value::Null)
            }
            Request::Journal { last } if last > MOST_ROWS => Err(usage(format!(
                "at most {MOST_ROWS} rows at once; all of them: gateway follow --reader NAME --after 0 --once"
            ))),
            Request::Journal { last } => value(&ward.journal(last).await.map_err(store)?),
            Request::RecentEvents {} => value(
                &ward
                    .recent_events(RECENT_EVENTS, gateway_model::journal::Happening::is_for_ward)
                    .await
                    .map_err(store)?,
            ),
            Request::VerifyJournal {} => value(&ward.verify_journal().await.map_err(store)?),
            Request::AuditList { .. }
            | Request::AuditRows { .. }
            | Request::AuditHead { .. }
            | Request::AuditArchive { .. } => self.audit(request, by).await,
            Request::Follow { reader, stream, done, limit, wait_ms } => {
                let is_name = !reader.trim().is_empty() && !reader.contains(char::is_control);
                if !is_name || reader.len() > MAX_READER {
                    return Err(usage(format!(
                        "a reader's name has 1 to {MAX_READER} bytes and no line breaks"
                    )));
                }
                let wait = Duration::from_millis(wait_ms).min(LONGEST_WAIT);
                value(&ward.follow(reader, stream, done, limit, wait).await.map_err(store)?)
            }
            Request::Backup { copy, wait_ms } => {
                value(&self.backup.wait(copy, Duration::from_millis(wait_ms).min(LONGEST_WAIT)).await)
            }
            Request::BackUp { folder: None } => value(&self.backup.ask().map_err(backup)?),
            Request::BackUp { folder: Some(folder) } => {
                value(&self.backup.set_up(folder.into(), by).await.map_err(backup)?)
            }
            Request::ReplacedSince {} => value(&replaced_since.map(rfc3339)),
            Request::Second {} => value(&ward.second_view()),
            Request::AddSecond { address, code } => {
                value(&Box::pin(gateway_replication::add(ward, &self.primary, &address, &code, by)).await?)
            }
            Request::RemoveSecond {} => {
                value(&Box::pin(gateway_replication::remove(ward, &self.primary, by)).await?)
            }
            Request::RecoveryKey { new } => value(&self.backup.recovery_key(new, by).await.map_err(backup)?),
            Request::Handover { since_ms, german } => {
                let sees = |patient: &str| self.shows(patient, Shown::Handover, by);
                let page = handover::page(ward, sees, UnixMillis(since_ms), german, Style::Within);
                value(&page.await.map_err(people)?)
            }
            Request::Web { link, network } => value(&self.open_pages(link, network, by).await?),
            Request::ForgetRecoveryKey {} => value(&self.backup.forget_recovery_key().await.map_err(backup)?),
            Request::Watch { .. } => Ok(Value::Null),
        }?;
        self.has_shown(shown, by).await;
        Ok(answer)
    }
}

fn value(from: &impl Serialize) -> Result<Value, Stop> {
    serde_json::to_value(from).map_err(|error| Stop::new(Exit::Failed, error.to_string()))
}

fn maker_key(text: &str) -> Result<VerifyingKey, Stop> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(text, &mut bytes)
        .map_err(|_| usage("a maker's public key has 64 hexadecimal digits"))?;
    VerifyingKey::from_bytes(&bytes).map_err(|_| usage("this is no public key"))
}

#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod tests;
