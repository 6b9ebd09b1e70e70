-- Drills, each with the file that proves how it went: signed lines of JSON, as a zstd frame. None changes.
CREATE TABLE drills (
    n          INTEGER PRIMARY KEY,
    drill      TEXT NOT NULL UNIQUE,
    held       INTEGER NOT NULL,
    recipients INTEGER NOT NULL,
    reached    INTEGER NOT NULL,
    file       BLOB NOT NULL
) STRICT;
