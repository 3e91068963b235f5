"""The tasks of celery_test.go. Celery has its default settings. Each run of a task adds a line to the file $LEDGER."""

import os
import time
from typing import Any

from celery import Celery, Task
from celery.worker.control import control_command
from celery.worker.request import Request

app = Celery("tasks", broker=os.environ["BROKERS"], backend="rpc://")


def record(name: str) -> None:
    with open(os.environ["LEDGER"], "a") as ledger:
        ledger.write(name + "\n")


@app.task(bind=True, ignore_result=True)
def note(task: Task, name: str) -> None:
    """A star marks a redelivery."""
    record(name + ("*" if task.request.delivery_info["redelivered"] else ""))


@app.task(bind=True)
def add(task: Task, x: int, y: int) -> int:
    record(f"add-{task.request.id}")
    return x + y


@app.task(bind=True)
def stumble(task: Task) -> int:
    """Asks for two retries, and returns their number."""
    retries: int = task.request.retries
    record(f"stumble-{task.request.id}-{retries}")
    if retries < 2:
        raise task.retry(countdown=0.2)
    return retries


def is_task(event: Any) -> bool:
    return bool(event.entry.args) and isinstance(event.entry.args[0], Request)


@control_command()
def countdowns(state: Any) -> int:
    return sum(map(is_task, state.consumer.timer.schedule.queue))


@control_command()
def hurry(state: Any, seconds: float) -> int:
    """Lets the worker's countdowns end within some seconds, and returns their number."""
    heap, now = state.consumer.timer.schedule._queue, time.monotonic()
    waiting = [i for i, event in enumerate(heap) if is_task(event)]
    for n, i in enumerate(waiting):
        heap[i] = heap[i]._replace(eta=min(heap[i].eta, now + seconds * n / len(waiting)))
    heap.sort()
    return len(waiting)
