-- The leading digits of the patient ids that this incarnation issues. Empty before the first restore or failover.
ALTER TABLE identity ADD COLUMN patient_series TEXT NOT NULL DEFAULT '';

-- Patients admitted before this migration have no row: their id is their identity in every copy of the gateway.
CREATE TABLE patient_identities (
    n        INTEGER PRIMARY KEY,
    patient  TEXT NOT NULL UNIQUE,
    identity TEXT NOT NULL UNIQUE
) STRICT;

-- The state at the last failover, and how much has been reconciled since.
CREATE TABLE fork (
    one   INTEGER PRIMARY KEY CHECK (one = 1),
    state TEXT NOT NULL CHECK (json_valid(state))
) STRICT;

-- Devices whose samples came from a superseded primary. They may never have been paired here.
CREATE TABLE reconciled_devices (
    patient TEXT NOT NULL,
    device  TEXT NOT NULL,
    PRIMARY KEY (patient, device)
) STRICT, WITHOUT ROWID;

-- Patients whom a superseded primary erased.
CREATE TABLE proposed_erasures (
    patient     TEXT PRIMARY KEY,
    is_rejected INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
