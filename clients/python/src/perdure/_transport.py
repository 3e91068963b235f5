"""Sends requests to the first server that answers, and decides which of them may be repeated."""

import inspect
import json
import math
import os
import random
import re
import secrets
import ssl
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Literal, TypeAlias
from urllib.parse import quote, urlencode, urlsplit

from ._errors import Error, NotDoneError, foreign, from_json, log, of_proxy, unknown
from ._host import Answer, Attempt, Host, Server, basic, is_loopback
from ._join import MIN_TIMEOUT, Joiner, WithdrawnError
from ._message import Json, dumps, duration
from ._places import Places, Target, target_of
from ._sites import HEADER, SURVEY_EVERY, Sites
from ._threads import Dialer

# A store remembers an idempotency key for 600 s, so the last attempt ends in time.
MAX_TIMEOUT = 300.0
MIN_ATTEMPT = 1.25  # a server retries for at least 1 s, and must give up first
WAIT_LOG_EVERY = 60.0  # a client logs the waits for room at one path so seldom
# The size and the step of each kind of places. No burst of publishes delays a settlement or a receive.
PLACES = {"work": (256, 32), "settle": (64, 8), "wait": (384, 16)}

Secret: TypeAlias = str | Callable[[], str | Awaitable[str]]
Login: TypeAlias = tuple[str, Secret] | Secret | None
NewHost: TypeAlias = Callable[[Sequence[Server], Callable[[], ssl.SSLContext], Sites], Host]

_instances: dict[int, str] = {}  # by process id, because a server written in C may fork without telling Python
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_instances.clear)


def _instance() -> str:
    """Returns the name by which servers know this process."""
    pid = os.getpid()
    return _instances.get(pid) or _instances.setdefault(pid, secrets.token_hex(8))


@dataclass
class Request:
    method: str
    path: str
    body: Json | bytes | None = None
    query: Json = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    # What a repeat does after a lost answer: it only reads, has no further effect, or may make the change twice.
    repeat: Literal["reads", "safe", "unsafe"] = "safe"
    wait: float = 0  # how long the server may hold the request on purpose
    timeout: float | None = None  # instead of the client's
    slot: Literal["work", "settle", "wait"] = "work"
    target: Target | None = None  # if the path does not tell it
    needs: str | None = None  # a member that each answer of Perdure has
    stream: bool = False
    stopped: Callable[[], bool] | None = None  # ends the stream
    give_up: Callable[[Error], bool] = lambda _: False  # ends the retries
    withdrawn: Callable[[], bool] = lambda: False  # is asked before each attempt
    doubtful: bool = False  # an attempt may have made the change without saying so
    began: float | None = None  # when the caller began to wait, if that was earlier


def check_key(key: str) -> str:
    if not re.fullmatch(r"[!-~]([ -~]*[!-~])?", key):
        raise NotDoneError("INVALID_ARGUMENT", "give an idempotency key of printable ASCII, without outer spaces")
    return key


def _check_plain_login(has_password: bool, allowed: bool | None) -> None:
    refusal = "passwords and tokens leave this machine only over TLS; give https addresses"
    if not has_password:
        raise ValueError(refusal)
    if allowed is None:
        allowed = os.environ.get("PERDURE_CLIENT_PLAIN_LOGIN", "").strip().lower() in ("true", "t", "1")
    if allowed is not True:
        raise ValueError(f"{refusal}, or allow it with plain_login=True or PERDURE_CLIENT_PLAIN_LOGIN=true")


def _check_timeout(timeout: float) -> float:
    if not 0 < timeout <= MAX_TIMEOUT:
        raise ValueError(f"give a timeout of at most {MAX_TIMEOUT:g} s, because stores forget idempotency keys")
    return timeout


def shortest_attempt(timeout: float) -> float:
    """An attempt that is too short for the server would turn a known outcome into an unknown one."""
    return min(MIN_ATTEMPT, timeout / 2)


class Local:
    """All locks, threads and connections of a client. Each process and each event loop has its own."""

    def __init__(self, servers: Sequence[Server], tls: Callable[[], ssl.SSLContext], new_host: NewHost) -> None:
        dialers = [Dialer(server, tls) for server in servers]
        self.sites = Sites(len(servers), lambda server, patience: dialers[server].head(patience))
        self.host = new_host(servers, tls, self.sites)
        self.places = {name: Places(self.host, size, step) for name, (size, step) in PLACES.items()}
        self.joiner = Joiner(self.host)
        self.alone_until = -math.inf  # no publishes join before


class Transport:
    def __init__(
        self,
        new_host: NewHost,
        loop: Callable[[], Hashable],
        addresses: str | Sequence[str],
        *,
        user: str | None,
        password: Secret,
        token: Secret | None,
        tls: ssl.SSLContext | None,
        timeout: float,
        auto_keys: bool,
        name: str,
        proxy: str | bool,
        join: bool | None,
        plain_login: bool | None,
    ) -> None:
        if user is not None and token is not None:
            raise ValueError("give a user or a token, not both")
        self._login: Login = token if user is None else (user, password)
        listed = addresses.split(",") if isinstance(addresses, str) else addresses
        urls = [urlsplit(address.strip().rstrip("/")) for address in listed]
        if not urls or any(u.scheme not in ("http", "https") or not u.hostname or u.username for u in urls):
            raise ValueError("give addresses such as http://127.0.0.1:7403, without a user; user= and password= log in")
        self._servers = [Server(url, proxy) for url in urls]
        if self._login and any(s.url.scheme == "http" and (s.proxy or not is_loopback(s.host)) for s in self._servers):
            _check_plain_login(user is not None, plain_login)
        if not isinstance(tls, ssl.SSLContext | None):
            raise TypeError("tls is an ssl.SSLContext, such as ssl.create_default_context(cafile=FILE)")
        self._timeout, self._auto_keys = _check_timeout(timeout), auto_keys
        # A function may give each thread or task its own token, and a request has only one.
        self._shares, self.joins_publishes = bool(join) or not callable(token), join is None or join
        self._new_host, self._loop, self._tls, self._name = new_host, loop, tls, quote(name, safe="")
        self._current = 0  # the server to ask first
        self._locals: dict[tuple[str, Hashable], Local] = {}
        self._logged_waits: dict[str, float] = {}  # by path; threads replace it, and never change it

    def local(self) -> Local:
        """The child of a fork leaves what it has inherited alone: a thread of its parent may have held a lock."""
        owner = _instance(), self._loop()
        if local := self._locals.get(owner):
            return local
        local = Local(self._servers, self._context, self._new_host)
        for other, earlier in list(self._locals.items()):
            local.sites.highest = max(local.sites.highest, earlier.sites.highest)
            if getattr(other[1], "is_closed", bool)():
                self._locals.pop(other, None)
        return self._locals.setdefault(owner, local)

    async def close(self) -> None:
        await self.local().host.close()

    def limit(self, timeout: float | None) -> float:
        """Returns the timeout of a call."""
        return self._timeout if timeout is None else _check_timeout(timeout)

    def shares(self, timeout: float) -> bool:
        """Reports whether a call with this timeout may share a request with other callers."""
        return self._shares and timeout >= MIN_TIMEOUT

    def new_key(self) -> str | None:
        """Returns an automatic key. A busy store may evict it, and then tells that from its time."""
        return f"perdure-auto:{int(time.time() * 1000)}:{os.urandom(16).hex()}" if self._auto_keys else None

    async def change(self, request: Request, key: str | None, new: bool = False) -> Json:
        """Sends a request under an idempotency key. Without one, it does not repeat a doubtful attempt.

        new says that the key was made for this call.
        """
        if key is None:
            key, new = self.new_key(), True
        if key is None:
            request.repeat = "unsafe"
        else:
            request.headers["Idempotency-Key"] = key if new else check_key(key)
        if request.began is None:
            request.began = time.monotonic()
        try:
            return await self.call(request)
        except NotDoneError as e:
            if e.reason != "KEY_FORGOTTEN":
                raise
            if not new:
                raise unknown(e.message, False, key) from e
        # No attempt is in doubt, so nothing is stored. The clock may be behind, and a plain key needs none.
        request.headers["Idempotency-Key"] = secrets.token_hex(16)
        return await self.call(request)

    async def lines(self, request: Request) -> AsyncGenerator[str, None]:
        """Returns the whole lines of an answer, until it ends or the connection breaks."""
        request.stream = True
        lines: AsyncGenerator[str, None] = (await self.call(request))["lines"]
        return lines

    async def call(self, request: Request) -> Json:
        timeout = self.limit(request.timeout)
        body = dumps(request.body) if isinstance(request.body, dict) else request.body
        local, now = self.local(), time.monotonic()
        steady = now if request.began is None else request.began
        wall = time.time() - (now - steady)

        def left() -> float:
            # The steady clock stands while the machine sleeps, and the wall clock can be set back.
            return timeout - max(time.monotonic() - steady, time.time() - wall)

        shortest, failures = shortest_attempt(timeout), 0
        places, target = local.places[request.slot], request.target or target_of(request.path)
        error: Error = NotDoneError("OVERLOADED", "the client has too many requests in flight; make fewer calls", True)
        while await places.take(target, max(left() - shortest, 0)):
            server = local.sites.choose(self._current)
            try:
                if request.withdrawn():
                    raise WithdrawnError
                patience = min(max(timeout / 3, MIN_ATTEMPT), max(left(), shortest))
                return await self._attempt(local, server, request, body, patience)
            except Error as e:
                error = e
            finally:
                places.give(target)
            failures += 1
            doubtful = not isinstance(error, NotDoneError)
            request.doubtful |= doubtful
            if error.retryable or error._foreign:
                self._current = (server + 1) % len(self._servers)
                await local.host.avoid(server)
            again = error.retryable or (error._foreign and failures < len(self._servers))
            if not again or (doubtful and request.repeat == "unsafe") or request.give_up(error):
                break
            if error.reason == "STORE_FULL":
                self._log_wait(request.path, error)
            rounds, rest = divmod(failures, len(self._servers))
            if not rest:
                pause = min(0.025 * 2 ** min(rounds, 6), 1) * random.uniform(0.5, 1)
                await local.host.sleep(min(pause, max(left() - shortest, 0)))
            if left() <= shortest or request.give_up(error):
                break
        doubtful = not isinstance(error, NotDoneError)
        if request.repeat == "reads" and doubtful:
            raise foreign("UNAVAILABLE", error.message, error.retryable) from error
        if request.repeat == "reads" or not request.doubtful:
            raise error
        # The refusal of a repeat says nothing about the earlier attempt.
        text = error.message if doubtful else f"an answer was lost, and then: {error}"
        raise unknown(text, error.retryable, request.headers.get("Idempotency-Key")) from error

    def _log_wait(self, path: str, why: Error) -> None:
        now = time.monotonic()
        if now - self._logged_waits.get(path, -math.inf) < WAIT_LOG_EVERY:
            return
        self._logged_waits = {p: at for p, at in self._logged_waits.items() if now - at < WAIT_LOG_EVERY} | {path: now}
        log.warning("a call waits for room: %s", why)

    async def _attempt(self, local: Local, server: int, request: Request, body: bytes | None, patience: float) -> Json:
        url, sites = self._servers[server].url, local.sites
        # The server gives up first, because it knows whether it has made the change.
        query = urlencode({"timeout": duration(patience * 0.8)} | request.query)
        headers = request.headers | {"Perdure-Client": f"{_instance()} {self._name}".rstrip()}
        if self._login is not None:
            headers["Authorization"] = await _authorization(self._login)
        if body is not None:
            headers["Content-Type"] = "application/json"
        if sites.highest or len(self._servers) > 1:  # even 0 lets the server of a second realm refuse
            headers[HEADER] = str(sites.highest)
        sites.use()
        # A lost site may swallow packets at several addresses.
        connecting = min(patience, SURVEY_EVERY) if sites.possible() else patience
        target = f"{url.path}{request.path}?{query}"
        allowed = patience + request.wait
        answer = await local.host.send(
            Attempt(server, request.method, target, headers, body, connecting, allowed, request.stream, request.stopped)
        )
        return {"lines": answer.lines} if answer.lines else _parse(url.netloc, answer, request.needs)

    def _context(self) -> ssl.SSLContext:
        self._tls = self._tls or ssl.create_default_context()
        return self._tls


async def _authorization(login: tuple[str, Secret] | Secret) -> str:
    kind, secret = ("password", login[1]) if isinstance(login, tuple) else ("token", login)
    try:
        given = secret() if callable(secret) else secret
        text = await given if inspect.isawaitable(given) else given
        if not isinstance(text, str):
            raise TypeError(f"a {kind} is a str")
        if isinstance(login, tuple):
            return basic(login[0], text)
        if not re.fullmatch(r"\s*[ -~]*\s*", text):
            raise ValueError("a token is one line of ASCII")
    except Exception as e:
        raise NotDoneError("UNAUTHENTICATED", f"the client has got no {kind}: {e}", callable(secret)) from e
    return "Bearer " + text.strip()


def _parse(address: str, answer: Answer, needs: str | None) -> Json:
    """Returns the JSON of a success, or raises the error that an answer means."""
    try:
        parsed = json.loads(answer.body)
        if answer.status != 200:
            raise from_json(parsed["error"])
        if isinstance(parsed, dict) and (needs is None or needs in parsed):
            return parsed
    except (ValueError, LookupError, TypeError):
        pass
    text = f"{address} has answered with the status {answer.status}, but not as Perdure does; check address and proxy"
    if answer.status >= 500 or answer.status == 200:  # a proxy may have passed the request on
        raise unknown(text)
    raise of_proxy(address, answer.status, text)
