-- The gateway's keys after its first ones, which are in `identity` and have the number 0. None is deleted: what it signed is kept.
CREATE TABLE own_keys (
    n           INTEGER PRIMARY KEY,
    name        TEXT NOT NULL,
    made        INTEGER NOT NULL,
    secret      BLOB NOT NULL,
    certificate BLOB
) STRICT;

-- Which of them a client has pinned, as its last login showed, and whether it takes new ones.
ALTER TABLE bindings ADD COLUMN pins_login INTEGER NOT NULL DEFAULT 0;
ALTER TABLE bindings ADD COLUMN pins_tls INTEGER NOT NULL DEFAULT 0;
ALTER TABLE bindings ADD COLUMN takes_keys INTEGER NOT NULL DEFAULT 0;
ALTER TABLE certificates ADD COLUMN authority INTEGER NOT NULL DEFAULT 0;

-- The keys of a patient's earlier files, one after the other, the newest first.
ALTER TABLE sample_keys ADD COLUMN former BLOB NOT NULL DEFAULT x'';
