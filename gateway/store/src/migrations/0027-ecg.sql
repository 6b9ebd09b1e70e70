-- A patient's alarms that have an ECG, by their time.
CREATE INDEX ecg_of_patient ON alarms (patient, began) WHERE ecg IS NOT NULL;
