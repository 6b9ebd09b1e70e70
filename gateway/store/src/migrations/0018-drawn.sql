-- How an hour of a patient went, small enough to be drawn with a year of others; and of which hours that has yet to be made out, since
-- samples of them came into files.
CREATE TABLE drawn (
    patient TEXT NOT NULL,
    hour    INTEGER NOT NULL,
    points  BLOB NOT NULL,
    PRIMARY KEY (patient, hour)
) STRICT, WITHOUT ROWID;
CREATE TABLE undrawn (
    patient TEXT NOT NULL,
    hour    INTEGER NOT NULL,
    PRIMARY KEY (patient, hour)
) STRICT, WITHOUT ROWID;
CREATE INDEX undrawn_by_hour ON undrawn (hour);
INSERT INTO undrawn SELECT DISTINCT patient, hour FROM hours;
CREATE TRIGGER hour_comes AFTER INSERT ON hours
BEGIN INSERT OR IGNORE INTO undrawn VALUES (NEW.patient, NEW.hour); END;
CREATE TRIGGER hour_goes AFTER DELETE ON hours
WHEN NOT EXISTS (SELECT 1 FROM hours WHERE patient = OLD.patient AND hour = OLD.hour)
BEGIN
    DELETE FROM drawn WHERE patient = OLD.patient AND hour = OLD.hour;
    DELETE FROM undrawn WHERE patient = OLD.patient AND hour = OLD.hour;
END;
