//! What each verb asks of the gateway, and how the answer is told.

use gateway_model::{
    request::{Request, operations as op},
    text, time,
    view::{AlertReport, HoursKind, PatientView, PersonView, RefusalView},
};
use host::{
    BoxedHere, Clock,
    exit::{Exit, Stop},
};

use super::{
    AccessVerb, StaffVerb, Verb, alarms,
    alert::{Asked, alert},
    appliance,
    ask::{Called, device_names, not_declined, those},
    backup, channels, done, invite, journal, news2,
    pairing::{network, pair},
    patient,
    print::{alerts, patients, refusals, status},
    progress, proof, provision, rehearsal, restore,
    rotate::{protect_database_key, rotate_database_key},
    second, service, staff, store, vitals,
    vitals::vitals,
    waveform::waveform,
    wearables, web, whom,
};
use crate::{cli::Common, selftest};

impl Verb {
    /// Carries out every verb but `console`, which has a screen.
    ///
    /// # Errors
    /// A [`Stop`] with the verb's exit code.
    pub fn carry_out(self) -> BoxedHere<'static, Result<Exit, Stop>> {
        Box::pin(async move {
            let now = Clock::start().now().wall;
            // A gateway tells times in UTC.
            let local = |stop: Stop| Stop::new(Stop::exit_of(&stop), time::localised(&stop.to_string(), now));
            let ended = self.done().await;
            // An error is not written into the middle of it.
            progress("");
            ended.map_err(local)
        })
    }

    fn done(self) -> BoxedHere<'static, Result<Exit, Stop>> {
        Box::pin(async move {
            match self {
                Self::Console { .. } => Ok(Exit::Done),
                Self::Handover { common, since, html, german } => {
                    web::handover(&common, since.at.0, &html, german).await.map(done)
                }
                Self::Web { common, network } => web::web(&common, network).await.map(done),
                Self::Status { common } => show_status(&common).await.map(done),
                Self::Patients { common, wide } => {
                    let has_nothing = |one: &PersonView| !one.has_computer && one.wearables.is_empty();
                    let others = match common.json {
                        true => String::new(),
                        false => those(&common, "NOT WATCHED, nothing is paired: ", has_nothing).await,
                    };
                    let said = |beds: &Vec<PatientView>| patients(beds, wide).trim_end().to_owned() + &others;
                    common.print_seen(&Request::Patients {}, said).await.map(done)
                }
                Self::Wearables { common, wide } => wearables::list(&common, wide).await.map(done),
                Self::Alarms { common, by_shift: true, .. } => alarms::by_shift(&common).await.map(done),
                Self::Alarms { common, past, patient, .. } => {
                    alarms::list(&common, past, patient).await.map(done)
                }
                Self::Alarm(verb) => alarms::alarm(verb).await.map(done),
                Self::Silence { common, time } => alarms::silence(&common, time).await.map(done),
                Self::Limits { verb: Some(verb), .. } => rehearsal::limits(verb).await.map(done),
                Self::Limits { common, patient, limits, .. } => {
                    alarms::limits(&common, patient.unwrap_or_default(), &limits).await.map(done)
                }
                Self::Observe { common, patient, typed, withdraw } => {
                    news2::observe(&common, patient, &typed, withdraw).await.map(done)
                }
                Self::News2 { common, what, scale } => news2::news2(&common, what, scale).await.map(done),
                Self::Alerts { verb: Some(verb), .. } => proof::alerts(verb).await,
                Self::Drill { common, wait } => proof::drill(&common, wait).await,
                Self::Alerts { common, last, .. } => {
                    let request = Request::Alerts { limit: last };
                    let called = Called::ask(&common).await;
                    common.print(&request, |a: &Vec<AlertReport>| alerts(a, &called)).await.map(done)
                }
                Self::Refusals { common, last } => {
                    let request = Request::Refusals { limit: last };
                    let called = device_names(&common).await;
                    common.print(&request, |r: &Vec<RefusalView>| refusals(r, &called)).await.map(done)
                }
                Self::Patient(verb) => patient::patient(verb).await.map(done),
                Self::Clinic { common, name, phone } => patient::clinic(&common, name, phone).await.map(done),
                Self::Staff { verb, common } => {
                    staff::staff(verb.unwrap_or(StaffVerb::List { common })).await.map(done)
                }
                Self::Duty { common, name, switch, patient } => {
                    staff::duty(&common, name, switch, patient).await.map(done)
                }
                Self::Rota(typed) => channels::hours(typed, HoursKind::Rota).await.map(done),
                Self::Quiet(typed) => channels::hours(typed, HoursKind::Quiet).await.map(done),
                Self::Channel(typed) => channels::channel(typed).await,
                Self::Token(verb) => staff::token(verb).await.map(done),
                Self::DisconnectAll { common, yes } => {
                    not_declined(yes, || {
                        "Disconnect all patients? No emergency reaches them until each presses r.".into()
                    })?;
                    let said = |ended: &usize| {
                        format!("{} disconnected; each returns with a key", text::patients(*ended))
                    };
                    common.print(&Request::DisconnectAll {}, said).await.map(done)
                }
                Self::Pair { common, wearable, whose, replace, code, network: ssid, open_network, count } => {
                    let patient = whose.id()?;
                    // Their PIN comes before the passphrase.
                    common.login()?;
                    let network = ssid.map(|ssid| network(ssid, open_network)).transpose()?;
                    pair(&common, wearable, patient, replace, code, network, count).await.map(done)
                }
                Self::Provision(verb) => provision::provision(verb).await,
                Self::Keys(verb) => verb.carry_out().await,
                Self::Broker(verb) => verb.carry_out(),
                Self::Legacy(verb) => verb.carry_out().await,
                Self::Cert(verb) => provision::cert(verb).await,
                Self::Invite { common, patient, replace, print, valid } => {
                    invite::invite(&common, patient, replace, valid, print.as_deref()).await.map(done)
                }
                Self::Settings { common, which, wearable, sample, upload, yes, .. } => {
                    let wearable = whom::meant(&common, which, wearable).await?;
                    wearables::settings(&common, wearable, sample, upload, yes).await.map(done)
                }
                Self::SetClock { common, which, wearable } => {
                    let wearable = whom::meant(&common, which, wearable).await?;
                    wearables::set_clock(&common, wearable).await.map(done)
                }
                Self::Waveform { common, which, signal, seconds, csv } => {
                    waveform(&common, which.found(), signal, seconds, csv).await
                }
                Self::Firmware(verb) => wearables::firmware_verb(verb).await.map(done),
                Self::Alert { common, text, to, cancel, wait, expires, yes } => {
                    let asked = Asked { text, is_message: false, to, cancel, wait, expires, yes };
                    alert(&common, asked).await
                }
                Self::Message(typed) => typed.carry_out().await,
                Self::Messages(typed) => typed.carry_out().await.map(done),
                Self::Access { verb, common } => {
                    verb.unwrap_or(AccessVerb::List { common }).carry_out().await.map(done)
                }
                Self::Audit(verb) => verb.carry_out().await,
                Self::Journal { common, verify: true, .. } => journal::verify(&common).await,
                Self::Journal { common, last, .. } => journal::journal(&common, last).await.map(done),
                Self::Follow { common, reader, stream, after, once } => {
                    journal::follow(&common, reader, stream, after, once).await.map(done)
                }
                Self::Vitals { common, whose, last, since, until, all, csv } => {
                    let form = match (common.json, csv, all) {
                        (true, ..) => vitals::Form::Json,
                        (_, true, _) => vitals::Form::Csv,
                        (_, _, true) => vitals::Form::All,
                        _ => vitals::Form::Short,
                    };
                    let asked = vitals::Asked { patient: whose.id()?, last, since, until, form };
                    vitals(&common, &asked).await.map(done)
                }
                Self::Export(typed) => typed.carry_out().await,
                Self::Erase(typed) => typed.carry_out().await,
                Self::Compact { common } => store::compact(&common).await.map(done),
                Self::Hold { common, patient, release } => {
                    store::hold(&common, patient, release).await.map(done)
                }
                Self::Revoke(typed) => typed.carry_out().await.map(done),
                Self::Second { verb, common } => Box::pin(second::second(verb, common)).await,
                Self::TakeOver { common, yes } => Box::pin(second::take_over(&common, yes)).await.map(done),
                Self::Restore { folder, data_dir, recovery_key, only_look, json } => {
                    let from_stdin = recovery_key.is_some();
                    restore::restore(&restore::Typed { folder, data_dir, from_stdin, only_look, json }).await
                }
                Self::Backup { common, folder, now } => backup::backup(&common, folder.as_deref(), now).await,
                Self::RecoveryKey { common, new } => backup::recovery_key(&common, new).await.map(done),
                Self::Stop { common, yes } => service::stop(&common, yes).await.map(done),
                Self::Install { common, user, settings } => {
                    service::install(&common, user, settings).await.map(done)
                }
                Self::Hotspot { common, what, yes } => appliance::hotspot(&common, what, yes).await.map(done),
                Self::Label { common, out, file } => {
                    appliance::label(&common, &out.or(file).unwrap_or_default()).await.map(done)
                }
                Self::Uninstall { common, yes } => service::uninstall(&common, yes).map(done),
                Self::RotateDatabaseKey(gateway) => rotate_database_key(gateway).await.map(done),
                Self::DatabaseKey(verb) => protect_database_key(verb).await.map(done),
                Self::CheckDevice(args) => args.carry_out().await,
                Self::Selftest { json, wide } => selftest::run(json, wide),
            }
        })
    }
}

async fn show_status(common: &Common) -> Result<(), Stop> {
    let stands = common.call(op::Status {}).await?;
    if common.json {
        return super::json(&stands);
    }
    // Only who is turned away needs a name, and a gateway in trouble no second question.
    let said = if stands.not_paired.is_empty() {
        status(&stands, &str::to_owned)
    } else {
        status(&stands, &device_names(common).await)
    };
    super::line(said.trim_end())
}
