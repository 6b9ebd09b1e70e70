//! The message of each journal event, for the console, the CLI and the browser.

use protocol::{
    alert::Stage,
    credential::ClientKind,
    id::{ClientId, DeviceId},
    waveform::signal_in_words,
};

use super::{Tone, alarm, refusal, replaced, several, short};
use crate::{
    journal::{
        BackupStep, Client, Happening, Heart, KeyStep, LegacyStep, Provisioning, ProvisioningStep, StaffStep,
        Stay, Step,
    },
    storage::StoreHealth,
    view::{UpdateView, storage},
};

impl Happening {
    /// What people are told of it; `name`: what they call a device.
    pub fn sentence(&self, name: impl Fn(&DeviceId) -> String) -> (Tone, String) {
        let who = |Client { id, patient }: &Client| match id {
            ClientId::Patient(_) => patient.to_string(),
            ClientId::Wearable(device) => format!("{patient}'s device {}", name(device)),
        };
        let device = |id: &ClientId| match id {
            ClientId::Patient(patient) => format!("{patient}'s computer"),
            ClientId::Wearable(device) => format!("device {}", name(device)),
        };
        let by = |by: &Option<_>| by.as_ref().map_or_else(String::new, |by| format!(", by {by}"));
        match self {
            Self::Started { version, is_new, left_unrecorded } => {
                let new = if *is_new { ", for the first time" } else { "" };
                match left_unrecorded {
                    Some(left) => (Tone::Severe, format!("the gateway started; {left}")),
                    None => (Tone::Plain, format!("the gateway started (version {version}){new}")),
                }
            }
            // A hospital's device has no login.
            Self::Session { client, source, .. } if source.starts_with("mqtt") => {
                (Tone::Good, format!("{}'s device sends through the broker", client.patient))
            }
            Self::Session { client, resumed, post_quantum, .. } => {
                let how = if *resumed { "is back, session resumed" } else { "logged in" };
                let quantum = if *post_quantum { "" } else { " (NOT post-quantum)" };
                (Tone::Good, format!("{} {how}{quantum}", who(client)))
            }
            Self::Disconnected { client, reason, on_purpose } => {
                let tone = if *on_purpose { Tone::Plain } else { Tone::Warning };
                // The row keeps its words; people read those of the alarm.
                let is_out = *on_purpose && matches!(client.id, ClientId::Patient(_));
                let reason = if is_out { "signed out" } else { reason.as_str() };
                (tone, format!("{} disconnected: {reason}", who(client)))
            }
            Self::Refused { source, client, reason } => {
                let who = match client {
                    Some(ClientId::Wearable(device)) => format!(" as {}", name(device)),
                    Some(ClientId::Patient(patient)) => format!(" as {patient}"),
                    None => String::new(),
                };
                (Tone::Warning, format!("refused {source}{who}: {}", refusal(reason)))
            }
            Self::MoreRefused { count } => {
                (Tone::Warning, format!("{} more, too many to tell one by one", several(*count, "refusal")))
            }
            Self::Pairing { step, kind, patient } => {
                let what = if *kind == ClientKind::Patient { "computer" } else { "device" };
                match step {
                    Step::Offered { by: who, network } => {
                        let network = network.as_ref();
                        let network =
                            network.map_or_else(String::new, |ssid| format!(", with the network {ssid}"));
                        (Tone::Plain, format!("a code for {patient}'s {what} is open{network}{}", by(who)))
                    }
                    Step::Cancelled { by } => {
                        (Tone::Plain, format!("the code for {patient}'s {what} was taken back, by {by}"))
                    }
                    Step::Enrolled { .. } => (Tone::Good, format!("{patient}'s {what} is paired")),
                    Step::Revoked { client, by: who, lost } => {
                        let which = match client {
                            Some(ClientId::Wearable(device)) => format!(" {}", name(device)),
                            _ => String::new(),
                        };
                        let lost = if *lost { " as lost" } else { "" };
                        (Tone::Plain, format!("{patient}'s {what}{which} is revoked{lost}{}", by(who)))
                    }
                }
            }
            Self::Provisioning(Provisioning { step, device: id, error, by: who, .. }) => {
                let (device, by) = (id.parse().map_or_else(|_| "a device".into(), |id| device(&id)), by(who));
                let said = match step {
                    ProvisioningStep::ProvisioningModeEntered => format!("provisioning started{by}"),
                    ProvisioningStep::ReprovisioningStarted => {
                        format!("re-provisioning of {device} started{by}")
                    }
                    ProvisioningStep::PairingCodeGenerated => format!("the code of {device} was given{by}"),
                    ProvisioningStep::PairingCodeValidated => format!("{device} proved its code"),
                    ProvisioningStep::ConfigurationReceived => format!("{device} received its configuration"),
                    ProvisioningStep::ConfigurationApplied => format!("{device} applied its configuration"),
                    ProvisioningStep::ConnectionTested => format!("{device} tested its connection"),
                    ProvisioningStep::ProvisioningCompleted => {
                        return (Tone::Good, format!("{device} is provisioned"));
                    }
                    ProvisioningStep::ProvisioningFailed => format!("{device} was not provisioned{by}"),
                };
                match error {
                    Some(error) => (Tone::Warning, format!("{said}: {error}")),
                    None => (Tone::Plain, said),
                }
            }
            Self::CertificateRenewed { client, expires, by: who } => {
                (Tone::Plain, format!("{} has a new certificate until {expires}{}", device(client), by(who)))
            }
            Self::FactoryReset { client, unsent, by, .. } => (
                Tone::Warning,
                format!(
                    "{} is told to erase itself, with {}, by {by}",
                    device(client),
                    several(*unsent, "unsent sample")
                ),
            ),
            Self::ManifestImported { serial, by, .. } => {
                (Tone::Plain, format!("the manifest of {serial} was imported, by {by}"))
            }
            Self::Legacy { step, name } => match step {
                LegacyStep::Imported { by } => {
                    (Tone::Plain, format!("the key of {name} was imported, by {by}"))
                }
                LegacyStep::Waiting { .. } => (Tone::Warning, format!("{name} sends, and is no patient's")),
                LegacyStep::Assigned { patient, by } => {
                    (Tone::Good, format!("{name} was given to {patient}, by {by}"))
                }
                LegacyStep::Removed { by } => {
                    (Tone::Plain, format!("the key of {name} was removed, by {by}"))
                }
            },
            Self::Key { step, device, by } => {
                // In quotes, since its id may be a patient's too, which screens replace with a name.
                let was = |tone, what: &str| (tone, format!("the key of \"{device}\" was {what}, by {by}"));
                match step {
                    KeyStep::Provisioned {} => was(Tone::Plain, "made"),
                    KeyStep::Imported {} => was(Tone::Plain, "imported"),
                    KeyStep::Rotated { .. } => was(Tone::Plain, "rotated"),
                    KeyStep::Revoked {} => was(Tone::Warning, "revoked"),
                    KeyStep::Exported {} => was(Tone::Plain, "exported"),
                    KeyStep::Assigned { patient } => {
                        (Tone::Good, format!("{patient} was given \"{device}\", by {by}"))
                    }
                }
            }
            Self::Dropped { reason, count, devices } => {
                let others = if devices.len() > 1 { " and others" } else { "" };
                let whose =
                    devices.first().map(|device| format!(" of \"{device}\"{others}")).unwrap_or_default();
                let each = if *count == 1 { "was dropped" } else { "were dropped, each" };
                (Tone::Warning, format!("{}{whose} {each} because {reason}", several(*count, "message")))
            }
            Self::Patient { step, patient, by } => {
                let said = match step {
                    Stay::Admitted {} => "was admitted".into(),
                    Stay::Edited {} => "has other details".into(),
                    Stay::Moved {} => "has another room".into(),
                    Stay::Standby { until } => format!("is on standby until {until}"),
                    Stay::Watched {} => "is watched over again".into(),
                    Stay::Discharged {} => "was discharged".into(),
                };
                (Tone::Plain, format!("{patient} {said}, by {by}"))
            }
            Self::Alarm { patient, condition, priority, step, .. } => {
                let whose = patient.as_ref().map_or_else(|| "the gateway".into(), ToString::to_string);
                (alarm::tone(*priority, step), format!("{whose}: {}", alarm::said(*condition, step)))
            }
            Self::Silenced { seconds: 0, by } => (Tone::Plain, format!("alarms sound again, by {by}")),
            Self::Silenced { seconds, by } => {
                (Tone::Plain, format!("no alarm sounds for {}, by {by}", short(seconds * 1_000)))
            }
            Self::Limits { patient, limits, by } => {
                let own = limits.own.iter().map(|(sign, range)| format!("{} {range}", sign.label()));
                let own: Vec<String> = own.collect();
                let own = if own.is_empty() { String::new() } else { format!(" and {}", own.join(", ")) };
                (Tone::Plain, format!("{patient} has the {} limits{own}, by {by}", limits.profile))
            }
            Self::Observed { patient, observation, news2, by } => {
                let score = news2.map_or_else(String::new, |score| format!(": NEWS2 {score}"));
                (Tone::Plain, format!("{patient} was observed ({observation}), by {by}{score}"))
            }
            Self::ObservationWithdrawn { patient, observation, by, .. } => (
                Tone::Plain,
                format!(
                    "an observation of {patient} ({observation}) was a mistake, and is withdrawn by {by}"
                ),
            ),
            Self::OxygenScale { patient, scale, by } => (
                Tone::Plain,
                format!("{patient}'s oxygen is judged by scale {scale} of NEWS2, by order of {by}"),
            ),
            Self::AlarmReminders { by, .. } => {
                (Tone::Plain, format!("{by} changed the alarm reminder times"))
            }
            Self::Unmonitored { patient, sign, by } => {
                (Tone::Warning, format!("{patient}: {by} marked {} as no longer monitored", sign.label()))
            }
            Self::AlarmTimes { by, .. } => (Tone::Plain, format!("alarms go on after other times, by {by}")),
            Self::Heartbeat { patient, heart } => match heart {
                Heart::Stopped => (Tone::Severe, format!("{patient}: HEARTBEAT GONE")),
                Heart::Beats => (Tone::Good, format!("{patient}: the heart beats again")),
                Heart::Unwatched => {
                    (Tone::Warning, format!("{patient}: nobody watches over the heart any more"))
                }
            },
            Self::Staff { step, who, by } => match step {
                StaffStep::Added { role } => (Tone::Plain, format!("{who} works here as {role}, by {by}")),
                StaffStep::PinChanged {} => (Tone::Plain, format!("{who} has another PIN, by {by}")),
                StaffStep::Locked {} => (
                    Tone::Warning,
                    format!("too many wrong PINs for {who}, typed by {by}: locked for a while"),
                ),
                StaffStep::Removed {} => (Tone::Plain, format!("{who} does not work here any more, by {by}")),
                StaffStep::TokenMade { role, expires } => {
                    (Tone::Plain, format!("{who} has the role {role} until {expires}, by {by}"))
                }
                StaffStep::TokenRevoked {} => (Tone::Plain, format!("{who} is revoked, by {by}")),
            },
            Self::Duty { who, on, patient, by } => {
                let whose = match (on, patient) {
                    (_, Some(patient)) => format!(" for {patient}"),
                    (true, None) => " for the ward".into(),
                    (false, None) => String::new(),
                };
                let state = if *on { "is on duty" } else { "is off duty" };
                (Tone::Plain, format!("{who} {state}{whose}, by {by}"))
            }
            Self::Channel { channel, step } => step.sentence(channel),
            Self::Hours { who, kind, hours, by } => kind.sentence(who, hours.as_deref(), by),
            Self::Consultation { patient, step, by } => step.sentence(patient, by.as_ref()),
            Self::Access { patient, step, by } => step.sentence(patient, by),
            Self::ClinicNamed { by } => {
                (Tone::Plain, format!("the clinic's name and number were set, by {by}"))
            }
            Self::Pages { on_network: true, by } => {
                (Tone::Plain, format!("browsers of the clinic's network are let in, by {by}"))
            }
            Self::Pages { on_network: false, by } => {
                (Tone::Plain, format!("only browsers of this machine are let in, by {by}"))
            }
            Self::SessionsEnded { by } => (Tone::Plain, format!("all patients were disconnected, by {by}")),
            Self::Gap { patient, device, first, last, between } => {
                let when = between
                    .as_ref()
                    .map_or_else(String::new, |[from, to]| format!(", between {from} and {to}"));
                let said =
                    format!("{patient}: samples {first} to {last} of {} are missing{when}", name(device));
                (Tone::Warning, said)
            }
            Self::NobodysSamples { patient, device, count } => {
                let said = format!(
                    "{} of {} NOT stored: without a time, and worn by others than {patient}; reset it before it changes hands",
                    several(*count, "sample"),
                    name(device)
                );
                (Tone::Severe, said)
            }
            Self::UnwornSamples { device, count } => {
                let samples = several(*count, "sample");
                (
                    Tone::Plain,
                    format!("{samples} of {} not stored: taken while it was lost or nobody's", name(device)),
                )
            }
            Self::LateSamples { patient, device, count } => {
                let said = format!(
                    "{} of {} stored for {patient}, who wore it then",
                    several(*count, "late sample"),
                    name(device)
                );
                (Tone::Warning, said)
            }
            Self::Renumbered { patient, device, .. } => {
                let said = format!(
                    "{patient}: {} began its sample numbers again (its memory is an older copy, or was wiped); nothing is lost",
                    name(device)
                );
                (Tone::Warning, said)
            }
            Self::BrokenChain { patient, device } => {
                let said = format!(
                    "{patient}: a batch of {} does not follow the one before: one was lost or altered (a restore from a backup loses some), or the device has a fault",
                    name(device)
                );
                (Tone::Warning, said)
            }
            Self::Drill { recipients, reached, by, .. } => {
                let tone = if reached == recipients { Tone::Good } else { Tone::Warning };
                (tone, format!("drill: {reached} of {recipients} patients were reached, by {by}"))
            }
            Self::Overdue { device } => (Tone::Warning, format!("the upload of {} is overdue", name(device))),
            Self::Settings { device, sample_ms, upload_ms, by: who } => {
                let why = if who.is_some() { by(who) } else { ", after a new pairing".into() };
                let seconds = |ms: &u32| f64::from(*ms) / 1_000.0;
                let (sample, upload) = (seconds(sample_ms), seconds(upload_ms));
                let said =
                    format!("{} measures every {sample} s and sends every {upload} s{why}", name(device));
                (Tone::Plain, said)
            }
            Self::ClockSet { device, set_to, by } => {
                (Tone::Plain, format!("{} was told the time {set_to}, by {by}", name(device)))
            }
            Self::WaveformAsked { patient, device, signal, seconds, by, .. } => {
                let did = if *seconds == 0 { "stopped watching" } else { "watched" };
                let whose = patient.as_ref().map_or_else(|| name(device), ToString::to_string);
                (Tone::Plain, format!("{by} {did} the {} of {whose}", signal_in_words(signal)))
            }
            Self::FirmwarePublished { hardware, version, verified, only, by, .. } => {
                let names: Vec<String> = only.iter().map(&name).collect();
                let whom =
                    if only.is_empty() { String::new() } else { format!(" to {} only", names.join(", ")) };
                let checked = if *verified { "" } else { " (signature NOT checked)" };
                (
                    Tone::Plain,
                    format!("firmware {version} for {hardware} is published{whom}{checked}, by {by}"),
                )
            }
            Self::FirmwareWithdrawn { image, by } => {
                (Tone::Plain, format!("firmware image {image} is not offered any more, by {by}"))
            }
            Self::Firmware { device, update } => {
                let UpdateView { state, version, refusal, failed, .. } = update;
                let tone = if *failed { Tone::Warning } else { Tone::Plain };
                let why = refusal.as_ref().map_or_else(String::new, |why| format!(": the image {why}"));
                (tone, format!("{}: firmware {version} {state}{why}", name(device)))
            }
            Self::Alert { text, sent, .. } => (Tone::Plain, self.alert_sent(text, *sent)),
            Self::Receipt { patient, stage, after_ms, .. } => {
                let did = if *stage == Stage::Decrypted { "got" } else { "has read" };
                (Tone::Good, format!("{patient} {did} the alert after {}", short(*after_ms)))
            }
            Self::Storage { health: StoreHealth::Ok, .. } => (Tone::Good, "storage works again".into()),
            Self::Storage { health, damaged } => {
                (Tone::Severe, storage(*health, damaged.as_deref()).unwrap_or_default())
            }
            Self::Hold { patient, held: true, by } => {
                (Tone::Plain, format!("all vitals of {patient} are kept, by {by}"))
            }
            Self::Hold { patient, held: false, by } => {
                (Tone::Plain, format!("vitals of {patient} go when their time comes, by {by}"))
            }
            Self::RecordExported { patient, conversation, by, .. } => {
                let with = if *conversation { "with" } else { "without" };
                (Tone::Plain, format!("{by} exported the record of {patient}, {with} the conversation"))
            }
            Self::PatientErased { patient, by } => {
                (Tone::Warning, format!("{by} ERASED the record of {patient}"))
            }
            Self::Pruned { samples } => (
                Tone::Plain,
                format!("thinned out or deleted, as is set: {}", several(*samples, "old sample")),
            ),
            Self::Mqtt { broker, topics, trouble, .. } => match trouble {
                Some(why) => (Tone::Warning, format!("trouble with MQTT broker {broker} ({topics}): {why}")),
                None => (Tone::Good, format!("connected to MQTT broker {broker} ({topics})")),
            },
            Self::Central { trouble, .. } => match trouble {
                Some(why) => (Tone::Warning, format!("trouble with the region's centre: {why}")),
                None => (Tone::Good, "connected to the region's centre".into()),
            },
            Self::Replaced { since } => (Tone::Severe, replaced(since)),
            Self::TookOver { by } => (Tone::Warning, format!("this copy of the gateway took over, by {by}")),
            Self::Second { step } => step.sentence(),
            Self::Restored { reaches, second } => {
                let reaches = reaches.as_deref().unwrap_or("a time that is not known");
                let how = if *second { "moved to its second machine" } else { "was restored" };
                let said = format!(
                    "the gateway {how} as it was at {reaches}; keys and logins that were revoked after that work again"
                );
                (Tone::Warning, said)
            }
            Self::Backup { step } => match step {
                BackupStep::SetUp { folder, by } => {
                    (Tone::Good, format!("the backup goes to {folder} now, by {by}"))
                }
                BackupStep::Fails { reason } => (Tone::Warning, format!("NO BACKUP at the moment: {reason}")),
                BackupStep::Works {} => (Tone::Good, "the backup works again".into()),
                BackupStep::Damaged { found } => {
                    (Tone::Warning, format!("the backup was read again: {found}"))
                }
                BackupStep::KeyShown { by } => (Tone::Plain, format!("the recovery key was shown to {by}")),
                BackupStep::KeyMade { by } => (Tone::Plain, format!("{by} made a new recovery key")),
            },
            Self::KeyRotated {} => (Tone::Plain, "the database has a new key".into()),
            Self::KeyProtected { protection, interrupted } => {
                let cut = if *interrupted { "a change of the key was cut off; " } else { "" };
                (Tone::Plain, format!("{cut}what protects the database key: {protection}"))
            }
            Self::OwnKeysRotated { keys, by } => {
                let keys: Vec<&str> = keys.iter().map(|key| key.as_str()).collect();
                (Tone::Plain, format!("{by} gave the gateway new keys: {}", keys.join(", ")))
            }
            Self::NotKept { count } => {
                let said =
                    format!("{count} more happened while the disk took nothing, and are not in the journal");
                (Tone::Severe, said)
            }
            Self::Stopping { by } => {
                let by = by.as_ref().map_or_else(String::new, |by| format!(", as {by} asked"));
                (Tone::Warning, format!("the gateway stops{by}"))
            }
            Self::Read { patient, what, by } => what.sentence(patient.as_ref(), by),
            Self::Audit { step } => step.sentence(),
            Self::Audited { what, subject, source, detail } => {
                let parts = [subject, source, detail].into_iter().filter(|part| !part.is_empty());
                (Tone::Plain, parts.fold(what.clone(), |said, part| format!("{said}  {part}")))
            }
        }
    }
}
