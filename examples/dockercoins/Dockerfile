# Each service is one target. BusyBox's web server runs cgi-bin/index.cgi for the path /.
FROM base AS server
USER nobody
HEALTHCHECK --interval=2s CMD nc 127.0.0.1 8080 < /dev/null
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]

FROM server AS rng
COPY rng.sh /www/cgi-bin/index.cgi

FROM server AS hasher
COPY hasher.sh /www/cgi-bin/index.cgi

FROM server AS webui
COPY --from=127.0.0.1:5000/redis:v1 / /
COPY webui.sh /www/cgi-bin/index.cgi

FROM base AS worker
COPY --from=127.0.0.1:5000/redis:v1 / /
COPY worker.sh /bin/worker
ARG PAUSE=1
ENV PAUSE=$PAUSE
USER nobody
CMD ["worker"]
