//! What is told of shifts.

use alarms::Condition;
use serde::{Deserialize, Serialize};

/// How often alarms called somebody in the last 7 days, and how soon somebody came.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ShiftsView {
    /// In all.
    pub total: CallsView,
    /// The present shift first; none from before the gateway was there.
    pub shifts: Vec<ShiftView>,
    /// Of everybody who wears a device, and of whoever else there was an alarm; most alarms first.
    pub beds: Vec<BedCallsView>,
    /// For what, the most frequent first.
    pub conditions: Vec<ConditionCallsView>,
}

/// Alarms that called somebody.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CallsView {
    /// How many.
    pub alarms: u64,
    /// How many were of high priority.
    pub urgent: u64,
    /// Of how many it was said that nobody answers.
    pub unanswered: u64,
    /// The median time until somebody took one, in milliseconds; null: nobody took any.
    pub taken_after_ms: Option<u64>,
}

/// A shift.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ShiftView {
    /// When it began, RFC 3339: at 6, 14 or 22 o'clock where the gateway is.
    pub since: String,
    /// What called.
    #[serde(flatten)]
    pub calls: CallsView,
}

/// A bed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BedCallsView {
    /// Whose.
    pub patient: String,
    /// What people call the patient.
    pub name: Option<String>,
    /// What called.
    #[serde(flatten)]
    pub calls: CallsView,
    /// How many alarms in each shift, in the order of those.
    pub shifts: Vec<u64>,
}

/// What alarms told of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConditionCallsView {
    /// Such as `spo2_low`.
    #[schema(value_type = String)]
    pub condition: Condition,
    /// How many.
    pub alarms: u64,
}
