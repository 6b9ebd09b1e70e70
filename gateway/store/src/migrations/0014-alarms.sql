-- Alarms: each from when it began to its end, with who did what in `episode`. None is deleted; `version` grows with each change, so that
-- the backup finds what is new. `ecg` is the signal that was asked for when it began.
CREATE TABLE alarms (
    alarm   INTEGER PRIMARY KEY,
    patient TEXT,
    began   INTEGER NOT NULL,
    ended   INTEGER,
    episode TEXT NOT NULL CHECK (json_valid(episode)),
    ecg     BLOB,
    version INTEGER NOT NULL
) STRICT;
CREATE INDEX alarms_by_version ON alarms (version);
CREATE INDEX alarms_of_patient ON alarms (patient, alarm);
CREATE INDEX active_alarms ON alarms (alarm) WHERE ended IS NULL;

-- What clinicians decided for a patient otherwise than the rules say.
ALTER TABLE patients ADD COLUMN limits TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(limits));

-- After which times an alarm goes on to others.
ALTER TABLE identity ADD COLUMN alarm_times TEXT CHECK (json_valid(alarm_times));

-- Whose heart does not beat is an alarm now.
DROP INDEX IF EXISTS journal_of_hearts;
