#!/bin/sh
# Succeeds if the PostgreSQL server of this container accepts connections, and is not the temporary one of the entrypoint.
# Usage: DATA_DIRECTORY
command -v pg_isready >/dev/null || exit 0
# An entrypoint may choose another directory. Its temporary server does not listen on TCP.
if [ ! -f "$1/postmaster.opts" ]; then
  PGHOSTADDR='' pg_isready -h localhost -U "${POSTGRES_USER:-postgres}" -d postgres || exit 1
  exit
fi
options=$(cat "$1/postmaster.opts") || exit
case $options in *'"-D" '*'"listen_addresses=" "-p"'*)
  echo 'the entrypoint is still initializing the database'
  exit 1
esac
{ read -r _; read -r _; read -r _; read -r port; read -r socket; } <"$1/postmaster.pid"
# The server logs each attempt of an unknown user.
[ -r "${POSTGRES_USER_FILE:-}" ] && POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
PGHOSTADDR='' pg_isready -h "${socket:-localhost}" -p "$port" -U "${POSTGRES_USER:-postgres}" -d postgres || exit 1
