"""Follows the promotion of a standby site. The old site may still answer, or may swallow requests."""

import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse

from ._errors import Error

# It has the number of the newest promotion that its sender knows. Only realms with sites send it.
HEADER = "Perdure-Promotion"
SURVEY_EVERY = 2.0  # a client in use asks all servers for their numbers this often
SURVEY_TIMEOUT = 1.0


class Sites:
    def __init__(self, servers: int, ask: Callable[[int, float], HTTPResponse]) -> None:
        self.highest = 0
        self._ask, self._said = ask, [0] * servers
        self._sited: bool | None = None  # not known before the first answer
        self._lock = threading.Lock()
        self._attempts: dict[HTTPConnection, tuple[int, socket.socket]] = {}
        self._used = False  # since the last survey
        self._watcher: threading.Thread | None = None

    def possible(self) -> bool:
        """Reports whether the client may have addresses of two sites."""
        return len(self._said) > 1 and self._sited is not False

    def choose(self, first: int) -> int:
        """Returns the first server from this one on that has the highest number."""
        servers = (i % len(self._said) for i in range(first, first + len(self._said)))
        return next((server for server in servers if self._said[server] == self.highest), first)

    def note(self, server: int, response: HTTPResponse) -> None:
        text = response.getheader(HEADER, "")
        sited = text.isdecimal() and len(text) < 10
        with self._lock:
            if sited or response.status == 200:
                self._sited = self._sited or sited
            self._said[server] = int(text) if sited else 0
            self.highest = max(self.highest, self._said[server])

    def use(self) -> None:
        """Starts the surveys, which end when the client is idle."""
        with self._lock:
            self._used = True
            if self.possible() and not (self._watcher and self._watcher.is_alive()):
                self._watcher = threading.Thread(target=self._watch, name="perdure-sites", daemon=True)
                self._watcher.start()

    def begin(self, server: int, connection: HTTPConnection) -> None:
        """Until end, breaks a connection if its server turns out to lack a promotion."""
        with self._lock:
            self._attempts[connection] = server, connection.sock

    def end(self, connection: HTTPConnection) -> None:
        with self._lock:
            self._attempts.pop(connection, None)

    def _watch(self) -> None:
        if not self._sited:
            time.sleep(SURVEY_TIMEOUT)  # the first answer may say that there are no sites
        while True:
            with self._lock:
                if not self.possible() or not (self._used or self._attempts):
                    self._watcher = None
                    return
                self._used = False
            askers = [threading.Thread(target=self._probe, args=(i,), daemon=True) for i in range(len(self._said))]
            with suppress(RuntimeError):  # the interpreter is ending
                for asker in askers:
                    asker.start()
            time.sleep(SURVEY_TIMEOUT)
            with self._lock:
                for server, sock in self._attempts.values():
                    if self.choose(server) != server:
                        with suppress(OSError):
                            socket.socket.shutdown(sock, socket.SHUT_RDWR)  # TLS belongs to the thread that reads
            time.sleep(SURVEY_EVERY - SURVEY_TIMEOUT)

    def _probe(self, server: int) -> None:
        with suppress(OSError, HTTPException, Error):
            self.note(server, self._ask(server, SURVEY_TIMEOUT))
