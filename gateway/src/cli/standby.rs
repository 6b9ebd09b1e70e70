//! `gateway patient standby`, and its confirmation prompts.

use std::time::Duration;

use gateway_model::{
    request::{Request, operations as op},
    time,
};
use host::exit::ExitError;
use protocol::time::UnixMillis;

use super::{
    CommonArgs,
    added_flags::AddedFlags,
    ask::{can_ask, confirm, open_alarms, warn},
    now,
    patient::patient_label,
};

/// Standby until a time of day further ahead than this needs confirmation.
const CONFIRM_THRESHOLD: Duration = Duration::from_secs(6 * 3_600);
/// If a time of day next occurs further ahead than this, the user probably entered a time that has just passed.
const PAST_TIME_THRESHOLD: Duration = Duration::from_secs(12 * 3_600);

/// Builds the standby request. If a script gives a time of day that has just passed, warns and returns a read-only
/// request instead.
pub(super) async fn request(
    common: &CommonArgs,
    patient: String,
    until: Option<UnixMillis>,
) -> Result<Request, ExitError> {
    let Some(until) = until else { return Ok(Request::Standby { patient, until_ms: None }) };
    let AddedFlags { yes, is_time_of_day, .. } = common.added;
    let now = now();
    let (end, exceeds) = (time::ahead(until, now), |limit| is_time_of_day && until.since(now) > limit);
    if exceeds(PAST_TIME_THRESHOLD) && !yes && !can_ask() {
        warn(&format!(
            "standby NOT set: that time of day has passed, so standby would last until {end}. If you mean that, add --yes or give a date or duration."
        ));
        return Ok(Request::Person { patient });
    }
    let person = common.call(op::Person { patient: patient.clone() }).await?;
    let mut warnings = open_alarms(common, &person.id).await;
    warnings
        .extend(exceeds(CONFIRM_THRESHOLD).then(|| format!("That time of day is many hours away: {end}.")));
    confirm(yes, &warnings, &format!("No alarms for {} until {end}?", patient_label(&person)))?;
    Ok(Request::Standby { patient, until_ms: Some(until.0) })
}
