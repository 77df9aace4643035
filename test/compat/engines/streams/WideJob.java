import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** Repartitions and counts, so it has two tasks for each partition of app-input. Argument: a properties file. */
public final class WideJob {
  public static void main(String[] args) throws Exception {
    Properties config = new Properties();
    config.load(new FileReader(args[0]));
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);

    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream("app-input")
        .groupBy((key, value) -> value)
        .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
        .toStream()
        .map((key, count) -> org.apache.kafka.streams.KeyValue.pair(key, key))
        .to("app-copy.app-input");
    new KafkaStreams(builder.build(), config).start();
  }
}
