"""What threads and asyncio do in different ways: to wait, to run things side by side, and to speak HTTP.

All else exists once, as coroutines that await only their Host. The host for threads blocks instead of suspending,
so run takes such a coroutine to its end in one step, without an event loop.
"""

import ipaddress
import re
import ssl
import urllib.request
from base64 import b64encode
from collections.abc import AsyncGenerator, Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Protocol, TypeAlias, TypeVar
from urllib.parse import SplitResult, unquote, urlsplit

from ._errors import Error, foreign, unknown

MAX_IDLE_TIME = 4.0  # of a connection; a firewall may forget an older one, and tell nobody
MAX_SILENCE = 45.0  # of a stream, on which the server sends a comment every 15 s
STOP_POLL = 0.1  # a stream that has a stop looks at it this often
IS_GRPC = "speaks only HTTP/2, as the port for gRPC does; give the address of --listen-http, usually with port 7403"

T = TypeVar("T")
Job: TypeAlias = Coroutine[Any, Any, T]


def run(job: Job[T]) -> T:
    """Runs a coroutine whose host blocks."""
    try:
        job.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    job.close()
    raise RuntimeError("a call of Client has met something that needs an event loop; use AsyncClient")


class Server:
    """One address of a client."""

    def __init__(self, url: SplitResult, proxy: str | bool) -> None:
        self.url = url
        self.host = url.hostname or ""
        self.port = url.port or (443 if url.scheme == "https" else 80)
        self.proxy: SplitResult | None = None
        self.proxy_headers: dict[str, str] = {}
        if proxy is True:
            direct = is_loopback(self.host) or urllib.request.proxy_bypass(url.netloc)
            proxy = "" if direct else urllib.request.getproxies().get(url.scheme, "")
            if "://" in proxy and not proxy.startswith("http://"):
                proxy = ""  # the package speaks to no other kind of proxy
        if proxy:
            self.proxy = p = urlsplit(proxy if "://" in proxy else "http://" + proxy)
            if p.scheme != "http" or not p.hostname:
                raise ValueError("give a proxy such as http://proxy:3128")
            if p.username:
                self.proxy_headers["Proxy-Authorization"] = basic(unquote(p.username), unquote(p.password or ""))

    def unreached(self, e: BaseException) -> Error:
        """Returns the error for a failure before the first byte of a request."""
        way = self.url.netloc + (f" through the proxy {self.proxy.hostname}" if self.proxy else "")
        if isinstance(e, ssl.SSLError) and not isinstance(e, ssl.SSLEOFError):
            return foreign("TLS", f"connect to {way}: {e}; check the scheme and the CA")
        return foreign("UNAVAILABLE", f"connect to {way}: {str(e) or 'timed out'}; check that it runs", True)

    def unanswered(self, e: BaseException) -> Error:
        """Returns the error for a later failure. The server may have the request."""
        # In TLS 1.3, a server refuses a certificate after the client has ended its handshake.
        if isinstance(e, OSError) and re.search("ALERT_\\w*(CERTIFICATE|UNKNOWN_CA)", str(e)):
            return foreign("TLS", f"connect to {self.url.netloc}: {e}; check the client's certificate")
        if re.search(r"(?s)^\0\0.\x04|b'(\\+x00){2}(\\+\w+|.)\\+x04", str(e)):  # the first frame of HTTP/2
            return foreign("UNAVAILABLE", f"{self.url.netloc} {IS_GRPC}")
        return unknown(f"no answer from {self.url.netloc}: {str(e) or 'timed out'}")


@dataclass(slots=True)
class Attempt:
    server: int
    method: str
    target: str  # the path with the query
    headers: dict[str, str]
    body: bytes | None
    connecting: float  # how long it may take to connect
    patience: float  # the same for the whole attempt
    stream: bool
    stopped: Callable[[], bool] | None  # ends the stream, also while its reader waits


@dataclass(slots=True)
class Answer:
    status: int
    body: bytes = b""
    lines: AsyncGenerator[str, None] | None = None  # of a stream with the status 200, until it ends or breaks


class Bell(Protocol):
    """Wakes one waiter. A ring without a waiter lasts until the next wait."""

    def ring(self) -> None: ...

    async def wait(self, timeout: float | None = None) -> bool: ...


class Task(Protocol):
    async def join(self) -> None: ...

    def cancel(self) -> None: ...


class Host(Protocol):
    def bell(self) -> Bell: ...

    async def sleep(self, seconds: float) -> None: ...

    def spawn(self, name: str, job: Callable[[], Job[None]]) -> Task:
        """Starts a job beside the caller."""

    async def shield(self, job: Job[None]) -> None:
        """Runs a job that continues if the caller is cancelled."""

    async def send(self, attempt: Attempt) -> Answer:
        """Makes one attempt. Each failure of the network is an Error."""

    async def avoid(self, server: int) -> None:
        """Lets the next attempt at a server take a new connection, to the next address of its name."""

    async def close(self) -> None: ...


def basic(user: str, password: str) -> str:
    return "Basic " + b64encode(f"{user}:{password}".encode()).decode()


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
