# A work queue, a topic exchange and a request with Bunny. clients_test.go has the expected output.
require "bunny"

def consume(queue, manual_ack: false)
  deliveries = Thread::Queue.new
  queue.subscribe(manual_ack: manual_ack) { |info, properties, body| deliveries << [info, properties, body] }
  deliveries
end

def work(channel, name)
  queue = channel.queue(name, durable: true)
  channel.confirm_select
  "123456".each_char { |job| queue.publish(job, persistent: true) }
  raise "the broker has refused a job" unless channel.wait_for_confirms

  channel.prefetch(1)
  jobs = consume(queue, manual_ack: true)
  seen = []
  until seen.include?("6")
    info, _, body = jobs.pop
    seen << (info.redelivered ? "#{body}*" : body)
    seen.last == "3" ? channel.nack(info.delivery_tag, false, true) : channel.ack(info.delivery_tag)
  end
  seen
end

def topic(channel, name)
  exchange = channel.topic(name)
  queue = channel.queue("", exclusive: true)
  %w[*.error audit.#].each { |pattern| queue.bind(exchange, routing_key: pattern) }
  %w[db.error db.info audit audit.error web.db.error audit.log.end].each { |key| exchange.publish("", routing_key: key) }
  events = consume(queue)
  seen = []
  seen << events.pop.first.routing_key until seen.include?("audit.log.end")
  seen
end

def request(asker, server, name)
  requests = consume(server.queue(name, auto_delete: true))
  inbox = asker.queue("", exclusive: true)
  replies = consume(inbox)
  asker.default_exchange.publish("ping", routing_key: name, reply_to: inbox.name, correlation_id: "7")
  _, asked, body = requests.pop
  server.default_exchange.publish(body.upcase, routing_key: asked.reply_to, correlation_id: asked.correlation_id)
  _, reply, body = replies.pop
  [reply.correlation_id, body]
end

url, prefix = ARGV
connection, other = Array.new(2) { Bunny.new(url).start }
puts ["work:", *work(connection.create_channel, "#{prefix}.jobs")].join(" ")
puts ["topic:", *topic(connection.create_channel, "#{prefix}.events")].join(" ")
puts ["reply:", *request(connection.create_channel, other.create_channel, "#{prefix}.requests")].join(" ")
[connection, other].each(&:close)
