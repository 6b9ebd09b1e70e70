-- What happened, from here on: the journal goes on where the audit ends, with its next number and upon its last hash. A row's hash
-- holds the text only through its leaf, so that a text can be erased, or rows leave the disk, and the chain be followed all the same.
CREATE TABLE journal (
    n         INTEGER PRIMARY KEY,
    doctor    TEXT NOT NULL,
    time      INTEGER NOT NULL,
    version   INTEGER NOT NULL,
    salt      BLOB NOT NULL CHECK (length(salt) = 16),
    happening TEXT NOT NULL CHECK (json_valid(happening)),
    leaf      BLOB NOT NULL CHECK (length(leaf) = 32),
    hash      BLOB NOT NULL CHECK (length(hash) = 32)
) STRICT;

-- How a wearable's last update ended.
CREATE INDEX journal_of_updates ON journal (doctor, happening ->> 'device', n) WHERE happening ->> 'event' = 'firmware';

-- The insert trigger also stops INSERT OR REPLACE, which fires no delete trigger.
CREATE TRIGGER journal_appends BEFORE INSERT ON journal
WHEN NEW.n IS NOT (SELECT max((SELECT coalesce(max(n), 0) FROM audit), (SELECT coalesce(max(n), 0) FROM journal)) + 1)
BEGIN SELECT RAISE(ABORT, 'rows of the journal follow one another'); END;
CREATE TRIGGER journal_keeps BEFORE UPDATE ON journal
BEGIN SELECT RAISE(ABORT, 'rows of the journal do not change'); END;
CREATE TRIGGER journal_stays BEFORE DELETE ON journal
BEGIN SELECT RAISE(ABORT, 'rows of the journal stay'); END;
DROP TRIGGER audit_appends;
CREATE TRIGGER audit_is_closed BEFORE INSERT ON audit
BEGIN SELECT RAISE(ABORT, 'the journal goes on'); END;

-- How far a reader outside has come in one of the streams.
CREATE TABLE readers (
    doctor TEXT NOT NULL,
    reader TEXT NOT NULL,
    stream TEXT NOT NULL CHECK (stream IN ('journal', 'samples')),
    cursor INTEGER NOT NULL,
    PRIMARY KEY (doctor, reader, stream)
) STRICT, WITHOUT ROWID;
