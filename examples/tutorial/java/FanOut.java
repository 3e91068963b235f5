import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.GetResponse;
import java.util.List;

/** Step 2 of docs/start/patterns.md: each of two queues gets the same message. The optional argument is the URL of a server. */
public class FanOut {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args.length > 0 ? args[0] : "amqp://guest:guest@localhost");
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.confirmSelect();

            channel.exchangeDeclare("tutorial-fanout", "fanout", true);
            List<String> services = List.of("tutorial-kitchen", "tutorial-billing");
            for (String service : services) {
                channel.queueDeclare(service, true, false, false, null);
                channel.queueBind(service, "tutorial-fanout", "");
            }
            channel.basicPublish("tutorial-fanout", "", null, "margherita".getBytes(UTF_8));
            channel.waitForConfirmsOrDie(); // the message is now in both queues

            for (String service : services) {
                GetResponse order = channel.basicGet(service, false);
                System.out.println(service + " got " + new String(order.getBody(), UTF_8));
                channel.basicAck(order.getEnvelope().getDeliveryTag(), false); // the other queue keeps the message
                channel.queueDelete(service); // a real service keeps its queue
            }
            channel.exchangeDelete("tutorial-fanout");
        }
    }
}
