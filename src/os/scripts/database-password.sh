#!/bin/sh
# Sets passwords in the database server of a stand-in, without knowing the present ones. See docs/design/databases.md.
# Usage: ACTION DATA_DIRECTORY. The actions are the functions below.
set -e
data=$2

# The first line of the standard input is the user, and the second is the password.
set_in_postgresql() {
  IFS= read -r user
  password=$(cat)
  { read -r pid; read -r _; read -r _; read -r port; read -r socket; } <"$data/postmaster.pid"
  unset PGHOSTADDR PGSERVICE PGPASSWORD
  export PGHOST="${socket%%,*}" PGPORT="$port" PGUSER="$user" PGDATABASE=postgres
  export PGOPTIONS='-c default_transaction_read_only=off -c synchronous_commit=local'
  restore_rules
  run_psql '' 2>/dev/null </dev/null || trust_socket
  # psql hashes the password itself, so that no log of the server can have it.
  printf '%s\n%s\n' "$password" "$password" | run_psql '\password'
}

run_psql() { psql --no-psqlrc --no-password --quiet -v ON_ERROR_STOP=1 -c "$1"; }

# The server keeps the rules that it has loaded, so the file has this one only for a moment.
trust_socket() {
  trap restore_rules EXIT
  mv "$data/pg_hba.conf" "$data/pg_hba.conf.ruche"
  (umask 022 && echo 'local all all trust' >"$data/pg_hba.conf")
  kill -HUP "$pid"
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    if run_psql '' 2>/dev/null </dev/null; then break; fi
    sleep 0.2
  done
  restore_rules
}

restore_rules() { [ ! -f "$data/pg_hba.conf.ruche" ] || mv "$data/pg_hba.conf.ruche" "$data/pg_hba.conf"; }

# The standard input has the statements. The server runs without its grant tables, so it asks for no password.
set_in_mysql() {
  client=$(command -v mariadb || command -v mysql)
  output=$("$client" --user=root --protocol=socket --default-character-set=utf8mb4 --batch 2>&1) && return
  # The client also repeats the failed statement, which may have a password.
  printf '%s\n' "$output" | grep '^ERROR'
  exit 1
}

# The first process of the container may not pass a signal on.
stop() {
  if [ -f "$data/postmaster.pid" ]; then
    read -r pid <"$data/postmaster.pid"
    kill -INT "$pid"
    return
  fi
  for process in /proc/[0-9]*; do
    case $(cat "$process/comm" 2>/dev/null) in mariadbd | mysqld) kill -TERM "${process#/proc/}" ;; esac
  done
}

"$1"
