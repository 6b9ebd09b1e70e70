-- Settings that were made in the web interface. They include the secrets of notification servers and brokers.
CREATE TABLE clinic_settings (
    name    TEXT PRIMARY KEY,
    content TEXT NOT NULL CHECK (json_valid(content))
) STRICT, WITHOUT ROWID;
