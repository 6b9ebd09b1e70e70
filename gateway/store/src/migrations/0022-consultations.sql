-- Conversations with patients. `entry` never changes; the columns after it say what became of it.
CREATE TABLE messages (
    n            INTEGER PRIMARY KEY,
    patient      TEXT NOT NULL,
    -- From 1 on for each patient, and a hash over the ids up to it.
    number       INTEGER NOT NULL,
    chain        BLOB NOT NULL CHECK (length(chain) = 32),
    id           BLOB NOT NULL CHECK (length(id) = 16),
    time         INTEGER NOT NULL,
    from_patient INTEGER NOT NULL,
    -- Bytes of its file.
    size         INTEGER NOT NULL,
    entry        BLOB NOT NULL,
    -- The receipt key of the only computer that gets it: it has signed or confirmed it. Empty: it went as a notice.
    computer     BLOB,
    delivered    INTEGER,
    read         INTEGER,
    read_by      TEXT,
    -- Null: it waits for one. 0: it needs none. Else the number of the answer.
    answer       INTEGER,
    -- When.
    withdrawn    INTEGER,
    -- Grows with every change, for the backup.
    version      INTEGER NOT NULL,
    UNIQUE (patient, number),
    UNIQUE (patient, id)
) STRICT;
CREATE INDEX messages_by_version ON messages (version);
CREATE INDEX messages_of_patients ON messages (patient, time, size) WHERE from_patient;
CREATE INDEX undelivered_messages ON messages (patient, number) WHERE delivered IS NULL AND withdrawn IS NULL;
CREATE INDEX unread_messages ON messages (patient, from_patient, number) WHERE read IS NULL AND withdrawn IS NULL;
CREATE INDEX open_questions ON messages (patient, number) WHERE answer IS NULL AND withdrawn IS NULL;
CREATE INDEX answered_questions ON messages (patient, answer) WHERE answer > 0;

-- The file of a message, whole or on its way. Staff bring theirs as a draft, before the message.
CREATE TABLE attachments (
    n        INTEGER PRIMARY KEY,
    patient  TEXT NOT NULL,
    message  BLOB NOT NULL CHECK (length(message) = 16),
    size     INTEGER NOT NULL,
    held     INTEGER NOT NULL,
    -- When it was begun, as long as it is a draft.
    draft    INTEGER,
    given_up INTEGER NOT NULL,
    version  INTEGER NOT NULL,
    UNIQUE (patient, message)
) STRICT;
CREATE INDEX attachments_by_version ON attachments (version);
CREATE INDEX open_attachments ON attachments (patient, n) WHERE NOT given_up AND (held < size OR draft IS NOT NULL);

CREATE TABLE chunks (
    n          INTEGER PRIMARY KEY AUTOINCREMENT,
    attachment INTEGER NOT NULL,
    start      INTEGER NOT NULL,
    bytes      BLOB NOT NULL,
    UNIQUE (attachment, start)
) STRICT;

-- Who was given which patient. A patient without a row of the holder '' is the whole ward's.
CREATE TABLE grants (
    patient TEXT NOT NULL,
    -- As `staff.member`, or what a token is called.
    holder  TEXT NOT NULL,
    since   INTEGER NOT NULL,
    who     TEXT NOT NULL,
    -- Of an access in an emergency.
    until   INTEGER,
    PRIMARY KEY (patient, holder)
) STRICT, WITHOUT ROWID;
