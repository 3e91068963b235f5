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
from collections.abc import Callable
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


def say(event: str, durable: str, text: str, **more: int) -> None:
    os.write(1, json.dumps({"event": event, "durable": durable, "text": text, **more}).encode() + b"\n")


def begin(durable: str, d: "perdure.Delivery | perdure.AsyncDelivery", tell: Callable[[str], object]) -> None:
    handlers[ticket := next(tickets)] = tell
    say("begin", durable, d.text, ticket=ticket, failed=d.failed_deliveries)


def read_orders(start: Callable[[str, Options], object]) -> None:
    def read() -> None:
        with open(0, closefd=False) as lines:  # a thread that reads sys.stdin would hinder the exit
            for order in map(json.loads, lines):
                if "ticket" in order:
                    handlers[order["ticket"]](order["do"])
                    continue
                options = {name: order[name] for name in ("workers", "prefetch") if name in order}
                options |= {name: order[name] / 1000 for name in ("lease", "wait") if name in order}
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

    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    read_orders(lambda *arguments: threading.Thread(target=consume, args=arguments, daemon=False).start())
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

    loop.add_signal_handler(signal.SIGTERM, stop.set)
    async with perdure.AsyncClient(URLS, token=TOKEN) as client, asyncio.TaskGroup() as consumers:
        read_orders(lambda *arguments: loop.call_soon_threadsafe(consumers.create_task, consume(*arguments)))
        await stop.wait()


if __name__ == "__main__":
    if sys.argv[1] == "threads":
        with_threads()
    else:
        asyncio.run(with_asyncio())
