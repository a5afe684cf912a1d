"""The certificates with which the members authenticate each other: in etcd, in Patroni's API and in their own calls.

Whoever controls one of these controls the database, and the private network may not be encrypted. Each member derives the same
certificate authority from a secret.
"""

import hashlib
import subprocess
from pathlib import Path

from common import AUTHORITY, CERTIFICATE, KEY, NAME, host_of, secret

AUTHORITY_KEY = Path("/tmp/members-ca.key")
# Any 32 bytes are an Ed25519 private key. This is their PKCS #8 header, from RFC 8410.
ED25519_HEADER = bytes.fromhex("302e020100300506032b657004220420")
# Neither a wrong clock nor a long uptime may separate the members.
VALIDITY = ("-not_before", "19700101000000Z", "-not_after", "99991231235959Z")


def create(address):
    AUTHORITY_KEY.write_bytes(ED25519_HEADER + hashlib.sha256(secret("db_etcd_password").encode()).digest())
    issue(
        AUTHORITY,
        "db-members",
        *("-key", AUTHORITY_KEY),
        *("-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=critical,keyCertSign"),
    )
    issue(
        CERTIFICATE,
        NAME,
        *("-newkey", "ed25519", "-noenc", "-keyout", KEY),
        *("-CA", AUTHORITY, "-CAkey", AUTHORITY_KEY),
        *("-addext", f"subjectAltName=DNS:{host_of(NAME)},IP:{address},IP:127.0.0.1"),
    )


def issue(path, name, *options):
    """PostgreSQL's package depends on the openssl command."""
    command = ["openssl", "req", "-x509", "-quiet", "-config", "/dev/null", "-subj", f"/CN={name}", "-out", path]
    subprocess.run([*command, *VALIDITY, *options], check=True)
