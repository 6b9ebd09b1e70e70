-- Who is a patient here, or was. `details` is what the clinic knows of them. Nobody is deleted, so that no id ever means somebody else;
-- `version` grows with each change, so that the backup finds what is new.
CREATE TABLE patients (
    patient    TEXT PRIMARY KEY,
    details    TEXT NOT NULL CHECK (json_valid(details)),
    admitted   INTEGER NOT NULL,
    standby    INTEGER,
    discharged INTEGER,
    version    INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
CREATE INDEX patients_by_version ON patients (version);
CREATE INDEX present_patients ON patients (patient) WHERE discharged IS NULL;
CREATE INDEX patients_in_any_case ON patients (patient COLLATE NOCASE);

-- Until now somebody was a patient by being paired, and revoking their computer was the way to discharge them.
INSERT INTO patients
SELECT patient, '{}', min(paired_at), NULL,
       CASE WHEN max(state = 'active') = 0 THEN max(coalesce(ended_at, paired_at)) END, 0
FROM bindings WHERE state <> 'pending' GROUP BY patient;

-- What patients are told of the clinic.
ALTER TABLE identity ADD COLUMN clinic TEXT;
ALTER TABLE identity ADD COLUMN phone TEXT;

-- Whose heart had stopped when the gateway ended.
CREATE INDEX journal_of_hearts ON journal (doctor, happening ->> 'patient', n) WHERE happening ->> 'event' = 'heartbeat';
