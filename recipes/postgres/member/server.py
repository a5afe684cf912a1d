"""Serves the probes, and the calls of the other members."""

import hmac
import json
import ssl
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

import membership
import replication
import store
from common import MEMBER_PORT, PEERS, PROBE_PORT, NotYet, RequestError, authorization, tls_context

PROBES = {"/ready": replication.check_ready, "/primary": replication.check_primary}
# Each call takes the name of the calling member.
CALLS = {"/is-empty": lambda _name: membership.is_empty(), "/admit": membership.admit, "/promote": store.promote}


class Handler(BaseHTTPRequestHandler):
    timeout = 10

    def run(self, action):
        try:
            self.respond(200, json.dumps(action()))
        except (NotYet, RequestError, psycopg2.Error) as error:
            self.respond(503, str(error))

    def respond(self, status, text):
        # A probe closes its connection after the status line.
        with suppress(ConnectionError):
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(text.encode())


class ProbeHandler(Handler):
    """Probes cannot use TLS, so this changes nothing and needs no password."""

    def do_GET(self):
        if self.path not in PROBES:
            return self.respond(404, "there is no such page")
        self.run(PROBES[self.path])


class MemberHandler(Handler):
    def handle(self):
        # A client without a member's certificate ends here.
        with suppress(OSError):
            self.connection.do_handshake()
            super().handle()

    def do_POST(self):
        if not hmac.compare_digest(self.headers.get("Authorization", "").encode(), authorization().encode()):
            return self.respond(401, "the secret db_api_password differs")
        name = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["name"]
        if self.path not in CALLS or name not in PEERS:
            return self.respond(404, "there is no such call or member")
        self.run(lambda: CALLS[self.path](name))


def serve_probes():
    serve(ThreadingHTTPServer(("0.0.0.0", PROBE_PORT), ProbeHandler))


def serve_members(address):
    server = ThreadingHTTPServer((address, MEMBER_PORT), MemberHandler)
    # Each handshake runs in the thread of its connection, so that a silent client blocks nobody.
    context = tls_context(ssl.Purpose.CLIENT_AUTH)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    serve(server)


def serve(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
