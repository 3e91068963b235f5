import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.Result;

/**
 * Runs functional tests of RabbitMQ's Java client, and prints one line for each.
 *
 * <p>{@code Runner list CLASS...} prints the names of the tests. {@code Runner MILLISECONDS CLASS.METHOD...} runs tests with a time limit
 * for each. It ends after the first one that fails, because that test may have left connections open.
 */
public class Runner {
    private static final String PACKAGE = "com.rabbitmq.client.test.functional.";

    public static void main(String[] args) throws Exception {
        for (String name : List.of(args).subList(1, args.length)) {
            if (args[0].equals("list")) {
                for (Description test : Request.aClass(Class.forName(PACKAGE + name)).getRunner().getDescription().getChildren()) {
                    System.out.println(name + "." + test.getMethodName());
                }
                continue;
            }
            String result = run(name, Long.parseLong(args[0]));
            System.out.println("\nresult " + result.replaceAll("\\s", " "));
            if (result.startsWith("FAIL")) {
                break;
            }
        }
        System.exit(0);
    }

    private static String run(String name, long limit) throws Exception {
        String[] parts = name.split("\\.");
        Request request = Request.method(Class.forName(PACKAGE + parts[0]), parts[1]);
        FutureTask<Result> task = new FutureTask<>(() -> new JUnitCore().run(request));
        Thread thread = new Thread(task);
        thread.start();
        try {
            Result result = task.get(limit, TimeUnit.MILLISECONDS);
            if (!result.wasSuccessful()) {
                return "FAIL " + describe(result.getFailures().get(0).getException());
            }
            return result.getIgnoreCount() + result.getAssumptionFailureCount() > 0 ? "SKIP " : "PASS ";
        } catch (TimeoutException e) {
            String place = place(thread.getStackTrace());
            thread.interrupt(); // lets the test delete its queues
            thread.join(3000);
            return "FAIL " + place + ": no end after " + limit + " ms";
        }
    }

    private static String describe(Throwable failure) {
        Throwable cause = failure;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        return place(failure.getStackTrace()) + ": " + cause.getClass().getSimpleName() + ": " + cause.getMessage();
    }

    /** Returns the lines of the suite in a stack, the innermost first. */
    private static String place(StackTraceElement[] stack) {
        List<String> lines = new ArrayList<>();
        for (StackTraceElement frame : stack) {
            if (frame.getClassName().startsWith("com.rabbitmq.client.test.")) {
                lines.add(frame.getFileName() + ":" + frame.getLineNumber());
            }
        }
        return String.join(" < ", lines);
    }
}
