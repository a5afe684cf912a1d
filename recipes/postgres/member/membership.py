"""Decides how a member starts. This is the only place that creates a database or an etcd cluster.

A member without data joins the others, however long that takes. It founds a cluster only in these cases:

- It is the first member, and all members have responded that they have no data.
- Ruche is about to load a dump into it. Ruche empties the other members before it starts them again.
- An administrator has run "member take-over". The member then keeps its database.
"""

import os
import sys

import database
import store
from common import MEMBERS, NAME, PEERS, PGDATA, VOLUME, NotYet, RequestError, ask, log, sync_volume, wait_for

# While this file exists, nobody can join, so the founding can start over after a crash.
FOUNDING = VOLUME / "founding"
# etcd has exited by itself, so its data may be damaged.
ETCD_FAILED = VOLUME / "etcd-failed"


def is_empty():
    return all(entry.name == "lost+found" for entry in VOLUME.iterdir())


def check_volume():
    if NAME not in MEMBERS:
        sys.exit(f"the members are {', '.join(MEMBERS)}; scale the service to {len(MEMBERS)} replicas")
    if (VOLUME / "PG_VERSION").exists():
        sys.exit('the volume has the data of a single server; mount a new volume, and pass a dump to "member load"')
    for peer in PEERS:
        if (VOLUME / f"etcd-{peer}").exists():
            sys.exit(f"the volume has the data of {peer}; each member needs its own node and its own volume")


def begin_founding():
    FOUNDING.touch()
    sync_volume()


def start_etcd(address):
    """Starts etcd as a founder, a new member or a returning one. Raises NotYet if it cannot be any of these yet."""
    if is_empty() and may_found():
        begin_founding()
    if FOUNDING.exists():
        log("founding a new cluster")
        if not PGDATA.exists():
            database.create()
        store.erase()
        return store.start(address, [NAME], is_new=True)
    if store.has_data() and not ETCD_FAILED.exists():
        return store.start(address, MEMBERS)
    try:
        members = ask_any("/admit")
    except NotYet:
        if not store.has_data():
            raise
        # The others have no quorum without this member.
        return store.start(address, MEMBERS)
    log("joining the cluster")
    store.erase()
    return store.start(address, members)


def may_found():
    if os.environ.get("RUCHE_AWAITS_DUMP"):
        return True
    try:
        return NAME == MEMBERS[0] and all(ask(peer, "/is-empty") is True for peer in PEERS)
    except RequestError:
        # A member that does not respond may have data.
        return False


def ask_any(path):
    errors = []
    for peer in PEERS:
        try:
            return ask(peer, path)
        except RequestError as error:
            errors.append(str(error))
    raise NotYet("; ".join(errors))


def check_etcd(process):
    if process.poll() is not None:
        ETCD_FAILED.touch()
        sys.exit(f"etcd has exited with status {process.returncode}")


def become_voter(process):
    def attempt():
        check_etcd(process)
        try:
            store.get("sync")
        except RequestError:
            if not FOUNDING.exists():
                ask_any("/promote")
            raise

    wait_for("a quorum of etcd", attempt)
    FOUNDING.unlink(missing_ok=True)
    ETCD_FAILED.unlink(missing_ok=True)
    sync_volume()


def admit(name):
    if FOUNDING.exists() or not store.has_data():
        raise NotYet("it is not part of a cluster yet")
    return store.admit(name)


def prepare_take_over():
    if not database.CONTROL.exists() or database.is_half_rewound():
        sys.exit("this member has no complete database; restore a backup instead")
    for peer in PEERS:
        try:
            if not ask(peer, "/is-empty"):
                sys.exit(f"{peer} is running and has data, so this is not the last member; see: patronictl list")
        except RequestError:
            log(f"giving up {peer}, which does not respond")
    begin_founding()
