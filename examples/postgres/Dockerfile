FROM postgres-programs
RUN ["/bin/busybox", "sh", "-c", "busybox --install -s /bin && mkdir /data /backups && chown nobody /data /backups"]
COPY start.sh backup.sh /bin/
ENV PGDATA=/data/pg PGHOST=/tmp PGUSER=postgres
USER nobody
STOPSIGNAL SIGINT
CMD ["start.sh"]
