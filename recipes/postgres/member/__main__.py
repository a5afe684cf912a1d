"""Usage: member COMMAND

  run                            Run etcd and Patroni.
  switchover                     If this member is the primary, hand that role to the synchronous standby.
  load                           Load the output of pg_dumpall from the standard input into an empty database.
  take-over --accept-data-loss   Continue with this member's data, after the nodes of both others were removed.
"""

import fcntl
import os
import signal
import socket
import sys
import time
from contextlib import ExitStack

import certificates
import connections
import database
import failover
import membership
import replication
import server
from common import NAME, VOLUME, NotYet, host_of, log, wait_for

CHECK_SECONDS = 1


def run():
    os.umask(0o077)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    lock_volume()
    membership.check_volume()
    database.check_version()
    database.discard_interrupted_rewind()
    server.serve_probes()
    address = wait_for("its address", find_address)
    certificates.create(address)
    server.serve_members(address)
    # Patroni stops first, because it needs etcd to give up its role.
    with ExitStack() as processes:
        etcd = wait_for("the other members", lambda: membership.start_etcd(address))
        processes.callback(stop, etcd)
        membership.become_voter(etcd)
        patroni = replication.start(address)
        processes.callback(stop, patroni)
        stalls = replication.StallDetector()
        exhaustion = connections.ExhaustionDetector()
        while patroni.poll() is None:
            membership.check_etcd(etcd)
            failover.check_primary()
            stalls.check()
            exhaustion.check()
            time.sleep(CHECK_SECONDS)
        sys.exit(f"Patroni has exited with status {patroni.returncode}")


def lock_volume():
    """Takes a lock that lasts until this process exits. PostgreSQL's own lock does not work across containers."""
    try:
        fcntl.flock(os.open(VOLUME, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit("another member is running with this volume")


def find_address():
    """Returns this container's address on the private network. The name can briefly lead to its predecessor."""
    try:
        with socket.create_server((host_of(NAME), 0)) as listener:
            return listener.getsockname()[0]
    except OSError as error:
        raise NotYet(f"{host_of(NAME)}: {error}") from error


def stop(process):
    process.terminate()
    process.wait()


def take_over():
    membership.prepare_take_over()
    log("restarting as the primary of a new cluster; writes resume when a second member has copied the data")
    os.kill(1, signal.SIGTERM)


COMMANDS = {
    "run": run,
    "switchover": replication.switchover,
    "load": database.load,
    "take-over --accept-data-loss": take_over,
}

COMMANDS.get(" ".join(sys.argv[1:]), lambda: sys.exit(__doc__))()
