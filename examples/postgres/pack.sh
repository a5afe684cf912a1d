#!/bin/sh
# Creates the image postgres-programs from Debian's PostgreSQL 15.
set -e
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
pg=/usr/lib/postgresql/15
cp --parents -rL /usr/share/postgresql/15 /usr/share/zoneinfo/UTC "$root"
# The server is packed as /bin/postgres, so it looks for its modules in /lib.
mkdir "$root/lib"
cp $pg/lib/plpgsql.so $pg/lib/dict_snowball.so "$root/lib"
ruche image pack "$root" --tag postgres-programs --program busybox \
  --program $pg/bin/postgres --program $pg/bin/initdb --program $pg/bin/psql --program $pg/bin/pg_dump
