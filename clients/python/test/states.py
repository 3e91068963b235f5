"""The worker of TestStatesWithProcesses in integration/clients. It keeps every default of the package.

states.py URLS DURABLE threads|asyncio
"""

import asyncio
import signal
import sys
import threading

from perdure import AsyncClient, AsyncDelivery, Client, Delivery


def work(job: Delivery | AsyncDelivery) -> None:
    """Reports a job. The test decides how long it takes."""
    print(job.text, job.delivery_count)
    sys.stdin.readline()


def with_threads(urls: str, durable: str) -> None:
    def handle(job: Delivery) -> None:
        work(job)
        client.publish("results", job)

    client, stop = Client(urls), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    client.durable("jobs", durable).consume(handle, stop=stop)


async def with_asyncio(urls: str, durable: str) -> None:
    async def handle(job: AsyncDelivery) -> None:
        await asyncio.to_thread(work, job)
        await client.publish("results", job)

    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with AsyncClient(urls) as client:
        await client.durable("jobs", durable).consume(handle, stop=stop)


if sys.argv[3] == "threads":
    with_threads(sys.argv[1], sys.argv[2])
else:
    asyncio.run(with_asyncio(sys.argv[1], sys.argv[2]))
