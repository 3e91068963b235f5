"""driver.py threads|asyncio lets TestPromises consume through this package.

integration/clients/doors_test.go describes the orders and the events.
"""

import asyncio
import itertools
import json
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import perdure

URLS, TOKEN = os.environ["DRIVER_HTTP"], Path(os.environ["DRIVER_TOKEN"]).read_text
COMPLAINT = "no cheese"

Options = dict[str, Any]
tickets = itertools.count(1)
handlers: dict[int, Callable[[str], object]] = {}  # each takes the orders of a ticket
limits: dict[str, perdure.Limit] = {}  # by the first durable of their order


def say(event: str, durable: str, text: str, **more: int) -> None:
    os.write(1, json.dumps({"event": event, "durable": durable, "text": text, **more}).encode() + b"\n")


def begin(durable: str, d: "perdure.Delivery | perdure.AsyncDelivery", tell: Callable[[str], object]) -> None:
    handlers[ticket := next(tickets)] = tell
    say("begin", durable, d.text, ticket=ticket, failed=d.failed_deliveries)


def begin_call(client: "perdure.Client | perdure.AsyncClient", order: Options) -> Any:
    name, rules = order["durable"], order.get("rules")
    if order["call"] == "limit":
        limits[name].messages = order.get("limit", 0)
        return None
    if order["call"] == "publish":
        return client.publish("jobs", perdure.Message(order["body"], fields={"to": name}), timeout=2)
    if order["call"] == "change":
        return client.durable("jobs", name).change(subjects=order["subjects"])
    rules = rules and rules | {"backoff": [rules["backoff"] / 1000]}
    return client.durable("jobs", name).create("shared", subjects=order["subjects"], rules=rules)


@contextmanager
def answering(order: Options) -> Iterator[None]:
    try:
        yield
    except Exception as e:  # noqa: BLE001 - the test reports it
        say("answer", order["durable"], str(e))
    else:
        say("answer", order["durable"], "OK")


def read_orders(start: Callable[[str, Options], object], call: Callable[[Options], object]) -> None:
    def read() -> None:
        with open(0, closefd=False) as lines:  # a thread that reads sys.stdin would hinder the exit
            for order in map(json.loads, lines):
                if "ticket" in order:
                    handlers[order["ticket"]](order["do"])
                    continue
                if "call" in order:
                    call(order)
                    continue
                options = {name: order[name] for name in ("workers", "prefetch") if name in order}
                options |= {name: order[name] / 1000 for name in ("lease", "wait") if name in order}
                if "limit" in order:
                    options["limit"] = limits[order["consume"][0]] = perdure.Limit(order["limit"])
                for durable in order["consume"]:
                    start(durable, options)

    say("ready", "", "")
    threading.Thread(target=read, daemon=True).start()


def with_threads() -> None:
    client, stop = perdure.Client(URLS, token=TOKEN), threading.Event()

    def handle(durable: str, d: perdure.Delivery) -> None:
        orders: SimpleQueue[str] = SimpleQueue()
        begin(durable, d, orders.put)
        while (do := orders.get()) != "return":
            if do == "fail":
                raise RuntimeError(COMPLAINT)
            if do == "reject":
                d.reject(COMPLAINT)
                return
            if do == "extend":
                d.extend(3600)
            elif d.lost.wait():
                say("lost", durable, d.text)

    def consume(durable: str, options: Options) -> None:
        try:
            client.durable("jobs", durable).consume(partial(handle, durable), stop=stop, **options)
        except Exception as e:  # noqa: BLE001 - the test reports it
            say("ended", durable, repr(e))

    def call(order: Options) -> None:
        with answering(order):
            begin_call(client, order)

    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    read_orders(
        lambda *arguments: threading.Thread(target=consume, args=arguments, daemon=False).start(),
        lambda order: threading.Thread(target=call, args=[order]).start(),
    )
    while not stop.wait(0.5):  # another thread may get the signal, and only this one can handle it
        pass


async def with_asyncio() -> None:
    loop, stop = asyncio.get_running_loop(), asyncio.Event()

    async def handle(durable: str, d: perdure.AsyncDelivery) -> None:
        orders: asyncio.Queue[str] = asyncio.Queue()
        begin(durable, d, lambda do: loop.call_soon_threadsafe(orders.put_nowait, do))
        while (do := await orders.get()) != "return":
            if do == "fail":
                raise RuntimeError(COMPLAINT)
            if do == "reject":
                await d.reject(COMPLAINT)
                return
            if do == "extend":
                await d.extend(3600)
            elif await d.lost.wait():
                say("lost", durable, d.text)

    async def consume(durable: str, options: Options) -> None:
        try:
            await client.durable("jobs", durable).consume(partial(handle, durable), stop=stop, **options)
        except Exception as e:  # noqa: BLE001 - the test reports it
            say("ended", durable, repr(e))

    async def call(order: Options) -> None:
        with answering(order):
            if begun := begin_call(client, order):
                await begun

    loop.add_signal_handler(signal.SIGTERM, stop.set)
    async with perdure.AsyncClient(URLS, token=TOKEN) as client, asyncio.TaskGroup() as consumers:
        read_orders(
            lambda *arguments: loop.call_soon_threadsafe(consumers.create_task, consume(*arguments)),
            lambda order: loop.call_soon_threadsafe(consumers.create_task, call(order)),
        )
        await stop.wait()


if __name__ == "__main__":
    if sys.argv[1] == "threads":
        with_threads()
    else:
        asyncio.run(with_asyncio())
