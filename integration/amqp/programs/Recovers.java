import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DeliverCallback;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * The Java client of everyday_test.go. Its first argument has the addresses of the servers.
 * With only that, it prints what its consumers get, and relies on automatic recovery. With a text, it publishes that to each of them.
 */
public class Recovers {
    public static void main(String[] args) throws Exception {
        List<Address> addresses = Arrays.asList(Address.parseAddresses(args[0]));
        ConnectionFactory factory = new ConnectionFactory();
        if (args.length > 1) {
            try (Connection connection = factory.newConnection(addresses)) {
                Channel channel = connection.createChannel();
                channel.confirmSelect();
                channel.basicPublish("events", "own", null, args[1].getBytes());
                channel.basicPublish("", "work", null, args[1].getBytes());
                channel.basicPublish("", "sole", null, args[1].getBytes());
                channel.waitForConfirmsOrDie();
            }
            return;
        }
        DeliverCallback print = (tag, d) -> System.out.println(d.getEnvelope().getRoutingKey() + " got " + new String(d.getBody()));

        Channel first = connect(factory, addresses, "queue").createChannel();
        first.exchangeDeclare("events", "fanout", false, true, null);
        first.queueDeclare("own", false, true, true, null);
        first.queueBind("own", "events", "");
        first.queueDeclare("work", true, false, false, null);
        first.basicConsume("own", true, print, tag -> {});
        first.basicConsume("work", true, print, tag -> {});

        Channel second = connect(factory, addresses, "consumer").createChannel();
        second.queueDeclare("sole", true, false, false, null);
        second.basicConsume("sole", true, "", false, true, null, print, tag -> {});
        System.out.println("ready");
        Thread.currentThread().join();
    }

    /** Connects to the first address. The recovery may use all. */
    static Connection connect(ConnectionFactory factory, List<Address> addresses, String name) throws Exception {
        List<Address> known = new CopyOnWriteArrayList<>(addresses.subList(0, 1));
        Connection connection = factory.newConnection(null, () -> known, name);
        known.addAll(addresses.subList(1, addresses.size()));
        ((Recoverable) connection).addRecoveryListener(new RecoveryListener() {
            @Override
            public void handleRecoveryStarted(Recoverable recoverable) {}

            @Override
            public void handleRecovery(Recoverable recoverable) {
                System.out.println("recovered");
            }
        });
        return connection;
    }
}
