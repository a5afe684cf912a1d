"""Lets the synchronous standby take over from a silent primary, without waiting for its lease to expire.

A false alarm loses nothing. The primary cannot commit without this standby, which stops confirming when it is promoted. To use
another standby, the primary must first change the key "sync", on the condition that nobody has written it since it last held the lock.
"""

import time

import replication
import store
from common import NAME, RETRY_SECONDS, RequestError, Unreachable, log, request

SILENCE_SECONDS = 3


def check_primary():
    try:
        sync = store.get("sync")
        host = replication.address_of(sync["leader"]) if sync.get("sync_standby") == NAME else None
        if host is not None and is_silent(host):
            take_lock(sync["leader"])
    except RequestError as error:
        log(f"cannot take over from the primary at the moment: {error}")


def is_silent(host):
    """The kernel accepts connections even for a process that is busy, so load alone raises no alarm."""
    deadline = time.monotonic() + SILENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            # Patroni logs an error for a connection that ends without a request.
            request(host, replication.API_PORT, "/liveness", timeout=1)
            return False
        except Unreachable:
            time.sleep(RETRY_SECONDS)
        except RequestError:
            return False
    return True


def take_lock(primary):
    """Gives the leader lock to the local Patroni, in a transaction that fails unless this member is still the synchronous standby."""
    replication.call("/replica")
    sync, own = store.entry("sync"), store.entry(f"members/{NAME}")
    if own is None or store.value_of(sync).get("sync_standby") != NAME or store.get("config").get("pause"):
        return
    lock = store.encode(store.KEY_PREFIX + "leader")
    conditions = [
        {"key": lock, "target": "VALUE", "value": store.encode(primary)},
        {"key": sync["key"], "target": "MOD", "mod_revision": sync["mod_revision"]},
    ]
    writes = [
        {"request_put": {"key": lock, "value": store.encode(NAME), "lease": own["lease"]}},
        # The new revision fails any change of the standby that the primary has begun.
        {"request_put": {"key": sync["key"], "value": sync["value"]}},
    ]
    if store.call("kv/txn", {"compare": conditions, "success": writes}).get("succeeded"):
        log(f"taking over from {primary}, which does not respond")
