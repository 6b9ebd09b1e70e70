-- Who said that an observation was entered by mistake, and when. Rows never change.
CREATE TABLE withdrawals (
    n           INTEGER PRIMARY KEY,
    observation INTEGER NOT NULL UNIQUE,
    patient     TEXT NOT NULL,
    time        INTEGER NOT NULL,
    who         TEXT NOT NULL
) STRICT;
CREATE INDEX withdrawals_of_patient ON withdrawals (patient, time);

-- Observations as they are read. One has no score if a sign of an earlier one, which was withdrawn since, may have gone into it: nobody
-- had observed that sign again, and it was not 12 hours old.
CREATE VIEW observed AS
SELECT n, patient, time, who, observed,
    (SELECT who FROM withdrawals WHERE observation = one.n) AS withdrawn_by,
    iif(EXISTS (
        SELECT 1 FROM withdrawals CROSS JOIN observations AS wrong ON wrong.n = withdrawals.observation, json_each(wrong.observed)
        WHERE withdrawals.patient = one.patient AND withdrawals.time >= one.time
            AND wrong.n < one.n AND wrong.time > one.time - 12 * 3600000 AND json_each.key != 'diastolic'
            AND NOT EXISTS (
                SELECT 1 FROM observations AS since
                WHERE since.patient = one.patient AND since.time BETWEEN wrong.time AND one.time
                    AND since.n > wrong.n AND since.n <= one.n AND since.observed -> json_each.key IS NOT NULL
            )
    ), NULL, score) AS score
FROM observations AS one;
