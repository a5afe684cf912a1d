#!/bin/sh
# Tries a login to the database server of this container. Exits with 0 if that is accepted, and with 3 if it is rejected.
# Usage: SERVER DATA_DIRECTORY. The first line of the standard input is the user, and the rest is the password.
IFS= read -r user
password=$(cat)
export LC_ALL=C

log_in_to_postgresql() {
  # The official images trust the socket and the loopback address, so this connects as another container would.
  unset PGHOSTADDR PGSERVICE
  PGPASSWORD=$1 PGPASSFILE=/nonexistent PGUSER=$user PGCONNECT_TIMEOUT=10 \
    psql --no-psqlrc --no-password -h "$(uname -n)" -p "$port" -d postgres -c '' 2>&1
}

log_in_to_mysql() {
  MYSQL_PWD=$password "$client" --user="$user" "$1" --connect-timeout=10 --batch --skip-column-names --execute="${2:-do 0}" 2>&1
}

# Other containers log in as root@'%', which has a password of its own. Exits with 3 if that is another one.
check_remote_root() {
  [ "$user" = root ] || exit 0
  query="select 'has remote root' from mysql.user where User = 'root' and Host = '%' and ssl_type = ''"
  case $(log_in_to_mysql "$1" "$query") in *'has remote root') ;; *) exit 0 ;; esac
  case $(log_in_to_mysql --host="$(uname -n)") in *'ERROR 1045'*) exit 3 ;; esac
  exit 0
}

if [ "$1" = PostgreSQL ]; then
  { read -r _; read -r _; read -r _; read -r port; } <"$2/postmaster.pid" || exit 1
  if error=$(log_in_to_postgresql ''); then
    # A server that asks for no password would accept any.
    [ -z "$password" ]
    exit
  fi
  case $error in *'no password supplied'*) error=$(log_in_to_postgresql "$password") && exit ;; esac
  case $error in *'password authentication failed'* | *'role "'*'" does not exist'*) exit 3 ;; esac
else
  client=$(command -v mariadb || command -v mysql) || exit 1
  error=$(log_in_to_mysql --protocol=socket) && check_remote_root --protocol=socket
  error=$error$(log_in_to_mysql --host=127.0.0.1) && check_remote_root --host=127.0.0.1
  case $error in *'ERROR 1045'*) exit 3 ;; esac
fi
exit 1
