//! Imports tables of patients, staff and shifts. Each row is planned first; the plan is the preview, and it is carried
//! out only if no row has an error. Importing a file again skips what exists.

mod rota;

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use gateway_model::{
    actor::{Actor, Role},
    arguments::ImportKind,
    errors::{summary, usage},
    person,
    record::{Field, Fields, further_allergies, name_key},
    request::{Handle, Request, operations as op},
    table::{Column, Row, UserTable},
    view::{ImportOutcome, ImportRowView, PersonView, TableImportView},
};
use gateway_store::staff::key;
use protocol::{id::PatientId, time::UnixMillis};

use super::Reply;
use crate::Api;

const MAX_BYTES: usize = 1 << 20;
const MAX_ROWS: usize = 5_000;
/// Hashing a PIN takes a moment, so fewer staff are imported at once.
const MAX_STAFF: usize = 500;

const GIVEN_NAME: Column = Column::optional("given name", "firstname forename vorname");
const FAMILY_NAME: Column = Column::optional("family name", "lastname surname nachname");
const STAFF_NAME: Column = Column::optional("name", "fullname staff staffmember employee nurse mitarbeiter");
const PATIENTS: [Column; 11] = [
    Column::optional("name", "patientname fullname"),
    GIVEN_NAME,
    FAMILY_NAME,
    Column::optional("born", "dob dateofbirth birthdate birthday geburtsdatum"),
    Column::optional("room", "bed roombed zimmer bett"),
    Column::optional("phone", "telephone tel mobile phonenumber telefon"),
    Column::optional(
        "hospital number",
        "mrn patientid id hospitalno medicalrecordnumber nhsnumber patientennummer",
    ),
    Column::optional("issuer", "assigner hospital"),
    Column::optional("allergies", "allergy drugallergies knownallergies allergien"),
    Column::optional("notes", "note remarks comments notizen"),
    Column::optional("patient", ""),
];
const STAFF: [Column; 4] =
    [STAFF_NAME, GIVEN_NAME, FAMILY_NAME, Column::required("role", "job jobtitle position rolle")];

/// A row as it was understood, and the request that imports it. Several rows may share one request.
struct Planned {
    outcome: ImportOutcome,
    text: String,
    request: Option<Request>,
    /// A request that completes `request`.
    follow_up: Option<Request>,
}

impl Planned {
    fn import(text: String, request: Option<Request>) -> Self {
        Self { outcome: ImportOutcome::Import, text, request, follow_up: None }
    }

    const fn skip(text: String) -> Self {
        Self { outcome: ImportOutcome::Skip, text, request: None, follow_up: None }
    }

    const fn error(text: String) -> Self {
        Self { outcome: ImportOutcome::Error, text, request: None, follow_up: None }
    }
}

/// Decodes an uploaded file.
pub(super) fn decode(data: &str) -> Reply<Vec<u8>> {
    let bytes = STANDARD.decode(data).map_err(|_| usage("the file must be sent in base64"))?;
    if bytes.len() > MAX_BYTES {
        return Err(usage("the file is larger than 1 MB; split it"));
    }
    Ok(bytes)
}

impl Handle<op::Import> for Api {
    async fn handle(
        &self,
        op::Import { kind, data, apply }: op::Import,
        by: &Actor,
    ) -> Reply<TableImportView> {
        let bytes = decode(&data)?;
        let (columns, most) = match kind {
            ImportKind::Patients => (&PATIENTS[..], MAX_ROWS),
            ImportKind::Staff => (&STAFF[..], MAX_STAFF),
            ImportKind::Rota => (&rota::COLUMNS[..], MAX_ROWS),
        };
        let table = UserTable::read(&bytes, columns).map_err(|error| usage(format!("the file: {error}")))?;
        if !table.has("name") && !table.has("family name") {
            return Err(usage("the file has no column \"name\", or \"given name\" and \"family name\""));
        }
        if !(1..=most).contains(&table.rows().len()) {
            return Err(usage(format!("the file must have 1 to {most} rows below its header")));
        }
        let mut notices = table.notices.clone();
        notices.extend(table.unused().map(|heading| format!("the column {heading:?} is not imported")));
        let plan = match kind {
            ImportKind::Patients => self.plan_patients(&table, by).await?,
            ImportKind::Staff => self.plan_staff(&table),
            ImportKind::Rota => self.plan_rota(&table, &mut notices),
        };
        let applied = apply && plan.iter().all(|row| row.outcome != ImportOutcome::Error);
        let mut rows = Vec::new();
        for (Row { line, .. }, Planned { outcome, text, request, follow_up }) in table.rows().zip(plan) {
            let mut row = ImportRowView { line, outcome, text, patient: None, pin: None };
            for request in request.into_iter().chain(follow_up).filter(|_| applied) {
                match self.carry_out(request, by).await {
                    Ok(done) => {
                        [row.patient, row.pin] =
                            ["id", "pin"].map(|field| Some(done.get(field)?.as_str()?.into()));
                    }
                    Err(error) => {
                        (row.outcome, row.text) = (ImportOutcome::Error, summary(&error));
                        break;
                    }
                }
            }
            rows.push(row);
        }
        Ok(TableImportView { applied, rows, notices })
    }
}

fn name_of(row: &Row<'_>) -> Result<String, String> {
    row.check_width()?;
    let parts: Vec<&str> =
        ["given name", "family name"].iter().filter_map(|column| row.get(column)).collect();
    let name = person::name(&row.get("name").map_or_else(|| parts.join(" "), Into::into), "name")
        .map_err(|error| error.to_string())?;
    match name_key(&name).iter().filter(|word| !word.chars().all(char::is_numeric)).collect::<Vec<_>>()[..] {
        [only] if ["total", "sum", "summe", "gesamt"].contains(&only.as_str()) => {
            Err("this is a total, not a person; delete the row".into())
        }
        _ if name.is_empty() => Err("the name is empty".into()),
        _ => Ok(name),
    }
}

fn fields_of(row: &Row<'_>, now: UnixMillis) -> Result<Fields, String> {
    let columns = [
        (Field::FamilyName, "family name"),
        (Field::Room, "room"),
        (Field::Phone, "phone"),
        (Field::HospitalNumber, "hospital number"),
        (Field::Issuer, "issuer"),
        (Field::Allergies, "allergies"),
        (Field::Notes, "notes"),
    ];
    let mut fields: Fields =
        columns.iter().filter_map(|(field, column)| Some((*field, row.get(column)?.into()))).collect();
    fields.insert(Field::Name, name_of(row)?);
    fields.extend(row.date("born")?.map(|born| (Field::Born, born.to_string())));
    let is_rounded = |value: &&String| value.to_uppercase().contains("E+") && value.parse::<f64>().is_ok();
    if let Some(value) =
        [Field::HospitalNumber, Field::Phone].iter().filter_map(|field| fields.get(field)).find(is_rounded)
    {
        return Err(format!(
            "a spreadsheet has rounded the number {value}; format its column as text and enter it again"
        ));
    }
    fields
        .into_iter()
        .map(|(field, value)| Ok((field, field.tidied(value, now).map_err(|error| error.to_string())?)))
        .collect()
}

/// Plans an admission. `id` is a patient's id or `new`; staff must give it if any `similar` patient may be this person.
fn plan_admission(fields: Fields, id: Option<&str>, similar: &[PersonView]) -> Planned {
    let value = |field| fields.get(&field).cloned();
    let is_named = |known: &PersonView| {
        known.name.as_deref().map(name_key) == value(Field::Name).as_deref().map(name_key)
    };
    let has_number = |known: &PersonView| {
        known.facts.hospital_number.is_some()
            && (&known.facts.hospital_number, &known.facts.issuer)
                == (&value(Field::HospitalNumber), &value(Field::Issuer))
    };
    let is_chosen = |known: &PersonView| id.is_some_and(|id| id.eq_ignore_ascii_case(&known.id));
    let is_same = |known: &&PersonView| {
        let is_alike =
            known.room == value(Field::Room) && known.facts.hospital_number == value(Field::HospitalNumber);
        known.discharged.is_none()
            && is_named(known)
            && known.born == value(Field::Born)
            && (has_number(known) || is_chosen(known) || is_alike)
    };
    let text = fields
        .iter()
        .map(|(field, value)| if *field == Field::Name { value.clone() } else { format!("{field} {value}") });
    let chosen = id.filter(|id| !id.eq_ignore_ascii_case("new")).map(|id| format!("gateway id {id}"));
    let text = text.chain(chosen).collect::<Vec<_>>().join(", ");
    if let Some(known) = similar.iter().find(is_same) {
        let (typed, recorded) =
            (value(Field::Allergies).unwrap_or_default(), known.facts.all_allergies().unwrap_or_default());
        if !further_allergies(&typed, &recorded).is_empty() {
            return Planned::error(format!(
                "{text}: {} is already admitted without these allergies; edit that record first",
                known.id
            ));
        }
        return Planned::skip(format!(
            "{text}: already admitted as {}, whose record is not changed",
            known.id
        ));
    }
    let returning =
        similar.iter().find(|known| is_chosen(known) && known.discharged.is_some() && is_named(known));
    let is_new = id.is_some_and(|id| id.eq_ignore_ascii_case("new"));
    match (returning, similar.first()) {
        (Some(known), _) if similar.iter().all(|other| other.id == known.id || !has_number(other)) => {
            Planned::import(
                format!("{text}: readmitted as {}", known.id),
                Some(Request::AdmitPatient { patient: Some(known.id.clone()), fields }),
            )
        }
        _ if let Some(known) = similar.iter().find(|known| has_number(known)) => Planned::error(format!(
            "{text}: this hospital number belongs to {0}. To readmit that patient, put {0} in a column \"patient\"",
            known.id
        )),
        (_, Some(PersonView { id: known, born, .. })) if !is_new => Planned::error(format!(
            "{text}: this may be {known} (date of birth {}). In a column \"patient\", put {known} to readmit them, or \"new\" for a different person",
            born.as_deref().unwrap_or("not recorded")
        )),
        _ => Planned::import(
            text,
            Some(Request::AdmitPatient { patient: id.filter(|_| !is_new).map(Into::into), fields }),
        ),
    }
}

impl Api {
    async fn plan_patients(&self, table: &UserTable, by: &Actor) -> Reply<Vec<Planned>> {
        let all: Vec<_> = table.rows().map(|row| fields_of(&row, self.ward.now().wall)).collect();
        let similar = self
            .ward
            .admissions()
            .similar(all.iter().map(|fields| fields.clone().unwrap_or_default()).collect())
            .await?;
        let (mut plan, mut seen) = (Vec::new(), BTreeMap::new());
        for ((row, fields), similar) in table.rows().zip(all).zip(similar) {
            let (id, similar) = (row.get("patient"), self.visible_people(by, similar));
            let fields = match fields {
                Ok(fields) => fields,
                Err(why) => {
                    plan.push(Planned::error(why));
                    continue;
                }
            };
            let joined = |wanted: &[Field]| {
                format!("{:?}", Vec::from_iter(wanted.iter().map(|field| fields.get(field)))).to_lowercase()
            };
            let keys = [
                Some(joined(&[Field::Name, Field::Born, Field::Room, Field::HospitalNumber])),
                fields.get(&Field::HospitalNumber).map(|_| joined(&[Field::HospitalNumber, Field::Issuer])),
                id.map(str::to_lowercase).filter(|id| id != "new"),
                fields
                    .get(&Field::Born)
                    .filter(|_| id.is_none())
                    .map(|_| joined(&[Field::Name, Field::Born])),
            ];
            let earlier = keys.into_iter().flatten().filter_map(|key| seen.insert(key, row.line)).min();
            let mut planned = plan_admission(fields, id, &similar);
            if let Some(line) = earlier {
                planned = Planned::error(format!(
                    "this repeats the patient, id or hospital number of line {line}; for a namesake, put \"new\" in a column \"patient\""
                ));
            } else if let Some(Request::AdmitPatient { patient: Some(id), .. }) = &planned.request
                && similar.iter().all(|known| known.id != *id || known.discharged.is_none())
                && let Some(why) = self.why_not_free(id).await
            {
                planned = Planned::error(why);
            }
            plan.push(planned);
        }
        Ok(plan)
    }

    async fn why_not_free(&self, id: &str) -> Option<String> {
        let Ok(id) = id.parse::<PatientId>() else {
            return Some(format!("{id:?} is not a valid patient id"));
        };
        let taken = self.ward.store().list(move |view| view.alike(&id)).await;
        taken.map_or_else(
            |error| Some(error.to_string()),
            |ids| Some(format!("{} is another patient's id", ids.first()?)),
        )
    }

    fn plan_staff(&self, table: &UserTable) -> Vec<Planned> {
        let mut seen = BTreeMap::new();
        let mut plan = |row: Row<'_>| {
            let (name, typed) = (name_of(&row)?, row.get("role").unwrap_or_default().to_lowercase());
            let role = match typed.as_str() {
                "rn" | "staff nurse" | "registered nurse" | "pflegekraft" => "nurse",
                "physician" | "consultant" | "registrar" | "resident" | "gp" | "dr" | "arzt" | "ärztin" => {
                    "doctor"
                }
                "admin" => "administrator",
                other => other,
            };
            let role = Role::OF_STAFF.iter().find(|known| known.to_string() == role);
            let role = *role.ok_or_else(|| {
                format!("{typed:?} is not a role; use nurse, doctor, technician or administrator")
            })?;
            if let Some(line) = seen.insert(key(&name), row.line) {
                return Err(format!("this repeats the name of line {line}"));
            }
            match self.ward.personnel().member(&name) {
                Some(known) if known.role == role => {
                    Ok(Planned::skip(format!("{name} is already on the staff")))
                }
                Some(known) => Err(format!("{name} is already on the staff, with the role {}", known.role)),
                None if Actor::is_reserved_name(&name) => Err(format!("the name {name} is reserved")),
                None => {
                    let request = Request::AddStaff {
                        name: name.clone(),
                        role: role.to_string(),
                        pin: None,
                        again: false,
                    };
                    Ok(Planned::import(format!("{name}, {role}"), Some(request)))
                }
            }
        };
        table.rows().map(|row| plan(row).unwrap_or_else(Planned::error)).collect()
    }
}
