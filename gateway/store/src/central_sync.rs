//! Queries for the link to the central server, beyond reading the journal and sample streams.

use rusqlite::params;

use crate::{ReadTx, Result, WriteTx, column::Text};

impl ReadTx<'_> {
    /// Lists the journal consumers whose names start with `begin`.
    ///
    /// # Errors
    /// If the store fails.
    pub fn readers_named(&self, begin: &str) -> Result<Vec<String>> {
        let sql = "SELECT reader FROM readers WHERE doctor = ?1 AND stream = 'journal'";
        let mut all: Vec<String> = self.all(sql, [Text(self.doctor)], |row| row.get(0))?;
        all.retain(|reader| reader.starts_with(begin));
        Ok(all)
    }

    /// Returns the cursor up to which retention may have downsampled or deleted samples.
    ///
    /// # Errors
    /// If the store fails.
    pub fn pruned_until(&self) -> Result<u64> {
        let sql = "SELECT max(coalesce((SELECT max(run) FROM files WHERE stage = 1), 0),
                              coalesce((SELECT max(run) FROM files WHERE stage = 2), 0),
                              coalesce((SELECT first - 1 FROM files WHERE run = (SELECT min(run) FROM files)), packed)) AS n
                   FROM in_files";
        Ok(self.number(sql, [])?.unwrap_or_default())
    }
}

impl WriteTx<'_> {
    /// Deletes a stream consumer's cursors, so that it no longer holds back archiving.
    ///
    /// # Errors
    /// If the store fails.
    pub fn forget_reader(&self, reader: &str) -> Result<()> {
        let sql = "DELETE FROM readers WHERE doctor = ?1 AND reader = ?2";
        self.run(sql, params![Text(self.doctor), reader])
    }
}
