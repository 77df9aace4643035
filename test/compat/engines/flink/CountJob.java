import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * The job of ../workload.ts on a Flink mini-cluster. It resumes from the latest checkpoint of an earlier process.
 * Arguments: bootstrap servers, state directory, transaction naming strategy.
 */
public final class CountJob {
  public static void main(String[] args) throws Exception {
    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics("input")
        .setGroupId("count")
        .setProperty("isolation.level", "read_committed")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    KafkaSink<String> sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("count")
        .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(args[2]))
        .setProperty("transaction.timeout.ms", "900000")
        .setRecordSerializer(KafkaRecordSerializationSchema.builder()
            .setTopic("output")
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .build();

    var environment = StreamExecutionEnvironment.createLocalEnvironment(2, configure(Path.of(args[1])));
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input")
        .map(value -> value + " 1")
        .keyBy(value -> value.split(" ")[0])
        .reduce(CountJob::increment).uid("count")
        .sinkTo(sink).uid("output");
    environment.execute("count");
  }

  private static String increment(String last, String next) {
    return next.substring(0, next.lastIndexOf(' ') + 1) + (Long.parseLong(last.split(" ")[2]) + 1);
  }

  private static Configuration configure(Path directory) throws IOException {
    Path checkpoints = Files.createDirectories(directory.resolve("checkpoints"));
    Configuration config = new Configuration();
    for (String key : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address", "jobmanager.bind-host",
        "taskmanager.host", "taskmanager.bind-host")) config.setString(key, "127.0.0.1");
    config.setString("rest.bind-port", "0");
    config.setString("execution.checkpointing.interval", "2 s");
    config.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
    config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    latestCheckpoint(checkpoints).ifPresent(path -> config.setString("execution.state-recovery.path", path.toUri().toString()));
    return config;
  }

  private static Optional<Path> latestCheckpoint(Path checkpoints) throws IOException {
    try (var files = Files.walk(checkpoints)) {
      return files.filter(file -> file.endsWith("_metadata"))
          .map(Path::getParent)
          .max(Comparator.comparingLong(path -> Long.parseLong(path.getFileName().toString().replace("chk-", ""))));
    }
  }
}
