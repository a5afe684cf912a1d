#!/bin/sh
# Initializes an empty volume, and starts the server. Connections over the network need the password.
set -e
if [ ! -d "$PGDATA" ]; then
  rm -rf "$PGDATA.new"
  initdb -D "$PGDATA.new" -U postgres -E UTF8 --no-locale --pwfile /run/secrets/db_password \
    --auth-local trust --auth-host scram-sha-256
  echo 'host all all all scram-sha-256' >> "$PGDATA.new/pg_hba.conf"
  mv "$PGDATA.new" "$PGDATA"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off
