//! Dispatches each CLI command to its implementation.

use std::{ffi::OsString, path::PathBuf};

use gateway_model::{exit, request::operations as op, text, time, view::HoursKind};
use host::{
    LocalBoxed,
    exit::{Exit, ExitError},
};

use super::{
    AccessCommand, CliCommand, CommonArgs, StaffCommand, alarms,
    alert::{AlertOptions, alert},
    appliance,
    ask::{PatientNames, all_alarms, confirm_if_interactive, device_names, patient_ids_line},
    backup, channels, invite, journal, limit_preview, line, news2, now,
    pairing::{network, pair},
    patient,
    print::{alerts, patients, refusals, status},
    progress, proof, provision, replica, restore,
    rotate::{protect_database_key, rotate_database_key},
    selectors, service, staff, store,
    vitals::{self, vitals},
    waveform::waveform,
    wearables, web,
};
use crate::selftest;

impl CliCommand {
    /// Runs any command except `console`, which the caller handles.
    ///
    /// # Errors
    /// An [`ExitError`] with the command's exit status.
    pub fn carry_out(self) -> LocalBoxed<'static, Result<Exit, ExitError>> {
        self.run(&[])
    }

    /// Like [`Self::carry_out`], but also applies the flags in `arguments` that the parsed command has no field for.
    ///
    /// # Errors
    /// An [`ExitError`] with the command's exit status.
    pub fn run(self, arguments: &[OsString]) -> LocalBoxed<'static, Result<Exit, ExitError>> {
        let erased = matches!(self, Self::Restore { .. }).then(|| {
            let matches = super::command().try_get_matches_from(arguments).ok()?;
            matches.subcommand()?.1.get_one::<PathBuf>(super::added_flags::ERASED).cloned()
        });
        Box::pin(async move {
            let now = now();
            // Convert the UTC times in the gateway's errors to local time.
            let local = |stop: ExitError| exit::reworded(&stop, time::localised(&stop.to_string(), now));
            let ended = Box::pin(self.execute(erased.flatten())).await;
            // Clear the progress line before any error is printed.
            progress("");
            ended.map_err(local)
        })
    }

    /// Runs the command. Match arms with a specific exit status return early; the others exit with success.
    async fn execute(self, erased: Option<PathBuf>) -> Result<Exit, ExitError> {
        match self {
            Self::Console { .. } => Ok(()),
            Self::Handover { common, since, html, german } => {
                web::handover(&common, since.at.0, &html, german).await
            }
            Self::Web { common, network } => web::web(&common, network).await,
            Self::Status { common } => show_status(&common).await,
            Self::Patients { common, wide } => list_beds(&common, wide).await,
            Self::Wearables { common, wide } => wearables::list(&common, wide).await,
            Self::Alarms { common, by_shift: true, .. } => {
                common.print(op::Shifts {}, |view| gateway_console::shifts::shifts(view).join("\n")).await
            }
            Self::Alarms { common, past, patient, .. } => alarms::list(&common, past, patient).await,
            Self::Alarm(command) => alarms::alarm(command).await,
            Self::Silence { common, time } => alarms::silence(&common, time).await,
            Self::Limits { verb: Some(command), .. } => limit_preview::limits(command).await,
            Self::Limits { common, patient, limits, .. } => {
                alarms::limits(&common, patient.unwrap_or_default(), &limits).await
            }
            Self::Observe { common, patient, typed, withdraw } => {
                news2::observe(&common, patient, &typed, withdraw).await
            }
            Self::News2 { common, what, scale } => news2::news2(&common, what, scale).await,
            Self::Alerts { verb: Some(command), .. } => return proof::alerts(command).await,
            Self::Drill { common, wait } => return proof::drill(&common, wait).await,
            Self::Alerts { common, last, .. } => {
                let called = PatientNames::fetch(&common).await;
                common.print(op::Alerts { limit: last }, |a| alerts(a, &called)).await
            }
            Self::Refusals { common, last } => {
                let called = device_names(&common).await;
                common.print(op::Refusals { limit: last }, |r| refusals(r, &called)).await
            }
            Self::Patient(command) => patient::patient(command).await,
            Self::Clinic { common, name, phone } => patient::clinic(&common, name, phone).await,
            Self::Staff { verb, common } => staff::staff(verb.unwrap_or(StaffCommand::List { common })).await,
            Self::Duty { common, name, switch, patient } => staff::duty(&common, name, switch, patient).await,
            Self::Rota(typed) => channels::hours(typed, HoursKind::Rota).await,
            Self::Quiet(typed) => channels::hours(typed, HoursKind::Quiet).await,
            Self::Channel(typed) => return channels::channel(typed).await,
            Self::Token(command) => staff::token(command).await,
            Self::DisconnectAll { common, yes } => {
                let question = "Disconnect all patients? They receive no emergency alerts until they press r to reconnect.";
                confirm_if_interactive(yes, question)?;
                let render =
                    |ended: &usize| text::patients(*ended) + " disconnected; each must press r to reconnect";
                common.print(op::DisconnectAll {}, render).await
            }
            Self::Pair { common, wearable, whose, replace, code, network: ssid, open_network, count } => {
                let patient = whose.id()?;
                // Read the PIN first: it precedes the Wi-Fi passphrase on standard input.
                common.login()?;
                let network = ssid.map(|ssid| network(ssid, open_network)).transpose()?;
                pair(&common, wearable, patient, replace, code, network, count).await
            }
            Self::Provision(command) => provision::provision(command).await,
            Self::Keys(command) => command.execute().await,
            Self::Broker(command) => command.execute(),
            Self::Legacy(command) => command.execute().await,
            Self::Plan(args) => args.execute().await,
            Self::Hl7(command) => command.execute().await,
            Self::Cert(command) => provision::cert(command).await,
            Self::Invite { common, patient, replace, restore_conversation, print, valid } => {
                invite::invite(&common, patient, (replace, restore_conversation), valid, print.as_deref())
                    .await
            }
            Self::Settings { common, which, wearable, sample, upload, yes, .. } => {
                let wearable = selectors::resolve_wearables(&common, which, wearable).await?;
                wearables::settings(&common, wearable, sample, upload, yes).await
            }
            Self::SetClock { common, which, wearable } => {
                let wearable = selectors::resolve_wearables(&common, which, wearable).await?;
                wearables::set_clock(&common, wearable).await
            }
            Self::Waveform { common, which, signal, seconds, csv } => {
                return waveform(&common, which.into_name(), signal, seconds, csv).await;
            }
            Self::Firmware(command) => wearables::firmware_command(command).await,
            Self::Alert { common, text, to, cancel, wait, expires, yes } => {
                let asked = AlertOptions { text, is_message: false, to, cancel, wait, expires, yes };
                return alert(&common, asked).await;
            }
            Self::Message(typed) => return typed.execute().await,
            Self::Messages(typed) => typed.execute().await,
            Self::Access { verb, common } => verb.unwrap_or(AccessCommand::List { common }).execute().await,
            Self::Audit(command) => return command.execute().await,
            Self::Journal { common, verify: true, .. } => return journal::verify(&common).await,
            Self::Journal { common, last, .. } => journal::journal(&common, last).await,
            Self::Follow { common, reader, stream, after, once } => {
                journal::follow(&common, reader, stream, after, once).await
            }
            Self::Vitals { common, whose, last, since, until, all, csv } => {
                let form = match (common.json, csv, all) {
                    (true, ..) => vitals::VitalsFormat::Json,
                    (_, true, _) => vitals::VitalsFormat::Csv,
                    (_, _, true) => vitals::VitalsFormat::All,
                    _ => vitals::VitalsFormat::Short,
                };
                let asked = vitals::VitalsQuery { patient: whose.id()?, last, since, until, form };
                vitals(&common, &asked).await
            }
            Self::Import(typed) => typed.execute().await,
            Self::Export(typed) => return typed.execute().await,
            Self::Erase(typed) => return typed.execute().await,
            Self::Compact { common } => store::compact(&common).await,
            Self::Hold { common, patient, release } => store::hold(&common, patient, release).await,
            Self::Revoke(typed) => typed.execute().await,
            Self::Second { verb, common } => return Box::pin(replica::execute(verb, common)).await,
            Self::TakeOver { common, yes } => Box::pin(replica::take_over(&common, yes)).await,
            Self::Restore { folder, data_dir, recovery_key, only_look, json } => {
                let from_stdin = recovery_key.is_some();
                let typed = restore::RestoreOptions { folder, data_dir, erased, from_stdin, only_look, json };
                return restore::restore(&typed).await;
            }
            Self::Backup { common, folder, now } => {
                return backup::backup(&common, folder.as_deref(), now).await;
            }
            Self::RecoveryKey { common, new } => backup::recovery_key(&common, new).await,
            Self::Stop { common, yes } => service::stop(&common, yes).await,
            Self::Install { common, user, settings } => service::install(&common, user, settings).await,
            Self::Hotspot { common, what, yes } => appliance::hotspot(&common, what, yes).await,
            Self::Label { common, out, file } => {
                appliance::label(&common, &out.or(file).unwrap_or_default()).await
            }
            Self::Uninstall { common, yes } => service::uninstall(&common, yes),
            Self::RotateDatabaseKey(gateway) => rotate_database_key(gateway).await,
            Self::DatabaseKey(command) => protect_database_key(command).await,
            Self::CheckDevice(args) => return args.carry_out().await,
            Self::Selftest { json, wide } => return selftest::run(json, wide),
        }?;
        Ok(Exit::Done)
    }
}

async fn list_beds(common: &CommonArgs, wide: bool) -> Result<(), ExitError> {
    common.print_visible(op::Patients {}, |beds| patients(beds, wide).trim_end().to_owned()).await?;
    if common.json {
        return Ok(());
    }
    let alarms = all_alarms(common).await;
    // A gateway of the first release has neither this request nor patients without a row.
    let Ok(admitted) = common.call(op::People { all: false }).await else { return Ok(()) };
    let unpaired = admitted.iter().filter(|one| !one.has_computer && one.wearables.is_empty());
    let alarmed = alarms.iter().filter_map(|alarm| alarm.patient.as_ref());
    let discharged = alarmed.filter(|id| admitted.iter().all(|one| one.id != **id));
    let footer = patient_ids_line("NOT MONITORED, nothing is paired: ", unpaired.map(|one| &one.id))
        + &patient_ids_line("OPEN ALARMS of discharged patients (see gateway alarms): ", discharged);
    footer.strip_prefix('\n').map_or(Ok(()), line)
}

async fn show_status(common: &CommonArgs) -> Result<(), ExitError> {
    let stands = common.call(op::Status {}).await?;
    if common.json {
        return super::json(&stands);
    }
    // Fetch device names only if unpaired clients were refused, to spare a struggling gateway a second request.
    let text = if stands.not_paired.is_empty() {
        status(&stands, &str::to_owned)
    } else {
        status(&stands, &device_names(common).await)
    };
    line(text.trim_end())
}
