-- Whether the patient paired through the portal. Such keys log in only there, and other keys never do.
ALTER TABLE bindings ADD COLUMN is_phone INTEGER NOT NULL DEFAULT 0;

-- Whether a phone that pairs with this offer receives the patient's earlier conversation.
ALTER TABLE offers ADD COLUMN restores INTEGER NOT NULL DEFAULT 0;

-- The notification settings of each paired phone. A row ends with its pairing.
CREATE TABLE phones (
    key_id        TEXT PRIMARY KEY,
    patient       TEXT NOT NULL,
    notifications TEXT NOT NULL CHECK (json_valid(notifications))
) STRICT, WITHOUT ROWID;
CREATE INDEX phones_of_patient ON phones (patient);

-- The portal's VAPID key, ACME account and certificate.
CREATE TABLE portal_secrets (
    name    TEXT PRIMARY KEY,
    content BLOB NOT NULL
) STRICT, WITHOUT ROWID;
