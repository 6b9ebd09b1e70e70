-- Which signs are expected of a patient, their last spot readings and their standby periods, as JSON.
ALTER TABLE patients ADD COLUMN monitoring TEXT;
-- When the owner of an accepted alarm is reminded, as JSON.
ALTER TABLE identity ADD COLUMN alarm_reminders TEXT;
