-- The events that report an unmonitored period.
CREATE INDEX journal_of_downtime ON journal (doctor, time) WHERE happening ->> 'downtime' IS NOT NULL;
