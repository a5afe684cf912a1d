# The part of the demo of `npm start` that has data.
name: notes
x-ruche:
  standby: 2s
services:
  web:
    image: ippontrain/notes:v0.0.1
    pull_policy: never
    # A new volume belongs to root.
    user: root
    environment:
      NODE: "{{.Node.Hostname}}"
    ports: ["8082:8080"]
    volumes: [data:/data]
    deploy:
      # The ports on 127.0.0.1 lead to a manager, which should survive the demo.
      placement: {constraints: [node.role == worker]}
      update_config: {monitor: 1s}
volumes:
  data:
