"""A work queue, a topic exchange and a request with pika. clients_test.go has the expected output."""

import sys

import pika
from pika.adapters.blocking_connection import BlockingChannel


def work(channel: BlockingChannel, queue: str) -> list[str]:
    channel.queue_declare(queue, durable=True)
    channel.confirm_delivery()
    for job in "123456":
        channel.basic_publish("", queue, job.encode(), pika.BasicProperties(delivery_mode=2))
    channel.basic_qos(prefetch_count=1)
    seen: list[str] = []
    jobs = channel.consume(queue)
    while "6" not in seen:
        method, _, body = next(jobs)
        seen.append(body.decode() + "*" * method.redelivered)
        if seen[-1] == "3":
            channel.basic_nack(method.delivery_tag, requeue=True)
        else:
            channel.basic_ack(method.delivery_tag)
    return seen


def topic(channel: BlockingChannel, exchange: str) -> list[str]:
    channel.exchange_declare(exchange, "topic")
    queue = channel.queue_declare("", exclusive=True).method.queue
    for pattern in ("*.error", "audit.#"):
        channel.queue_bind(queue, exchange, pattern)
    for key in ("db.error", "db.info", "audit", "audit.error", "web.db.error", "audit.log.end"):
        channel.basic_publish(exchange, key, b"")
    seen: list[str] = []
    events = channel.consume(queue, auto_ack=True)
    while "audit.log.end" not in seen:
        seen.append(next(events)[0].routing_key)
    return seen


def request(caller: BlockingChannel, server: BlockingChannel, queue: str) -> list[str]:
    server.queue_declare(queue, auto_delete=True)
    seen: list[str] = []
    caller.basic_consume(
        "amq.rabbitmq.reply-to",
        lambda _channel, _method, reply, body: seen.extend([reply.correlation_id, body.decode()]),
        auto_ack=True,
    )
    caller.basic_publish("", queue, b"ping", pika.BasicProperties(reply_to="amq.rabbitmq.reply-to", correlation_id="7"))
    _, asked, body = next(server.consume(queue, auto_ack=True))
    server.basic_publish("", asked.reply_to, body.upper(), pika.BasicProperties(correlation_id=asked.correlation_id))
    while not seen:
        caller.connection.process_data_events(None)
    return seen


def main(url: str, prefix: str) -> None:
    parameters = pika.URLParameters(url)
    with pika.BlockingConnection(parameters) as connection, pika.BlockingConnection(parameters) as other:
        print("work:", *work(connection.channel(), f"{prefix}.jobs"))
        print("topic:", *topic(connection.channel(), f"{prefix}.events"))
        print("reply:", *request(connection.channel(), other.channel(), f"{prefix}.requests"))


if __name__ == "__main__":
    main(*sys.argv[1:])
