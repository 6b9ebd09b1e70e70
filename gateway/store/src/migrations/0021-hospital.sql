-- Every key that a hospital's device ever had: none comes back, and none opens two devices.
CREATE TABLE hospital_keys (
    n      INTEGER PRIMARY KEY,
    key    BLOB NOT NULL UNIQUE CHECK (length(key) = 16),
    device TEXT NOT NULL
) STRICT;

-- Who wears one is in `bindings`, where its `login_key` is empty. `key` and `old` are numbers of `hospital_keys`.
CREATE TABLE hospital_devices (
    device      TEXT PRIMARY KEY,
    name        TEXT NOT NULL UNIQUE,
    key         INTEGER NOT NULL,
    old         INTEGER,
    grace_until INTEGER,
    created     INTEGER NOT NULL,
    rotated     INTEGER,
    revoked     INTEGER,
    hospital    TEXT,
    made_up     INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- The latest messages under each key, against replays. By time, so that what a commit adds and removes lies in few pages.
CREATE TABLE hospital_marks (
    time  INTEGER NOT NULL,
    key   INTEGER NOT NULL,
    nonce BLOB NOT NULL CHECK (length(nonce) = 16),
    PRIMARY KEY (time, key, nonce)
) STRICT, WITHOUT ROWID;

CREATE VIEW hospital_devices_with_keys AS
    SELECT hospital_devices.*, present.key AS secret, earlier.key AS old_secret FROM hospital_devices
    JOIN hospital_keys AS present ON present.n = hospital_devices.key
    LEFT JOIN hospital_keys AS earlier ON earlier.n = old;
