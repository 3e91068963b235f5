"""load.py CLIENT URL COUNT publishes COUNT messages to a new queue, and then consumes them.

It does that twice, and prints the microseconds of processor time for a message in the second pass.
"""

import asyncio
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import perdure
import pika

AT_ONCE, PREFETCH, BODY = 50, 100, b"x" * 512
QUEUE = f"cost-{os.getpid()}"
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def countdown(count: int, end: Callable[[], object]) -> Callable[[object], None]:
    """Returns a handler that calls end at its last message."""

    def handle(_: object) -> None:
        nonlocal count
        count -= 1
        if not count:
            end()

    return handle


def in_threads(count: int, publisher: Callable[[int], Callable[[], object]]) -> None:
    def work(thread: int) -> None:
        publish = publisher(thread)
        for _ in range(count // AT_ONCE):
            publish()

    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(work, range(AT_ONCE)))


class Threads:
    def __init__(self, url: str) -> None:
        self.client = perdure.Client(url)
        self.durable = self.client.durable("q", QUEUE).create("shared")

    def publish(self, count: int) -> None:
        in_threads(count, lambda _: lambda: self.client.publish("q", BODY))

    def consume(self, count: int) -> None:
        stop = threading.Event()
        self.durable.consume(countdown(count, stop.set), prefetch=PREFETCH, wait=0.05, stop=stop)

    def close(self) -> None:
        self.durable.delete()


class Tasks:
    def __init__(self, url: str) -> None:
        self.runner, self.client = asyncio.Runner(), perdure.AsyncClient(url)
        self.durable = self.runner.run(self.client.durable("q", QUEUE).create("shared"))

    def publish(self, count: int) -> None:
        async def work() -> None:
            for _ in range(count // AT_ONCE):
                await self.client.publish("q", BODY)

        async def together() -> None:
            await asyncio.gather(*(work() for _ in range(AT_ONCE)))

        self.runner.run(together())

    def consume(self, count: int) -> None:
        stop = asyncio.Event()
        count_one = countdown(count, stop.set)

        async def handle(delivery: object) -> None:
            count_one(delivery)

        self.runner.run(self.durable.consume(handle, prefetch=PREFETCH, wait=0.05, stop=stop))

    def close(self) -> None:
        self.runner.run(self.durable.delete())
        self.runner.run(self.client.close())


class Pika:
    def __init__(self, url: str) -> None:
        self.parameters = pika.URLParameters(url)
        self.channel = pika.BlockingConnection(self.parameters).channel()
        self.channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})

    def close(self) -> None:
        self.channel.queue_delete(QUEUE)

    def subscribe(self, channel: Any, count: int, end: Callable[[], object]) -> None:
        count_one = countdown(count, end)

        def handle(channel: Any, method: Any, _: object, body: bytes) -> None:
            channel.basic_ack(method.delivery_tag)
            count_one(body)

        channel.basic_qos(prefetch_count=PREFETCH)
        channel.basic_consume(QUEUE, handle)


class PikaBlocking(Pika):
    """Threads cannot share a connection of pika, so each has its own."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self.channels = [pika.BlockingConnection(self.parameters).channel() for _ in range(AT_ONCE)]
        for channel in self.channels:
            channel.confirm_delivery()

    def publish(self, count: int) -> None:
        in_threads(count, lambda thread: lambda: self.channels[thread].basic_publish("", QUEUE, BODY, PERSISTENT))

    def consume(self, count: int) -> None:
        self.subscribe(self.channel, count, self.channel.stop_consuming)
        self.channel.start_consuming()


class PikaSelect(Pika):
    """One event loop with callbacks, which is the cheapest way to use pika."""

    def run(self, begin: Callable[[Any], object]) -> None:
        """Opens a channel, and returns when its connection is closed."""
        connection = pika.SelectConnection(
            self.parameters,
            on_open_callback=lambda c: c.channel(on_open_callback=begin),
            on_close_callback=lambda c, _: c.ioloop.stop(),
        )
        connection.ioloop.start()

    def publish(self, count: int) -> None:
        unconfirmed: set[int] = set()
        sent = 0

        def fill(channel: Any) -> None:
            nonlocal sent
            while sent < count and len(unconfirmed) < AT_ONCE:
                channel.basic_publish("", QUEUE, BODY, PERSISTENT)
                sent += 1
                unconfirmed.add(sent)
            if not unconfirmed:
                channel.connection.close()

        def confirmed(channel: Any, ack: Any) -> None:
            last = ack.delivery_tag
            unconfirmed.difference_update([n for n in unconfirmed if n <= last] if ack.multiple else [last])
            fill(channel)

        self.run(lambda ch: ch.confirm_delivery(lambda frame: confirmed(ch, frame.method), lambda _: fill(ch)))

    def consume(self, count: int) -> None:
        self.run(lambda channel: self.subscribe(channel, count, channel.connection.close))


CLIENTS: dict[str, type[Threads | Tasks | PikaBlocking | PikaSelect]] = {
    "threads": Threads,
    "asyncio": Tasks,
    "pika-blocking": PikaBlocking,
    "pika-select": PikaSelect,
}


def cost(load: Callable[[int], None], count: int) -> float:
    before = time.process_time()
    load(count)
    return (time.process_time() - before) / count * 1e6


def main(name: str, url: str, count: str) -> None:
    with closing(CLIENTS[name](url)) as client:
        passes = [{"publish": cost(client.publish, n), "consume": cost(client.consume, n)} for n in (500, int(count))]
    print(json.dumps(passes[-1]))


if __name__ == "__main__":
    main(*sys.argv[1:])
