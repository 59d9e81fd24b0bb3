import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileInputStream;
import java.io.PrintStream;
import java.util.Properties;

/** Runs Debezium with the properties in the first file, and writes each change to the second as a line of JSON. */
public class DebeziumRunner {
    public static void main(String[] arguments) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileInputStream(arguments[0]));
        PrintStream output = new PrintStream(arguments[1], "UTF-8");
        DebeziumEngine.create(Json.class).using(properties).notifying(change -> output.println(change.value()))
            .build().run();
        System.exit(1);
    }
}
