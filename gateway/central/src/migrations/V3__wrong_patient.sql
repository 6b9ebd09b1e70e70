-- An invalid time in one clinic's journal must not fail the queries of the others.
CREATE FUNCTION time_or_null(typed text) RETURNS timestamptz LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN typed::timestamptz;
EXCEPTION WHEN data_exception THEN
    RETURN NULL;
END $$;

CREATE INDEX ON journal (clinic, patient) WHERE event = 'record_entry';
CREATE INDEX ON journal (clinic, (happening ->> 'client'), time) WHERE event = 'pairing';

-- When a device was paired again after the revocation that ended a marked period. Until then, it keeps measuring the
-- same wearer, and it uploads those samples afterwards.
CREATE FUNCTION paired_again(of_clinic text, device text, until timestamptz) RETURNS timestamptz LANGUAGE sql STABLE AS $$
    WITH steps AS (SELECT time, happening ->> 'step' AS step FROM journal
                   WHERE event = 'pairing' AND clinic = of_clinic AND happening ->> 'client' = device)
    SELECT min(time) FROM steps
    WHERE step = 'enrolled' AND time >= (SELECT max(time) FROM steps WHERE step = 'revoked' AND time <= until)
$$;

-- The periods in which a device was on another person. A mark's latest journal row says whether it still holds.
CREATE VIEW wrong_patient AS
WITH latest AS (
    SELECT DISTINCT ON (clinic, patient, happening ->> 'device', happening ->> 'since')
           clinic, patient, happening, happening ->> 'device' AS device, time_or_null(happening ->> 'until') AS until
    FROM journal
    WHERE event = 'record_entry' AND happening ->> 'step' IN ('wrong_patient', 'readings_restored')
    ORDER BY clinic, patient, happening ->> 'device', happening ->> 'since', time DESC, n DESC
), marks AS MATERIALIZED (
    SELECT clinic, patient, device, time_or_null(happening ->> 'since') AS since,
           greatest(until, paired_again(clinic, device, until)) AS until, happening -> 'whole' = 'true' AS whole
    FROM latest WHERE happening ->> 'step' = 'wrong_patient'
)
SELECT * FROM marks;

CREATE OR REPLACE VIEW readings AS
SELECT clinic, patient, week, taken, device, boot, seq, simulated, code, name, unit,
       (digits[place] || 'e' || exponent)::numeric AS value, nullif(get_byte(qualities, place::int - 1), 255) AS quality,
       method, calibration, reason
FROM samples JOIN layouts USING (layout),
     ROWS FROM (jsonb_to_recordset(quantities) AS (code text, name text, unit text, exponent int, method text, calibration int, reason text))
         WITH ORDINALITY AS quantity (code, name, unit, exponent, method, calibration, reason, place)
WHERE NOT EXISTS (
    SELECT FROM wrong_patient AS mark
    WHERE (mark.clinic, mark.patient, mark.device) = (samples.clinic, samples.patient, samples.device::text)
      AND (taken BETWEEN since AND until OR received BETWEEN since AND until AND (whole OR taken > until)));
