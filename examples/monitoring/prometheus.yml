global:
  scrape_interval: 10s
  evaluation_interval: 10s
rule_files: [/alerts.yml]
alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]
scrape_configs:
  - job_name: ruche
    dockerswarm_sd_configs:
      - host: unix:///var/run/docker.sock
        role: nodes
        port: 9323
        refresh_interval: 10s
    relabel_configs:
      - source_labels: [__meta_dockerswarm_node_hostname]
        target_label: instance
