"""The local Patroni, which runs PostgreSQL and decides on its role."""

import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2
import yaml

import database
import store
from common import AUTHORITY, CERTIFICATE, KEY, NAME, PGDATA, NotYet, RequestError, log, request, secret, wait_for

API_PORT = 8008
SETTINGS = Path("/etc/member/settings.yaml")
MAX_READY_LAG_BYTES = 64 * 1024 * 1024
SWITCHOVER_SECONDS = 45
# A standby that makes no progress for this long copies the database again. One that is still starting shows no progress.
STALLED_SECONDS = 60
STALLED_START_SECONDS = 600


def call(path, body=None, timeout=3):
    return request("127.0.0.1", API_PORT, path, body, timeout=timeout)


def start(address):
    """Starts Patroni. Its configuration has no "bootstrap" section, so it never creates an empty database."""
    settings = yaml.safe_load(SETTINGS.read_text())
    wait_for("etcd to store the settings", lambda: store.put("config", settings))
    account = {"username": "patroni", "password": secret("db_replication_password")}
    configuration = {
        "scope": "db",
        "name": NAME,
        "etcd3": {"hosts": f"127.0.0.1:{store.CLIENT_PORT}", "use_proxies": True},
        "restapi": {
            "listen": f"0.0.0.0:{API_PORT}",
            "connect_address": f"{address}:{API_PORT}",
            "authentication": {"username": "patroni", "password": secret("db_api_password")},
            "certfile": str(CERTIFICATE),
            "keyfile": str(KEY),
            "cafile": str(AUTHORITY),
            # Every change needs a member's certificate. Reading, such as that of /metrics, does not.
            "verify_client": "optional",
        },
        "ctl": {"certfile": str(CERTIFICATE), "keyfile": str(KEY), "cacert": str(AUTHORITY)},
        "postgresql": {
            "listen": "0.0.0.0:5432",
            "connect_address": f"{address}:5432",
            "data_dir": str(PGDATA),
            "pgpass": "/tmp/pgpass",
            "use_unix_socket": True,
            "use_unix_socket_repl": True,
            "authentication": {"superuser": account, "replication": account},
            "parameters": {"unix_socket_directories": "/tmp"},
            "basebackup": {"checkpoint": "fast"},
            "bin_name": {"pg_rewind": "guarded-rewind"},
        },
        "watchdog": {"mode": "off"},
    }
    path = Path(os.environ["PATRONICTL_CONFIG_FILE"])
    path.write_text(json.dumps(configuration))
    # The process ID in this file is from an earlier container.
    (PGDATA / "postmaster.pid").unlink(missing_ok=True)
    process = subprocess.Popen(["patroni", path], stderr=subprocess.PIPE)
    threading.Thread(target=relay_log, args=(process.stderr,), daemon=True).start()
    return process


def relay_log(lines):
    """Omits the line that Patroni logs every second while all is well."""
    for line in lines:
        if b"INFO: no action. I am" not in line:
            sys.stderr.buffer.write(line)


def address_of(member):
    """Returns the address that a member has registered, or None if its lease has expired."""
    return urlsplit(store.get(f"members/{member}").get("api_url", "")).hostname


def check_primary():
    """Raises an error unless this member is the primary."""
    call("/primary")


def is_primary():
    try:
        check_primary()
    except RequestError:
        return False
    return True


def check_ready():
    """Raises an error unless this member is the primary, or a current copy that votes in etcd. Updates rely on that."""
    if is_primary():
        return
    call("/replica")
    store.get("sync")
    lags = database.query(
        "SELECT latest_end_lsn - pg_last_wal_replay_lsn() FROM pg_stat_wal_receiver"
        " WHERE status = 'streaming' AND latest_end_lsn IS NOT NULL"
    )
    if not lags:
        raise NotYet("it does not stream from a primary")
    if lags[0] > MAX_READY_LAG_BYTES:
        raise NotYet(f"it is {lags[0]} bytes behind the primary")


def switchover():
    """Hands the role of the primary to the synchronous standby."""
    if not is_primary():
        return
    # The checkpoint of the shutdown, during which nobody can write, then has little to do.
    database.query("CHECKPOINT")
    wait_for("a switchover", attempt_switchover, SWITCHOVER_SECONDS)


def attempt_switchover():
    if not is_primary():
        return
    if not database.query("SELECT 1 FROM pg_stat_replication"):
        log("no standby is connected, so the primary stops without a switchover")
        return
    log(call("/switchover", {"leader": NAME}, timeout=SWITCHOVER_SECONDS))


class StallDetector:
    """Has a standby copy the database again if it cannot catch up, for example because the WAL that it needs is gone."""

    def __init__(self):
        self.stall = None
        self.since = time.monotonic()

    def check(self):
        try:
            stall = find_stall()
        except RequestError:
            # Nothing is deleted without a quorum and a working primary.
            stall = None
        if stall is None or stall != self.stall:
            self.stall, self.since = stall, time.monotonic()
            return
        limit = STALLED_START_SECONDS if stall["state"] == "starting" else STALLED_SECONDS
        if time.monotonic() - self.since < limit:
            return
        self.stall = None
        try:
            # Patroni refuses while it is copying, rewinding or recovering.
            log(f"this standby cannot catch up: {call('/reinitialize', {})}")
        except RequestError as error:
            log(f"this standby does not stream yet: {error}")


def find_stall():
    """Describes the progress of a standby that does not stream, if nothing depends on its data and it could make a new copy."""
    own = store.get(f"members/{NAME}")
    if own.get("replication_state") == "streaming":
        return None
    sync = store.get("sync")
    if not sync.get("leader") or NAME in (sync["leader"], *(sync.get("sync_standby") or "").split(",")):
        return None
    host = address_of(sync["leader"])
    if host is None:
        return None
    request(host, API_PORT, "/primary")
    try:
        password = secret("db_replication_password")
        psycopg2.connect(host=host, user="patroni", password=password, dbname="postgres", connect_timeout=3).close()
    except psycopg2.OperationalError:
        return None
    return {"state": "starting" if own.get("state") == "starting" else "other", "position": own.get("xlog_location")}
