-- The number of the first rotated key that the replica may lack. Keys from this number on are not given to clients.
-- A failover, a restore and the replica's removal all drop the row, which puts those keys into use.
ALTER TABLE partners ADD COLUMN withheld_from INTEGER;
