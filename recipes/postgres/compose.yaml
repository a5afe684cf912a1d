# PostgreSQL with failover. See the guide "Run PostgreSQL with failover" in Ruche's documentation.
services:
  db:
    build: .
    hostname: "db-{{.Task.Slot}}"
    environment:
      # The application's user and database. They are created together with the data directory.
      POSTGRES_USER: postgres
      POSTGRES_DB: postgres
      MEMBER_NETWORK: '{{index .Service.Labels "com.docker.stack.namespace"}}_db-members'
    networks: [default, db-members]
    volumes: [db-member:/data]
    configs: [{source: db_settings, target: /etc/member/settings.yaml}]
    secrets: [db_password, db_replication_password, db_api_password, db_etcd_password]
    init: true
    restart: always
    shm_size: 256m
    pre_stop: [{command: member switchover}]
    stop_grace_period: 2m
    labels:
      ruche.probe.primary: http://:8009/primary
      ruche.probe.readiness: http://:8009/ready
      ruche.probe.readiness.interval: 1s
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}
      labels:
        ruche.max-unavailable: "1"
        ruche.volume.rebuild: "true"
        ruche.backup.schedule: "@daily"
        ruche.backup.command: pg_dumpall
        ruche.backup.restore-command: member load

networks:
  # The members replicate over this network, so connect no other service to it.
  db-members: {internal: true}

volumes:
  db-member:

configs:
  db_settings: {file: ./settings.yaml}

secrets:
  db_password: {file: ./secrets/db_password}
  db_replication_password: {file: ./secrets/db_replication_password}
  db_api_password: {file: ./secrets/db_api_password}
  db_etcd_password: {file: ./secrets/db_etcd_password}
