//! `gateway plan`: shows or sets a patient's measurement plan.

use clap::Args;
use gateway_console::table::wide_table;
use gateway_model::{plan::GainLimit, request::operations as op, time, view::PlanView};
use host::exit::ExitError;
use protocol::home::Kind;

use super::{CommonArgs, ask::PatientNames};

/// Arguments of `gateway plan`.
#[derive(Debug, Clone, Args)]
pub struct PlanArgs {
    #[command(flatten)]
    common: CommonArgs,
    /// The patient's id, such as P001.
    patient: String,
    /// By when blood pressure is due: 10:00, "08:00, 20:00", "Mon, Thu 10:00" or off.
    #[arg(long, value_name = "TIMES", visible_alias = "bp")]
    pressure: Option<String>,
    /// By when the pulse is due.
    #[arg(long, value_name = "TIMES")]
    pulse: Option<String>,
    /// By when SpO2 is due.
    #[arg(long, value_name = "TIMES")]
    spo2: Option<String>,
    /// By when the temperature is due.
    #[arg(long, value_name = "TIMES")]
    temperature: Option<String>,
    /// By when the weight is due.
    #[arg(long, value_name = "TIMES")]
    weight: Option<String>,
    /// The largest weight gain that raises no alarm, such as 2kg/3d, or off.
    #[arg(long, value_name = "LIMIT")]
    weight_gain: Option<String>,
}

impl PlanArgs {
    pub(super) async fn execute(self) -> Result<(), ExitError> {
        let Self { common, patient, pressure, pulse, spo2, temperature, weight, weight_gain } = self;
        let typed = Kind::ALL.into_iter().zip([pressure, pulse, spo2, temperature, weight]);
        let schedule = typed.filter_map(|(kind, times)| Some((kind, times?))).collect();
        let name = PatientNames::fetch(&common).await.of(&patient);
        common
            .print(op::MeasurementPlan { patient, schedule, weight_gain }, |view| describe(&name, view))
            .await
    }
}

fn describe(name: &str, PlanView { plan, planned, reminds }: &PlanView) -> String {
    let rows = planned.iter().zip(plan.schedule.values()).map(|(next, times)| {
        let by = time::parsed(&next.by)
            .and_then(host::plain::local_datetime)
            .map(|by| by.strftime("%a %d %b %H:%M").to_string());
        [
            next.kind.label().into(),
            times.to_string(),
            by.unwrap_or_default() + if next.overdue { " OVERDUE" } else { "" },
        ]
    });
    let mut lines = if planned.is_empty() {
        vec![format!("{name} has no planned measurements.")]
    } else {
        vec![name.into(), wide_table(["MEASUREMENT", "BY", "DUE"], rows).trim_end().into()]
    };
    lines.extend(plan.weight_gain.map(GainLimit::describe));
    if !reminds && !planned.is_empty() {
        lines.push("The patient gets NO REMINDERS: they need the phone app with notifications.".into());
    }
    lines.join("\n")
}
