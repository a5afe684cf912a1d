# The shop with the database of `ruche recipe add postgres`.
name: shop
include: [postgres/compose.yaml]
services:
  web:
    build: .
    secrets: [db_password]
    depends_on:
      migrate: {condition: service_completed_successfully}
    labels:
      ruche.probe.readiness: http://:3000/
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

# The earlier database had snapshots. The recipe has replicas instead.
x-ruche:
  snapshots: "off"
