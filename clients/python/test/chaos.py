"""A worker of the workload "packages" in integration/chaos, which describes the jobs, the orders and the events.

chaos.py SETTINGS
"""

import asyncio
import ctypes
import json
import logging
import os
import signal
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import perdure

settings = json.loads(sys.argv[1])
lease = settings["lease_ms"] / 1000
consuming = {"workers": settings["workers"], "prefetch": settings["prefetch"], "lease": lease}
Job = perdure.Delivery | perdure.AsyncDelivery


def tell(event: str, **more: object) -> None:
    line = json.dumps({"ms": time.time_ns() // 10**6, "life": settings["life"], "event": event, **more})
    os.write(1, f"{line}\n".encode())


def tell_of(event: str, job: Job) -> None:
    tell(event, durable=settings["durable"], ids=[job.id], failed=job.failed_deliveries, body=job.text)


def options() -> dict[str, Any]:
    secure = {}
    if ca := os.environ.get("PERDURE_CLIENT_TLS_CA"):
        token = Path(os.environ["PERDURE_CLIENT_TOKEN_FILE"]).read_text()
        secure = {"tls": ssl.create_default_context(cafile=ca), "token": token}
    return {"name": settings["life"], "join": True, **secure}


def obey(start: Callable[[dict[str, Any]], object]) -> None:
    """Starts each order of the test. The process ends with the test."""
    tell("ready")
    for line in sys.stdin:
        start(json.loads(line))
    os._exit(0)


@contextmanager
def publishing(order: dict[str, Any]) -> Iterator[list[perdure.Message]]:
    try:
        yield [perdure.Message(body, key=body.split()[0]) for body in order["bodies"]]
    except perdure.OutcomeUnknownError:
        tell("unknown", order=order["order"])
    except perdure.NotDoneError as e:
        tell("refused", order=order["order"], reason=e.reason, retryable=e.retryable, body=e.message)
    except Exception as e:  # noqa: BLE001 - the test reports it
        tell("refused", order=order["order"], reason="EXCEPTION", body=repr(e))


def begin(job: Job) -> tuple[str, float]:
    """Returns the kind of a job, and how long its handler waits first."""
    tell_of("begins", job)
    kind = job.text.split()[1]
    return kind, {"poison": 0.2, "slow": 0.5}.get(kind, 0)


def finish(kind: str, job: Job) -> None:
    if kind == "poison":
        tell_of("crashes", job)
        os.kill(os.getpid(), signal.SIGKILL)
    if kind == "hangs":
        raise TimeoutError("the job hangs")
    if kind == "blocks" or (kind == "stalls" and not job.delivery_count):
        ctypes.PyDLL(None).usleep(int(1.5e6 * lease))  # this call keeps the interpreter's lock
    tell_of("done", job)


def with_threads() -> None:
    client = perdure.Client(settings["urls"], **options())

    def publish(order: dict[str, Any]) -> None:
        with publishing(order) as messages:
            tell("stored", order=order["order"], ids=client.publish(order["endpoint"], *messages).ids)

    def handle(job: perdure.Delivery) -> None:
        kind, pause = begin(job)
        if kind == "hangs":
            job.lost.wait()
            pause = 1
        time.sleep(pause)
        finish(kind, job)
        if kind == "result":
            client.transact(publish={"packages-out": job.text}, ack=[job])

    def start(order: dict[str, Any]) -> None:
        threading.Thread(target=publish, args=[order], daemon=True).start()

    threading.Thread(target=obey, args=[start], daemon=True).start()
    client.durable(settings["endpoint"], settings["durable"]).consume(handle, **consuming)


async def with_asyncio() -> None:
    client, loop = perdure.AsyncClient(settings["urls"], **options()), asyncio.get_running_loop()

    async def publish(order: dict[str, Any]) -> None:
        with publishing(order) as messages:
            tell("stored", order=order["order"], ids=(await client.publish(order["endpoint"], *messages)).ids)

    async def handle(job: perdure.AsyncDelivery) -> None:
        kind, pause = begin(job)
        if kind == "hangs":
            await job.lost.wait()
            pause = 1
        await asyncio.sleep(pause)
        finish(kind, job)
        if kind == "result":
            await client.transact(publish={"packages-out": job.text}, ack=[job])

    def start(order: dict[str, Any]) -> None:
        asyncio.run_coroutine_threadsafe(publish(order), loop)

    threading.Thread(target=obey, args=[start], daemon=True).start()
    await client.durable(settings["endpoint"], settings["durable"]).consume(handle, **consuming)


if __name__ == "__main__":
    logging.basicConfig(format=f"%(asctime)s {settings['life']} %(message)s")
    if settings["door"] == "threads":
        with_threads()
    else:
        asyncio.run(with_asyncio())
