import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;

/** Step 4 of docs/start/patterns.md: an order that fails three times becomes a dead letter. The optional argument is the URL of a server. */
public class Retries {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args.length > 0 ? args[0] : "amqp://guest:guest@localhost");
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.confirmSelect();

            // The limit counts redeliveries. The exchange "" leads to the queue that the routing key names.
            channel.queueDeclare("dead-letters", true, false, false, null);
            channel.queueDeclare("tutorial-oven", true, false, false, Map.of(
                "x-queue-type", "quorum", "x-delivery-limit", 2,
                "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead-letters"));
            for (String pizza : List.of("hawaii", "margherita")) {
                channel.basicPublish("", "tutorial-oven", null, pizza.getBytes(UTF_8));
            }
            channel.waitForConfirmsOrDie();

            CountDownLatch done = new CountDownLatch(1);
            channel.basicQos(1); // the second order waits until the first is acknowledged or given up
            channel.basicConsume("tutorial-oven", false, (tag, order) -> {
                String pizza = new String(order.getBody(), UTF_8);
                if (pizza.equals("hawaii")) {
                    Map<String, Object> headers = order.getProperties().getHeaders();
                    Number failures = headers == null ? 0 : (Number) headers.getOrDefault("x-delivery-count", 0);
                    System.out.println("attempt " + (failures.intValue() + 1) + ": no pineapple");
                    // With false in place of true, the order would become a dead letter at once.
                    channel.basicReject(order.getEnvelope().getDeliveryTag(), true);
                } else {
                    System.out.println("baked " + pizza);
                    channel.basicAck(order.getEnvelope().getDeliveryTag(), false);
                    done.countDown();
                }
            }, tag -> {});
            done.await();

            // A real service keeps its queue. The last argument, if-empty, waits until the dead letter has moved to its own.
            channel.queueDelete("tutorial-oven", false, true);
        }
    }
}
