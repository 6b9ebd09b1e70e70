# Not a medical device. These limits are the same for everybody; the ward's own alarms go by each patient's, and need no Prometheus.
groups:
  - name: hospital-vital-alerts
    rules:
      - alert: LowSpO2
        expr: spo2_percent < 90
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: SpO2 {{ $value }} %"
      - alert: AnomalousHeartRate
        expr: heart_rate_bpm < 50 or heart_rate_bpm > 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: heart rate {{ $value }} /min"
      - alert: AnomalousBPSystolic
        expr: bp_systolic < 90 or bp_systolic > 140
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: systolic pressure {{ $value }} mmHg"
      - alert: AnomalousBPDiastolic
        expr: bp_diastolic < 55 or bp_diastolic > 95
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: diastolic pressure {{ $value }} mmHg"
      - alert: AnomalousRespiratoryRate
        expr: respiratory_rate < 10 or respiratory_rate > 25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: respiration {{ $value }} /min"
      - alert: LowETCO2
        expr: etco2 < 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: EtCO2 {{ $value }} mmHg"
      - alert: HighETCO2
        expr: etco2 > 45
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: EtCO2 {{ $value }} mmHg"

  # A value that is gone ends its alert above. These say that this is no recovery.
  - name: vitalward-silence
    rules:
      - alert: BedWithoutVitals
        expr: max without (state) (vitalward_bed{state!~"current|standby|no_wearable"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.simulated }}{{ . }} {{ end }}{{ $labels.patient }}: no vitals"
      # The others may be measured only now and then.
      - alert: VitalSignMissing
        expr: vitalward_value_missing{metric=~"heart_rate_bpm|spo2_percent"}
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
        expr: vitalward_fault == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cause }}; see: gateway status"
      # It is behind for a while after each start.
      - alert: SecondMachineBehind
        expr: vitalward_second_in_step == 0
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
