services:
  rng:
    image: 127.0.0.1:5000/rng:v1
    init: true
    deploy:
      mode: global
  hasher:
    image: 127.0.0.1:5000/hasher:v1
    init: true
  worker:
    image: 127.0.0.1:5000/worker:v1
    init: true
  redis:
    image: 127.0.0.1:5000/redis:v1
    command: ["redis-server", "--protected-mode", "no", "--save", ""]
    user: nobody
  webui:
    image: 127.0.0.1:5000/webui:v1
    init: true
    ports: ["8000:8080"]
