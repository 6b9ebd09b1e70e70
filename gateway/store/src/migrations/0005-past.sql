-- Nothing that is done often may cost more because much was stored.

-- A device's batches are followed from its last one backwards. Found by their hashes, each new one touched two pages anywhere in
-- the past. Batches from before this step have no `earlier`: of those that a device sends again, only its last one is recognised.
--
-- The index of a UNIQUE clause cannot be dropped. To copy the table without it would take gigabytes on a disk that may be nearly
-- full; so the clause is taken out of the table's text, and its index becomes one with a name. The new column comes the same way:
-- ALTER TABLE reads the whole of a STRICT table first, and gives up where a page is damaged.
PRAGMA writable_schema = ON;
UPDATE sqlite_schema SET sql = replace(sql, ',
    UNIQUE (doctor, device, hash)', ',
    earlier  INTEGER') WHERE name = 'batches';
UPDATE sqlite_schema
SET name = 'batches_by_hash', sql = 'CREATE UNIQUE INDEX batches_by_hash ON batches (doctor, device, hash)'
WHERE name = 'sqlite_autoindex_batches_1';
PRAGMA writable_schema = RESET;
DROP INDEX batches_by_hash;
DROP INDEX batches_by_previous;

ALTER TABLE high_water ADD COLUMN batch INTEGER;
UPDATE high_water SET batch = (
    SELECT batch FROM samples
    WHERE samples.doctor = high_water.doctor AND samples.device = high_water.device ORDER BY samples.seq DESC LIMIT 1
);

-- A patient who comes back is given what still matters, not looked for in all that was ever sent.
CREATE INDEX alerts_by_expiry ON alerts (doctor, expires);
DROP INDEX recipients_by_patient;

-- How a wearable's last update ended.
CREATE INDEX audit_of_updates ON audit (doctor, subject, n) WHERE event = 'updated';
