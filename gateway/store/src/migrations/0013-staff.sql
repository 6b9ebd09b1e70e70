-- Who works here, and who did: a name stays theirs.
CREATE TABLE staff (
    -- The name in small letters, so that no two differ by capitals alone.
    member  TEXT PRIMARY KEY,
    name    TEXT NOT NULL,
    role    TEXT NOT NULL,
    -- A PHC string. Who has left has none.
    pin     TEXT,
    added   INTEGER NOT NULL,
    removed INTEGER
) STRICT, WITHOUT ROWID;

CREATE TABLE duty (
    member  TEXT NOT NULL,
    -- Empty: the whole ward.
    patient TEXT NOT NULL,
    since   INTEGER NOT NULL,
    -- Counts who came, whatever the clock says.
    turn    INTEGER NOT NULL,
    PRIMARY KEY (member, patient)
) STRICT, WITHOUT ROWID;

-- Tokens for other programs, of which only the hash is known. Rows stay, so that a number is never another token's.
CREATE TABLE access (
    access  INTEGER PRIMARY KEY,
    hash    BLOB NOT NULL CHECK (length(hash) = 32),
    role    TEXT NOT NULL,
    label   TEXT,
    made    INTEGER NOT NULL,
    made_by TEXT NOT NULL,
    -- 0: it was taken back.
    expires INTEGER NOT NULL
) STRICT;
