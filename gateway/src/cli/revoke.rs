//! The verb that ends a computer's or a device's right to connect.

use clap::Args;
use gateway_console::client::is_unknown;
use gateway_model::{exit, request::operations as op};
use host::exit::Stop;
use protocol::{credential::ClientKind, id::PatientId};

use super::{
    Common,
    ask::{Called, can_ask, device_names, not_declined, warn_of_wearers},
    wearables::named,
    whom,
};

/// What was typed.
#[derive(Debug, Args)]
pub struct Typed {
    /// Which gateway.
    #[command(flatten)]
    common: Common,
    /// The patient whose computer it is, or the device: P001, W001.
    #[arg(value_name = "PATIENT|DEVICE", required_unless_present_any = ["patient", "wearable"])]
    whom: Option<String>,
    /// The patient.
    #[arg(long, conflicts_with_all = ["whom", "wearable"])]
    patient: Option<PatientId>,
    /// The device, by name or the start of its UUID.
    #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "whom")]
    wearable: Option<String>,
    /// It is lost or stolen. Anybody may wear it, so if it turns up, what it has not sent goes into no record.
    #[arg(long)]
    lost: bool,
    /// Do not ask. A script is never asked: it revokes without this, too.
    #[arg(long)]
    yes: bool,
}

impl Typed {
    pub(super) async fn carry_out(self) -> Result<(), Stop> {
        let Self { common, whom, patient, wearable, lost, yes } = self;
        let (kind, name) = match (whom, patient, wearable) {
            (Some(whom), ..) => whom::client(&common, whom).await?,
            (None, Some(patient), _) => (ClientKind::Patient, patient.to_string()),
            (None, None, wearable) => (ClientKind::Wearable, wearable.unwrap_or_default()),
        };
        // Afterwards it is nobody's.
        let worn = common.call(op::Wearables {}).await.unwrap_or_default();
        let people = if !yes && can_ask() { Called::ask(&common).await } else { Called::default() };
        if kind == ClientKind::Wearable {
            warn_of_wearers(&common, std::slice::from_ref(&name)).await;
        }
        let question = match kind {
            ClientKind::Patient => {
                let name = people.of(&name);
                format!("Revoke the computer of {name}? No emergency reaches them any more. Their bed stays.")
            }
            ClientKind::Wearable => {
                let lost = if lost { "" } else { " If it is lost, say no and add --lost." };
                let of = named(&worn, &name).map(|one| format!(" of {}", people.of(&one.patient)));
                let of = of.unwrap_or_default();
                format!(
                    "Revoke {name}{of}? Its patient is not watched through it any more, and no alarm says so.{lost}"
                )
            }
        };
        not_declined(yes, &question)?;
        let called = device_names(&common).await;
        let instead = whom::worn_by(&worn, &name).map(|wears| {
            let what = if kind == ClientKind::Patient { "computer of" } else { "device called" };
            format!("nothing was revoked: no {what} {name} is paired; {wears}")
        });
        let said = |id: &String, lost: bool| {
            if kind == ClientKind::Patient {
                return format!("the computer of {id} is revoked; {id} stays a patient here");
            }
            let whose = worn.iter().find(|one| one.id == *id).map_or("its patient", |one| &one.patient);
            let left = match worn.iter().find(|one| one.patient == whose && one.id != *id) {
                Some(other) => format!("{whose} still wears {}", other.name_or_id()),
                None => format!("{whose} is not watched through it any more, and no alarm says so"),
            };
            let unsent = if lost {
                "if it turns up, it can be paired again as it is: what it has not sent goes into no record"
            } else {
                "what it has not sent goes into their record when it is paired again; if somebody else may have worn it, erase it first"
            };
            format!("device {} is revoked: {left}\n{unsent}", called(id))
        };
        let revoke = async |lost| {
            let request = op::Revoke { kind: kind.to_string(), name: name.clone(), lost };
            common.print(request, |id| said(id, lost)).await
        };
        let revoked = match revoke(lost).await {
            // A stolen one must be out, also where the gateway that runs is older.
            Err(stop) if is_unknown(&stop, "lost") => revoke(false).await,
            revoked => revoked,
        };
        revoked.map_err(|stop| match instead {
            Some(said) if stop.code() == Some("unknown") => exit::failed(said).coded("unknown"),
            None if lost && stop.code() == Some("unknown") => {
                let said = format!(
                    "{stop}. If it was revoked before and turns up, erase it before it is paired again"
                );
                exit::failed(said).coded("unknown")
            }
            _ => stop,
        })
    }
}
