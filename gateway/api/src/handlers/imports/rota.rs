//! Plans the import of a rota.

use std::collections::{BTreeMap, BTreeSet};

use gateway_model::{
    hours::Hours,
    request::Request,
    table::{Column, Row, UserTable},
    view::HoursKind,
};

use super::{FAMILY_NAME, GIVEN_NAME, Planned, STAFF_NAME, name_of};
use crate::Api;

pub(super) const COLUMNS: [Column; 8] = [
    STAFF_NAME,
    GIVEN_NAME,
    FAMILY_NAME,
    Column::optional("date", "shiftdate datum"),
    Column::optional("days", "day weekday weekdays"),
    Column::optional("start", "from starttime begin von beginn"),
    Column::optional("end", "to until endtime finish bis ende"),
    Column::optional("hours", "shift time times rota"),
];

/// Reads a row's shift, or `None` for a day off.
fn shift_of(table: &UserTable, row: &Row<'_>) -> Result<Option<Hours>, String> {
    let days = row.date("date")?.map(|date| date.to_string()).or_else(|| row.get("days").map(Into::into));
    if days.is_none() && (table.has("date") || table.has("days")) {
        return Err("the row has no date or day".into());
    }
    let times = match (row.get("start"), row.get("end"), row.get("hours")) {
        (Some(start), Some(end), _) => format!("{start}-{end}"),
        (None, None, Some(hours)) if !hours.eq_ignore_ascii_case("off") => hours.into(),
        (None, None, _) if table.has("hours") || table.has("start") => return Ok(None),
        _ => return Err("a shift needs a start and an end".into()),
    };
    let hours: Hours = format!("{} {times}", days.unwrap_or_default())
        .parse()
        .map_err(|_| format!("{times:?} or its day cannot be read; write a shift as 07:00-19:30"))?;
    // Equal times with four digits, as in 10:00-10:00, mean 24 hours.
    let is_whole_day = times.split_once('-').is_some_and(|(start, end)| {
        start.trim() == end.trim()
            && start.chars().filter(char::is_ascii_digit).count() % 2 == 0
            && start.len() > 3
    });
    let is_certain = is_whole_day || times.to_lowercase().ends_with('m');
    hours.doubt().filter(|_| !is_certain).map_or(Ok(Some(hours)), Err)
}

impl Api {
    /// A member's rows together replace their shifts on the file's dates, so their last row carries the request.
    pub(super) fn plan_rota(&self, table: &UserTable, notices: &mut Vec<String>) -> Vec<Planned> {
        let (mut plan, mut rotas) = (Vec::new(), BTreeMap::<String, (usize, Vec<Hours>)>::new());
        let mut read = |row: &Row<'_>, place| {
            let name = name_of(row)?;
            let member = self.ward.personnel().member(&name).filter(|member| member.role.is_clinical());
            let name = member.ok_or_else(|| format!("{name} is not a nurse or doctor on the staff"))?.name;
            let (shift, (last, all)) = (shift_of(table, row)?, rotas.entry(name.clone()).or_default());
            let day = row.date("date")?.map(|date| format!("{date} ")).unwrap_or_default();
            let text = shift.as_ref().map_or_else(|| format!("{day}no shift"), Hours::to_string);
            *last = place;
            all.extend(shift);
            Ok(Planned::import(format!("{name}: {text}"), None))
        };
        plan.extend(
            table.rows().enumerate().map(|(place, row)| read(&row, place).unwrap_or_else(Planned::error)),
        );
        let dates: BTreeSet<_> = table.rows().filter_map(|row| row.date("date").ok().flatten()).collect();
        let current = self.ward.personnel().timetables();
        let now = host::plain::local_datetime(self.ward.now().wall).unwrap_or_default().datetime();
        for (name, (last, new)) in rotas {
            let old = current.iter().find(|known| known.kind == HoursKind::Rota && known.who == name);
            let old = old.and_then(|old| old.hours.parse::<Hours>().ok());
            if let Some(row) = plan.get_mut(last).filter(|_| new.is_empty() && !dates.is_empty())
                && old.as_ref().is_some_and(Hours::is_weekly)
            {
                *row = Planned::error(format!(
                    "{name} has a weekly rota, from which single days cannot be removed; import their dated shifts instead"
                ));
                continue;
            }
            let hours = Hours::replaced(old.as_ref(), &new, &dates, now);
            let is_working =
                |hours: &Option<Hours>| hours.as_ref().and_then(|hours| hours.began(now)).is_some();
            let ends_duty = is_working(&old) && !is_working(&hours);
            if let Some(old) = old.filter(|old| Some(old) != hours.as_ref()) {
                notices.push(match dates.first() {
                    Some(first) if old.is_weekly() => {
                        format!("the weekly rota of {name} ends before {first}: {old}")
                    }
                    Some(_) => format!("this replaces the shifts of {name} on the file's dates"),
                    None => format!("this replaces the rota of {name}: {old}"),
                });
                if ends_duty {
                    notices.push(format!("this takes {name} off duty now"));
                }
            }
            let (hours, Some(row)) =
                (hours.map_or_else(|| "off".into(), |hours| hours.to_string()), plan.get_mut(last))
            else {
                continue;
            };
            if hours == "off" || hours.parse::<Hours>().is_ok() {
                // Clearing a rota leaves its member on duty, and no shift's end would change that.
                row.follow_up = (ends_duty && hours == "off").then(|| Request::Duty {
                    name: name.clone(),
                    on: false,
                    patient: None,
                });
                row.request = Some(Request::Rota { name, hours });
            } else {
                *row = Planned::error(format!("{name} would have more than 21 weekly or 400 dated shifts"));
            }
        }
        plan
    }
}
