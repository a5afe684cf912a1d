services:
  registry:
    image: docker-registry:local
    command: docker-registry serve /config.yml
    init: true
    ports: ["5000:5000"]
    volumes: ["data:/var/lib/registry"]
    deploy:
      labels:
        ruche.volume.affinity: require
volumes:
  data:
