# Not a medical device. These limits are the same for everybody; the ward's own alarms go by each patient's, and need no Prometheus.
# last_over_time bridges short gaps in a series, each of which would otherwise restart the `for` delay.
groups:
  - name: hospital-vital-alerts
    rules:
      - alert: LowSpO2
        expr: last_over_time(spo2_percent[30s]) < 90
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: SpO2 {{ $value }} %"
      - alert: AnomalousHeartRate
        expr: last_over_time(heart_rate_bpm[30s]) < 50 or last_over_time(heart_rate_bpm[30s]) > 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: heart rate {{ $value }} /min"
      - alert: AnomalousBPSystolic
        expr: last_over_time(bp_systolic[30s]) < 90 or last_over_time(bp_systolic[30s]) > 140
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: systolic pressure {{ $value }} mmHg"
      - alert: AnomalousBPDiastolic
        expr: last_over_time(bp_diastolic[30s]) < 55 or last_over_time(bp_diastolic[30s]) > 95
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: diastolic pressure {{ $value }} mmHg"
      - alert: AnomalousRespiratoryRate
        expr: last_over_time(respiratory_rate[30s]) < 10 or last_over_time(respiratory_rate[30s]) > 25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: respiration {{ $value }} /min"
      - alert: LowETCO2
        expr: last_over_time(etco2[30s]) < 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: EtCO2 {{ $value }} mmHg"
      - alert: HighETCO2
        expr: last_over_time(etco2[30s]) > 45
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: EtCO2 {{ $value }} mmHg"

  # A value that is gone ends its alert above. These say that this is no recovery.
  - name: vitalward-silence
    rules:
      - alert: BedWithoutVitals
        expr: >
          max without (state) (
            vitalward_bed{state!~"current|standby|no_wearable"}
            or last_over_time(vitalward_bed{state!~"current|standby|no_wearable"}[30s]) and on (job, instance) up == 0
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: no vitals"
      # The others may be measured only now and then.
      - alert: VitalSignMissing
        expr: >
          vitalward_value_missing{metric=~"heart_rate_bpm|spo2_percent"}
          or last_over_time(vitalward_value_missing{metric=~"heart_rate_bpm|spo2_percent"}[30s]) and on (job, instance) up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: no {{ $labels.metric }}; see to patient and sensor"
      # A heart that stands still has no rate. The ward has waited already.
      - alert: UrgentWardAlarm
        expr: vitalward_alarm{priority="high"}
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: the ward has the alarm {{ $labels.condition }}"
      - alert: MessagesDropped
        expr: increase(vitalward_messages_dropped_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages of devices were dropped; see: gateway keys list"
      - alert: GatewayUnhealthy
        expr: last_over_time(vitalward_fault[30s]) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cause }}; see: gateway status"
      - alert: BackupUnavailable
        expr: last_over_time(vitalward_warning{cause=~".*backup.*"}[30s]) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cause }}; see: gateway status"
      # `gateway status` warns at the same age.
      - alert: BackupOld
        expr: vitalward_backup_age_seconds >= 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The backup is at least two days old; see: gateway status"
      - alert: AlarmUnanswered
        expr: vitalward_alarms_unanswered > 0
        labels: {severity: critical}
        annotations:
          summary: "Unanswered alarms: {{ $value }}; see: gateway alarms"
      - alert: NotificationChannelDown
        expr: last_over_time(vitalward_channels_down[30s]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Notifications by {{ $labels.kind }} are failing; see: gateway channel"
      # It is behind for a while after each start.
      - alert: SecondMachineBehind
        expr: last_over_time(vitalward_second_in_step[30s]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The second machine is behind; see: gateway second"
      - alert: GatewayDown
        expr: up{job="vitalward"} == 0 or absent(up{job="vitalward"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The gateway is not scraped, so no other alert can fire"
