#!/bin/sh
# Like the official image, this initializes an empty volume and starts the server. Network connections need the password.
set -e
as_nobody='/bin/setpriv --reuid 65534 --regid 65534 --clear-groups'
chown 65534 /var/lib/postgresql/data
if [ ! -d "$PGDATA" ]; then
  rm -rf "$PGDATA.new"
  $as_nobody initdb -D "$PGDATA.new" -U postgres -E UTF8 --no-locale --pwfile "$POSTGRES_PASSWORD_FILE" \
    --auth-local trust --auth-host scram-sha-256
  echo 'host all all all scram-sha-256' >> "$PGDATA.new/pg_hba.conf"
  mv "$PGDATA.new" "$PGDATA"
fi
exec $as_nobody postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off
