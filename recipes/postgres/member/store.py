"""The local etcd server. Its client port is reachable only inside this container."""

import base64
import json
import shutil
import subprocess
import uuid

from common import AUTHORITY, CERTIFICATE, KEY, MEMBERS, NAME, VOLUME, NotYet, host_of, request

DIRECTORY = VOLUME / f"etcd-{NAME}"
CLIENT_PORT = 2379
PEER_PORT = 2380
KEY_PREFIX = "/service/db/"


def call(path, body):
    return json.loads(request("127.0.0.1", CLIENT_PORT, f"/v3/{path}", body, secure=False))


def encode(text):
    return base64.b64encode(text.encode()).decode()


def entry(key):
    """Returns one of Patroni's keys with its revision and lease, or None. This fails unless the server is a voter with a quorum."""
    return call("kv/range", {"key": encode(KEY_PREFIX + key)}).get("kvs", [None])[0]


def value_of(found):
    return json.loads(base64.b64decode(found["value"])) if found else {}


def get(key):
    return value_of(entry(key))


def put(key, value):
    call("kv/put", {"key": encode(KEY_PREFIX + key), "value": encode(json.dumps(value))})


def peer_url(name):
    return f"https://{host_of(name)}:{PEER_PORT}"


def has_data():
    return (DIRECTORY / "member/wal").exists()


def erase():
    if DIRECTORY.exists():
        shutil.rmtree(DIRECTORY)


def list_members():
    return call("cluster/member/list", {"linearizable": True})["members"]


def registrations(name):
    return [member for member in list_members() if peer_url(name) in member["peerURLs"]]


def admit(name):
    """Registers a member that has no etcd data, and returns the names of all members.

    It gets a new ID, because it has forgotten its votes. As a learner, it does not count for the quorum until it has caught up.
    """
    for former in registrations(name):
        call("cluster/member/remove", {"ID": former["ID"]})
    if any(member.get("isLearner") for member in list_members()):
        raise NotYet("another member is joining")
    members = call("cluster/member/add", {"peerURLs": [peer_url(name)], "isLearner": True})["members"]
    urls = [member["peerURLs"][0] for member in members]
    return [member for member in MEMBERS if peer_url(member) in urls]


def promote(name):
    for member in registrations(name):
        if member.get("isLearner"):
            call("cluster/member/promote", {"ID": member["ID"]})


def start(address, members, is_new=False):
    """Starts the server. It ignores `members` if it has data, and it forms a cluster only with `is_new`."""
    options = {
        "name": NAME,
        "data-dir": DIRECTORY,
        "listen-client-urls": f"http://127.0.0.1:{CLIENT_PORT}",
        "advertise-client-urls": f"http://127.0.0.1:{CLIENT_PORT}",
        "listen-peer-urls": f"https://{address}:{PEER_PORT}",
        "peer-client-cert-auth": "true",
        "peer-trusted-ca-file": AUTHORITY,
        "peer-cert-file": CERTIFICATE,
        "peer-key-file": KEY,
        "initial-advertise-peer-urls": peer_url(NAME),
        "initial-cluster": ",".join(f"{name}={peer_url(name)}" for name in members),
        "initial-cluster-state": "new" if is_new else "existing",
        # The token determines the cluster's ID, by which it rejects the members of an earlier cluster.
        "initial-cluster-token": uuid.uuid4(),
        "auto-compaction-retention": "1h",
        "snapshot-count": 10000,
        "log-level": "error",
    }
    return subprocess.Popen(["etcd", *(f"--{key}={value}" for key, value in options.items())])
