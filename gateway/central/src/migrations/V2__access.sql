-- Individual tokens for the web interface. Only the hashes of tokens and session cookies are stored.
CREATE TABLE tokens (
    hash    bytea PRIMARY KEY,
    name    text NOT NULL,
    created timestamptz NOT NULL DEFAULT now(),
    revoked timestamptz
);
CREATE UNIQUE INDEX ON tokens (name) WHERE revoked IS NULL;

CREATE TABLE sessions (
    hash    bytea PRIMARY KEY,
    -- The hash of an individual token or of the shared token.
    token   bytea NOT NULL,
    expires timestamptz NOT NULL
);

CREATE TABLE access_log (
    time    timestamptz NOT NULL DEFAULT now(),
    name    text,
    action  text NOT NULL,
    clinic  text,
    address inet
);
CREATE INDEX ON access_log (time);
-- Pages refresh every second, so identical web requests are logged once a minute. Commands have no address, and null
-- values never conflict.
CREATE UNIQUE INDEX ON access_log
    (date_trunc('minute', time AT TIME ZONE 'UTC'), coalesce(name, ''), action, coalesce(clinic, ''), address);
