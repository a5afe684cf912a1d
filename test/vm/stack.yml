version: "3.9"

services:
  web:
    image: busybox
    init: true
    command: [httpd, -f, -h, /run/secrets]
    ports: ["8080:80"]
    volumes: ["files:/files"]
    sysctls: { kernel.shmmni: 99 }
    secrets: [greeting]
    deploy:
      placement:
        constraints: [node.role == worker]

  store:
    image: busybox
    # The last write succeeds only if the task gets its stop signal while the network is still up.
    command: [sh, -c, "trap 'sleep 1; echo stopped >>/data/log; exit' USR1; echo started >>/data/log; sleep 86400 & wait"]
    stop_signal: SIGUSR1
    stop_grace_period: 1m
    secrets: [greeting]
    volumes: ["data:/data"]
    deploy:
      placement:
        constraints: [node.role == manager]
      resources:
        limits: { cpus: "0.5", memory: 32M, pids: 50 }

networks:
  default:
    driver_opts: { encrypted: "true" }

secrets:
  greeting:
    external: true

volumes:
  files:
  data:
    driver_opts: { type: nfs, o: "addr=198.18.0.2,nfsvers=4", device: ":/srv" }
