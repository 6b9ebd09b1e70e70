-- What people observed of patients and no device measures, with who and when, and the score that it gave. Rows never change.
CREATE TABLE observations (
    n        INTEGER PRIMARY KEY,
    patient  TEXT NOT NULL,
    time     INTEGER NOT NULL,
    who      TEXT NOT NULL,
    observed TEXT NOT NULL CHECK (json_valid(observed)),
    score    TEXT CHECK (json_valid(score))
) STRICT;
CREATE INDEX observations_of_patient ON observations (patient, time);

-- Who ordered that a patient should have less oxygen in the blood than others, and when.
ALTER TABLE patients ADD COLUMN low_oxygen TEXT CHECK (json_valid(low_oxygen));
