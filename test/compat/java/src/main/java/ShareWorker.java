import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The share_* commands of support/driver.ts. */
final class ShareWorker {
  private static final long WORK_MS_MAX = 60_000;

  private final KafkaShareConsumer<String, String> consumer;
  private final boolean isImplicit;
  private final Set<Long> renewed = new HashSet<>();

  ShareWorker(Map<String, Object> connection, String group, String topic, boolean isImplicit) {
    Map<String, Object> config = new HashMap<>(connection);
    config.put("group.id", group);
    config.put("share.acknowledgement.mode", isImplicit ? "implicit" : "explicit");
    this.isImplicit = isImplicit;
    consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
  }

  List<String> work(int count) {
    List<String> handled = new ArrayList<>();
    long endMs = System.currentTimeMillis() + WORK_MS_MAX;
    while (handled.size() < count && System.currentTimeMillis() < endMs) {
      for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
        AcknowledgeType type = typeFor(record);
        if (!isImplicit) consumer.acknowledge(record, type);
        // The next poll returns a renewed record again.
        if (type != AcknowledgeType.RENEW) handled.add(record.value() + " " + record.deliveryCount().orElseThrow());
      }
      for (Optional<KafkaException> error : consumer.commitSync().values()) {
        if (error.isPresent()) throw error.get();
      }
    }
    return handled;
  }

  void close() {
    consumer.close();
  }

  private AcknowledgeType typeFor(ConsumerRecord<String, String> record) {
    return switch (record.value()) {
      case "release" -> AcknowledgeType.RELEASE;
      case "reject" -> AcknowledgeType.REJECT;
      case "retry" -> record.deliveryCount().orElseThrow() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
      case "renew" -> renewed.add(record.offset()) ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
      default -> AcknowledgeType.ACCEPT;
    };
  }
}
