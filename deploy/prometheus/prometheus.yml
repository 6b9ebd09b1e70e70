# Prometheus beside a gateway with [metrics] listen = "127.0.0.1:8000". See docs/guides/integrations/metrics.md.
global:
  # A live device's value is current for 12 seconds: a longer interval can miss it.
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alert.rules.yml

scrape_configs:
  # Rules and dashboard know the job by this name.
  - job_name: vitalward
    static_configs:
      - targets: ["127.0.0.1:8000"]
    # With [metrics] token_file:
    # authorization: {credentials_file: metrics-token.txt}

# Without an Alertmanager, alerts only stand on Prometheus' page and on the dashboard.
# alerting: {alertmanagers: [{static_configs: [{targets: ["127.0.0.1:9093"]}]}]}
