//! `gateway revoke`: revokes (unpairs) a patient client or device, so that it can no longer connect. Use it to block a
//! lost device or decommission an old one.

use clap::Args;
use gateway_console::client::is_unknown_field;
use gateway_model::{exit, request::operations as op, view::RecordEntryView};
use host::exit::ExitError;
use protocol::{credential::ClientKind, id::PatientId};

use super::{
    CommonArgs,
    ask::{PatientNames, can_ask, confirm_if_interactive, device_names, warn_of_wearers},
    record::describe_entry,
    selectors,
    time_args::{Moment, parse_moment},
    wearables::find_wearable,
};

/// Arguments of `gateway revoke`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Gateway selection, login and output options.
    #[command(flatten)]
    common: CommonArgs,
    /// The client to revoke: a patient id such as P001 for their patient app, or a device name such as W001.
    #[arg(value_name = "PATIENT|DEVICE", required_unless_present_any = ["patient", "wearable"])]
    whom: Option<String>,
    /// Revoke this patient's app.
    #[arg(long, conflicts_with_all = ["whom", "wearable"])]
    patient: Option<PatientId>,
    /// Revoke this device, by name or UUID prefix.
    #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "whom")]
    wearable: Option<String>,
    /// The device is lost or stolen. If it is paired again, its unsent data is discarded, since another person may have
    /// worn it. This also works for a device that is already revoked.
    #[arg(long)]
    lost: bool,
    /// The device was on another person: mark its readings as entered in error. Its open alarms stay latched. This also
    /// works for a device that is already revoked.
    #[arg(long, conflicts_with_all = ["lost", "patient"])]
    wrong_patient: bool,
    /// With --wrong-patient, the patient whose record has the readings, if the device has been paired with another
    /// patient since [default: its latest patient].
    #[arg(long, value_name = "PATIENT", requires = "wrong_patient")]
    of: Option<PatientId>,
    /// With --wrong-patient, mark only the readings from this time on: 2h (ago), 14:00 [default: the whole assignment].
    #[arg(long, value_name = "T", value_parser = parse_moment, requires = "wrong_patient")]
    since: Option<Moment>,
    /// Skip the confirmation prompt. Scripts are never prompted.
    #[arg(long)]
    yes: bool,
}

impl RevokeArgs {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        let Self { common, whom, patient, wearable, lost, wrong_patient, of, since, yes } = self;
        if wrong_patient {
            let (name, patient) = (whom.or(wearable).unwrap_or_default(), of.map(|id| id.to_string()));
            let request = op::RevokeWrongPatient { name, patient, since_ms: since.map(|since| since.at.0) };
            return mark_wrong_patient(&common, request, yes).await;
        }
        let (kind, name) = match (whom, patient, wearable) {
            (Some(target), ..) => selectors::client(&common, target, lost).await?,
            (None, Some(patient), _) => (ClientKind::Patient, patient.to_string()),
            (None, None, wearable) => (ClientKind::Wearable, wearable.unwrap_or_default()),
        };
        // Look up the device's patient first, because revoking removes the assignment.
        let worn = common.call(op::Wearables {}).await.unwrap_or_default();
        let people =
            if !yes && can_ask() { PatientNames::fetch(&common).await } else { PatientNames::default() };
        if kind == ClientKind::Wearable {
            warn_of_wearers(&common, std::slice::from_ref(&name)).await;
        }
        let question = match kind {
            ClientKind::Patient => {
                let name = people.of(&name);
                format!(
                    "Revoke the app of {name}? They will no longer receive emergencies, but remain admitted."
                )
            }
            ClientKind::Wearable => {
                let lost = if lost {
                    ""
                } else {
                    " If the device is lost, answer no and repeat the command with --lost."
                };
                let of = find_wearable(&worn, &name).map(|one| format!(" of {}", people.of(&one.patient)));
                let of = of.unwrap_or_default();
                format!(
                    "Revoke {name}{of}? It will no longer monitor its patient, and no alarm will report that.{lost}"
                )
            }
        };
        confirm_if_interactive(yes, &question)?;
        let called = device_names(&common).await;
        let instead = selectors::worn_by(&worn, &name).map(|wears| {
            let what = if kind == ClientKind::Patient { "app of" } else { "device called" };
            format!("nothing was revoked: no {what} {name} is paired; {wears}")
        });
        let render = |id: &String, lost: bool| {
            if kind == ClientKind::Patient {
                return format!("the app of {id} is revoked; {id} remains admitted");
            }
            let owner = worn.iter().find(|one| one.id == *id).map_or("its patient", |one| &one.patient);
            let left = match worn.iter().find(|one| one.patient == owner && one.id != *id) {
                Some(other) => format!("{owner} still wears {}", other.name_or_id()),
                None => format!("the device no longer monitors {owner}, and no alarm will report that"),
            };
            let unsent = if lost {
                "if the device is found, it can be paired again without a reset; its unsent data is then discarded"
            } else {
                "the device's unsent data goes into the patient's record when it is paired again; if another person may have worn it, erase it first"
            };
            format!("device {} is revoked: {left}\n{unsent}", called(id))
        };
        let revoke = async |lost| {
            let request = op::Revoke { kind: kind.to_string(), name: name.clone(), lost };
            common.print(request, |id| render(id, lost)).await
        };
        let revoked = match revoke(lost).await {
            // An older gateway does not support `lost`. Retry without it, so that a stolen device is still revoked.
            Err(stop) if is_unknown_field(&stop, "lost") => revoke(false).await,
            revoked => revoked,
        };
        revoked.map_err(|stop| match instead {
            Some(message) if stop.code() == Some("unknown") => exit::failed(message).coded("unknown"),
            _ => stop,
        })
    }
}

async fn mark_wrong_patient(
    common: &CommonArgs,
    request: op::RevokeWrongPatient,
    yes: bool,
) -> Result<(), ExitError> {
    let (worn, people) = (common.call(op::Wearables {}).await?, PatientNames::fetch(common).await);
    let (name, wearer) = (&request.name, find_wearable(&worn, &request.name).map(|one| &one.patient));
    let whose =
        request.patient.as_ref().or(wearer).map_or_else(|| "its last patient".into(), |id| people.of(id));
    let consequence = if request.patient.is_none() {
        warn_of_wearers(common, std::slice::from_ref(name)).await;
        "This revokes it. For an earlier patient's record, answer no and add --of PATIENT."
    } else {
        "If that assignment has not ended, this revokes it."
    };
    let question =
        format!("Mark the readings of {name} in the record of {whose} as entered in error? {consequence}");
    confirm_if_interactive(yes, &question)?;
    let render = |entry: &RecordEntryView| {
        let (marked, patient) = (describe_entry(entry), &entry.patient);
        format!("{marked}\nFind and check the person who wore it, and check that {patient} is monitored.")
    };
    common.print(request, render).await
}
