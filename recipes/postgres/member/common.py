"""The names, paths and helpers that all parts share."""

import base64
import functools
import http.client
import json
import os
import socket
import ssl
import sys
import time
from pathlib import Path

MEMBERS = ("db-1", "db-2", "db-3")
NAME = socket.gethostname()
PEERS = tuple(name for name in MEMBERS if name != NAME)
PROBE_PORT = 8009
MEMBER_PORT = 8010
RETRY_SECONDS = 0.5

VOLUME = Path("/data")
PGDATA = Path(os.environ["PGDATA"])

# See certificates.py.
AUTHORITY = Path("/tmp/members-ca.crt")
KEY = Path("/tmp/member.key")
CERTIFICATE = Path("/tmp/member.crt")


class RequestError(Exception):
    """A server is unreachable, or it has refused a request."""


class Unreachable(RequestError):
    """A server does not even accept a connection."""


class NotYet(Exception):
    """A condition does not hold yet."""


def log(message):
    print(f"{NAME}: {message}", file=sys.stderr)


def secret(name):
    return Path("/run/secrets", name).read_text().rstrip("\r\n")


def host_of(member):
    """Returns the name of a member on the private network."""
    return f"{member}.{os.environ['MEMBER_NETWORK']}"


def authorization():
    return "Basic " + base64.b64encode(f"patroni:{secret('db_api_password')}".encode()).decode()


@functools.cache
def tls_context(purpose):
    """Returns settings with which both sides of a connection must prove that they are members."""
    context = ssl.create_default_context(purpose, cafile=AUTHORITY)
    context.load_cert_chain(CERTIFICATE, KEY)
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def request(host, port, path, body=None, *, timeout=3, secure=True):
    """Sends a GET request, or a POST request if there is a body. Returns the text of a response with status 200.

    A secure request uses TLS and the password.
    """
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    headers = {"Authorization": authorization()} if secure else {}
    try:
        connection.connect()
    except OSError as error:
        raise Unreachable(f"{host}:{port}: {error}") from error
    try:
        if secure:
            connection.sock = tls_context(ssl.Purpose.SERVER_AUTH).wrap_socket(connection.sock, server_hostname=host)
        if body is None:
            connection.request("GET", path, headers=headers)
        else:
            connection.request("POST", path, json.dumps(body), headers)
        response = connection.getresponse()
        text = response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        raise RequestError(f"{host}:{port}: {error}") from error
    finally:
        connection.close()
    if response.status != 200:
        raise RequestError(f"{host}:{port}: {text}")
    return text


def ask(peer, path):
    """Calls another member. See server.py."""
    return json.loads(request(host_of(peer), MEMBER_PORT, path, {"name": NAME}, timeout=10))


def wait_for(what, attempt, seconds=float("inf")):
    """Repeats an attempt until it succeeds, and logs each new reason for the wait."""
    deadline = time.monotonic() + seconds
    reported = None
    while True:
        try:
            return attempt()
        except (NotYet, RequestError) as error:
            if time.monotonic() > deadline:
                sys.exit(f"gave up waiting for {what}: {error}")
            if str(error) != reported:
                reported = str(error)
                log(f"waiting for {what}: {reported}")
        time.sleep(RETRY_SECONDS)


def sync_volume():
    """Makes the creation, removal and renaming of the volume's top entries survive a power failure."""
    descriptor = os.open(VOLUME, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
