"""A work queue, a topic exchange and a request with aio-pika. clients_test.go has the expected output."""

import asyncio
import sys

from aio_pika import DeliveryMode, ExchangeType, Message, connect_robust
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage, AbstractQueue


async def consume(queue: AbstractQueue, *, no_ack: bool) -> asyncio.Queue[AbstractIncomingMessage]:
    messages: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()
    await queue.consume(messages.put, no_ack=no_ack)
    return messages


async def work(channel: AbstractChannel, name: str) -> list[str]:
    queue = await channel.declare_queue(name, durable=True)
    for job in "123456":
        await channel.default_exchange.publish(Message(job.encode(), delivery_mode=DeliveryMode.PERSISTENT), name)
    await channel.set_qos(prefetch_count=1)
    seen: list[str] = []
    jobs = await consume(queue, no_ack=False)
    while "6" not in seen:
        message = await jobs.get()
        seen.append(message.body.decode() + ("*" if message.redelivered else ""))
        await (message.nack(requeue=True) if seen[-1] == "3" else message.ack())
    return seen


async def topic(channel: AbstractChannel, name: str) -> list[str | None]:
    exchange = await channel.declare_exchange(name, ExchangeType.TOPIC)
    queue = await channel.declare_queue(exclusive=True)
    for pattern in ("*.error", "audit.#"):
        await queue.bind(exchange, pattern)
    for key in ("db.error", "db.info", "audit", "audit.error", "web.db.error", "audit.log.end"):
        await exchange.publish(Message(b""), key)  # mandatory, so two of them return
    seen: list[str | None] = []
    events = await consume(queue, no_ack=True)
    while "audit.log.end" not in seen:
        seen.append((await events.get()).routing_key)
    return seen


async def request(caller: AbstractChannel, server: AbstractChannel, name: str) -> list[str | None]:
    requests = await consume(await server.declare_queue(name, auto_delete=True), no_ack=True)
    inbox = await caller.declare_queue(exclusive=True)
    replies = await consume(inbox, no_ack=True)
    await caller.default_exchange.publish(Message(b"ping", reply_to=inbox.name, correlation_id="7"), name)
    asked = await requests.get()
    answer = Message(asked.body.upper(), correlation_id=asked.correlation_id)
    await server.default_exchange.publish(answer, str(asked.reply_to))
    reply = await replies.get()
    return [reply.correlation_id, reply.body.decode()]


async def main(url: str, prefix: str) -> None:
    async with await connect_robust(url) as connection, await connect_robust(url) as other:
        print("work:", *await work(await connection.channel(), f"{prefix}.jobs"))
        print("topic:", *await topic(await connection.channel(), f"{prefix}.events"))
        print("reply:", *await request(await connection.channel(), await other.channel(), f"{prefix}.requests"))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
