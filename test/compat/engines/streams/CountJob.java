import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** The job of ../workload.ts in Kafka Streams. Arguments: bootstrap servers, state directory. */
public final class CountJob {
  public static void main(String[] args) {
    Properties config = new Properties();
    config.put("bootstrap.servers", args[0]);
    config.put("state.dir", args[1]);
    config.put("application.id", "count");
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("replication.factor", 3);
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    // Emit every update, and keep transactions open long enough for a kill to interrupt one.
    config.put("statestore.cache.max.bytes", 0);
    config.put("commit.interval.ms", 1000);
    config.put("session.timeout.ms", 6000);
    config.put("heartbeat.interval.ms", 1000);

    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream("input")
        .groupBy((key, value) -> value.split(" ")[0])
        .aggregate(() -> "- - 0", (key, value, last) -> value + " " + (Long.parseLong(last.split(" ")[2]) + 1))
        .toStream()
        .to("output");

    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    // A broker failure must not be fatal to the application, so the test fails if a worker exits.
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
  }
}
