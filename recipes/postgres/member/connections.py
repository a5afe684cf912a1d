"""Frees the primary's connection slots when commits that wait for a standby have taken all of them.

Such a commit keeps its slot even after its client has left, and a superuser's sessions take the reserved slots too. A standby that
must be rewound needs a slot before it can confirm anything, so the two would wait for each other forever.

A full server accepts no query, so this reads the titles of its processes.
"""

import os
import re
import signal
import time
from contextlib import suppress
from pathlib import Path

import psycopg2

import database
from common import log

BLOCKED_SECONDS = 10
# For example: "postgres: db: app shop 10.0.0.5(41234) COMMIT waiting for 0/46FCFE0"
APPLICATION_SESSION = re.compile(rb"postgres: db: (?!patroni |walsender ).+ [0-9a-f.:]+\(\d+\) ")
WAITING_COMMIT = re.compile(rb" waiting for [0-9A-F]+/[0-9A-F]+")


class ExhaustionDetector:
    def __init__(self):
        # The time at which each waiting commit was first seen, by process ID and title.
        self.waiting_since = {}

    def check(self):
        now = time.monotonic()
        sessions = list(application_sessions())
        waiting = [(pid, title) for pid, title in sessions if WAITING_COMMIT.search(title)]
        self.waiting_since = {commit: self.waiting_since.get(commit, now) for commit in waiting}
        longest_wait = now - min(self.waiting_since.values(), default=now)
        if longest_wait < BLOCKED_SECONDS or not is_full():
            return
        # The other sessions may be waiting for the locks of those commits.
        log(f"ending {len(sessions)} sessions, because commits wait for a standby and no connection is left for one")
        for pid, _title in sessions:
            # This is pg_terminate_backend. Unlike a cancellation, it never acknowledges the commit.
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)


def application_sessions():
    """Yields the process ID and the title of each session from the network, except those of other members."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(FileNotFoundError, ProcessLookupError):
            title = Path("/proc", pid, "cmdline").read_bytes()
            if APPLICATION_SESSION.match(title):
                yield int(pid), title


def is_full():
    try:
        database.query("SELECT 1")
    except psycopg2.Error as error:
        # libpq provides no error code for a failed connection.
        return "too many clients" in str(error)
    return False
