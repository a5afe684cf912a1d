FROM debian:trixie-slim

# The IDs are fixed, because they own the data. The official PostgreSQL image has the same IDs and the same locale.
RUN groupadd --gid 999 postgres \
 && useradd --uid 999 --gid 999 --home-dir /var/lib/postgresql postgres \
 && mkdir -p /etc/postgresql-common \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
      etcd-server locales patroni postgresql-17 python3-etcd python3-psycopg2 \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 \
 && rm -rf /var/lib/apt/lists/*

COPY bin /usr/local/bin
COPY member /opt/member
RUN chmod -R a+rx /usr/local/bin /opt/member && install -d -o postgres -g postgres /data

ENV PATH=/usr/local/bin:/usr/lib/postgresql/17/bin:/usr/bin:/usr/sbin \
    LANG=en_US.utf8 PGDATA=/data/postgres PGHOST=/tmp PATRONICTL_CONFIG_FILE=/tmp/patroni.yaml
USER postgres
CMD ["member", "run"]
