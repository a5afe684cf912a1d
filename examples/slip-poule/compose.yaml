# The demo of `npm start`. README.md explains how to build the images.
name: demo
services:
  slip:
    image: ippontrain/slip:${SLIP:-v0.0.1}
    pull_policy: never
    networks: [disco]
    deploy:
      replicas: 3
      # A new task gets minutes to pass its first health check, but slip needs seconds.
      labels: {ruche.update.deadline: 30s}
      update_config: {order: start-first, failure_action: rollback, monitor: 1s}
      rollback_config: {order: start-first, monitor: 1s}
  poule:
    image: ippontrain/poule:v0.0.1
    pull_policy: never
    networks: [disco]
    ports: ["8080:8080"]
    depends_on:
      slip: {condition: service_healthy}
    deploy:
      update_config: {monitor: 1s}
networks:
  disco: {name: disco}
