x-ruche:
  standby: 10s                            # Keep a copy of all data on another server.
services:
  web:
    build: .
    volumes: [data:/data]
    labels:
      ruche.http.host: notes.example.com  # Serve this domain with HTTPS.
      ruche.http.port: "3000"
volumes:
  data:
