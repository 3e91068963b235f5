import com.rabbitmq.client.AMQP.BasicProperties;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** A work queue, a topic exchange and a request with RabbitMQ's Java client. clients_test.go has the expected output. */
public class WithJava {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args[0]);
        try (Connection connection = factory.newConnection(); Connection other = factory.newConnection()) {
            System.out.println("work: " + work(connection.createChannel(), args[1] + ".jobs"));
            System.out.println("topic: " + topic(connection.createChannel(), args[1] + ".events"));
            System.out.println("reply: " + request(connection.createChannel(), other.createChannel(), args[1] + ".requests"));
        }
    }

    static BlockingQueue<Delivery> consume(Channel channel, String queue, boolean autoAck) throws IOException {
        BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
        channel.basicConsume(queue, autoAck, (tag, delivery) -> deliveries.add(delivery), tag -> {});
        return deliveries;
    }

    static String work(Channel channel, String queue) throws Exception {
        channel.queueDeclare(queue, true, false, false, null);
        channel.confirmSelect();
        for (int job = 1; job <= 6; job++) {
            channel.basicPublish("", queue, MessageProperties.PERSISTENT_TEXT_PLAIN, String.valueOf(job).getBytes());
        }
        channel.waitForConfirmsOrDie();
        channel.basicQos(1);
        BlockingQueue<Delivery> jobs = consume(channel, queue, false);
        List<String> seen = new ArrayList<>();
        while (!seen.contains("6")) {
            Delivery delivery = jobs.take();
            String job = new String(delivery.getBody()) + (delivery.getEnvelope().isRedeliver() ? "*" : "");
            seen.add(job);
            if (job.equals("3")) {
                channel.basicNack(delivery.getEnvelope().getDeliveryTag(), false, true);
            } else {
                channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
            }
        }
        return String.join(" ", seen);
    }

    static String topic(Channel channel, String exchange) throws Exception {
        channel.exchangeDeclare(exchange, "topic");
        String queue = channel.queueDeclare().getQueue();
        channel.queueBind(queue, exchange, "*.error");
        channel.queueBind(queue, exchange, "audit.#");
        for (String key : "db.error db.info audit audit.error web.db.error audit.log.end".split(" ")) {
            channel.basicPublish(exchange, key, null, new byte[0]);
        }
        BlockingQueue<Delivery> events = consume(channel, queue, true);
        List<String> seen = new ArrayList<>();
        while (!seen.contains("audit.log.end")) {
            seen.add(events.take().getEnvelope().getRoutingKey());
        }
        return String.join(" ", seen);
    }

    static String request(Channel caller, Channel server, String queue) throws Exception {
        server.queueDeclare(queue, false, false, true, null);
        BlockingQueue<Delivery> requests = consume(server, queue, true);
        BlockingQueue<Delivery> replies = consume(caller, "amq.rabbitmq.reply-to", true);
        caller.basicPublish("", queue, new BasicProperties.Builder().replyTo("amq.rabbitmq.reply-to").correlationId("7").build(), "ping".getBytes());
        Delivery request = requests.take();
        BasicProperties properties = new BasicProperties.Builder().correlationId(request.getProperties().getCorrelationId()).build();
        server.basicPublish("", request.getProperties().getReplyTo(), properties, new String(request.getBody()).toUpperCase().getBytes());
        Delivery reply = replies.take();
        return reply.getProperties().getCorrelationId() + " " + new String(reply.getBody());
    }
}
