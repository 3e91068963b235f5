"""The tasks of everyday_test.go.

The worker acknowledges late, has an exclusive control queue, and uses confirms only with $CONFIRMS.
As a program, it sends chains: chains.py NAME COUNT.
Without arguments, it waits until the worker answers a remote command.
"""

import os
import sys
import time
from pathlib import Path

from celery import Celery

LEDGER = Path(os.environ["LEDGER"])

app = Celery("chains", broker=os.environ["BROKERS"])
app.conf.update(task_acks_late=True, control_queue_exclusive=True, event_queue_exclusive=True)
app.conf.broker_transport_options = {"confirm_publish": "CONFIRMS" in os.environ}


def record(name: str) -> None:
    with LEDGER.open("a") as ledger:
        ledger.write(name + "\n")


@app.task(name="first")
def first(name: str, number: int) -> str:
    """Waits until the file NAME has more bytes than its number. So the test decides which chains meet a fault."""
    while LEDGER.with_name(name).stat().st_size <= number:
        time.sleep(0.05)
    time.sleep(0.05)
    record(f"first-{name}-{number}")
    return f"{name}-{number}"


@app.task(name="second")
def second(chain: str) -> None:
    if "CONFIRMS" in os.environ and not second.request.retries:
        raise second.retry(countdown=0)
    record(f"second-{chain}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case [name, count]:
            for number in range(int(count)):
                (first.s(name, number) | second.s()).delay()
        case _:
            while not app.control.ping(timeout=2, limit=1):
                pass
