//! The message and severity of each step in an alarm's history.

use alarms::{Condition, EscalationStage, Priority, Step};

use super::Tone;

pub(super) fn tone(priority: Priority, step: &Step) -> Tone {
    match step {
        Step::Call { standing: EscalationStage::Taken { .. } } => Tone::Good,
        Step::Gone {} | Step::Ended {} | Step::Dismissed {} | Step::Told { .. } => Tone::Plain,
        Step::NotTold { .. } => Tone::Warning,
        _ if priority == Priority::High => Tone::Severe,
        _ if priority == Priority::Medium => Tone::Warning,
        _ => Tone::Plain,
    }
}

pub(super) fn step_message(condition: Condition, step: &Step) -> String {
    let what = condition.said();
    match step {
        Step::Began {} => format!("ALARM: {what}"),
        Step::Worse {} => format!("ALARM worsened: {what}"),
        Step::Again {} => format!("ALARM again: {what}"),
        Step::Ended {} => format!("alarm \"{what}\" closed"),
        Step::Gone {}
        | Step::Dismissed {}
        | Step::Reminder {}
        | Step::Interrupted { .. }
        | Step::Merged { .. } => {
            format!("{what}: {}", alarm_step(step))
        }
        Step::Call { .. }
        | Step::Resumed {}
        | Step::Passed { .. }
        | Step::Told { .. }
        | Step::NotTold { .. } => format!("{} ({what})", alarm_step(step)),
    }
}

/// Describes a step in an alarm's history.
pub fn alarm_step(step: &Step) -> String {
    match step {
        Step::Began {} => "alarm raised".into(),
        Step::Worse {} => "condition worsened".into(),
        Step::Again {} => "raised again".into(),
        Step::Gone {} => "condition ended, not yet accepted".into(),
        Step::Reminder {} => "reminder: condition persists".into(),
        Step::Interrupted { reason, by: Some(by) } => format!("{reason} by {by}; condition may persist"),
        Step::Interrupted { reason, by: None } => format!("{reason}; condition may persist"),
        Step::Merged { into } => format!("continues as alarm {into}"),
        Step::Ended {} => "closed".into(),
        Step::Dismissed {} => "closed by standby or discharge".into(),
        Step::Resumed {} => "gateway restarted; the condition may have ended meanwhile".into(),
        Step::Call { standing: EscalationStage::Taken { by } } => format!("{by} accepted the alarm"),
        Step::Call { standing: EscalationStage::Asked { who } } => format!("{who} was called to the alarm"),
        Step::Call { standing: EscalationStage::Everybody {} } => "alarm escalated to all staff".into(),
        Step::Call { standing: EscalationStage::Unanswered {} } => "alarm UNANSWERED".into(),
        Step::Passed { by, left: true } => format!("escalated because {by} went off duty"),
        Step::Passed { by, .. } => format!("{by} escalated the alarm"),
        Step::Told { who, channel } => format!("{who} was notified by {channel}"),
        Step::NotTold { who, channel, why } => format!("{who} was NOT notified by {channel}: {why}"),
    }
}
