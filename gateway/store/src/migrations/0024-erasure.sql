-- Patients whose record was erased. Their ids are never given again: the journal goes on naming them.
CREATE TABLE erased (
    n         INTEGER PRIMARY KEY,
    patient   TEXT NOT NULL UNIQUE,
    time      INTEGER NOT NULL,
    -- The highest number that an alarm had then. It may have been theirs, and is not given again.
    alarm     INTEGER NOT NULL,
    -- Whether the database's files have no leftovers of what was deleted.
    wiped     INTEGER NOT NULL,
    -- Whether a backup was set up, and has not been copied to since.
    in_backup INTEGER NOT NULL
) STRICT;
CREATE INDEX erased_in_any_case ON erased (patient COLLATE NOCASE);
CREATE INDEX unfinished_erasures ON erased (n) WHERE NOT wiped OR in_backup;

-- What the journal alone knows of a patient's record: stays, earlier limits, samples that were lost.
CREATE INDEX journal_of_records ON journal (happening ->> 'patient', n)
WHERE happening ->> 'event' IN ('patient', 'limits', 'oxygen_scale', 'gap', 'broken_chain');
