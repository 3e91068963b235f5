"""Sends requests to the first server that answers, and decides which of them may be repeated."""

import ipaddress
import json
import os
import random
import re
import secrets
import selectors
import ssl
import threading
import time
from base64 import b64encode
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import BadStatusLine, HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Literal, TypeVar
from urllib.parse import SplitResult, quote, urlencode, urlsplit

from ._errors import Error, NotDoneError, from_json, unknown
from ._message import Json, duration
from ._sites import HEADER, SURVEY_EVERY, Sites

# A store remembers an idempotency key for 600 s. An attempt takes a third of the timeout, so the last one ends in time.
MAX_TIMEOUT = 300.0
MAX_IDLE = 32  # connections to each server; further ones are closed
MAX_SILENCE = 45.0  # of a stream, on which the server sends a comment every 15 s
IS_GRPC = "speaks only HTTP/2, as the port for gRPC does; give the address of --listen-http, usually with port 7403"

T = TypeVar("T")


@dataclass
class Request:
    method: str
    path: str
    body: Json | None = None
    query: Json = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    # What a repeat does after a lost answer: it only reads, has no further effect, or may make the change twice.
    repeat: Literal["reads", "safe", "unsafe"] = "safe"
    wait: float = 0  # how long the server may hold the request on purpose
    timeout: float = MAX_TIMEOUT  # applies if the client's is longer
    stop: threading.Event = field(default_factory=threading.Event)  # ends the retries
    doubtful: bool = False  # an attempt may have made the change without saying so


def route(*names: str) -> str:
    """Returns a path of the API. URLs cannot carry . and .., so a _ protects those."""
    marked = ("_" + name if name.lstrip("_") in (".", "..") else name for name in names)
    return "/v1/" + "/".join(quote(name, safe="") for name in marked)


def path(endpoint: str, *names: str) -> str:
    """Returns a path below an endpoint."""
    return route("endpoints", endpoint, *names)


class Transport:
    def __init__(
        self,
        addresses: str | Sequence[str],
        login: tuple[str, str] | str | Callable[[], str] | None,
        tls: ssl.SSLContext | None,
        timeout: float,
        auto_keys: bool,
    ) -> None:
        listed = addresses.split(",") if isinstance(addresses, str) else addresses
        self._urls = [urlsplit(address.strip().rstrip("/")) for address in listed]
        if not self._urls or any(u.scheme not in ("http", "https") or not u.hostname or u.username for u in self._urls):
            raise ValueError("give addresses such as http://127.0.0.1:7403, without a user")
        if login and any(u.scheme == "http" and not _is_loopback(u.hostname or "") for u in self._urls):
            raise ValueError("passwords and tokens leave this machine only over TLS; give https addresses")
        if not isinstance(tls, ssl.SSLContext | None):
            raise TypeError("tls is an ssl.SSLContext, such as ssl.create_default_context(cafile=FILE)")
        if not 0 < timeout <= MAX_TIMEOUT:
            raise ValueError(f"give a timeout of at most {MAX_TIMEOUT:g} s, because stores forget idempotency keys")
        self._login, self._tls, self._timeout, self._auto_keys = login, tls, timeout, auto_keys
        self._current = 0  # the server to ask first
        self._sites = Sites(len(self._urls), self._head)
        self._lock = threading.Lock()
        # By process, so that the child of a fork does not use the connections of its parent.
        self._idle: defaultdict[tuple[int, SplitResult], list[HTTPConnection]] = defaultdict(list)

    def close(self) -> None:
        with self._lock:
            for connections in self._idle.values():
                while connections:
                    connections.pop().close()

    def call(self, request: Request) -> Json:
        return self._retry(request, self._exchange)

    def change(self, request: Request, key: str | None) -> Json:
        """Sends a request under an idempotency key. Without one, it does not repeat a doubtful attempt."""
        if key is None and self._auto_keys:
            key = secrets.token_hex(16)
        if key is None:
            request.repeat = "unsafe"
        elif re.fullmatch(r"[!-~]([ -~]*[!-~])?", key):
            request.headers["Idempotency-Key"] = key
        else:
            raise NotDoneError("INVALID_ARGUMENT", "give an idempotency key of printable ASCII, without outer spaces")
        return self.call(request)

    def lines(self, request: Request) -> Iterator[str]:
        """Yields the whole lines of an answer, until it ends or the connection breaks."""
        connection, response = self._retry(request, self._open)
        with closing(connection), response:
            try:
                if connection.sock:
                    connection.sock.settimeout(MAX_SILENCE)
                while (line := response.readline()).endswith(b"\n"):
                    yield line.decode().rstrip("\r\n")
            except (OSError, HTTPException):
                return
            finally:
                self._sites.end(connection)

    def _retry(self, request: Request, attempt: Callable[[SplitResult, Request, float], T]) -> T:
        timeout = min(self._timeout, request.timeout)
        steady, wall = time.monotonic(), time.time()
        failures = 0
        while True:
            server = self._sites.choose(self._current)
            try:
                return attempt(self._urls[server], request, timeout / 3)
            except Error as e:
                error = e
            failures += 1
            doubtful = not isinstance(error, NotDoneError)
            request.doubtful |= doubtful
            if error.retryable or error.reason == "TLS":
                self._current = (server + 1) % len(self._urls)
            again = error.retryable or (error.reason == "TLS" and failures < len(self._urls))
            if not again or (doubtful and request.repeat == "unsafe"):
                break
            rounds, rest = divmod(failures, len(self._urls))
            if request.stop.wait(0 if rest else min(0.025 * 2 ** min(rounds, 6), 1) * random.uniform(0.5, 1)):
                break
            # The steady clock stands while the machine sleeps, and the wall clock can be set back.
            if max(time.monotonic() - steady, time.time() - wall) >= timeout:
                break
        if request.repeat == "reads" and doubtful:
            raise NotDoneError("UNAVAILABLE", error.message, error.retryable) from error
        if request.repeat == "reads" or not request.doubtful:
            raise error
        # The refusal of a repeat says nothing about the earlier attempt.
        failure = unknown(error.message if doubtful else f"an answer was lost, and then: {error}", error.retryable)
        failure.idempotency_key = request.headers.get("Idempotency-Key")
        raise failure from error

    def _exchange(self, url: SplitResult, request: Request, patience: float) -> Json:
        connection, response = self._open(url, request, patience)
        try:
            with _in_flight(url, connection):
                answer: Json = json.loads(response.read())
        finally:
            self._sites.end(connection)
        with self._lock:
            idle = self._idle[os.getpid(), url]
            if connection.sock and len(idle) < MAX_IDLE:
                idle.append(connection)
            else:
                connection.close()
        return answer

    def _open(self, url: SplitResult, request: Request, patience: float) -> tuple[HTTPConnection, HTTPResponse]:
        """Sends a request, and returns an answer that has the status 200."""
        # The server gives up first, because it knows whether it has made the change.
        query = urlencode({"timeout": duration(patience * 0.8)} | request.query)
        headers = request.headers | self._authorization()
        body = None
        if request.body is not None:
            body = json.dumps(request.body, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()
            headers["Content-Type"] = "application/json"
        if self._sites.highest or len(self._urls) > 1:  # even 0 lets the server of a second realm refuse
            headers[HEADER] = str(self._sites.highest)
        server = self._urls.index(url)
        self._sites.use()
        # A lost site may swallow packets at several addresses.
        connection = self._connect(url, min(patience, SURVEY_EVERY) if self._sites.possible() else patience)
        self._sites.begin(server, connection)
        try:
            with _in_flight(url, connection):
                connection.sock.settimeout(patience + request.wait)
                # A server refuses a large body before it has read all. Its answer may have arrived.
                with suppress(ConnectionError, ssl.SSLEOFError):
                    connection.request(request.method, f"{url.path}{request.path}?{query}", body, headers)
                response = connection.getresponse()
                self._sites.note(server, response)
                if response.status != 200:
                    raise _refusal(url, response.status, response.read())
        except BaseException:
            self._sites.end(connection)
            raise
        return connection, response

    def _head(self, server: int, patience: float) -> HTTPResponse:
        """Returns the headers of some answer. The request needs no login."""
        url = self._urls[server]
        with closing(self._dial(url, patience)) as connection:
            connection.request("HEAD", f"{url.path}/v1/openapi.json")
            return connection.getresponse()

    def _connect(self, url: SplitResult, patience: float) -> HTTPConnection:
        with self._lock:
            idle = self._idle[os.getpid(), url]
            while idle:
                connection = idle.pop()
                with selectors.DefaultSelector() as selector:
                    selector.register(connection.sock, selectors.EVENT_READ)
                    if not selector.select(0):  # an idle connection becomes readable when the server closes it
                        return connection
                connection.close()
        return self._dial(url, patience)

    def _dial(self, url: SplitResult, patience: float) -> HTTPConnection:
        connection: HTTPConnection
        if url.scheme == "https":
            self._tls = self._tls or ssl.create_default_context()
            connection = HTTPSConnection(url.netloc, timeout=patience, context=self._tls)
        else:
            connection = HTTPConnection(url.netloc, timeout=patience)
        try:
            connection.connect()
        except OSError as e:
            connection.close()
            if isinstance(e, ssl.SSLError) and not isinstance(e, ssl.SSLEOFError):
                raise NotDoneError("TLS", f"connect to {url.netloc}: {e}; check the scheme and the authority") from e
            raise NotDoneError("UNAVAILABLE", f"connect to {url.netloc}: {e}; check that it runs", True) from e
        return connection

    def _authorization(self) -> dict[str, str]:
        if self._login is None:
            return {}
        if isinstance(self._login, tuple):
            return {"Authorization": "Basic " + b64encode(":".join(self._login).encode()).decode()}
        try:
            token = self._login if isinstance(self._login, str) else self._login()
        except Exception as e:
            raise NotDoneError("UNAUTHENTICATED", f"the function that gives tokens has failed: {e}", True) from e
        return {"Authorization": "Bearer " + token.strip()}


@contextmanager
def _in_flight(url: SplitResult, connection: HTTPConnection) -> Iterator[None]:
    """Closes the connection after any failure. The server may have the request by then."""
    try:
        yield
    except BaseException as e:
        connection.close()
        # In TLS 1.3, a server refuses a certificate after the client has ended its handshake.
        if isinstance(e, ssl.SSLError) and re.search("CERTIFICATE|UNKNOWN_CA", str(e)):
            raise NotDoneError("TLS", f"connect to {url.netloc}: {e}; check the client's certificate") from e
        if isinstance(e, BadStatusLine) and re.match("(?s)\0\0.\4", str(e)):  # the first frame of HTTP/2
            raise NotDoneError("UNAVAILABLE", f"{url.netloc} {IS_GRPC}") from e
        if isinstance(e, OSError | HTTPException | json.JSONDecodeError | UnicodeDecodeError):
            raise unknown(f"no answer from {url.netloc}: {e}") from e
        raise


def _refusal(url: SplitResult, status: int, body: bytes) -> Error:
    try:
        return from_json(json.loads(body)["error"])
    except (ValueError, LookupError, TypeError):
        text = f"{url.netloc} has answered with the status {status}, but not as Perdure does; check address and proxy"
    if status >= 500:  # a proxy may have passed the request on
        return unknown(text)
    return NotDoneError("UNAVAILABLE", text, status in (408, 429))


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
