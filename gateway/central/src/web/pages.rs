//! Renders the region's pages with the gateway's CSS classes. `maud` escapes all text received from gateways.

use std::{cmp::Reverse, collections::BTreeMap};

use maud::{DOCTYPE, Markup, html};
use region::{Alarm, Bed, MAX_SNAPSHOT_ALARMS, Priority};

use crate::status::{ClinicStatus, age, short};

/// The CSS class and label of each vital sign on a bed tile.
const SIGNS: [(&str, &str); 4] = [("hr", "HR"), ("spo2", "SpO₂"), ("resp", "RESP"), ("temp", "TEMP")];
/// Maximum alarms listed on a page. One clinic can fill at most half of the list.
const MAX_LISTED_ALARMS: usize = 2 * MAX_SNAPSHOT_ALARMS;

fn page(is_live: bool, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Vitalward: the region" }
                link rel="icon" href="/files/icon.svg";
                @for sheet in ["tokens", "components", "wall", "style"] {
                    link rel="stylesheet" href={ "/files/" (sheet) ".css" };
                }
                link rel="stylesheet" href="/files/region.css";
                @if is_live { script type="module" src="/files/region.js" {} }
            }
            body { (body) }
        }
    };
    page.into_string()
}

pub(super) fn sign_in_page(error: Option<&str>) -> String {
    let body = html! {
        main.enter {
            h1 { "The region" }
            form method="post" action="/enter" {
                p.field {
                    label for="token" { "Token" }
                    input #token name="token" type="password" autocomplete="current-password" required autofocus;
                    small { "Ask the central server's administrator for a token." }
                }
                @if let Some(error) = error { p.trouble role="alert" { (error) } }
                button.main { "Sign in" }
            }
        }
    };
    page(false, &body)
}

pub(super) fn signed_in_page(errors: &[String], main: &Markup) -> String {
    let body = html! {
        div.above {
            header {
                div { a.clinic href="/" { "The region" } span.quiet { "Each clinic responds to its own alarms. Not a medical device." } }
                form method="post" action="/leave" { button { "Sign out" } }
            }
            noscript { p.silent { "Without JavaScript, this page does not update." } }
            p.silent #silent role="alert" hidden { "THE CENTRAL SERVER IS NOT RESPONDING: the state of all clinics is unknown." }
        }
        main {
            @for error in errors { p.bad { (error) } }
            (main)
        }
    };
    page(true, &body)
}

pub(super) fn unknown() -> Markup {
    html! { p.empty { "No clinic with this name has connected. " a href="/" { "All clinics" } } }
}

pub(crate) fn region(clinics: &[ClinicStatus]) -> Markup {
    let mut in_order = Vec::from_iter(clinics);
    in_order.sort_by_key(|clinic| (!clinic.silent, clinic.worries.is_empty()));
    html! {
        h1.unseen { "The region" }
        (alarms(clinics))
        h2 { "Clinics" }
        @if clinics.is_empty() {
            p.empty { "No clinic has connected yet. Add [central] to a gateway's configuration file." }
        } @else {
            div.table { table {
                thead { tr { th { "Clinic" } th { "Last contact" } th { "Backlog" } th { "Patients" } th { "Alarms" } th { "Warnings" } } }
                tbody { @for clinic in in_order { tr {
                    td { (link(clinic)) " " span.quiet { (clinic.title.as_deref().unwrap_or_default()) } }
                    td data-head="Last contact" { (contact_indicator(clinic)) }
                    td data-head="Backlog" { (clinic.backlog()) }
                    td data-head="Patients" { @if clinic.silent { "--" } @else { (clinic.patients) } }
                    td data-head="Alarms" { @if clinic.silent { "--" } @else { (clinic.open_alarms) } }
                    td { @for worry in &clinic.worries { p.warning { (worry) } } }
                } } }
            } }
        }
    }
}

pub(crate) fn clinic(clinic: &ClinicStatus) -> Markup {
    html! {
        div.title {
            h1 { (clinic.title.as_deref().unwrap_or(&clinic.clinic)) }
            span { "last contact: " (contact_indicator(clinic)) }
            span.quiet { "backlog: " (clinic.backlog()) }
        }
        @for worry in &clinic.worries { p.warning { (worry) } }
        ul.wall { @for one in &clinic.beds { (bed(clinic, one)) } }
        @if clinic.patients > clinic.beds.len() {
            p.warning { "This page shows only the first " (clinic.beds.len()) " of " (clinic.patients) " patients." }
        }
        (alarms(std::slice::from_ref(clinic)))
    }
}

fn link(clinic: &ClinicStatus) -> Markup {
    html! { a href={ "/clinic/" (clinic.clinic) } { (clinic.clinic) } @if clinic.simulated { " " span.badge { "SIMULATED" } } }
}

fn contact_indicator(clinic: &ClinicStatus) -> Markup {
    html! { span.lamp.severe[clinic.silent] data-state=[(!clinic.silent).then_some("connected")] { (clinic.last_contact()) } }
}

/// Renders the open alarms. A silent clinic's alarms stay in the list, marked as last known.
fn alarms(clinics: &[ClinicStatus]) -> Markup {
    let mut all = Vec::new();
    for clinic in clinics {
        // Each gateway ranks its own alarms, with cardiac arrests first, so the clinics take turns within a group.
        let mut turns = BTreeMap::<_, usize>::new();
        for alarm in &clinic.alarms {
            let group = (alarm.priority, alarm.owner.is_some());
            let turn = *turns.entry(group).and_modify(|turn| *turn += 1).or_default();
            all.push(((group, turn, Reverse(alarm.for_ms)), clinic, alarm));
        }
    }
    all.sort_by_key(|(place, ..)| *place);
    all.truncate(MAX_LISTED_ALARMS);
    let open = clinics.iter().fold(0_usize, |sum, clinic| sum.saturating_add(clinic.open_alarms));
    let silent = clinics.iter().filter(|clinic| clinic.silent).count();
    html! {
        h2 { "Open alarms" }
        @if silent > 0 { p.warning { "Alarms from clinics that have stopped reporting may be missing: " (silent) " of " (clinics.len()) " are silent." } }
        @if all.is_empty() {
            p.quiet { "No alarms reported." }
        } @else {
            div.table { table {
                thead { tr { th { "Alarm" } th { "Clinic" } th { "Patient" } th { "Duration" } th { "Responder" } } }
                tbody { @for (_, clinic, alarm) in &all { tr {
                    td { span.severe[alarm.priority == Priority::High].caution[alarm.priority == Priority::Medium] { (short(&alarm.text)) } }
                    td data-head="Clinic" { (link(clinic)) }
                    td data-head="Patient" { (alarm.patient.as_deref().map_or_else(|| "the gateway".into(), short)) }
                    td data-head="Duration" { (age(alarm.for_ms)) }
                    td data-head="Responder" {
                        (short(alarm.with.as_deref().unwrap_or("not assigned")))
                        @if clinic.silent { " " span.warning { "(last known: " (clinic.last_contact()) ")" } }
                    }
                } } }
            } }
        }
        @if open > all.len() { p.warning { "This list shows only the most urgent alarms: " (all.len()) " of " (open) "." } }
    }
}

/// Wraps each value in a span, which a tile's ellipsis hides whole, so that it never shortens 190 to 19.
fn with_whole_values(text: &str) -> Markup {
    html! { @for (at, word) in text.split(' ').enumerate() {
        @if at > 0 { " " }
        @if word.starts_with(|c: char| c.is_ascii_digit()) { span { (word) } } @else { (word) }
    } }
}

fn bed(clinic: &ClinicStatus, bed: &Bed) -> Markup {
    let own =
        clinic.alarms.iter().filter(|alarm| !clinic.silent && alarm.patient.as_ref() == Some(&bed.patient));
    let worst =
        own.min_by_key(|alarm| (alarm.priority == Priority::Low, alarm.owner.is_some(), alarm.priority));
    let priority = worst.map(|alarm| match alarm.priority {
        Priority::High => "high",
        Priority::Medium => "medium",
        Priority::Low => "low",
    });
    let rank = worst.and_then(|alarm| alarm.owner.as_ref().map(|_| "taken")).or(priority);
    let need = |Alarm { text, with, .. }: &Alarm| {
        with.as_ref().map_or_else(|| text.clone(), |with| format!("{text} ({with})"))
    };
    html! {
        li.bed data-rank=[rank] data-priority=[priority] {
            h2 {
                (short(&bed.patient))
                span.age { @if let Some(ms) = bed.age_ms { (age(ms.saturating_add(clinic.heard_ms.unwrap_or_default()))) } }
            }
            dl { @for ((class, label), value) in SIGNS.iter().zip(&bed.signs) {
                div class=(class) { dt { (label) } dd { (short(value.as_deref().filter(|_| !clinic.silent).unwrap_or("--"))) } }
            } }
            p.origin { @if !clinic.silent { (short(&bed.notes.join(" · "))) } }
            p.need { @if clinic.silent { "no data from the clinic" } @else { (with_whole_values(&short(&worst.map(need).unwrap_or_default()))) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_clinic_cannot_fill_the_alarm_list() {
        let clinics = [(Priority::High, "flood", MAX_SNAPSHOT_ALARMS), (Priority::Medium, "SpO2 low", 1)]
            .map(|(priority, text, count)| {
                let mut clinic = ClinicStatus::default();
                clinic.alarms = vec![
                    Alarm {
                        patient: None,
                        priority,
                        text: text.into(),
                        owner: None,
                        with: None,
                        for_ms: 0
                    };
                    count
                ];
                clinic
            });
        assert!(region(&clinics).into_string().contains("SpO2 low"));
    }

    #[test]
    fn alarm_list_keeps_each_clinics_order_of_urgency() {
        let alarm = |text: &str, for_ms| Alarm {
            patient: None,
            priority: Priority::High,
            text: text.into(),
            owner: None,
            with: None,
            for_ms,
        };
        let (mut one, mut other) = (ClinicStatus::default(), ClinicStatus::default());
        one.alarms = vec![alarm("HR 150", 70_000), alarm("SpO2 84", 80_000)];
        let accepted = Alarm { owner: Some("Ann".into()), ..alarm("VF", 90_000) };
        other.alarms = vec![accepted, alarm("NO HEARTBEAT", 1_000), alarm("NEWS2 7", 60_000)];
        let page = alarms(&[one, other]).into_string();
        let places =
            ["HR 150", "NO HEARTBEAT", "SpO2 84", "NEWS2 7", "VF"].map(|text| page.find(text).unwrap());
        assert!(places.is_sorted(), "{page}");
    }

    #[test]
    fn tile_marks_each_value_of_its_alarm_as_indivisible() {
        let mut one = ClinicStatus::default();
        one.beds = vec![Bed { patient: "P1".into(), signs: Default::default(), age_ms: None, notes: vec![] }];
        let (patient, text) = (Some("P1".into()), "SpO2 79 < 90".into());
        one.alarms =
            vec![Alarm { patient, priority: Priority::High, text, owner: None, with: None, for_ms: 0 }];
        assert!(clinic(&one).into_string().contains(">SpO2 <span>79</span> &lt; <span>90</span></p>"));
    }

    #[test]
    fn pages_escape_gateway_text_and_hide_stale_values() {
        let text = || "<script>".to_owned();
        let mut one = ClinicStatus::default();
        (one.title, one.worries, one.heard_ms) = (Some(text()), vec![text()], Some(0));
        let signs = [Some("173".into()), Some(text()), None, None];
        one.beds = vec![Bed { patient: text(), signs, age_ms: Some(u64::MAX), notes: vec![text()] }];
        let (patient, with) = (Some(text()), Some(text()));
        one.alarms =
            vec![Alarm { patient, priority: Priority::High, text: text(), owner: None, with, for_ms: 0 }];
        let both =
            |one: &ClinicStatus| clinic(one).into_string() + &region(std::slice::from_ref(one)).into_string();
        assert!(both(&one).contains("<dd>173</dd>") && !both(&one).contains("<script>"));
        (one.silent, one.heard_ms) = (true, Some(60_000));
        assert!(!both(&one).contains("173") && both(&one).contains("last known: SILENT for 60 s"));
    }
}
