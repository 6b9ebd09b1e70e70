//! What became of an alarm, in words and tone.

use alarms::{Condition, Priority, Standing, Step};

use super::Tone;

pub(super) fn tone(priority: Priority, step: &Step) -> Tone {
    match step {
        Step::Ended {} | Step::Call { standing: Standing::Taken { .. } } => Tone::Good,
        Step::Gone {} | Step::Dismissed {} | Step::Told { .. } => Tone::Plain,
        Step::NotTold { .. } => Tone::Warning,
        _ if priority == Priority::High => Tone::Severe,
        _ if priority == Priority::Medium => Tone::Warning,
        _ => Tone::Plain,
    }
}

pub(super) fn said(condition: Condition, step: &Step) -> String {
    let what = condition.said();
    match step {
        Step::Began {} => format!("ALARM: {what}"),
        Step::Worse {} => format!("ALARM, worse than before: {what}"),
        Step::Again {} => format!("ALARM again: {what}"),
        Step::Ended {} => format!("the alarm \"{what}\" is over"),
        Step::Gone {} | Step::Dismissed {} | Step::Reminder {} | Step::Interrupted { .. } => {
            format!("{what}: {}", alarm_step(step))
        }
        Step::Call { .. }
        | Step::Resumed {}
        | Step::Passed { .. }
        | Step::Told { .. }
        | Step::NotTold { .. } => format!("{} ({what})", alarm_step(step)),
    }
}

/// What became of an alarm.
pub fn alarm_step(step: &Step) -> String {
    match step {
        Step::Began {} => "it began".into(),
        Step::Worse {} => "worse than before".into(),
        Step::Again {} => "it is so again".into(),
        Step::Gone {} => "over now, and nobody has seen it yet".into(),
        Step::Reminder {} => "reminder: the cause lasts".into(),
        Step::Interrupted { reason, by: Some(by) } => format!("{reason} by {by}; the cause may last"),
        Step::Interrupted { reason, by: None } => format!("{reason}; the cause may last"),
        Step::Ended {} => "over".into(),
        Step::Dismissed {} => "ended by a standby or the discharge".into(),
        Step::Resumed {} => "the gateway runs again; it may have been over meanwhile".into(),
        Step::Call { standing: Standing::Taken { by } } => format!("{by} takes it"),
        Step::Call { standing: Standing::Asked { who } } => format!("{who} is asked to take it"),
        Step::Call { standing: Standing::Everybody {} } => "everybody is asked to take it".into(),
        Step::Call { standing: Standing::Unanswered {} } => "NOBODY ANSWERS the alarm".into(),
        Step::Passed { by, left: true } => format!("{by} is off duty, and has it no more"),
        Step::Passed { by, .. } => format!("{by} passes it on"),
        Step::Told { who, channel } => format!("{who} was told by {channel}"),
        Step::NotTold { who, channel, why } => format!("{who} was NOT told by {channel}: {why}"),
    }
}
