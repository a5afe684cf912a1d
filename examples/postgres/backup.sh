#!/bin/sh
# Dumps the database to /backups. With the argument "restore", it loads the latest dump instead.
set -e
PGPASSWORD=$(cat /run/secrets/db_password)
export PGPASSWORD PGHOST=db
cd /backups
if [ "$1" = restore ]; then exec psql --single-transaction -v ON_ERROR_STOP=1 -f latest.sql; fi
name=$(date -u +%Y%m%dT%H%M%SZ).sql
pg_dump --clean --if-exists -f partial
mv partial "$name"
ln -sf "$name" latest.sql
echo "Saved $name"
