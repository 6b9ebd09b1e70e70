//! The load test's result table: each gateway result, those of the other servers, its goal, and the regression limit
//! that `--check` enforces if the goal is missed.

use std::fmt::Write;

use serde::Serialize;
use serde_json::{Value, json};

/// An upper limit and a description of how it is derived.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Bound {
    pub(super) at_most: f64,
    pub(super) is: String,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Row {
    what: String,
    unit: &'static str,
    gateway: f64,
    bare: Option<f64>,
    mosquitto: Option<f64>,
    nats: Option<f64>,
    goal: Option<Bound>,
    /// The regression limit that `--check` enforces if the goal is missed. It is set for goals that the gateway cannot
    /// reach.
    held: Option<Bound>,
}

impl Row {
    pub(super) fn new(what: &str, gateway: f64, unit: &'static str) -> Self {
        Self { what: what.into(), unit, gateway, ..Self::default() }
    }

    pub(super) fn with_peers(self, [bare, mosquitto, nats]: [Option<f64>; 3]) -> Self {
        Self { bare, mosquitto, nats, ..self }
    }

    pub(super) fn goal(self, at_most: f64, is: &str) -> Self {
        Self { goal: Some(Bound { at_most, is: is.into() }), ..self }
    }

    /// Sets the goal to `ratio` times the baseline server's result.
    pub(super) fn goal_ratio(self, ratio: f64) -> Self {
        let at_most = self.bare.unwrap() * ratio;
        self.goal(at_most, &format!("{ratio} x bare"))
    }

    /// Lowers the goal to the result of a broker that is better than the goal. The goal names any broker that did not run.
    pub(super) fn and_ahead_of_brokers(mut self) -> Self {
        for (result, name) in [(self.mosquitto, "mosquitto"), (self.nats, "nats-server")] {
            if let Some(result) =
                result.filter(|result| self.goal.as_ref().is_some_and(|goal| *result < goal.at_most))
            {
                self = self.goal(result, name);
            } else if let (None, Some(goal)) = (result, &mut self.goal) {
                write!(goal.is, "; NOT compared with {name}").unwrap();
            }
        }
        self
    }

    pub(super) fn regression_limit(self, at_most: f64, is: &str) -> Self {
        Self { held: Some(Bound { at_most, is: is.into() }), ..self }
    }

    fn is_within(&self, bound: Option<&Bound>) -> Option<bool> {
        bound.map(|bound| self.gateway <= bound.at_most)
    }

    fn is_met(&self) -> Option<bool> {
        self.is_within(self.goal.as_ref())
    }

    fn holds(&self) -> bool {
        self.is_met() != Some(false) || self.is_within(self.held.as_ref()) == Some(true)
    }

    fn line(&self) -> String {
        let figure = |value: f64| {
            let digits = usize::from(value < 100.0) + usize::from(value < 10.0);
            format!("{value:.*} {}", if self.unit.is_empty() { 0 } else { digits }, self.unit)
                .trim_end()
                .to_owned()
        };
        let bound = |bound: Option<&Bound>, [within, beyond]: [&str; 2]| {
            bound.map_or_else(String::new, |Bound { at_most, is }| {
                let verdict = if self.gateway <= *at_most { within } else { beyond };
                let why = if is.is_empty() { String::new() } else { format!(" ({is})") };
                format!("{}{why}: {verdict}", figure(*at_most))
            })
        };
        let [bare, mosquitto, nats] =
            [self.bare, self.mosquitto, self.nats].map(|value| value.map(figure).unwrap_or_default());
        let ratio = self.bare.map(|bare| format!("{:.2}", self.gateway / bare)).unwrap_or_default();
        let (goal, held) = (
            bound(self.goal.as_ref(), ["met", "**missed**"]),
            bound(self.held.as_ref(), ["not exceeded", "**exceeded**"]),
        );
        format!(
            "| {} | {} | {bare} | {ratio} | {mosquitto} | {nats} | {goal} | {held} |\n",
            self.what,
            figure(self.gateway)
        )
    }
}

/// The results of one load test.
#[derive(Debug, Default)]
pub struct Table {
    pub(super) rows: Vec<Row>,
    /// Notes on the test conditions and skipped servers.
    pub(super) notes: Vec<String>,
}

impl Table {
    /// Whether every result meets its goal or, failing that, its regression limit.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.rows.iter().all(Row::holds)
    }

    /// Names the missed goals and, separately, the regressions.
    #[must_use]
    pub fn verdict(&self) -> String {
        let list = |title, applies: fn(&Row) -> bool| {
            let names: Vec<_> = self.rows.iter().filter(|row| applies(row)).map(|row| &*row.what).collect();
            format!("{title}: {}", if names.is_empty() { "none".into() } else { names.join("; ") })
        };
        [list("Goals missed", |row| row.is_met() == Some(false)), list("Regressions", |row| !row.holds())]
            .join("\n")
    }

    /// Renders the results as Markdown.
    #[must_use]
    pub fn markdown(&self) -> String {
        let mut table = String::from(
            "| Measurement | Gateway | Bare | Ratio | mosquitto | nats-server | Goal, at most | Regression limit |\n",
        );
        table += "|---|---:|---:|---:|---:|---:|---|---|\n";
        table.extend(self.rows.iter().map(Row::line));
        self.notes.iter().for_each(|note| write!(table, "\n{note}\n").unwrap());
        table
    }

    /// Returns the results as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        let row = |row: &Row| {
            let mut value = json!(row);
            (value["met"], value["holds"]) = (row.is_met().into(), row.holds().into());
            value
        };
        json!({ "rows": self.rows.iter().map(row).collect::<Value>(), "notes": self.notes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faster_broker_makes_the_goal_missed() {
        for (nats, is_met) in [(None, true), (Some(20.0), true), (Some(11.0), false)] {
            let row = Row::new("x", 12.0, "us").with_peers([Some(10.0), Some(40.0), nats]).goal_ratio(1.3);
            let row = row.and_ahead_of_brokers();
            assert_eq!(row.is_met(), Some(is_met));
            assert_eq!(row.line().contains("NOT compared with nats-server"), nats.is_none());
        }
    }

    #[test]
    fn missed_goal_is_reported_even_within_regression_limit() {
        let table = |gateway, held: Option<f64>| {
            let row = Row::new("x", gateway, "us").with_peers([Some(10.0), None, None]).goal_ratio(1.3);
            Table {
                rows: vec![held.into_iter().fold(row, |row, held| row.regression_limit(held, "floor"))],
                notes: Vec::new(),
            }
        };
        assert!(table(12.0, None).holds() && !table(14.0, None).holds());
        let missed = table(14.0, Some(20.0));
        assert!(missed.holds() && missed.markdown().contains("**missed**"));
        assert_eq!(missed.json()["rows"][0]["met"], false);
        assert_eq!(missed.verdict(), "Goals missed: x\nRegressions: none");
        assert!(!table(21.0, Some(20.0)).holds());
    }
}
