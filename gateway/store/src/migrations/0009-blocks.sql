-- Samples for years. (A database belongs to one doctor; tables from here on do not repeat it.)

-- What came lately, for about an hour: a batch, or the part of it that is one patient's, as it came. `cursor` is that of its last sample.
CREATE TABLE recent (
    cursor INTEGER PRIMARY KEY,
    piece  BLOB NOT NULL
) STRICT;

-- How far each device has come.
CREATE TABLE senders (
    device  TEXT PRIMARY KEY,
    state   BLOB NOT NULL,
    samples INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- Then they go into a file beside the database, whose name is its number. A file never changes: one that takes its place has a new number.
-- `run` is the cursor of its last sample; no two files share a cursor. `stage`: 0 all that came, 1 thinned, 2 only what is on hold.
CREATE TABLE files (
    file     INTEGER PRIMARY KEY AUTOINCREMENT,
    run      INTEGER NOT NULL UNIQUE,
    first    INTEGER NOT NULL,
    bytes    INTEGER NOT NULL,
    received INTEGER NOT NULL,
    stage    INTEGER NOT NULL CHECK (stage IN (0, 1, 2))
) STRICT;
CREATE INDEX files_by_stage ON files (stage, run);

-- What all files take, up to which cursor samples went into files, and a cursor below which none is given any more.
CREATE TABLE in_files (
    one    INTEGER PRIMARY KEY CHECK (one = 1),
    bytes  INTEGER NOT NULL,
    packed INTEGER NOT NULL,
    given  INTEGER NOT NULL
) STRICT;
INSERT INTO in_files VALUES (1, 0, 0, 0);
CREATE TRIGGER file_comes AFTER INSERT ON files
BEGIN UPDATE in_files SET bytes = bytes + NEW.bytes, packed = max(packed, NEW.run); END;
CREATE TRIGGER file_goes AFTER DELETE ON files
BEGIN UPDATE in_files SET bytes = bytes - OLD.bytes; END;

-- In a file, what a device sent of a patient is a block of its own, sealed under the patient's key.
CREATE TABLE blocks (
    run       INTEGER NOT NULL,
    start     INTEGER NOT NULL,
    length    INTEGER NOT NULL,
    patient   TEXT NOT NULL,
    device    TEXT NOT NULL,
    samples   INTEGER NOT NULL,
    first_seq INTEGER NOT NULL,
    last_seq  INTEGER NOT NULL,
    PRIMARY KEY (run, start)
) STRICT, WITHOUT ROWID;
CREATE INDEX blocks_of_patient ON blocks (patient, run);
CREATE INDEX blocks_of_device ON blocks (device, last_seq);
CREATE VIEW places AS SELECT run, file, start, length, patient, device, last_seq FROM blocks JOIN files USING (run);

CREATE TABLE sample_keys (
    patient TEXT PRIMARY KEY,
    key     BLOB NOT NULL CHECK (length(key) = 32)
) STRICT, WITHOUT ROWID;

-- In which files a patient's samples of an hour are, by when they were taken.
CREATE TABLE hours (
    patient TEXT NOT NULL,
    hour    INTEGER NOT NULL,
    run     INTEGER NOT NULL,
    PRIMARY KEY (patient, hour, run)
) STRICT, WITHOUT ROWID;
CREATE INDEX hours_of_run ON hours (run);

-- Of these patients nothing is thinned or deleted.
CREATE TABLE holds (
    patient TEXT PRIMARY KEY,
    since   INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE INDEX wearables_of_patient ON bindings (patient) WHERE kind = 'wearable';

-- The tables `samples` and `batches` of earlier versions are emptied into files while the gateway runs. Without the reference a batch goes
-- without a search for its samples.
PRAGMA writable_schema = ON;
UPDATE sqlite_schema SET sql = replace(sql, ' REFERENCES batches', '') WHERE name = 'samples';
PRAGMA writable_schema = RESET;

-- Which life of this gateway this is: a restored copy begins a new one, named by the time at which it began. Clients follow the latest.
ALTER TABLE identity ADD COLUMN life INTEGER NOT NULL DEFAULT 0;
