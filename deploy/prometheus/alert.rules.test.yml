# promtool test rules alert.rules.test.yml
rule_files: [alert.rules.yml]
evaluation_interval: 5s
tests:
  - name: LowSpO2 fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'spo2_percent{patient="low"}', values: 89.9x12}
      - {series: 'spo2_percent{patient="at_low_limit"}', values: 90x12}
    alert_rule_test:
      - {alertname: LowSpO2, eval_time: 55s, exp_alerts: []}
      - alertname: LowSpO2
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: critical}
            exp_annotations: {summary: "low: SpO2 89.9 %"}

  - name: AnomalousHeartRate fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'heart_rate_bpm{patient="low"}', values: 49.9x12}
      - {series: 'heart_rate_bpm{patient="at_low_limit"}', values: 50x12}
      - {series: 'heart_rate_bpm{patient="high"}', values: 120.1x12}
      - {series: 'heart_rate_bpm{patient="at_high_limit"}', values: 120x12}
    alert_rule_test:
      - {alertname: AnomalousHeartRate, eval_time: 55s, exp_alerts: []}
      - alertname: AnomalousHeartRate
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: warning}
            exp_annotations: {summary: "low: heart rate 49.9 /min"}
          - exp_labels: {patient: high, severity: warning}
            exp_annotations: {summary: "high: heart rate 120.1 /min"}

  - name: AnomalousBPSystolic fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'bp_systolic{patient="low"}', values: 89.9x12}
      - {series: 'bp_systolic{patient="at_low_limit"}', values: 90x12}
      - {series: 'bp_systolic{patient="high"}', values: 140.1x12}
      - {series: 'bp_systolic{patient="at_high_limit"}', values: 140x12}
    alert_rule_test:
      - {alertname: AnomalousBPSystolic, eval_time: 55s, exp_alerts: []}
      - alertname: AnomalousBPSystolic
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: warning}
            exp_annotations: {summary: "low: systolic pressure 89.9 mmHg"}
          - exp_labels: {patient: high, severity: warning}
            exp_annotations: {summary: "high: systolic pressure 140.1 mmHg"}

  - name: AnomalousBPDiastolic fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'bp_diastolic{patient="low"}', values: 54.9x12}
      - {series: 'bp_diastolic{patient="at_low_limit"}', values: 55x12}
      - {series: 'bp_diastolic{patient="high"}', values: 95.1x12}
      - {series: 'bp_diastolic{patient="at_high_limit"}', values: 95x12}
    alert_rule_test:
      - {alertname: AnomalousBPDiastolic, eval_time: 55s, exp_alerts: []}
      - alertname: AnomalousBPDiastolic
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: warning}
            exp_annotations: {summary: "low: diastolic pressure 54.9 mmHg"}
          - exp_labels: {patient: high, severity: warning}
            exp_annotations: {summary: "high: diastolic pressure 95.1 mmHg"}

  - name: AnomalousRespiratoryRate fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'respiratory_rate{patient="low"}', values: 9.9x12}
      - {series: 'respiratory_rate{patient="at_low_limit"}', values: 10x12}
      - {series: 'respiratory_rate{patient="high"}', values: 25.1x12}
      - {series: 'respiratory_rate{patient="at_high_limit"}', values: 25x12}
    alert_rule_test:
      - {alertname: AnomalousRespiratoryRate, eval_time: 55s, exp_alerts: []}
      - alertname: AnomalousRespiratoryRate
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: warning}
            exp_annotations: {summary: "low: respiration 9.9 /min"}
          - exp_labels: {patient: high, severity: warning}
            exp_annotations: {summary: "high: respiration 25.1 /min"}

  - name: LowETCO2 fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'etco2{patient="low"}', values: 29.9x12}
      - {series: 'etco2{patient="at_low_limit"}', values: 30x12}
    alert_rule_test:
      - {alertname: LowETCO2, eval_time: 55s, exp_alerts: []}
      - alertname: LowETCO2
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: low, severity: warning}
            exp_annotations: {summary: "low: EtCO2 29.9 mmHg"}

  - name: HighETCO2 fires beyond a limit after a minute, not at it and not before
    interval: 5s
    input_series:
      - {series: 'etco2{patient="high"}', values: 45.1x12}
      - {series: 'etco2{patient="at_high_limit"}', values: 45x12}
    alert_rule_test:
      - {alertname: HighETCO2, eval_time: 55s, exp_alerts: []}
      - alertname: HighETCO2
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: high, severity: warning}
            exp_annotations: {summary: "high: EtCO2 45.1 mmHg"}

  - name: a good value begins the minute anew, and what is simulated says so
    interval: 5s
    input_series:
      - {series: 'spo2_percent{patient="p",simulated="SIMULATED"}', values: 85x10 95 85x12}
    alert_rule_test:
      - {alertname: LowSpO2, eval_time: 115s, exp_alerts: []}
      - alertname: LowSpO2
        eval_time: 2m
        exp_alerts:
          - exp_labels: {patient: p, simulated: SIMULATED, severity: critical}
            exp_annotations: {summary: "SIMULATED p: SpO2 85 %"}

  - name: a bed without vitals is told though the cause changes, unless somebody wants it so
    interval: 5s
    input_series:
      - {series: 'vitalward_bed{patient="p",state="waiting"}', values: 1 1 1 stale}
      - {series: 'vitalward_bed{patient="p",state="lost"}', values: _ _ _ 1x3}
      - {series: 'vitalward_bed{patient="q",state="current"}', values: 1x6}
      - {series: 'vitalward_bed{patient="r",state="standby"}', values: 1x6}
      - {series: 'vitalward_bed{patient="s",state="no_wearable"}', values: 1x6}
    alert_rule_test:
      - {alertname: BedWithoutVitals, eval_time: 25s, exp_alerts: []}
      - alertname: BedWithoutVitals
        eval_time: 30s
        exp_alerts:
          - exp_labels: {patient: p, severity: critical}
            exp_annotations: {summary: "p: no vitals"}

  - name: oxygen is missed, lactate is not
    interval: 5s
    input_series:
      - {series: 'vitalward_value_missing{patient="p",metric="spo2_percent"}', values: 1x12}
      - {series: 'vitalward_value_missing{patient="p",metric="lactate"}', values: 1x12}
    alert_rule_test:
      - {alertname: VitalSignMissing, eval_time: 55s, exp_alerts: []}
      - alertname: VitalSignMissing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: p, metric: spo2_percent, severity: warning}
            exp_annotations: {summary: "p: no spo2_percent; see to patient and sensor"}

  - name: an urgent alarm of the ward is told at once
    interval: 5s
    input_series:
      - {series: 'vitalward_alarm{patient="p",condition="no_heartbeat",priority="high"}', values: 1x1}
      - {series: 'vitalward_alarm{patient="p",condition="finger_off",priority="low"}', values: 1x1}
    alert_rule_test:
      - alertname: UrgentWardAlarm
        eval_time: 0s
        exp_alerts:
          - exp_labels: {patient: p, condition: no_heartbeat, priority: high, severity: critical}
            exp_annotations: {summary: "p: the ward has the alarm no_heartbeat"}

  - name: one dropped message is told for five minutes
    interval: 5s
    input_series:
      - {series: 'vitalward_messages_dropped_total', values: 0 0 1x70}
    alert_rule_test:
      - {alertname: MessagesDropped, eval_time: 5s, exp_alerts: []}
      - alertname: MessagesDropped
        eval_time: 10s
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "Messages of devices were dropped; see: gateway keys list"}
      - {alertname: MessagesDropped, eval_time: 315s, exp_alerts: []}

  - name: a fault is told with its cause
    interval: 5s
    input_series:
      - {series: 'vitalward_fault{cause="storage_full"}', values: 1x6}
      - {series: 'vitalward_fault{cause="replaced"}', values: 0x6}
    alert_rule_test:
      - {alertname: GatewayUnhealthy, eval_time: 25s, exp_alerts: []}
      - alertname: GatewayUnhealthy
        eval_time: 30s
        exp_alerts:
          - exp_labels: {cause: storage_full, severity: critical}
            exp_annotations: {summary: "storage_full; see: gateway status"}

  - name: a second machine is told of when it stays behind, not when it catches up
    interval: 5s
    input_series:
      - {series: 'vitalward_second_in_step{instance="stays"}', values: 0x60}
      - {series: 'vitalward_second_in_step{instance="catches_up"}', values: 0x47 1x12}
    alert_rule_test:
      - {alertname: SecondMachineBehind, eval_time: 4m, exp_alerts: []}
      - alertname: SecondMachineBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: stays, severity: warning}
            exp_annotations: {summary: "The second machine is behind; see: gateway second"}

  - name: a gateway that stops answering is told
    interval: 5s
    input_series:
      - {series: 'up{job="vitalward"}', values: 1x11 0x6}
    alert_rule_test:
      - {alertname: GatewayDown, eval_time: 85s, exp_alerts: []}
      - alertname: GatewayDown
        eval_time: 90s
        exp_alerts:
          - exp_labels: {job: vitalward, severity: critical}
            exp_annotations: {summary: "The gateway is not scraped, so no other alert can fire"}

  - name: so is one that nobody scrapes
    interval: 5s
    input_series:
      - {series: 'up{job="other"}', values: 1x6}
    alert_rule_test:
      - {alertname: GatewayDown, eval_time: 25s, exp_alerts: []}
      - alertname: GatewayDown
        eval_time: 30s
        exp_alerts:
          - exp_labels: {job: vitalward, severity: critical}
            exp_annotations: {summary: "The gateway is not scraped, so no other alert can fire"}

  - name: a failed scrape does not restart the delay
    interval: 5s
    input_series:
      - {series: 'up', values: 1x8 0 1x2}
      - {series: 'spo2_percent{patient="p"}', values: 87x8 stale 87x2}
      - {series: 'vitalward_bed{patient="q",state="lost"}', values: 1x8 stale 1x2}
      - {series: 'vitalward_value_missing{patient="r",metric="spo2_percent"}', values: 1x8 stale 1x2}
      - {series: 'vitalward_value_missing{patient="recovered",metric="spo2_percent"}', values: 1x8 stale}
    alert_rule_test:
      - alertname: LowSpO2
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: p, severity: critical}
            exp_annotations: {summary: "p: SpO2 87 %"}
      - alertname: BedWithoutVitals
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: q, severity: critical}
            exp_annotations: {summary: "q: no vitals"}
      - alertname: VitalSignMissing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {patient: r, metric: spo2_percent, severity: warning}
            exp_annotations: {summary: "r: no spo2_percent; see to patient and sensor"}

  - name: an unanswered alarm fires at once, and a failing channel after a minute
    interval: 5s
    input_series:
      - {series: 'vitalward_alarms_unanswered', values: 0 2}
      - {series: 'vitalward_channels_down{kind="ntfy"}', values: 1x12}
      - {series: 'vitalward_channels_down{kind="mail"}', values: 1x10 0 0}
    alert_rule_test:
      - {alertname: AlarmUnanswered, eval_time: 0s, exp_alerts: []}
      - alertname: AlarmUnanswered
        eval_time: 5s
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Unanswered alarms: 2; see: gateway alarms"}
      - {alertname: NotificationChannelDown, eval_time: 55s, exp_alerts: []}
      - alertname: NotificationChannelDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {kind: ntfy, severity: critical}
            exp_annotations: {summary: "Notifications by ntfy are failing; see: gateway channel"}

  - name: a missing or old backup fires
    interval: 5s
    input_series:
      - {series: 'vitalward_warning{cause="no_backup"}', values: 1x180}
      - {series: 'vitalward_warning{cause="backup_failing"}', values: 0x180}
      - {series: 'vitalward_warning{cause="channel_down"}', values: 1x180}
      - {series: 'vitalward_backup_age_seconds', values: 172795 172800}
    alert_rule_test:
      - {alertname: BackupUnavailable, eval_time: 14m, exp_alerts: []}
      - alertname: BackupUnavailable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cause: no_backup, severity: warning}
            exp_annotations: {summary: "no_backup; see: gateway status"}
      - {alertname: BackupOld, eval_time: 0s, exp_alerts: []}
      - alertname: BackupOld
        eval_time: 5s
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "The backup is at least two days old; see: gateway status"}
