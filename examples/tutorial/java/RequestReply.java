import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.AMQP.BasicProperties;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Step 5 of docs/start/patterns.md: a caller waits for the answer of a worker. The optional argument is the URL of a server. */
public class RequestReply {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(args.length > 0 ? args[0] : "amqp://guest:guest@localhost");
        try (Connection connection = factory.newConnection()) {
            Channel channel = connection.createChannel();
            channel.queueDeclare("tutorial-prices", true, false, false, null);

            // The worker is usually another program. It acknowledges last: if it dies, another one gets the request.
            Channel worker = connection.createChannel();
            worker.basicConsume("tutorial-prices", false, (tag, request) -> {
                byte[] price = (new String(request.getBody(), UTF_8) + " costs 9 EUR").getBytes(UTF_8);
                var correlated = new BasicProperties.Builder().correlationId(request.getProperties().getCorrelationId()).build();
                worker.basicPublish("", request.getProperties().getReplyTo(), correlated, price);
                worker.basicAck(request.getEnvelope().getDeliveryTag(), false);
            }, tag -> {});

            // Direct reply-to needs no queue. A caller with several open requests tells the replies apart by their correlation ids.
            CompletableFuture<Delivery> reply = new CompletableFuture<>();
            channel.basicConsume("amq.rabbitmq.reply-to", true, (tag, delivery) -> reply.complete(delivery), tag -> {});
            var properties = new BasicProperties.Builder().replyTo("amq.rabbitmq.reply-to").correlationId("1").build();
            channel.basicPublish("", "tutorial-prices", properties, "margherita".getBytes(UTF_8));
            System.out.println(new String(reply.get(30, TimeUnit.SECONDS).getBody(), UTF_8));

            channel.queueDelete("tutorial-prices"); // a real service keeps its queue
        }
    }
}
