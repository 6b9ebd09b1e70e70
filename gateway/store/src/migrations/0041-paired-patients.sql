-- Lists a broadcast's recipients without decrypting the pages that hold their keys.
CREATE INDEX paired_patients ON bindings (doctor, client, kind, state) WHERE kind = 'patient' AND state = 'active';
