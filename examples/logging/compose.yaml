name: logging
services:
  collector:
    image: rsyslog:local
    command: [rsyslogd, -n, -iNONE, -f, /rsyslog.conf]
    configs: [rsyslog.conf]
    ports: ["5514:514"]
    volumes: ["logs:/logs"]
    # The collector's own messages stay on its node, so that they cannot cause a loop.
    logging:
      driver: local
    deploy:
      placement:
        constraints: [node.role == manager]
  greeter:
    image: rsyslog:local
    init: true
    command: [busybox, sh, -c, "while echo hello from $$NODE; do busybox sleep 2; done"]
    environment:
      NODE: "{{.Node.Hostname}}"
    deploy:
      mode: global
configs:
  rsyslog.conf:
    file: rsyslog.conf
volumes:
  logs:
