//! Converts records to PostgreSQL rows and assigns each to a weekly partition.

use std::{collections::HashMap, pin::pin, time::Duration};

use protocol::{
    reading::{Method, Reason},
    time::UnixMillis,
    vitals::{Code, KnownQuantity, Quantity},
};
use region::{Name, Record, Row};
use serde_json::{Value, json};
use tokio_postgres::{Transaction, binary_copy::BinaryCopyInWriter, types::Type};

use crate::database::time;

const DAY: u64 = 86_400_000;
/// The start of 2020 in Unix milliseconds. An earlier timestamp comes from a clock that was never set.
const EARLIEST: u64 = 1_577_836_800_000;

/// A week, identified by its Monday as a PostgreSQL date (days since 1 January 2000).
pub(crate) type Week = i32;

/// The weekly partition, if any, in which a record is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    /// The record is stored in the week of its timestamp.
    In(Week),
    /// The timestamp is implausible and must not create a partition, so the record is stored in the week of its
    /// arrival.
    Astray(Week),
    /// The record is past the retention period by both the gateway's and the central server's clock.
    Expired,
}

impl Placement {
    /// Chooses a record's partition. `received` and `made` are the gateway's times of receiving and sending it; `now`
    /// is the central server's time.
    pub(crate) fn of(
        [time, received]: [UnixMillis; 2],
        made: UnixMillis,
        now: UnixMillis,
        keep: Duration,
    ) -> Self {
        let is_old = |time: UnixMillis, clock: UnixMillis| {
            u128::from(clock.0.saturating_sub(time.0)) > keep.as_millis()
        };
        // A device's clock may be years behind, so use the later of the record's timestamp and its arrival time.
        let last = time.max(received);
        // 1 January 1970 was a Thursday, 10 957 days before PostgreSQL's epoch.
        let week =
            |time: UnixMillis| Week::try_from((time.0 / DAY + 3) / 7 * 7).unwrap_or_default() - 3 - 10_957;
        match time.0 {
            EARLIEST.. if is_old(last, now) && is_old(last, made) => Self::Expired,
            EARLIEST.. if !is_old(time, now) && time.0 <= now.0 + 7 * DAY => Self::In(week(time)),
            _ => Self::Astray(week(now)),
        }
    }
}

/// A record to be inserted, with its clinic and partition.
#[derive(Debug)]
pub(crate) struct PlacedRecord<'a, T> {
    pub(crate) clinic: &'a Name,
    pub(crate) record: &'a T,
    pub(crate) week: Week,
    /// Whether the record may already exist in another partition, where this partition's unique index cannot detect it.
    pub(crate) is_doubtful: bool,
}

/// Returns the best available estimate of when a sample was taken.
pub(crate) fn taken(record: &Record) -> UnixMillis {
    record.sample.taken.wall.or(record.dated).unwrap_or(record.received)
}

/// A quantity's rarely changing metadata: code, unit, and either exponent, method and calibration or the reason for a
/// missing value.
type Shape<'a> = (&'a Code, &'a str, Result<(i8, Method, u16), Reason>);

fn shape(Quantity { code, unit, reading }: &Quantity) -> Shape<'_> {
    (code, unit, reading.map(|measured| (measured.value.exponent, measured.method, measured.calibration)))
}

fn layout(shapes: &[Shape<'_>]) -> ([u8; 16], String) {
    let described = shapes.iter().map(|(code, unit, reading)| {
        let measured = reading.ok();
        json!({
            "code": code.to_string(),
            "name": KnownQuantity::of(code).map(|known| known.name),
            "unit": unit,
            "exponent": measured.map(|(exponent, ..)| exponent),
            "method": measured.map(|(_, method, _)| method.to_string()),
            "calibration": measured.map(|(.., calibration)| calibration),
            "reason": reading.err().map(|reason| reason.to_string()),
        })
    });
    let text = storable(described.collect()).to_string();
    (crypto::sha256("layout", &[text.as_bytes()]).first_chunk().copied().unwrap_or_default(), text)
}

/// Replaces NUL bytes, which a device may send but PostgreSQL text cannot hold.
fn storable(value: Value) -> Value {
    let clean = |text: String| text.replace('\0', "\u{fffd}");
    match value {
        Value::String(text) => clean(text).into(),
        Value::Array(all) => all.into_iter().map(storable).collect(),
        Value::Object(all) => all.into_iter().map(|(key, value)| (clean(key), storable(value))).collect(),
        other => other,
    }
}

/// Copies samples into `table`, which has the columns of `samples` plus `is_doubtful`, and inserts their metadata into
/// `layouts`.
pub(crate) async fn copy_samples(
    db: &Transaction<'_>,
    table: &str,
    samples: &[PlacedRecord<'_, Record>],
) -> anyhow::Result<()> {
    // In the binary `COPY` format, a date is encoded as an integer and a UUID as raw bytes.
    let types = [
        [Type::INT8, Type::INT8, Type::INT8, Type::TIMESTAMPTZ, Type::TIMESTAMPTZ],
        [Type::INT4, Type::BYTEA, Type::BYTEA, Type::BOOL, Type::BOOL],
        [Type::TEXT, Type::TEXT, Type::BYTEA, Type::INT4_ARRAY, Type::BOOL],
    ];
    let sink = db.copy_in(&format!("COPY {table} FROM STDIN BINARY")).await?;
    let mut copy = pin!(BinaryCopyInWriter::new(sink, types.as_flattened()));
    let mut layouts = HashMap::new();
    for PlacedRecord { clinic, record, week, is_doubtful } in samples {
        let sample = &record.sample;
        let shapes: Vec<_> = sample.quantities.iter().map(shape).collect();
        let (id, _) = layouts.entry(shapes).or_insert_with_key(|shapes| layout(shapes));
        let measured = || sample.quantities.iter().map(|quantity| quantity.reading.ok());
        let qualities: Vec<u8> =
            measured().map(|one| one.and_then(|one| one.quality).unwrap_or(u8::MAX)).collect();
        let digits: Vec<i32> = measured().map(|one| one.map_or(0, |one| one.value.mantissa)).collect();
        copy.as_mut()
            .write(&[
                &sample.boot.0.cast_signed(),
                &sample.seq.0.cast_signed(),
                &sample.taken.since_boot_ms.cast_signed(),
                &time(taken(record)),
                &time(record.received),
                week,
                &record.device.as_bytes().as_slice(),
                &id.as_slice(),
                &sample.simulated,
                &sample.taken.wall.is_some(),
                &clinic.as_str(),
                &record.patient.as_str(),
                &qualities,
                &digits,
                is_doubtful,
            ])
            .await?;
    }
    copy.finish().await?;
    let (ids, texts): (Vec<_>, Vec<_>) =
        layouts.into_values().map(|(id, text)| (hex::encode(id), text)).unzip();
    let sql = "INSERT INTO layouts SELECT id::uuid, text::jsonb FROM unnest($1::text[], $2::text[]) AS new (id, text)
               ON CONFLICT DO NOTHING";
    db.execute(sql, &[&ids, &texts]).await?;
    Ok(())
}

/// A journal event's JSON, sanitised for storage. It is held as text because parsed JSON can take a hundred times the
/// memory.
#[derive(Debug)]
pub(crate) struct EventJson {
    pub(crate) text: String,
    /// The patient whose data this event erases, if any.
    pub(crate) erases: Option<String>,
}

impl EventJson {
    pub(crate) fn of(row: &Row) -> Result<Self, &'static str> {
        let parsed = serde_json::from_str(&row.happening).map(storable).unwrap_or_default();
        let word = |key| parsed.get(key).and_then(Value::as_str).filter(|word| word.len() <= 64);
        let (event, patient) = (word("event"), word("patient"));
        if event.is_none() || patient.is_none() && parsed.get("patient").is_some_and(|other| !other.is_null())
        {
            return Err("a batch contains an invalid journal event");
        }
        let erases = patient.filter(|_| event == Some("patient_erased")).map(str::to_owned);
        Ok(Self { text: parsed.to_string(), erases })
    }
}

/// Copies journal rows into the staging table `new_rows`.
pub(crate) async fn copy_rows(
    db: &Transaction<'_>,
    rows: &[(PlacedRecord<'_, Row>, &EventJson)],
) -> anyhow::Result<()> {
    let types = [Type::INT8, Type::TIMESTAMPTZ, Type::INT4, Type::TEXT, Type::TEXT, Type::BOOL];
    let mut copy =
        pin!(BinaryCopyInWriter::new(db.copy_in("COPY new_rows FROM STDIN BINARY").await?, &types));
    for (PlacedRecord { clinic, record, week, is_doubtful }, event) in rows {
        let (n, text) = (record.n.cast_signed(), &event.text);
        copy.as_mut().write(&[&n, &time(record.time), week, &clinic.as_str(), text, is_doubtful]).await?;
    }
    copy.finish().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_clock_creates_no_partition_and_loses_no_record() {
        // Thursday, 1 January 2026, and the Monday before.
        let (today, monday) = (20_454, 9_494);
        let filed = |time: u64, made: u64| {
            let [time, made, now] = [time, made, today].map(|days| UnixMillis(days.saturating_mul(DAY)));
            Placement::of([time, time], made, now, Duration::from_millis(30 * DAY))
        };
        assert_eq!(filed(today - 3, today), Placement::In(monday));
        assert_eq!(filed(today - 4, today), Placement::In(monday - 7));
        assert_eq!(filed(today - 31, today), Placement::Expired);
        let [of_device, now] = [today - 400, today].map(|days| UnixMillis(days * DAY));
        assert_eq!(
            Placement::of([of_device, now], now, now, Duration::from_millis(30 * DAY)),
            Placement::Astray(monday)
        );
        for (time, made) in
            [(0, today), (today - 400, today - 400), (today + 8, today + 8), (u64::MAX, today)]
        {
            assert_eq!(filed(time, made), Placement::Astray(monday), "{time}");
        }
    }
}
