-- Old devices and their keys. One that was removed has no key, and keeps its name for its samples. Who wears one is in `bindings`, where
-- its `login_key` is empty.
CREATE TABLE legacy_devices (
    device TEXT PRIMARY KEY,
    name   TEXT NOT NULL UNIQUE,
    key    BLOB CHECK (length(key) = 16),
    iv     BLOB CHECK (length(iv) = 16),
    CHECK ((key IS NULL) = (iv IS NULL))
) STRICT, WITHOUT ROWID;

-- Where their samples came from: those of a connection share their `boot`.
CREATE TABLE legacy_connections (
    n      INTEGER PRIMARY KEY,
    boot   INTEGER NOT NULL UNIQUE,
    device TEXT NOT NULL,
    first  INTEGER NOT NULL,
    source TEXT NOT NULL,
    server TEXT NOT NULL
) STRICT;
