-- The backup: under which key and where it is, and how it stands.
CREATE TABLE backup (
    one         INTEGER PRIMARY KEY CHECK (one = 1),
    copy_key    BLOB NOT NULL CHECK (length(copy_key) = 32),
    key_made    INTEGER NOT NULL,
    -- The recovery key, which the copy's key is made of, until a person has it.
    recovery    BLOB CHECK (length(recovery) = 16),
    folder      TEXT,
    -- What was so at this time is in the copy, but for samples in the table of earlier versions: those received until `lacks_until`.
    copied      INTEGER,
    lacks_until INTEGER,
    -- When all of the copy was last read, and what was wrong.
    checked     INTEGER,
    found       TEXT
) STRICT;

-- In a copy: the files of samples that lie beside it, each with its SHA-256. In a gateway's own database there are none.
CREATE TABLE copied_files (
    file INTEGER PRIMARY KEY,
    hash BLOB NOT NULL CHECK (length(hash) = 32)
) STRICT;
