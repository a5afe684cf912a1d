"""The local PostgreSQL server and its data directory."""

import os
import re
import shutil
import subprocess
import sys
from contextlib import closing

import psycopg2
from psycopg2 import sql
from psycopg2.extensions import encrypt_password

from common import PGDATA, VOLUME, log, secret, sync_volume

APP_USER = os.environ["POSTGRES_USER"]
APP_DATABASE = os.environ["POSTGRES_DB"]
CONTROL = PGDATA / "global/pg_control"
# The control file from before a run of pg_rewind that has not succeeded. See bin/guarded-rewind.
REWINDING = VOLUME / "rewinding"
# A restore has only one member, so its commits cannot wait for a standby.
LOCAL_COMMIT = "-c synchronous_commit=local"


def query(statement, *values, database="postgres"):
    """Runs a statement, and returns the first column of its result."""
    with closing(psycopg2.connect(dbname=database, options=LOCAL_COMMIT, connect_timeout=3)) as connection:
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute(statement, values or None)
        return [row[0] for row in cursor] if cursor.description else []


def create():
    """Creates the data directory, which appears completely or not at all."""
    partial = VOLUME / "postgres-partial"
    if partial.exists():
        shutil.rmtree(partial)
    subprocess.run(["initdb", "--data-checksums", "--auth=trust", "--no-instructions", partial], check=True)
    subprocess.run(["pg_ctl", "start", "-D", partial, "-o", "-c listen_addresses= -k /tmp"], check=True)
    create_accounts()
    subprocess.run(["pg_ctl", "stop", "-D", partial], check=True)
    partial.rename(PGDATA)
    sync_volume()


def create_accounts():
    """Creates the users and the application's database if they are missing, and sets the passwords from the secrets."""
    for user, password in (("patroni", secret("db_replication_password")), (APP_USER, secret("db_password"))):
        if not query("SELECT 1 FROM pg_roles WHERE rolname = %s", user):
            query(sql.SQL("CREATE ROLE {} LOGIN SUPERUSER REPLICATION").format(sql.Identifier(user)))
        # The server may log the statement, so it gets only the hash.
        with closing(psycopg2.connect(dbname="postgres")) as connection:
            hashed = encrypt_password(password, user, connection, "scram-sha-256")
        query(sql.SQL("ALTER ROLE {} PASSWORD %s").format(sql.Identifier(user)), hashed)
    if not query("SELECT 1 FROM pg_database WHERE datname = %s", APP_DATABASE):
        query(sql.SQL("CREATE DATABASE {} OWNER {}").format(sql.Identifier(APP_DATABASE), sql.Identifier(APP_USER)))


def check_version():
    version_file = PGDATA / "PG_VERSION"
    stored = version_file.read_text().strip() if version_file.exists() else ""
    installed = re.search(r"\d+", subprocess.check_output(["postgres", "--version"], text=True))[0]
    if stored not in ("", installed):
        sys.exit(f"the data is from PostgreSQL {stored}, but the image has {installed}; return to the previous image")


def is_half_rewound():
    """The marker alone proves nothing: it also stays if pg_rewind fails, and Patroni then makes a new copy."""
    if not REWINDING.exists() or not PGDATA.exists():
        return False
    # pg_rewind flushes the control file before the others. The label stays until PostgreSQL has started with the result.
    return not CONTROL.exists() or CONTROL.read_bytes() == REWINDING.read_bytes() or (PGDATA / "backup_label").exists()


def discard_interrupted_rewind():
    """Deletes a half-rewound copy. A member is rewound only after another one has taken over with all acknowledged writes."""
    if is_half_rewound():
        log("pg_rewind was interrupted, so this member copies the database again")
        CONTROL.unlink(missing_ok=True)
        shutil.rmtree(PGDATA)
        sync_volume()
    REWINDING.unlink(missing_ok=True)


def load():
    """Loads the output of pg_dumpall from the standard input into an empty database."""
    if query("SELECT pg_is_in_recovery()")[0]:
        sys.exit("this member is a standby; run the command in the primary, with: ruche exec db")
    for database in query("SELECT datname FROM pg_database WHERE datallowconn"):
        if query("SELECT 1 FROM pg_stat_user_tables LIMIT 1", database=database):
            sys.exit(f"the database {database} already has tables, so nothing was loaded")
    if APP_DATABASE != "postgres":
        query(sql.SQL("DROP DATABASE IF EXISTS {}").format(sql.Identifier(APP_DATABASE)))
    try:
        run_script(without_existing_roles(checked_dump(sys.stdin.buffer)))
    finally:
        # The dump has the passwords of its time.
        create_accounts()


def run_script(lines):
    command = ["psql", "--quiet", "--output=/dev/null", "--set=ON_ERROR_STOP=1"]
    options = LOCAL_COMMIT if os.environ.get("RUCHE_AWAITS_DUMP") else ""
    try:
        with subprocess.Popen(command, stdin=subprocess.PIPE, env={**os.environ, "PGOPTIONS": options}) as psql:
            psql.stdin.writelines(lines)
    except BrokenPipeError:
        sys.exit("psql has stopped before the end of the dump")
    if psql.returncode != 0:
        sys.exit("psql could not load the dump")


def checked_dump(lines):
    """Fails at the end of a truncated dump, which psql would accept."""
    is_complete = False
    for line in lines:
        is_complete = is_complete or line == b"-- PostgreSQL database cluster dump complete\n"
        yield line
    if not is_complete:
        sys.exit("the input is not a complete output of pg_dumpall, so the database may have only a part of the data")


def without_existing_roles(lines):
    """Omits the creation of roles that exist. Roles precede the first database, so this never changes a table's rows."""
    creations = {f"CREATE ROLE {role};\n".encode() for role in query("SELECT quote_ident(rolname) FROM pg_roles")}
    for line in lines:
        if line not in creations:
            yield line
        if line.startswith(b"\\connect "):
            break
    yield from lines
