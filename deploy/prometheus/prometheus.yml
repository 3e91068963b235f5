# Scrapes the three servers of perdure dev. Give each realm a job of its own: the alerts and
# dashboards tell realms apart by the label job. docs/operate/monitoring.md has the keys for TLS and users.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: perdure
    static_configs:
      - targets: ["127.0.0.1:7402", "127.0.0.1:7412", "127.0.0.1:7422"]
