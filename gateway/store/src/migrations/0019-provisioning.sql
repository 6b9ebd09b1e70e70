-- The key of the authority that signs devices' certificates; its own certificate follows from it.
ALTER TABLE identity ADD COLUMN authority_key BLOB;

-- A certificate is `issued` until its device shows that it has it. One that is not installed goes when its grace is over.
CREATE TABLE certificates (
    n             INTEGER PRIMARY KEY,
    serial        BLOB NOT NULL UNIQUE CHECK (length(serial) = 16),
    client        TEXT NOT NULL,
    key_id        TEXT NOT NULL,
    state         TEXT NOT NULL CHECK (state IN ('issued', 'installed', 'revoked')),
    expires       INTEGER NOT NULL,
    device_serial TEXT NOT NULL,
    server_url    TEXT NOT NULL,
    selector      TEXT NOT NULL,
    configuration TEXT NOT NULL
) STRICT;
CREATE INDEX certificates_of_client ON certificates (client);
CREATE INDEX certificates_by_expiry ON certificates (state, expires);

-- Which serial number is which device, as their maker says.
CREATE TABLE manifests (
    serial TEXT PRIMARY KEY COLLATE NOCASE,
    device TEXT NOT NULL UNIQUE
) STRICT;

-- For auditors' tools. Times are milliseconds since 1970.
CREATE VIEW provisioning_events (id, timestamp, event_type, device_id, pairing_code, success, error_message, configuration_hash) AS
SELECT n, time, happening ->> 'step', happening ->> 'device', happening ->> 'code_hash', happening ->> 'error' IS NULL,
       happening ->> 'error', happening ->> 'configuration_hash'
FROM journal WHERE happening ->> 'event' = 'provisioning';

CREATE VIEW security_audit_log AS
SELECT * FROM provisioning_events
UNION ALL
SELECT n, time, (happening ->> 'event') || coalesce('_' || (happening ->> 'step'), ''), coalesce(happening ->> 'client', ''), NULL,
       happening ->> 'reason' IS NULL, happening ->> 'reason', NULL
FROM journal WHERE happening ->> 'event' IN ('pairing', 'refused', 'staff', 'certificate_renewed', 'factory_reset', 'manifest_imported')
ORDER BY 1;
