-- Other machines of this gateway, and the secret that it shares with each.
CREATE TABLE partners (
    -- `second`: it follows this one, and is called at the address. `former`: this one took its place, and tells it so at the address.
    role    TEXT PRIMARY KEY CHECK (role IN ('second', 'former')),
    address TEXT NOT NULL,
    secret  BLOB NOT NULL CHECK (length(secret) = 32)
) STRICT;
