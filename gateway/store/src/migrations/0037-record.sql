-- Changes, notes, links, corrections and past stays. A row changes only by being withdrawn. `id` identifies it in every copy of
-- the gateway, and `stay` is the admission time of the stay in which it was made.
CREATE TABLE record_entries (
    n            INTEGER PRIMARY KEY,
    id           TEXT NOT NULL UNIQUE,
    patient      TEXT NOT NULL,
    stay         INTEGER NOT NULL,
    time         INTEGER NOT NULL,
    who          TEXT NOT NULL,
    topic        TEXT NOT NULL,
    content      TEXT NOT NULL CHECK (json_valid(content)),
    withdrawn    INTEGER,
    withdrawn_by TEXT,
    version      INTEGER NOT NULL
) STRICT;
CREATE INDEX entries_by_version ON record_entries (version);
CREATE INDEX entries_of_patient ON record_entries (patient, n);
CREATE INDEX entries_by_topic ON record_entries (patient, topic, time);
CREATE INDEX entries_by_number ON record_entries ((content ->> 'value') COLLATE NOCASE) WHERE topic = 'hospital_number';

-- Until now, only the journal recorded the stays before a readmission.
INSERT INTO record_entries (id, patient, stay, time, who, topic, content, version)
SELECT 'journal-' || n, patient, coalesce(began, first_paired, time), time, '', 'stay', '{"kind":"stay"}', 0
FROM (
    SELECT n, patient, time, step,
        iif(lag(step) OVER stays = 'admitted', lag(time) OVER stays, NULL) AS began,
        (SELECT min(paired_at) FROM bindings WHERE bindings.patient = events.patient AND paired_at < time
            AND coalesce(ended_at, time) >= time) AS first_paired
    FROM (SELECT n, time, happening ->> 'patient' AS patient, happening ->> 'step' AS step FROM journal
          WHERE happening ->> 'event' = 'patient' AND happening ->> 'step' IN ('admitted', 'discharged')) AS events
    WINDOW stays AS (PARTITION BY patient ORDER BY n)
) JOIN patients USING (patient)
WHERE step = 'discharged' AND time < admitted
ORDER BY n;

-- `time` is when an observation was made. `entered` is set if it was entered later, and `stored` is when this gateway stored it.
-- `typed_score` is the score of the observation's own values, without device readings or earlier observations.
ALTER TABLE observations ADD COLUMN entered INTEGER;
ALTER TABLE observations ADD COLUMN stored INTEGER;
ALTER TABLE observations ADD COLUMN oxygen_flow REAL;
ALTER TABLE observations ADD COLUMN typed_score TEXT CHECK (json_valid(typed_score));

-- A score falls back to `typed_score` if a value that went into it may have been entered in error: a reading from the wrong patient,
-- or a sign of a withdrawn observation that was less than 12 hours old and had not been observed again.
DROP VIEW observed;
CREATE VIEW observed AS
SELECT n, patient, time, who, observed, entered,
    (SELECT who FROM withdrawals WHERE observation = one.n) AS withdrawn_by,
    iif(one.entered IS NULL AND (EXISTS (
        SELECT 1 FROM record_entries INDEXED BY entries_by_topic
        WHERE record_entries.patient = one.patient AND topic = 'wrong_patient' AND withdrawn IS NULL
            AND one.time BETWEEN content ->> 'since_ms' AND content ->> 'until_ms'
    ) OR EXISTS (
        SELECT 1 FROM withdrawals CROSS JOIN observations AS wrong ON wrong.n = withdrawals.observation, json_each(wrong.observed)
        WHERE withdrawals.patient = one.patient AND withdrawals.time >= one.time
            AND (wrong.n < one.n OR wrong.time < one.time AND wrong.entered IS NULL)
            AND wrong.time > one.time - 12 * 3600000 AND json_each.key != 'diastolic'
            AND NOT EXISTS (
                SELECT 1 FROM observations AS since
                WHERE since.patient = one.patient AND since.time BETWEEN wrong.time AND one.time
                    AND (since.time, since.n) > (wrong.time, wrong.n) AND (since.time, since.n) <= (one.time, one.n)
                    AND (since.entered IS NULL OR since.n < one.n) AND since.observed -> json_each.key IS NOT NULL
            )
    )), typed_score, score) AS score
FROM observations AS one;

-- When an alarm's ECG was last extended.
ALTER TABLE alarms ADD COLUMN ecg_stored INTEGER;

-- The runs of hours in which a patient's sample files hold a quantity. Runs do not overlap.
CREATE TABLE measured (
    patient  TEXT NOT NULL,
    quantity BLOB NOT NULL,
    first    INTEGER NOT NULL,
    last     INTEGER NOT NULL,
    PRIMARY KEY (patient, quantity, first)
) STRICT, WITHOUT ROWID;
-- The rows of `hours` that `measured` does not cover yet: those of earlier releases, and those of a restored backup.
CREATE TABLE unindexed (
    patient TEXT NOT NULL,
    hour    INTEGER NOT NULL,
    run     INTEGER NOT NULL,
    PRIMARY KEY (patient, hour, run)
) STRICT, WITHOUT ROWID;
CREATE INDEX unindexed_by_run ON unindexed (run, patient);
INSERT INTO unindexed SELECT patient, hour, run FROM hours;
CREATE TRIGGER hour_added AFTER INSERT ON hours
BEGIN INSERT OR IGNORE INTO unindexed VALUES (NEW.patient, NEW.hour, NEW.run); END;
CREATE TRIGGER hour_deleted AFTER DELETE ON hours
BEGIN DELETE FROM unindexed WHERE patient = OLD.patient AND hour = OLD.hour AND run = OLD.run; END;
