//! Arguments that select a patient or device. Positional ids and names are case-insensitive, and may be a prefix only
//! in read-only commands.

use clap::Args;
use gateway_model::{exit, request::operations as op, view::WearableView};
use host::exit::ExitError;
use protocol::{credential::ClientKind, id::PatientId};

use super::CommonArgs;

/// Selects a patient, by position or with `--patient`.
#[derive(Debug, Args)]
pub struct PatientSelector {
    /// The patient id, such as P001.
    #[arg(value_name = "PATIENT", required_unless_present = "patient")]
    whose: Option<PatientId>,
    /// The patient id, as an alternative to the positional argument.
    #[arg(long, value_name = "PATIENT", conflicts_with = "whose")]
    patient: Option<PatientId>,
}

impl PatientSelector {
    pub(super) fn id(self) -> Result<PatientId, ExitError> {
        self.whose.or(self.patient).ok_or_else(|| exit::usage("specify a patient, for example P001"))
    }
}

/// Selects a wearable, by position or with `--wearable`.
#[derive(Debug, Args)]
pub struct WearableSelector {
    /// The wearable's name.
    #[arg(value_name = "WEARABLE", required_unless_present = "wearable")]
    which: Option<String>,
    /// Select the wearable by name or UUID prefix, instead of the positional argument.
    #[arg(long, value_name = "NAME|UUID-PREFIX", conflicts_with = "which")]
    wearable: Option<String>,
}

impl WearableSelector {
    /// Returns the name without checking for an exact match. For read-only commands.
    pub(super) fn into_name(self) -> String {
        self.which.or(self.wearable).unwrap_or_default()
    }
}

/// Resolves the selected wearables. `--wearable` accepts a UUID prefix; each positional name must match in full.
pub(super) async fn resolve_wearables(
    common: &CommonArgs,
    which: Option<String>,
    flagged: Option<String>,
) -> Result<Option<String>, ExitError> {
    let Some(typed) = which else { return Ok(flagged) };
    let wearables = common.call(op::Wearables {}).await?;
    let is_known = |name: &str| wearables.iter().any(|wearable| matches_name(wearable, name));
    let Some(unknown) =
        typed.split(',').map(str::trim).find(|name| !is_known(name)).filter(|_| !is_known(&typed))
    else {
        return Ok(Some(typed));
    };
    let next = worn_by(&wearables, unknown).unwrap_or_else(|| "`gateway wearables` lists them".into());
    Err(exit::failed(format!("no wearable called {unknown} is paired; {next}")))
}

/// Returns a hint that names a patient's devices, for a user who gave a patient id instead of a device name.
pub(super) fn worn_by(wearables: &[WearableView], typed: &str) -> Option<String> {
    let worn = wearables.iter().filter(|wearable| wearable.patient.eq_ignore_ascii_case(typed));
    let names: Vec<&str> = worn.map(WearableView::name_or_id).collect();
    (!names.is_empty())
        .then(|| format!("to select a device, use its name: {typed} wears {}", names.join(", ")))
}

/// Determines whether a name given to `gateway revoke` is a patient or a device.
pub(super) async fn client(
    common: &CommonArgs,
    typed: String,
    is_lost: bool,
) -> Result<(ClientKind, String), ExitError> {
    let wearables = common.call(op::Wearables {}).await?;
    let patients = common.call(op::People { all: false }).await?;
    let is_wearable = wearables.iter().any(|wearable| matches_name(wearable, &typed));
    let mut ids = patients.into_iter().map(|patient| patient.id).chain(common.hidden_patients().await?);
    let is_patient = ids.any(|id| id.eq_ignore_ascii_case(&typed));
    match (is_patient, is_wearable) {
        (true, false) => Ok((ClientKind::Patient, typed)),
        (false, true) => Ok((ClientKind::Wearable, typed)),
        // The gateway also accepts the loss of a device that is already revoked.
        (false, false) if is_lost => Ok((ClientKind::Wearable, typed)),
        (true, true) => {
            let message =
                format!("{typed} is both a patient and a device; add --patient or --wearable before it");
            Err(exit::usage(message))
        }
        (false, false) => Err(exit::failed(format!(
            "there is no patient or device {typed}; it may be revoked already (to report a revoked device as lost, add --lost). See `gateway patient list` and `gateway wearables`"
        ))),
    }
}

fn matches_name(wearable: &WearableView, typed: &str) -> bool {
    let name = wearable.name.as_deref().unwrap_or_default();
    [name, &wearable.id].iter().any(|known| known.eq_ignore_ascii_case(typed))
}
