-- Browser sign-outs and failed PIN attempts. The API defines each record's name and JSON content.
CREATE TABLE sign_in_records (
    name    TEXT PRIMARY KEY,
    content TEXT NOT NULL CHECK (json_valid(content))
) STRICT;

-- An erasure uses these indexes to find the journal rows to redact, and the rows that authorise redactions.
CREATE INDEX journal_of_patients ON journal (happening ->> 'patient') WHERE happening ->> 'patient' IS NOT NULL;
CREATE INDEX journal_of_alerts ON journal (n) WHERE happening ->> 'event' = 'alert';
CREATE INDEX journal_of_redactions ON journal (n) WHERE happening ->> 'step' = 'redacted';

-- Redaction is the only permitted update.
DROP TRIGGER journal_keeps;
CREATE TRIGGER journal_keeps BEFORE UPDATE ON journal
WHEN (NEW.n, NEW.doctor, NEW.time, NEW.version, NEW.leaf, NEW.hash, NEW.salt, NEW.happening ->> 'what')
    IS NOT (OLD.n, OLD.doctor, OLD.time, OLD.version, OLD.leaf, OLD.hash, zeroblob(16), 'redacted')
BEGIN SELECT RAISE(ABORT, 'rows of the journal do not change'); END;
