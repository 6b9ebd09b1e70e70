//! Reads a page of records from the store and splits it into upload batches.

use std::collections::VecDeque;

use gateway_model::{
    arguments::Stream,
    journal::{Entry, JournalEvent},
};
use gateway_store::{ReadTx, StoreError, vitals::StoredSample};
use region::{Batch, MAX_BATCH_ROWS, MAX_BATCH_SAMPLES, MAX_ROW_BYTES, PerStream, Record, Row};
use serde_json::Value;

/// Samples per page, about 1 KB each. Smaller pages would reopen a 100 000-sample file more often; larger ones would
/// delay other queries.
const SAMPLES: u32 = 20_000;
const ROWS: u32 = 2_000;

#[derive(Debug, Default)]
pub(super) struct Page {
    samples: VecDeque<StoredSample>,
    rows: VecDeque<Entry>,
    /// The cursors at the end of the page. Not every cursor value has a record.
    end: PerStream,
    /// The approximate number of samples in this page's range that expired or are damaged, and the last cursor that may
    /// be affected.
    pruned: (u64, u64),
    /// Whether the store has more records after this page.
    pub(super) has_more: bool,
}

impl Page {
    /// Returns an empty page at the cursors `at`.
    pub(super) fn empty(at: PerStream) -> Self {
        Self { end: at, ..Self::default() }
    }

    pub(super) fn read(view: &ReadTx<'_>, after: PerStream) -> Result<Self, StoreError> {
        let ((samples, skipped), rows) =
            (view.intact_outbox_after(after.samples, SAMPLES)?, view.journal_after(after.journal, ROWS)?);
        let last_sample = samples.get(SAMPLES as usize - 1).map(|last| last.cursor);
        let last_row = rows.get(ROWS as usize - 1).map(|last| last.n);
        let end = PerStream {
            samples: last_sample.map_or_else(|| view.end_of(Stream::Samples), Ok)?,
            journal: last_row.map_or_else(|| view.end_of(Stream::Journal), Ok)?,
        };
        let until = skipped.into_values().fold(view.pruned_until()?, u64::max);
        let until = until.clamp(after.samples.min(end.samples), end.samples);
        let numbers = view.waiting_after(after.samples)?.saturating_sub(view.waiting_after(until)?);
        let left = samples.iter().take_while(|stored| stored.cursor <= until).count() as u64;
        Ok(Self {
            samples: samples.into(),
            rows: rows.into(),
            end: end.each(after, u64::max),
            pruned: (numbers.saturating_sub(left), until),
            has_more: last_sample.or(last_row).is_some(),
        })
    }

    /// Returns whether the cursors `sent` cover the whole page.
    pub(super) const fn is_done(&self, sent: PerStream) -> bool {
        !self.end.passes(sent)
    }

    /// Moves the page's next records into an empty batch.
    pub(super) fn fill(&mut self, batch: &mut Batch) {
        let samples = self.samples.drain(..self.samples.len().min(MAX_BATCH_SAMPLES));
        batch.samples.reserve(samples.len());
        for StoredSample { cursor, patient, device, received, dated, sample } in samples {
            batch.samples.push(Record { cursor, patient, device, received, dated, sample });
        }
        for Entry { n, time, happening } in self.rows.drain(..self.rows.len().min(MAX_BATCH_ROWS)) {
            batch.rows.push(Row { n, time, happening: redacted_json(&happening) });
        }
        batch.until = PerStream {
            samples: self.samples.front().map_or(self.end.samples, |next| next.cursor - 1),
            journal: self.rows.front().map_or(self.end.journal, |next| next.n - 1),
        };
        let numbers = batch.until.each(batch.after, u64::saturating_sub);
        let (pruned, until) = &mut self.pruned;
        let unused = numbers.samples.saturating_sub(batch.samples.len() as u64);
        batch.gone = PerStream {
            samples: if batch.after.samples < *until { unused.min(*pruned) } else { 0 },
            // Journal numbers are consecutive, so every missing number is a deleted row.
            journal: numbers.journal.saturating_sub(batch.rows.len() as u64),
        };
        *pruned -= batch.gone.samples;
    }
}

/// Serialises a journal event without its free-text field, which could contain a patient's name.
fn redacted_json(event: &JournalEvent) -> String {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(event) else { return "{}".into() };
    let typed = match event {
        JournalEvent::Alert { .. } => "text",
        JournalEvent::Access { .. } => "reason",
        JournalEvent::Audited { .. } => "detail",
        _ => "",
    };
    fields.remove(typed);
    let whole = Value::Object(fields.clone()).to_string();
    if whole.len() <= MAX_ROW_BYTES {
        return whole;
    }
    fields.retain(|key, _| ["event", "patient"].contains(&key.as_str()));
    fields.insert("shortened".into(), true.into());
    Value::Object(fields).to_string()
}
