# For the Compose file. The rules and the dashboard expect one job per cluster, with a name that starts with "millrace".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: millrace
    static_configs:
      - targets: ['broker1:19092', 'broker2:19092', 'broker3:19092']
