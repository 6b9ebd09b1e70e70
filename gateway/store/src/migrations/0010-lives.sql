-- The latest life of this gateway that a client has shown it. Later than its own: another copy is the gateway now.
ALTER TABLE identity ADD COLUMN latest_life INTEGER NOT NULL DEFAULT 0;
