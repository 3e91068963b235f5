import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.CountDownLatch;

/** Step 1 of docs/start/patterns.md: two workers share the orders of one queue. The optional argument is the URL of a server. */
public class WorkQueue {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args.length > 0 ? args[0] : "amqp://guest:guest@localhost");
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.confirmSelect();

            // Declare the queue first: the server drops a message that has no queue.
            channel.queueDeclare("tutorial-orders", true, false, false, null);
            List<String> pizzas = List.of("funghi", "margherita", "tonno");
            for (String pizza : pizzas) {
                channel.basicPublish("", "tutorial-orders", null, pizza.getBytes(UTF_8));
                channel.waitForConfirmsOrDie();
                System.out.println("ordered " + pizza);
            }

            Set<String> baked = new ConcurrentSkipListSet<>(); // sorted, because the workers finish in any order
            CountDownLatch done = new CountDownLatch(pizzas.size());
            for (int i = 0; i < 2; i++) {
                Channel worker = connection.createChannel();
                worker.basicQos(1); // one order at a time
                worker.basicConsume("tutorial-orders", false, (tag, order) -> {
                    baked.add(new String(order.getBody(), UTF_8));
                    worker.basicAck(order.getEnvelope().getDeliveryTag(), false);
                    done.countDown();
                }, tag -> {});
            }
            done.await();
            System.out.println("baked " + String.join(", ", baked));

            channel.queueDelete("tutorial-orders"); // a real service keeps its queue, so that orders wait while it is down
        }
    }
}
