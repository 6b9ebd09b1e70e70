//! Alarm statistics by shift, bed and condition.

use alarms::Condition;
use serde::{Deserialize, Serialize};

/// The number of alarms that called staff in the last 7 days, and the response times.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ShiftsView {
    /// The totals for the whole period.
    pub total: CallsView,
    /// Statistics by shift, current shift first. Shifts from before the gateway was set up are omitted.
    pub shifts: Vec<ShiftView>,
    /// Statistics for each patient who has a device or had an alarm, most alarms first.
    pub beds: Vec<BedCallsView>,
    /// Alarm counts by condition, most frequent first.
    pub conditions: Vec<ConditionCallsView>,
}

/// Statistics of the alarms that called staff.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CallsView {
    /// The number of alarms.
    pub alarms: u64,
    /// The number of high-priority alarms.
    pub urgent: u64,
    /// The number of alarms that were flagged as unanswered.
    pub unanswered: u64,
    /// The median time until an alarm was accepted, in milliseconds; null if none was.
    pub taken_after_ms: Option<u64>,
}

/// The alarm statistics of one shift.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ShiftView {
    /// When the shift began, in RFC 3339. Shifts start at 06:00, 14:00 and 22:00 in the gateway's local time.
    pub since: String,
    /// The shift's alarm counts and response time.
    #[serde(flatten)]
    pub calls: CallsView,
}

/// The alarm statistics of one bed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BedCallsView {
    /// The patient's id.
    pub patient: String,
    /// The patient's name.
    pub name: Option<String>,
    /// The bed's alarm counts and response time.
    #[serde(flatten)]
    pub calls: CallsView,
    /// The bed's number of alarms in each shift, current shift first.
    pub shifts: Vec<u64>,
}

/// The number of alarms for one condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConditionCallsView {
    /// The alarm condition, such as `spo2_low`.
    #[schema(value_type = String)]
    pub condition: Condition,
    /// The number of alarms.
    pub alarms: u64,
}
