#!/bin/sh
# Creates substitutes for the images node:24-slim and postgres:15 from the programs on this machine, and loads them into
# the daemon that DOCKER_HOST names. They contain only what the shop needs. This needs an npm registry, but no image registry.
set -e
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# Creates a root directory with the commands of BusyBox.
create_root() {
  mkdir -p "$1/bin" "$1/usr/bin"
  for name in sh cat ls mkdir mv rm sleep; do ln -s busybox "$1/bin/$name"; done
  ln -s /bin/busybox "$1/usr/bin/env"
}

# The image has the shop's dependencies in npm's cache, so that `npm ci` in the Dockerfile needs no network.
# The keys of that cache include the address of the registry.
root=$work/node
create_root "$root"
mkdir -p "$root/usr/local/lib"
npm install --loglevel=error --global --prefix "$root/usr/local" npm@10.9.2
cp ../package.json ../package-lock.json "$work"
(cd "$work" && npm ci --loglevel=error --no-audit --cache "$root/var/cache/npm")
ruche image pack "$root" --tag node:24-slim --program busybox --program node \
  --change 'ENV PATH=/usr/local/bin:/usr/bin:/bin npm_config_cache=/var/cache/npm npm_config_offline=true' \
  --change "ENV npm_config_registry=$(npm config get registry)"

root=$work/postgres
pg=/usr/lib/postgresql/15
create_root "$root"
cp --parents -rL /usr/share/postgresql/15 /usr/share/zoneinfo/UTC "$root"
cp start-postgres.sh "$root/bin/docker-entrypoint.sh"
# The server is packed as /bin/postgres, so it looks for its modules in /lib.
mkdir "$root/lib"
cp $pg/lib/plpgsql.so $pg/lib/dict_snowball.so "$root/lib"
ruche image pack "$root" --tag postgres:15 --program busybox --program setpriv --program chown \
  --program $pg/bin/postgres --program $pg/bin/initdb --program $pg/bin/psql --program $pg/bin/pg_dump \
  --program $pg/bin/pg_dumpall \
  --program $pg/bin/pg_isready --change 'ENV PGDATA=/var/lib/postgresql/data/15 PGHOST=/tmp PGUSER=postgres' \
  --change 'ENV PG_MAJOR=15' --change 'STOPSIGNAL SIGINT' --change 'CMD ["docker-entrypoint.sh", "postgres"]'
