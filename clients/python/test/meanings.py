"""The adapter of TestMeanings in integration/clients. It answers each line of its input with a line.

meanings.py URL
"""

import json
import sys
from datetime import datetime
from typing import Any

from perdure import Client, Error, Message


def start_of(question: dict[str, Any]) -> Any:
    if question["time"]:
        return datetime.fromisoformat(question["time"])
    if question["id"]:
        return int(question["id"])
    return "earliest" if question["earliest"] else "new"


def put(client: Client, question: dict[str, Any]) -> None:
    seats = client.map(question["store"], "seats")
    if question["condition"] == "omitted":
        seats.put(question["name"], "new")
    else:
        seats.put(question["name"], "new", if_version=question["version"] or None)


def ask(client: Client, question: dict[str, Any]) -> None:
    match question["call"]:
        case "create":
            matcher = json.loads(question["matcher"]) if question["matcher"] else None
            client.durable(question["store"], question["name"]).create(matcher=matcher, start=start_of(question))
        case "publish":
            message = Message(question["name"], deliver_at=datetime.fromisoformat(question["time"]))
            client.publish(question["store"], message)
        case "put":
            put(client, question)
        case call:
            raise ValueError(f"the package has no call {call}")


with Client(sys.argv[1]) as connected:
    for line in sys.stdin:
        try:
            ask(connected, json.loads(line))
            print("{}")
        except Error as e:
            print(json.dumps({"reason": e.reason, "message": str(e)}))
