//! Saves the settings that are made in the web interface, including the ward's default alarm limits.

use std::collections::BTreeMap;

use alarms::{Limits, Range, Sign};
use gateway_model::{actor::Actor, errors::usage, journal::JournalEvent, view::LimitsView};
use gateway_store::{StoreError, settings::Setting};
use host::exit::ExitError;

use crate::{Ward, alarm_responses::AlarmError, services::MonitoringService};

/// How many earlier default limits are remembered, to recognise the patients who still have them.
const MAX_DEFAULTS: usize = 200;

impl Ward {
    /// Stores a setting, and journals who changed `what`, which must contain no secret.
    ///
    /// # Errors
    /// If the write fails.
    pub async fn save_setting(
        &self,
        setting: impl Setting,
        what: String,
        by: &Actor,
    ) -> Result<(), StoreError> {
        let event = JournalEvent::Configured { what, by: by.clone() };
        self.record(&event, self.now().wall, move |ledger| ledger.save_setting(&setting)).await?;
        self.publish(event);
        Ok(())
    }
}

impl MonitoringService<'_> {
    /// The alarm limits with which a stay begins.
    pub fn default_limits(self) -> Limits {
        self.ward.state().monitor.default_limits.last().cloned().unwrap_or_default()
    }

    /// A patient's limits for display. Those that came from the ward's defaults do not count as the patient's own.
    pub fn limits_view(self, limits: &Limits) -> LimitsView {
        let (mut view, defaults) =
            (LimitsView::new(limits), self.ward.state().monitor.default_limits.clone());
        for (sign, rule) in &mut view.limits {
            rule.own &= defaults.iter().all(|ward| ward.own.get(sign) != limits.own.get(sign));
        }
        view
    }

    /// Changes the alarm limits with which a stay begins. Admitted patients keep theirs.
    ///
    /// # Errors
    /// If a limit is invalid or would need a confirmation for one patient, or if the write fails.
    pub async fn set_default_limits(
        self,
        own: &BTreeMap<Sign, Option<Range>>,
        by: &Actor,
    ) -> Result<Limits, ExitError> {
        let limits = self.default_limits().changed(None, own);
        for (sign, range) in &limits.own {
            range.check(*sign).map_err(AlarmError::from)?;
            if limits.risk(*sign).is_some() {
                return Err(usage(format!(
                    "{}: these limits are not safe for every patient; set them for each patient who needs them",
                    sign.label()
                )));
            }
        }
        let mut all = self.ward.state().monitor.default_limits.clone();
        all.retain(|earlier| *earlier != limits);
        all.push(limits.clone());
        all.drain(..all.len().saturating_sub(MAX_DEFAULTS));
        let ranges = limits.own.iter().map(|(sign, range)| format!(", {} {range}", sign.name()));
        let what = format!("the default alarm limits{}", ranges.collect::<String>());
        self.ward.save_setting(all.clone(), what, by).await?;
        self.ward.state().monitor.default_limits = all;
        Ok(limits)
    }
}
