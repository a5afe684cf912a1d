#!/bin/sh
# Succeeds if the MariaDB or MySQL server of this container accepts connections, and is not the temporary one of the entrypoint.
admin=$(command -v mariadb-admin || command -v mysqladmin) || exit 0
# A refused login counts as success too, but the server logs it.
file=${MARIADB_ROOT_PASSWORD_FILE:-${MYSQL_ROOT_PASSWORD_FILE:-}}
MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:-}}
[ -r "$file" ] && MYSQL_PWD=$(cat "$file")
export MYSQL_PWD
"$admin" -u root --protocol=socket ping || "$admin" -u root -h 127.0.0.1 ping || exit 1
# This comes second, because the temporary server keeps running for a while after its last connection.
if grep -las -e '--skip-[n]etworking' /proc/[0-9]*/cmdline | xargs grep -qas -e '--default-[t]ime-zone=SYSTEM' /dev/null; then
  echo 'the entrypoint is still initializing the database'
  exit 1
fi
