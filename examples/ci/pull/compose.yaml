# Deploys each new commit of a branch. See docs/guides/pull.md.
name: shop-pull
services:
  pull:
    build:
      context: .
      args:
        RUCHE_RELEASE_URL: ${RUCHE_RELEASE_URL:?}
        RUCHE_CLIENT_VERSION: ${RUCHE_CLIENT_VERSION:?}
        RUCHE_INSTALLER_SHA256: ${RUCHE_INSTALLER_SHA256:?}
    command: sh /pull.sh
    environment:
      STACK: shop
      BRANCH: main
      RUCHE_URL: ${CLUSTER_URL:?}
      RUCHE_FINGERPRINT: ${CLUSTER_FINGERPRINT:?}
    configs:
      - {source: script, target: /pull.sh}
    secrets: [repository, token]
    volumes: [state:/state]
    deploy:
      mode: replicated-job
      restart_policy: {condition: none}
      labels:
        ruche.cron.schedule: "*/5 * * * *"
        ruche.cron.timeout: 1h
volumes:
  state:
configs:
  script: {file: ./pull.sh}
secrets:
  repository: {environment: PULL_REPOSITORY}
  token: {environment: PULL_TOKEN}
