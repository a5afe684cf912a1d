name: mon
services:
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prometheus:local}
    command: [--config.file=/prometheus.yml, --storage.tsdb.path=/prometheus]
    configs: [prometheus.yml, alerts.yml]
    volumes: ["prometheus:/prometheus"]
    ports: ["9090:9090"]
    deploy:
      labels:
        ruche.api.role: viewer
      placement:
        constraints: [node.role == manager]
  alertmanager:
    image: ${ALERTMANAGER_IMAGE:-alertmanager:local}
    command: [--config.file=/alertmanager.yml, --storage.path=/alertmanager, --cluster.listen-address=]
    configs: [alertmanager.yml]
    volumes: ["alertmanager:/alertmanager"]
    ports: ["9093:9093"]
    deploy:
      placement:
        constraints: [node.role == manager]
configs:
  prometheus.yml:
    file: prometheus.yml
  alerts.yml:
    file: alerts.yml
  alertmanager.yml:
    file: alertmanager.yml
volumes:
  prometheus:
  alertmanager:
