services:
  db:
    image: 127.0.0.1:5000/postgres:v1
    secrets: [db_password]
    volumes: ["data:/data"]
    stop_grace_period: 2m
    healthcheck:
      test: psql -c 'SELECT 1'
      interval: 2s
      start_period: 2m
    deploy:
      labels:
        ruche.volume.affinity: require
  backup:
    image: 127.0.0.1:5000/postgres:v1
    command: backup.sh
    secrets: [db_password]
    volumes: ["backups:/backups"]
    deploy:
      mode: replicated-job
      labels:
        ruche.cron.schedule: "0 2 * * *"
      placement:
        constraints: [node.labels.backups == true]
secrets:
  db_password:
    external: true
volumes:
  data:
  backups:
