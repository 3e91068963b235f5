// A work queue, a topic exchange and a request with amqplib. clients_test.go has the expected output.
const amqp = require("amqplib");

/** Consumes a queue until handle returns true. Resolves when the consumer runs; the field done resolves at its end. */
async function consume(channel, queue, noAck, handle) {
  let finish;
  const done = new Promise((resolve) => (finish = resolve));
  await channel.consume(queue, (message) => handle(message) && finish(message), { noAck });
  return { done };
}

async function work(channel, queue) {
  await channel.assertQueue(queue, { durable: true });
  for (const job of "123456") channel.sendToQueue(queue, Buffer.from(job), { persistent: true });
  await channel.waitForConfirms();
  await channel.prefetch(1);
  const seen = [];
  const jobs = await consume(channel, queue, false, (message) => {
    const job = message.content.toString() + (message.fields.redelivered ? "*" : "");
    seen.push(job);
    if (job === "3") channel.nack(message);
    else channel.ack(message);
    return job === "6";
  });
  await jobs.done;
  return seen;
}

async function topic(channel, exchange) {
  await channel.assertExchange(exchange, "topic");
  const { queue } = await channel.assertQueue("", { exclusive: true });
  for (const pattern of ["*.error", "audit.#"]) await channel.bindQueue(queue, exchange, pattern);
  for (const key of ["db.error", "db.info", "audit", "audit.error", "web.db.error", "audit.log.end"]) channel.publish(exchange, key, Buffer.alloc(0));
  const seen = [];
  const events = await consume(channel, queue, true, (message) => {
    seen.push(message.fields.routingKey);
    return seen.includes("audit.log.end");
  });
  await events.done;
  return seen;
}

async function request(caller, server, queue) {
  await server.assertQueue(queue, { durable: false, autoDelete: true });
  await consume(server, queue, true, ({ content, properties: { replyTo, correlationId } }) =>
    server.sendToQueue(replyTo, Buffer.from(content.toString().toUpperCase()), { correlationId }),
  );
  const replies = await consume(caller, "amq.rabbitmq.reply-to", true, () => true);
  caller.sendToQueue(queue, Buffer.from("ping"), { replyTo: "amq.rabbitmq.reply-to", correlationId: "7" });
  const reply = await replies.done;
  return [reply.properties.correlationId, reply.content.toString()];
}

async function main(url, prefix) {
  const connection = await amqp.connect(url);
  const other = await amqp.connect(url);
  console.log("work:", ...(await work(await connection.createConfirmChannel(), `${prefix}.jobs`)));
  console.log("topic:", ...(await topic(await connection.createChannel(), `${prefix}.events`)));
  console.log("reply:", ...(await request(await connection.createChannel(), await other.createChannel(), `${prefix}.requests`)));
  await connection.close();
  await other.close();
}

main(...process.argv.slice(2));
