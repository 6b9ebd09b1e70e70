-- A name belongs to the installation whose batch came first: another one has other people under the same ids.
CREATE TABLE clinics (
    clinic       text PRIMARY KEY,
    gateway      text,
    -- How often records had been lost on the way, and were asked for again.
    holes        bigint NOT NULL,
    -- Records that the gateway had deleted before it could send them, and those that came older than is kept.
    gone         bigint NOT NULL,
    expired      bigint NOT NULL,
    refused      bigint NOT NULL,
    refusal      text,
    refused_ms   bigint,
    -- The last of each kind that a person should know: its time and its sentence.
    notes        jsonb NOT NULL,
    -- The latest time of a record that came long before it.
    ahead_ms     bigint NOT NULL
);

-- Up to which cursors all of a gateway's life is here. `hole`: the round whose batches begin beyond them.
CREATE TABLE lives (
    clinic  text REFERENCES clinics,
    life    bigint,
    samples bigint NOT NULL,
    journal bigint NOT NULL,
    hole    bigint,
    PRIMARY KEY (clinic, life)
);

-- How each ward stood when it was last heard, by this database's clock; `clock` is the gateway's.
CREATE TABLE pictures (
    clinic  text PRIMARY KEY,
    life    bigint NOT NULL,
    heard   timestamptz NOT NULL,
    clock   timestamptz NOT NULL,
    picture bytea NOT NULL
) WITH (fillfactor = 50);

-- Nothing of these patients is taken any more. `done`: nor is anything left.
CREATE TABLE erased (
    clinic  text,
    patient text,
    done    boolean NOT NULL DEFAULT false,
    PRIMARY KEY (clinic, patient)
);
CREATE INDEX ON erased (clinic) WHERE NOT done;

-- What many samples share: for each quantity its code, name and unit, and exponent, method and calibration, or why it has no value.
CREATE TABLE layouts (
    layout     uuid PRIMARY KEY,
    quantities jsonb NOT NULL
);

-- A sample is known by what its device says of it, so it is the same in every life of its gateway. `week` is the Monday before
-- `taken`, or before its arrival if that time cannot be true.
CREATE TABLE samples (
    boot       bigint NOT NULL,
    seq        bigint NOT NULL,
    since_boot bigint NOT NULL,
    taken      timestamptz NOT NULL,
    received   timestamptz NOT NULL,
    week       date NOT NULL,
    device     uuid NOT NULL,
    layout     uuid NOT NULL,
    simulated  boolean NOT NULL,
    -- Whether `taken` is the device's word, or the gateway's reckoning.
    own_time   boolean NOT NULL,
    clinic     text COLLATE "C" NOT NULL,
    patient    text COLLATE "C" NOT NULL,
    -- One for each quantity of the layout; a quality of 255 is none.
    qualities  bytea NOT NULL,
    digits     integer[] NOT NULL,
    PRIMARY KEY (clinic, patient, device, boot, seq, since_boot, week)
) PARTITION BY LIST (week);

-- Two lives of a gateway give the same number to different rows.
CREATE TABLE journal (
    n         bigint NOT NULL,
    time      timestamptz NOT NULL,
    week      date NOT NULL,
    clinic    text COLLATE "C" NOT NULL,
    event     text COLLATE "C" NOT NULL,
    patient   text COLLATE "C",
    -- Null once its patient is erased.
    happening jsonb,
    PRIMARY KEY (clinic, n, time, event, week)
) PARTITION BY LIST (week);
CREATE INDEX ON journal (clinic, patient) WHERE patient IS NOT NULL;

CREATE TABLE weeks (week date PRIMARY KEY);

-- Attached, since a table that is made as a partition waits for every reader of the others.
CREATE FUNCTION begin_week(monday date) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    parent text;
    child text;
BEGIN
    INSERT INTO weeks VALUES (monday) ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN RETURN; END IF;
    FOREACH parent IN ARRAY ARRAY['samples', 'journal'] LOOP
        child := parent || to_char(monday, '_YYYYMMDD');
        EXECUTE format('CREATE TABLE %I (LIKE %I)', child, parent);
        EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES IN (%L)', parent, child, monday);
    END LOOP;
END $$;

CREATE FUNCTION drop_week(monday date) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    -- Whoever writes waits behind this.
    SET LOCAL lock_timeout = '1s';
    DELETE FROM weeks WHERE week = monday;
    IF NOT FOUND THEN RETURN; END IF;
    EXECUTE format('DROP TABLE %I, %I', 'samples' || to_char(monday, '_YYYYMMDD'), 'journal' || to_char(monday, '_YYYYMMDD'));
END $$;

-- For people and their tools: a row for each quantity of each sample.
CREATE VIEW readings AS
SELECT clinic, patient, week, taken, device, boot, seq, simulated, code, name, unit,
       (digits[place] || 'e' || exponent)::numeric AS value, nullif(get_byte(qualities, place::int - 1), 255) AS quality,
       method, calibration, reason
FROM samples JOIN layouts USING (layout),
     ROWS FROM (jsonb_to_recordset(quantities) AS (code text, name text, unit text, exponent int, method text, calibration int, reason text))
         WITH ORDINALITY AS quantity (code, name, unit, exponent, method, calibration, reason, place);
