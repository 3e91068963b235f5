"""The host for threads, on http.client. Its coroutines block, and never suspend."""

import encodings.idna  # noqa: F401 - a fork during its import at the first lookup would copy the module's lock
import select
import socket
import ssl
import threading
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse

from ._host import MAX_IDLE_TIME, MAX_SILENCE, STOP_POLL, Answer, Attempt, Job, Server, run
from ._sites import Sites

MAX_IDLE = 32  # connections to each server; further ones are closed
NETWORK_FAILURES = (OSError, HTTPException, ValueError)  # http.client meets a ValueError in some broken answers


class Bell:
    def __init__(self) -> None:
        self._silent = threading.Lock()
        self._silent.acquire()

    def ring(self) -> None:
        if self._silent.locked():
            with suppress(RuntimeError):  # another thread has just rung
                self._silent.release()

    async def wait(self, timeout: float | None = None) -> bool:
        return self._silent.acquire(timeout=-1 if timeout is None else timeout)


class Task:
    def __init__(self, name: str, job: Callable[[], Job[None]]) -> None:
        self._thread = threading.Thread(target=lambda: run(job()), name=name)
        self._thread.start()

    async def join(self) -> None:
        self._thread.join()

    def cancel(self) -> None:
        """Nothing can interrupt a thread."""


class Dialer:
    """Opens the connections to one server."""

    def __init__(self, server: Server, tls: Callable[[], ssl.SSLContext]) -> None:
        self._server, self._tls = server, tls
        self._failed: dict[object, float] = {}  # when each address of the name has last failed
        self._used: object = None

    def avoid(self) -> None:
        self._failed[self._used] = time.monotonic()

    def dial(self, patience: float) -> HTTPConnection:
        server = self._server
        connection = HTTPConnection(server.host, server.port)
        connection.auto_open = False
        try:
            connection.sock = self._connect(patience)
            if server.url.scheme == "https":
                if server.proxy:
                    self._tunnel(connection.sock)
                connection.sock = self._tls().wrap_socket(connection.sock, server_hostname=server.host)
        except BaseException as e:
            connection.close()
            if isinstance(e, NETWORK_FAILURES):
                raise server.unreached(e) from e
            raise
        return connection

    def head(self, patience: float) -> HTTPResponse:
        """Returns the headers of some answer. The request needs no login."""
        with closing(self.dial(patience)) as connection:
            self.request(connection, "HEAD", f"{self._server.url.path}/v1/openapi.json", None, {})
            return connection.getresponse()

    def request(
        self, connection: HTTPConnection, method: str, target: str, body: bytes | None, headers: dict[str, str]
    ) -> None:
        url = self._server.url
        if self._server.proxy and url.scheme == "http":
            target, headers = f"http://{url.netloc}{target}", headers | self._server.proxy_headers
        host = url.netloc if url.netloc.isascii() else url.netloc.encode("idna").decode()
        connection.request(method, target, body, headers | {"Host": host})

    def _connect(self, patience: float) -> socket.socket:
        """Tries each address of the name, for its share of the time. Those that have failed come last."""
        proxy, end = self._server.proxy, time.monotonic() + patience
        name = (proxy.hostname, proxy.port or 80) if proxy else (self._server.host, self._server.port)
        found = socket.getaddrinfo(*name, type=socket.SOCK_STREAM)
        failed: dict[object, float] = {entry[4]: self._failed.get(entry[4], 0) for entry in found}
        self._failed = failed
        error = OSError("the name has no address")
        for i, (family, kind, protocol, _, address) in enumerate(sorted(found, key=lambda entry: failed[entry[4]])):
            sock = None
            try:
                sock = socket.socket(family, kind, protocol)
                sock.settimeout(max((end - time.monotonic()) / (len(found) - i), 0.05))
                sock.connect(address)
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                sock.settimeout(max(end - time.monotonic(), 0.05))
            except OSError as e:
                error, failed[address] = e, time.monotonic()
                if sock:
                    sock.close()
            else:
                self._used = address
                return sock
        raise error

    def _tunnel(self, sock: socket.socket) -> None:
        host = self._server.host
        to = f"[{host}]" if ":" in host else host.encode("idna").decode()
        headers = {"Host": f"{to}:{self._server.port}"} | self._server.proxy_headers
        lines = [f"CONNECT {headers['Host']} HTTP/1.1", *(f"{name}: {text}" for name, text in headers.items())]
        sock.sendall("\r\n".join([*lines, "", ""]).encode())
        with HTTPResponse(sock, method="CONNECT") as response:
            response.begin()
            if response.status != 200:
                raise OSError(f"the proxy has answered with the status {response.status}")


class Threads:
    def __init__(self, servers: Sequence[Server], tls: Callable[[], ssl.SSLContext], sites: Sites) -> None:
        self._servers, self._sites = servers, sites
        self._dialers = [Dialer(server, tls) for server in servers]
        self._lock = threading.Lock()
        self._idle: list[deque[tuple[float, HTTPConnection]]] = [deque() for _ in servers]  # the oldest is first

    def bell(self) -> Bell:
        return Bell()

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def spawn(self, name: str, job: Callable[[], Job[None]]) -> Task:
        return Task(name, job)

    async def shield(self, job: Job[None]) -> None:
        await job

    async def send(self, attempt: Attempt) -> Answer:
        server, dialer, began = attempt.server, self._dialers[attempt.server], time.monotonic()
        connection = self._reuse(server) or dialer.dial(attempt.connecting)
        sock = connection.sock
        self._sites.begin(server, connection)
        try:
            sock.settimeout(max(began + attempt.patience - time.monotonic(), 0.05))
            # A server refuses a large body before it has read all. Its answer may have arrived.
            with suppress(ConnectionError, ssl.SSLEOFError):
                dialer.request(connection, attempt.method, attempt.target, attempt.body, attempt.headers)
            response = connection.getresponse()
            self._sites.note(server, response)
            if attempt.stream and response.status == 200:
                sock.settimeout(MAX_SILENCE)
                return Answer(200, lines=self._lines(connection, response, _breaking(sock, attempt.stopped)))
            with response:
                answer = Answer(response.status, response.read())
        except BaseException as e:
            self._sites.end(connection)
            connection.close()
            if isinstance(e, NETWORK_FAILURES):
                raise self._servers[server].unanswered(e) from e
            raise
        self._sites.end(connection)
        with self._lock:
            if answer.status == 200 and connection.sock and len(self._idle[server]) < MAX_IDLE:
                self._idle[server].append((time.monotonic(), connection))
            else:
                connection.close()
        return answer

    async def avoid(self, server: int) -> None:
        self._dialers[server].avoid()
        self._close_idle(server, 0)

    async def close(self) -> None:
        for server in range(len(self._servers)):
            self._close_idle(server, 0)

    async def _lines(
        self, connection: HTTPConnection, response: HTTPResponse, breaking: AbstractContextManager[None]
    ) -> AsyncGenerator[str, None]:
        with closing(connection), response, breaking:
            try:
                while (line := response.readline()).endswith(b"\n"):
                    yield line.decode().rstrip("\r\n")
            except NETWORK_FAILURES:
                return
            finally:
                self._sites.end(connection)

    def _close_idle(self, server: int, age: float) -> None:
        with self._lock:
            idle, until = self._idle[server], time.monotonic() - age
            while idle and idle[0][0] <= until:
                idle.popleft()[1].close()

    def _reuse(self, server: int) -> HTTPConnection | None:
        self._close_idle(server, MAX_IDLE_TIME)
        while True:
            with self._lock:
                if not self._idle[server]:
                    return None
                _, connection = self._idle[server].pop()
            if not _readable(connection.sock):  # an idle connection becomes readable when the server closes it
                return connection
            connection.close()


@contextmanager
def _breaking(sock: socket.socket, stopped: Callable[[], bool] | None) -> Iterator[None]:
    """Breaks a connection at the stop. Nothing else wakes a thread that reads from it."""
    ended = threading.Event()

    def poll(stopped: Callable[[], bool]) -> None:
        while not stopped():
            if ended.wait(STOP_POLL):
                return
        with suppress(OSError):
            socket.socket.shutdown(sock, socket.SHUT_RDWR)  # TLS belongs to the thread that reads

    if stopped:  # a program may end without closing its watch, so the thread is a daemon
        threading.Thread(target=poll, args=(stopped,), name="perdure-stop", daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def _readable(sock: socket.socket) -> bool:
    """Needs no further file, as a selector would."""
    if not hasattr(select, "poll"):  # on Windows, and under gevent
        return bool(select.select([sock], [], [], 0)[0])
    poll = select.poll()
    poll.register(sock, select.POLLIN)
    return bool(poll.poll(0))
