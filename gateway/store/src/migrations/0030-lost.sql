-- A device that was revoked as lost: anybody may have worn it, so what it still keeps of that pairing goes into no record.
ALTER TABLE bindings ADD COLUMN is_lost INTEGER NOT NULL DEFAULT 0;
