//! Whom a verb is about, typed without a flag: an id or a name, whole and in any case. The beginning of one is enough only where nothing
//! is changed.

use clap::Args;
use gateway_model::{exit, request::operations as op, view::WearableView};
use host::exit::Stop;
use protocol::{credential::ClientKind, id::PatientId};

use super::Common;

/// A patient.
#[derive(Debug, Args)]
pub struct Whose {
    /// The patient, for example P001.
    #[arg(value_name = "PATIENT", required_unless_present = "patient")]
    whose: Option<PatientId>,
    /// The same, with a flag.
    #[arg(long, value_name = "PATIENT", conflicts_with = "whose")]
    patient: Option<PatientId>,
}

impl Whose {
    pub(super) fn id(self) -> Result<PatientId, Stop> {
        self.whose.or(self.patient).ok_or_else(|| exit::usage("say whose, for example P001"))
    }
}

/// A wearable.
#[derive(Debug, Args)]
pub struct Which {
    /// The wearable, by its name.
    #[arg(value_name = "WEARABLE", required_unless_present = "wearable")]
    which: Option<String>,
    /// The same, with a flag; the start of its UUID will do.
    #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
    wearable: Option<String>,
}

impl Which {
    /// For what changes nothing.
    pub(super) fn found(self) -> String {
        self.which.or(self.wearable).unwrap_or_default()
    }
}

/// The wearable that was typed with its flag, which takes the beginning of a UUID, or without, which does not; or several.
pub(super) async fn meant(
    common: &Common,
    which: Option<String>,
    flagged: Option<String>,
) -> Result<Option<String>, Stop> {
    let Some(typed) = which else { return Ok(flagged) };
    let wearables = common.call(op::Wearables {}).await?;
    let is_known = |name: &str| wearables.iter().any(|wearable| is_called(wearable, name));
    let Some(unknown) =
        typed.split(',').map(str::trim).find(|name| !is_known(name)).filter(|_| !is_known(&typed))
    else {
        return Ok(Some(typed));
    };
    let next = worn_by(&wearables, unknown).unwrap_or_else(|| "`gateway wearables` lists them".into());
    Err(exit::failed(format!("no wearable called {unknown} is paired; {next}")))
}

/// For whoever typed a patient where a device is meant.
pub(super) fn worn_by(wearables: &[WearableView], typed: &str) -> Option<String> {
    let worn = wearables.iter().filter(|wearable| wearable.patient.eq_ignore_ascii_case(typed));
    let names: Vec<&str> = worn.map(WearableView::name_or_id).collect();
    (!names.is_empty())
        .then(|| format!("if a device is meant, it goes by its name: {typed} wears {}", names.join(", ")))
}

/// What is to be revoked: a patient's computer or a device.
pub(super) async fn client(common: &Common, typed: String) -> Result<(ClientKind, String), Stop> {
    let wearables = common.call(op::Wearables {}).await?;
    let patients = common.call(op::People { all: false }).await?;
    let is_wearable = wearables.iter().any(|wearable| is_called(wearable, &typed));
    let mut ids = patients.into_iter().map(|patient| patient.id).chain(common.others_patients().await?);
    let is_patient = ids.any(|id| id.eq_ignore_ascii_case(&typed));
    match (is_patient, is_wearable) {
        (true, false) => Ok((ClientKind::Patient, typed)),
        (false, true) => Ok((ClientKind::Wearable, typed)),
        (true, true) => {
            let said = format!("{typed} is a patient and a device; add --patient or --wearable before it");
            Err(exit::usage(said))
        }
        (false, false) => Err(exit::failed(format!(
            "there is no patient or device {typed}; one that is revoked is gone already (if a lost one turns up, erase it before it is paired again). `gateway patient list` and `gateway wearables` list the others"
        ))),
    }
}

fn is_called(wearable: &WearableView, typed: &str) -> bool {
    let name = wearable.name.as_deref().unwrap_or_default();
    [name, &wearable.id].iter().any(|known| known.eq_ignore_ascii_case(typed))
}
