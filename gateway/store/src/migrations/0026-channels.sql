-- Where a member of the staff is told of alarms.
CREATE TABLE channels (
    member   TEXT NOT NULL,
    kind     TEXT NOT NULL,
    -- A chat's number, a topic, a mailbox.
    address  TEXT NOT NULL,
    -- 1: names of patients, not only their initials.
    names    INTEGER NOT NULL,
    added    INTEGER NOT NULL,
    added_by TEXT NOT NULL,
    -- JSON: which alarms it shows, by their numbers, and how many it missed. Nothing of a patient.
    told     TEXT NOT NULL,
    PRIMARY KEY (member, kind)
) STRICT, WITHOUT ROWID;

-- Somebody's rota, and their quiet hours.
CREATE TABLE timetables (
    member     TEXT NOT NULL,
    kind       TEXT NOT NULL,
    hours      TEXT NOT NULL,
    changed    INTEGER NOT NULL,
    changed_by TEXT NOT NULL,
    -- The shift for which the rota has put them on duty.
    shift      TEXT,
    PRIMARY KEY (member, kind)
) STRICT, WITHOUT ROWID;
