#!/bin/sh
# All programs in the image "explorer", chosen by the name of their link. ../simulated/application.ts simulates them.
# The image sets VERSION, and DATABASE if the store is PostgreSQL.
SECOND_WRITER=0
DAMAGE=-1000000

reply() {
  printf 'Status: %s\r\nContent-Type: text/plain\r\n\r\n%s\n' "$1" "$2"
  exit
}

# Appends the entry $1, if there is one, and prints the ledger.
ledger() {
  if [ -z "$DATABASE" ]; then
    wget -q -O - "http://$STORE:4000/cgi-bin/rows?$1"
    return
  fi
  PGPASSWORD=$PASSWORD psql -qAt -v ON_ERROR_STOP=1 -h "$STORE" -U postgres -c "select pg_advisory_xact_lock(1);
    create table if not exists ledger (id serial, entry integer);
    ${1:+insert into ledger (entry) values ($1);} select entry from ledger order by id" 2>/dev/null
}

# Serves the port $1, and runs the command $2 every two seconds.
serve() {
  trap 'exit 0' TERM
  httpd -p "$1" -h /www
  while sleep 2 & wait $!; do $2; done
}

# A second server on the same directory replaces the owner, which the first one then records.
check_owner() {
  [ "$(cat /data/owner)" = "$me" ] || echo $SECOND_WRITER >>/data/ledger
}

migrate() {
  case $VERSION in
    *-migration) entry=$DAMAGE status=1 ;;
    *) entry=-${VERSION%%-*} status=0 ;;
  esac
  for _ in 1 2 3 4 5 6 7 8; do
    ledger "" >/dev/null && ledger "$entry" >/dev/null && exit $status
    sleep 1
  done
  exit 1
}

page() {
  entries=$(ledger "$QUERY_STRING") || reply '500 Error' 'no store'
  files=none
  if [ -d /files ]; then
    echo "$QUERY_STRING" >>/files/ledger || reply '500 Error' 'no files'
    files=$(cat /files/ledger)
  fi
  # Without quotes, echo puts a list on one line.
  # shellcheck disable=SC2086,SC2116
  reply '200 OK' "$APPLICATION|$VERSION|$MODE|$(cut -d- -f2 /run/secrets/key)|$(echo $entries)|$(echo $files)"
}

case ${0##*/}:$VERSION in
  web:*-crash) exit 1 ;;
  web:*) serve 3000 true ;;
  index.cgi:*-error) reply '500 Error' broken ;;
  index.cgi:*) page ;;
  migrate:*) migrate ;;
  redis-server:*)
    me=$(cat /proc/sys/kernel/random/uuid)
    echo "$me" >/data/owner
    touch /data/ledger
    serve 4000 check_owner
    ;;
  rows:*)
    [ -z "$QUERY_STRING" ] || echo "$QUERY_STRING" >>/data/ledger || reply '500 Error'
    reply '200 OK' "$(cat /data/ledger)"
    ;;
esac
