name: shop
services:
  web:
    build: .
    secrets: [db_password]
    depends_on:
      migrate: {condition: service_completed_successfully}
    labels:
      ruche.probe.readiness: http://:3000/ready
    deploy:
      labels:
        ruche.http.host: shop.example.com
        ruche.http.port: "3000"
        ruche.autoscale.min: "2"
        ruche.autoscale.max: "6"
        ruche.autoscale.cpu: "70"
      resources:
        reservations: {cpus: "0.25"}
  migrate:
    build: .
    command: node migrate.js
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
  report:
    build: .
    command: node report.js
    secrets: [db_password]
    deploy:
      mode: replicated-job
      labels: {ruche.cron.schedule: "0 3 * * *"}
  db:
    image: postgres:15
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 2s, start_period: 2m}
    volumes: [data:/var/lib/postgresql/data]
    deploy:
      labels:
        ruche.backup.schedule: "@daily"
        ruche.backup.command: pg_dump -U $${POSTGRES_USER:-postgres} --clean --if-exists $$POSTGRES_DB
        ruche.backup.restore-command: psql -U $${POSTGRES_USER:-postgres} -v ON_ERROR_STOP=1 $$POSTGRES_DB
volumes:
  data:
secrets:
  db_password: {file: ./db_password.txt}
