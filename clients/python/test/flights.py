"""The publisher and the worker of TestFlights in integration/clients.

flights.py URL publish FILE FROM TO
flights.py URL work
"""

import json
import signal
import sys
import threading
from pathlib import Path

from perdure import Client, Message, NotDoneError

BATCH = 10
FIRST = 2**62  # the number of the first flight; a float would round the others


def publish(client, file, begin, end):
    lines = Path(file).read_text().splitlines()
    for at in range(int(begin), int(end), BATCH):
        batch = [
            Message(line, key=json.loads(line)["origin"], fields={"n": n})
            for n, line in enumerate(lines[at : at + BATCH], FIRST + at)
        ]
        print("duplicate" if client.publish("flights", *batch, idempotency_key=f"flights-{at}").duplicate else "stored")


def work(client):
    def handle(flight):
        fields = {"n": flight.fields["n"], "worker": "python", "failures": flight.failed_deliveries}
        try:
            client.transact(publish={"results": Message(flight.body, key=flight.key, fields=fields)}, ack=[flight])
        except NotDoneError as e:
            if e.reason != "CONFLICT":  # another worker has processed the flight
                raise

    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    print("ready")
    client.durable("flights", "work").consume(handle, workers=4, lease=2, wait=0.5, stop=stop)


if __name__ == "__main__":
    url, job, *arguments = sys.argv[1:]
    {"publish": publish, "work": work}[job](Client(url, timeout=60), *arguments)
