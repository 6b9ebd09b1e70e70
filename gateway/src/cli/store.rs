//! Storage maintenance commands: `gateway compact` and `gateway hold`.

use gateway_model::{
    request::Request,
    text::{bytes, pluralise},
    time,
    view::{Compacted, HoldView},
};
use host::exit::ExitError;
use protocol::id::PatientId;

use super::{CommonArgs, progress};

/// Requests compaction steps until the gateway reports that it is done.
pub(super) async fn compact(common: &CommonArgs) -> Result<(), ExitError> {
    let mut gateway = common.connect().await?;
    loop {
        let so_far: Compacted = gateway.ask(&Request::Compact {}).await?;
        if so_far.done {
            progress("");
            let (samples, size) = (pluralise(so_far.samples, "sample"), bytes(so_far.store_bytes));
            return common.output(&so_far, &format!("{samples} on the disk, using {size}"));
        }
        progress(&format!(
            "compacting; {} left to migrate from the previous version",
            pluralise(so_far.to_take_over, "sample")
        ));
    }
}

pub(super) async fn hold(
    common: &CommonArgs,
    patient: Option<PatientId>,
    release: bool,
) -> Result<(), ExitError> {
    let released = super::print::or_empty(patient.as_ref().filter(|_| release), |patient| {
        format!("the normal retention period applies again to the vitals of {patient}\n")
    });
    let request = match patient {
        Some(patient) => Request::Hold { patient: patient.to_string(), held: !release },
        None => Request::Holds {},
    };
    let render = |holds: &Vec<HoldView>| {
        let line = |hold: &HoldView| {
            format!("all vitals of {} are kept; on hold since {}\n", hold.patient, time::exactly(&hold.since))
        };
        let text = released + &holds.iter().map(line).collect::<String>();
        if text.is_empty() { "no patient has a retention hold".into() } else { text }
    };
    common.print_response(&request, render).await.map(drop)
}
