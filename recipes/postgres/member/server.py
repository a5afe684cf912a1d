"""Serves the readiness probe and the calls of the other members."""

import hmac
import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

import membership
import replication
import store
from common import MEMBER_PORT, PEERS, NotYet, RequestError, authorization

# Each call takes the name of the calling member.
CALLS = {"/is-empty": lambda _name: membership.is_empty(), "/admit": membership.admit, "/promote": store.promote}


class Handler(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self):
        if self.path != "/ready":
            return self.respond(404, "there is no such page")
        self.run(replication.check_ready)

    def do_POST(self):
        if not hmac.compare_digest(self.headers.get("Authorization", "").encode(), authorization().encode()):
            return self.respond(401, "the secret db_api_password differs")
        name = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["name"]
        if self.path not in CALLS or name not in PEERS:
            return self.respond(404, "there is no such call or member")
        self.run(lambda: CALLS[self.path](name))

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


def start():
    server = ThreadingHTTPServer(("0.0.0.0", MEMBER_PORT), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
