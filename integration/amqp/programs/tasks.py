"""The tasks of celery_test.go. Celery has its default settings. Each run of a task adds a line to the file $LEDGER."""

import os

from celery import Celery, Task

app = Celery("tasks", broker=os.environ["BROKERS"], backend="rpc://")


def record(name: str) -> None:
    with open(os.environ["LEDGER"], "a") as ledger:
        ledger.write(name + "\n")


@app.task(ignore_result=True)
def note(name: str) -> None:
    record(name)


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
