-- The Merkle tree over `audit` and `journal`, a row for each of theirs. It stays when they leave the disk. What is there already is
-- taken in while the gateway runs.
CREATE TABLE tree (
    n       INTEGER PRIMARY KEY,
    -- Its leaf, then the root of each complete subtree that ends with it.
    hashes  BLOB NOT NULL,
    -- By which the row is known under another number.
    mark    BLOB NOT NULL,
    -- Who is shown the row.
    patient TEXT
) STRICT;
CREATE INDEX tree_of_patients ON tree (patient, n) WHERE patient IS NOT NULL;
CREATE TRIGGER tree_keeps BEFORE UPDATE ON tree
BEGIN SELECT RAISE(ABORT, 'the tree of the journal does not change'); END;
CREATE TRIGGER tree_stays BEFORE DELETE ON tree
BEGIN SELECT RAISE(ABORT, 'the tree of the journal stays'); END;

-- Rows up to `last` are in a file, and leave the disk. The chain goes on upon `hash`.
CREATE TABLE segments (
    last INTEGER PRIMARY KEY,
    hash BLOB NOT NULL CHECK (length(hash) = 32)
) STRICT;
DROP TRIGGER journal_stays;
CREATE TRIGGER journal_stays BEFORE DELETE ON journal WHEN OLD.n > (SELECT coalesce(max(last), 0) FROM segments)
BEGIN SELECT RAISE(ABORT, 'rows of the journal stay'); END;
DROP TRIGGER audit_stays;
CREATE TRIGGER audit_stays BEFORE DELETE ON audit WHEN OLD.n > (SELECT coalesce(max(last), 0) FROM segments)
BEGIN SELECT RAISE(ABORT, 'audit rows stay'); END;

-- The number of a row that was taken off the end is not given again.
DROP TRIGGER journal_appends;
CREATE TRIGGER journal_appends BEFORE INSERT ON journal
WHEN NEW.n IS NOT (SELECT max((SELECT coalesce(max(n), 0) FROM audit), (SELECT coalesce(max(n), 0) FROM journal),
                              (SELECT coalesce(max(n), 0) FROM tree)) + 1)
BEGIN SELECT RAISE(ABORT, 'rows of the journal follow one another'); END;

-- Heads that this gateway has signed and its tree does not have: the newest that each patient's computer has shown.
CREATE TABLE disputes (
    patient  TEXT NOT NULL,
    -- Whether it is of an earlier life.
    restored INTEGER NOT NULL,
    head     TEXT NOT NULL,
    -- The public key that signed it.
    key      BLOB NOT NULL CHECK (length(key) = 32),
    shown    INTEGER NOT NULL,
    PRIMARY KEY (patient, restored)
) STRICT, WITHOUT ROWID;

-- The rows that tell of a restore: what an earlier head says beyond them is lost and not changed, also when they have left the disk.
CREATE TABLE restores (
    n    INTEGER PRIMARY KEY,
    time INTEGER NOT NULL
) STRICT;
