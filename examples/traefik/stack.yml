services:
  traefik:
    image: traefik:local
    command:
      - traefik
      - --entrypoints.web.address=:80
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.refreshSeconds=2
      - --global.checkNewVersion=false
    ports: ["8081:80"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    deploy:
      placement:
        constraints: [node.role == manager]
  shop:
    image: 127.0.0.1:5000/whoami:v1
    init: true
    environment:
      SITE: shop
    deploy:
      replicas: 2
      labels:
        traefik.enable: "true"
        traefik.swarm.lbswarm: "true"
        traefik.http.routers.shop.rule: Host(`shop.localhost`)
        traefik.http.services.shop.loadbalancer.server.port: "8080"
  blog:
    image: 127.0.0.1:5000/whoami:v1
    init: true
    environment:
      SITE: blog
    deploy:
      replicas: 1
      labels:
        traefik.enable: "true"
        traefik.swarm.lbswarm: "true"
        traefik.http.routers.blog.rule: Host(`blog.localhost`)
        traefik.http.services.blog.loadbalancer.server.port: "8080"
