"""Starts one server of Perdure and one of RabbitMQ on loopback, and lets the clients take turns. run calls it."""

import argparse
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

HOST = "127.0.0.1"
PATIENCE = 600.0  # for the start of a server, and for one run
# Each row has a door of a package, its peer, and the messages of one run.
PAIRS = [("threads", "pika-blocking", 5_000), ("asyncio", "pika-select", 5_000), ("node", "amqplib", 20_000)]
LOADS = {"publish": "50 publishes at once", "consume": "prefetch of 100"}
RABBIT_CONFIG = f"distribution.listener.interface = {HOST}\nlog.console = true\nlog.file = false\n"


@contextmanager
def serving(folder: Path, port: int, command: list[str], variables: dict[str, str]) -> Iterator[None]:
    """Runs a server with its children. It reads no settings of the machine."""
    with socket.create_server((HOST, port)):  # fails if another program has the port
        pass
    log = folder / f"{port}.log"
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "LANG": "C.UTF-8"} | variables
    with log.open("w") as out:
        server = subprocess.Popen(command, cwd=folder, env=env, stdout=out, stderr=out, start_new_session=True)
    try:
        end = time.monotonic() + PATIENCE
        while not listens(port):
            if server.poll() is not None or time.monotonic() > end:
                sys.exit(f"{command[0]} does not listen at port {port}:\n{log.read_text()[-2000:]}")
            time.sleep(0.2)
        yield
    finally:
        with suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.wait()


def listens(port: int) -> bool:
    with socket.socket() as s:
        return s.connect_ex((HOST, port)) == 0


def start_perdure(servers: ExitStack, folder: Path, program: str, base: int) -> str:
    client, peer, ops, http = (f"{HOST}:{base + i}" for i in range(4))
    listen = ["--listen-client", client, "--listen-peer", peer, "--listen-ops", ops, "--listen-http", http]
    command = [program, "server", "--name", "s1", "--data", "s1", "--core", f"s1={peer}", *listen]
    servers.enter_context(serving(folder, base + 3, command, {}))
    realm = folder / "realm.yaml"
    realm.write_text("realm: cost\nclusters: [{name: main, stores: [{name: q, endpoint: true}]}]\n")
    apply = [program, "realm", "apply", str(realm), "--connect", client, "--timeout", "60s"]
    subprocess.run(apply, check=True, stdout=subprocess.DEVNULL, env={"HOME": str(folder)})
    return f"http://{http}"


def start_rabbit(servers: ExitStack, folder: Path, base: int) -> str:
    amqp, distribution, mapper = base, base + 1, base + 2
    for name, text in {".erlang.cookie": secrets.token_hex(), "rabbit.conf": RABBIT_CONFIG, "plugins": "[].\n"}.items():
        (folder / name).touch(0o600)
        (folder / name).write_text(text)
    variables = {
        "ERL_EPMD_ADDRESS": HOST,
        "ERL_EPMD_PORT": str(mapper),
        "ERL_AFLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_NODENAME": "cost@localhost",
        "RABBITMQ_NODE_IP_ADDRESS": HOST,
        "RABBITMQ_NODE_PORT": str(amqp),
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_MNESIA_BASE": str(folder / "rabbit"),
        "RABBITMQ_LOG_BASE": str(folder / "log"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
        "RABBITMQ_CONFIG_FILE": str(folder / "rabbit.conf"),
        "RABBITMQ_CONFIG_FILES": str(folder / "none"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(folder / "none.config"),
        "RABBITMQ_CONF_ENV_FILE": str(folder / "none"),
    }
    servers.enter_context(serving(folder, mapper, ["epmd"], variables))
    servers.enter_context(serving(folder, amqp, ["rabbitmq-server"], variables))
    return f"amqp://guest:guest@{HOST}:{amqp}"


def measure(client: str, url: str, count: int, node_load: str) -> dict[str, float]:
    """Returns the microseconds for a message, by load."""
    python_load = [sys.executable, str(Path(__file__).with_name("load.py"))]
    command = [*(["node", node_load] if client in ("node", "amqplib") else python_load), client, url, str(count)]
    figures: dict[str, float] = json.loads(subprocess.check_output(command, timeout=PATIENCE))
    print(client, *(f"{load} {figures[load]:.0f} µs" for load in LOADS), sep="\t", file=sys.stderr)
    return figures


def summary(values: list[float], digits: int) -> str:
    return f"{median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--perdure", required=True, help="the program")
    parser.add_argument("--node-load", required=True, help="the compiled load.ts")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=[door for door, _, _ in PAIRS])
    parser.add_argument("--port-base", type=int, default=7500, help="the first of seven ports")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # the servers end, too
    pairs = [pair for pair in PAIRS if args.only in (None, pair[0])]
    runs: defaultdict[str, list[dict[str, float]]] = defaultdict(list)
    with tempfile.TemporaryDirectory() as folder, ExitStack() as servers:
        ours = start_perdure(servers, Path(folder), os.path.abspath(args.perdure), args.port_base)
        theirs = start_rabbit(servers, Path(folder), args.port_base + 4)
        for turn in range(args.rounds):
            for door, peer, count in pairs:
                for client, url in [(door, ours), (peer, theirs)][:: -1 if turn % 2 else 1]:
                    runs[client].append(measure(client, url, count, args.node_load))
    print("| package | load | µs | peer | µs | ratio |\n|---|---|---:|---|---:|---:|")
    for door, peer, _ in pairs:
        for load, words in LOADS.items():
            own, other = ([run[load] for run in runs[client]] for client in (door, peer))
            ratios = [a / b for a, b in zip(own, other, strict=True)]
            print(f"| {door} | {words} | {median(own):.0f} | {peer} | {median(other):.0f} | {summary(ratios, 2)} |")


if __name__ == "__main__":
    main()
