//! Security hardening: rejects insecure settings under the `production` profile, and reports the lines to change.

use std::path::Path;

use gateway_model::{exit, settings::Profile};
use host::{exit::ExitError, file};
use toml::de::DeTable;

use crate::config::{Config, MAX_FILE};

/// Reports every setting in the configuration file at `path` that the `production` profile rejects.
pub(crate) fn check(config: &Config, path: &Path) -> Result<(), ExitError> {
    if config.profile != Some(Profile::Production) {
        return Ok(());
    }
    let samples = (
        "allow_sample_keys",
        "sample keys are public; give each device its own key, and remove this setting",
    );
    let mut unfit = Vec::from_iter(config.legacy.allow_sample_keys.then_some(("legacy", 0, samples)));
    unfit.extend(config.metrics.unfit().map(|unfit| ("metrics", 0, unfit)));
    for (number, broker) in config.mqtt.iter().enumerate() {
        unfit.extend(broker.unfit().map(|unfit| ("mqtt", number, unfit)));
    }
    unfit.extend(config.central.iter().filter_map(|central| Some(("central", 0, central.unfit()?))));
    unfit.extend(config.score.iter().filter_map(|score| Some(("score", 0, score.production_violation()?))));
    unfit.extend(config.channels.unfit());
    if unfit.is_empty() {
        return Ok(());
    }
    let text = file::read_text(path, MAX_FILE).unwrap_or_default();
    let lines = unfit.into_iter().map(|(table, number, (key, remedy))| {
        let line =
            line_of(&text, table, number, key).map(|line| format!(", line {line}")).unwrap_or_default();
        format!("\n  {}{line}: {key}: {remedy}", path.display())
    });
    Err(exit::configuration(format!(
        "the production profile does not allow these settings:{}",
        lines.collect::<String>()
    )))
}

/// Finds the line number of a key in a TOML table. `number` selects among repeated tables of that name.
fn line_of(text: &str, table: &str, number: usize, key: &str) -> Option<usize> {
    let document = DeTable::parse(text).ok()?;
    let table = document.get_ref().get(table)?;
    let value = table.get_ref().get(number).unwrap_or(table).get_ref().get(key)?;
    Some(text.get(..value.span().start)?.split('\n').count())
}
