-- Once, on the primary: psql -f setup.sql. `central` makes its tables itself.
-- There is no standby yet to wait for.
SET synchronous_commit = local;
CREATE ROLE central LOGIN;
CREATE ROLE postgresql LOGIN REPLICATION;
CREATE DATABASE central OWNER central;
