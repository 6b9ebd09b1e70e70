-- When a sample was taken whose device had no time, as the gateway reckons from how long the device had been running. ALTER TABLE
-- would read all samples first, and give up where a page is damaged.
PRAGMA writable_schema = ON;
UPDATE sqlite_schema SET sql = replace(sql, ',
    UNIQUE (doctor, device, seq)', ',
    dated         INTEGER,
    UNIQUE (doctor, device, seq)') WHERE name = 'samples';
PRAGMA writable_schema = RESET;
