-- What a client announced at its login goes with its token. Tokens from before say nothing of it: their clients log in fully once.
DELETE FROM tokens;
ALTER TABLE tokens ADD COLUMN abilities BLOB NOT NULL DEFAULT x'';
