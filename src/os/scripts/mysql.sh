#!/bin/sh
# Dumps or loads the MariaDB or MySQL server of this container. It runs with -e and -o pipefail.
# Usage: dump DATA_DIRECTORY, or load DATA_DIRECTORY own|foreign. See docs/design/databases.md.
action=$1 data=$2 origin=${3:-}

fail() {
  echo "$*" >&2
  exit 1
}

# Prints a variable of the official images, which has two prefixes and a form for files.
setting() {
  for variable in "MARIADB_$1" "MYSQL_$1"; do
    value='' file=''
    eval "value=\${$variable:-} file=\${${variable}_FILE:-}"
    if [ -n "$value" ]; then printf %s "$value"; return; fi
    if [ -n "$file" ]; then cat "$file"; return; fi
  done
}

client=$(command -v mariadb || command -v mysql) || fail 'the image has no client program'
dumper=$(command -v mariadb-dump || command -v mysqldump) || fail 'the image has no dump program'
# Only root can dump and load the accounts, and a dump without them would seem complete.
[ -z "$(setting RANDOM_ROOT_PASSWORD)$(setting ROOT_PASSWORD_HASH)" ] ||
  fail 'the password of root is random or hashed; replace that variable with MYSQL_ROOT_PASSWORD, or set the labels ruche.backup.command and ruche.backup.restore-command'
MYSQL_PWD=$(setting ROOT_PASSWORD)
export MYSQL_PWD

route=--protocol=socket
run() {
  program=$1
  shift
  "$program" --user=root "$route" --default-character-set=utf8mb4 --max-allowed-packet=1G "$@"
}
query() { run "$client" --batch --raw --skip-column-names --execute="$1" </dev/null; }
query 'do 0' 2>/dev/null || route=--host=127.0.0.1
version=$(query 'select version()') ||
  fail 'if access is denied, give MYSQL_ROOT_PASSWORD or MARIADB_ROOT_PASSWORD the password that root has in the database'
system="('information_schema', 'mysql', 'performance_schema', 'sys')"
schemas="from information_schema.schemata where schema_name not in $system and schema_name not like '#%'"
own="'mariadb.sys', 'mysql.infoschema', 'mysql.session', 'mysql.sys'"
[ ! -f "$data/.my-healthcheck.cnf" ] || own="$own, 'healthcheck'"
is_dumped="User not in ($own) and (User, Host) <> ('root', 'localhost')"
setting_prefix='-- SET PERSIST_ONLY '
# The other character sets have bytes that do not survive a conversion to UTF-8 and back.
is_convertible="character_set_name is null or character_set_name like 'utf8%' or character_set_name = 'latin1'"

# Dumps the rows of the grant tables, because a GRANT would fail for a table that has been dropped since. The accounts of
# the image stay as they are, because the new volume has their passwords.
dump_accounts() {
  tables=$(query "select table_name from information_schema.tables where table_schema = 'mysql' and table_type = 'BASE TABLE'
    and table_name in ('global_priv', 'user', 'db', 'tables_priv', 'columns_priv', 'procs_priv', 'proxies_priv',
    'roles_mapping', 'global_grants', 'default_roles', 'role_edges', 'password_history')")
  echo 'USE mysql;'
  for table in $tables; do
    condition=$is_dumped
    [ "$table" != role_edges ] || condition=true
    echo "DELETE FROM $table WHERE $condition;"
    dump_with --single-transaction --no-create-info --skip-triggers --skip-add-locks --skip-disable-keys --complete-insert \
      --where="$condition" mysql "$table"
  done
  echo 'FLUSH PRIVILEGES;'
}

dump_with() {
  case $version in *MariaDB*) ;; *) set -- --set-gtid-purged=OFF "$@" ;; esac
  # Without this mode, a stored date such as February 30 would be loaded as zeros.
  run "$dumper" --hex-blob --no-tablespaces "$@" |
    LC_ALL=C sed "1,30s/^\(\/\*!.* SQL_MODE='NO_AUTO_VALUE_ON_ZERO\)'/\1,ALLOW_INVALID_DATES'/"
}

# Usage: VIEW CONDITION. Counts the tables or the columns outside the system's databases.
count() { query "select count(*) from information_schema.$1 where table_schema not in $system and ($2)"; }

# Prints the SQL that quotes the identifier in a column.
quoted() { echo "concat('\`', replace($1, '\`', '\`\`'), '\`')"; }

# Prints the queries whose output format_rows reads. The first field of a row has a letter for each of its values: n for
# NULL, x for bytes, and s for text. The client escapes the values, because the server's functions have a size limit.
# A row that is not history gets its end from the server, because the largest timestamp depends on the version.
row_queries() {
  table_name="concat($(quoted table_schema), '.', $(quoted table_name))"
  run "$client" --batch --raw --skip-column-names <<END
set sql_mode = '', group_concat_max_len = 16777216, sql_select_limit = 18446744073709551615;
select if(table_type = 'SEQUENCE',
  concat("select 'statement', concat('DO SETVAL(', ", quote(name), ", ',', next_not_cached_value, ',0,', cycle_count, ');') from ", name, ';'),
  concat(
    if(row_start is null, '', 'set system_versioning_insert_history = 1;'),
    "select 'insert', ", quote(concat('INSERT INTO ', name, ' (', concat_ws(',', targets, row_start, row_end), ') VALUES')), ';',
    'select ', concat_ws(',',
      concat('concat(', concat_ws(',', "'r'", kinds, if(row_start is null, null, "'s'"), if(is_history, "'s'", null)), ')'),
      sources, row_start, row_end),
    ' from ', name,
    if(is_history, concat(' for system_time all where ', row_end, " < greatest(now(6), timestamp '2038-01-19 00:00:00')"), ''), ';'))
from (
  select name, table_type, is_history, targets, kinds, sources,
    if(table_type = 'SYSTEM VERSIONED', coalesce(start_column, 'row_start'), null) row_start,
    if(is_history, coalesce(end_column, 'row_end'), null) row_end
  from (
    select $table_name name, table_type from information_schema.tables
    where table_schema not in $system and table_type in ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE')
      and coalesce(engine, '') not in ('MRG_MyISAM', 'FEDERATED')
  ) all_tables join (
    select hex(owner) owner_key,
      group_concat(if(formula = '', target, null) order by place) targets,
      group_concat(if(formula = '', concat('if(isnull(', target, "),'n',", if(is_bytes, "'x')", "'s')")), null) order by place) kinds,
      group_concat(case
        when formula <> '' then null
        when data_type = 'float' then concat(target, ' * 1e0')
        when is_bytes and data_type not like '%blob' then concat('cast(', target, ' as binary)')
        else target end order by place) sources,
      max(if(formula = 'ROW START', target, null)) start_column,
      max(if(formula = 'ROW END', target, null)) end_column
    from (
      select $table_name owner, $(quoted column_name) target, ordinal_position place, data_type,
        coalesce(generation_expression, '') formula,
        data_type regexp 'binary|blob|bit|vector|geom|point|linestring|polygon' or not ($is_convertible) is_bytes
      from information_schema.columns where table_schema not in $system
    ) all_columns group by owner_key
  ) column_lists on owner_key = hex(name)
  join (select false is_history union select true) parts on not is_history or table_type = 'SYSTEM VERSIONED'
) described order by table_type = 'SEQUENCE', hex(name), is_history desc;
END
}

# Turns the client's lines into statements of about 1 MB. Its escapes are valid in an SQL string, but not in a name.
format_rows() {
  LC_ALL=C awk -F '\t' -v quote="'" '
    function unescape(text,  parts, count, i, result) {
      count = split(text, parts, /\\\\/)
      for (i = 1; i <= count; i++) {
        gsub(/\\t/, "\t", parts[i])
        gsub(/\\n/, "\n", parts[i])
        result = result (i > 1 ? "\\" : "") parts[i]
      }
      return result
    }
    function finish() { if (size) print ";"; size = 0 }
    function fail() { print "cannot read a row for " insert > "/dev/stderr"; exit 1 }
    $1 == "statement" { finish(); print unescape($2); next }
    $1 == "insert" { finish(); insert = unescape($2); next }
    {
      gsub(quote, quote quote)
      if (length($1) != NF) fail()
      row = ""
      for (i = 2; i <= NF; i++) {
        kind = substr($1, i, 1)
        if (kind == "s") value = quote $i quote
        else if (kind == "n") value = "NULL"
        else if (substr($i, 1, 2) == "0x") value = "_binary x" quote substr($i, 3) quote
        else fail()
        row = row (i > 2 ? "," : "") value
      }
      printf "%s\n(%s)", (size ? "," : insert), row
      size += length(row) + 4
      if (size > 1000000) finish()
    }
    END { finish() }'
}

# Usage: START DATABASE... Reads all rows in one session of the client, which begins with the statement START.
dump_exactly() {
  start=$1
  shift
  by_transaction=$(count columns "generation_expression = 'ROW START' and data_type <> 'timestamp'")
  [ "$by_transaction" = 0 ] || fail 'a dump cannot have the history of a table that is versioned by transaction IDs'
  queries=$(row_queries)
  dump_with --single-transaction --no-data --skip-triggers --routines --databases -- "$@"
  session="SET NAMES utf8mb4, time_zone = '+00:00', sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES';"
  printf '%s\n' "$session" 'SET foreign_key_checks = 0, unique_checks = 0;' \
    '/*M!101100 SET system_versioning_insert_history = 1 */;'
  case $version in *MariaDB*) time_limit=max_statement_time ;; *) time_limit=max_execution_time ;; esac
  printf '%s\n' "$session" "set $time_limit = 0, net_write_timeout = 86400, sql_select_limit = 18446744073709551615;" \
    'set session transaction isolation level repeatable read;' "$start;" "$queries" |
    run "$client" --batch --quick --binary-mode --binary-as-hex --skip-column-names | format_rows
  # Triggers and events come last, because they would change the rows.
  dump_with --single-transaction --no-data --no-create-db --no-create-info --triggers --events --databases -- "$@"
  queries_afterward=$(row_queries)
  [ "$queries_afterward" = "$queries" ] || fail 'a table was created, altered or dropped during the dump'
}

# Writes MySQL's persisted settings as comments. They precede all text that a client of the database could have chosen.
dump_settings() {
  [ -f "$data/mysqld-auto.cnf" ] || return 0
  query "set sql_mode = ''; select concat('$setting_prefix', variable_name, ' = ',
    if(variable_value regexp '^-?[0-9]+([.][0-9]+)?\$', variable_value, replace(quote(variable_value), '\n', '\\\\n')))
    from performance_schema.persisted_variables"
}

dump() {
  # A transaction shows one instant only of InnoDB tables.
  others=$(count tables "engine <> 'InnoDB'")
  locking=--single-transaction start='start transaction with consistent snapshot'
  [ "$others" = 0 ] || locking=--lock-all-tables start='flush tables with read lock'
  # The dump programs round a FLOAT to six digits, convert all text to UTF-8, and omit the history of a table.
  inexact=$(count columns "data_type = 'float' or not ($is_convertible)")
  versioned=$(count tables "table_type = 'SYSTEM VERSIONED'")
  names=$(query "select schema_name $schemas")
  set --
  while IFS= read -r name; do [ -z "$name" ] || set -- "$@" "$name"; done <<END
$names
END
  echo "-- All databases of $version"
  dump_settings
  dump_accounts
  if [ $((inexact + versioned)) != 0 ]; then
    dump_exactly "$start" "$@"
  elif [ $# != 0 ]; then
    dump_with "$locking" --routines --events --databases -- "$@"
  fi
}

load_all() {
  query 'set global max_allowed_packet = 1073741824, global log_bin_trust_function_creators = 1'
  # The entrypoint and its init scripts have created databases.
  query "select concat('drop database \`', replace(schema_name, '\`', '\`\`'), '\`;') $schemas" | run "$client"
  run "$client" --binary-mode --comments
}

# Usage: VARIABLE TABLE COLUMN. Fails if the dump does not have the database or the user that a variable names.
require_loaded() {
  name=$(setting "$1")
  [ -z "$name" ] || query "select $3 from $2" | grep -Fxe "$name" >/dev/null ||
    fail "the dump does not have $name, which this stack uses; give it the MYSQL_$1 or MARIADB_$1 of the other stack"
}

# Loads the dump of another stack, and keeps the passwords that the variables and the init scripts have given this server.
load_foreign() {
  passwords=$(query "select concat('alter user if exists ', quote(User), '@', quote(Host), ' identified with ', quote(plugin),
    ' as ', quote(authentication_string), ';') from mysql.user where plugin <> '' and $is_dumped")
  load_all
  printf '%s\n' "set sql_mode = '';" "$passwords" | run "$client" --binary-mode
  require_loaded DATABASE information_schema.schemata schema_name
  require_loaded USER mysql.user User
}

# Usage: ASSIGNMENT. The server applies it when it starts again. Another version may lack the variable, which is error 1193.
persist() {
  case $version in *MariaDB*) return ;; esac
  error=$(query "set sql_mode = ''; set persist_only $1" 2>&1) ||
    case $error in *'ERROR 1193'*) ;; *) fail "$error" ;; esac
}

# Stores the settings at the start of a dump, and loads the rest.
load_with_settings() {
  while IFS= read -r line; do
    case $line in
      '-- All databases of '*) ;;
      "$setting_prefix"*) persist "${line#"$setting_prefix"}" ;;
      *) break ;;
    esac
  done
  { printf '%s\n' "$line"; cat; } | load_all
}

load() {
  if [ "$origin" = foreign ]; then load_foreign; else load_with_settings; fi
}

"$action"
