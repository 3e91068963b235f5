import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.GetResponse;
import java.util.List;

/** Step 3 of docs/start/patterns.md: queues choose their messages by patterns. The optional argument is the URL of a server. */
public class Subjects {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args.length > 0 ? args[0] : "amqp://guest:guest@localhost");
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.confirmSelect();

            channel.queueDeclare("tutorial-europe", true, false, false, null);
            channel.queueDeclare("tutorial-new", true, false, false, null);
            channel.queueBind("tutorial-europe", "amq.topic", "orders.eu.#");
            channel.queueBind("tutorial-new", "amq.topic", "orders.*.new");

            // Neither queue wants the first subject, and both want the second.
            for (String subject : List.of("orders.us.paid", "orders.eu.new", "orders.eu.paid", "orders.us.new")) {
                channel.basicPublish("amq.topic", subject, null, "margherita".getBytes(UTF_8));
            }
            channel.waitForConfirmsOrDie();

            for (String service : List.of("tutorial-europe", "tutorial-new")) {
                for (int i = 0; i < 2; i++) {
                    GetResponse order = channel.basicGet(service, false);
                    System.out.println(service + " got " + order.getEnvelope().getRoutingKey());
                    channel.basicAck(order.getEnvelope().getDeliveryTag(), false);
                }
                channel.queueDelete(service); // a real service keeps its queue
            }
        }
    }
}
