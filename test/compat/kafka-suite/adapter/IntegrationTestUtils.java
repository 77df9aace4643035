package org.apache.kafka.streams.integration.utils;

import java.io.File;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.*;
import org.apache.kafka.test.TestUtils;

/** Stands in for a helper of the Streams reset tests that Kafka does not publish. It has only the methods that they call. */
public final class IntegrationTestUtils {
  private static final long TIMEOUT_MS = 60_000;

  public static boolean isEmptyConsumerGroup(Admin admin, String group) throws Exception {
    try {
      return admin.describeConsumerGroups(List.of(group)).all().get().get(group).members().isEmpty();
    } catch (ExecutionException error) {
      if (error.getCause() instanceof GroupIdNotFoundException) return true;
      throw error;
    }
  }

  public static void waitForEmptyConsumerGroup(Admin admin, String group, long timeoutMs) throws Exception {
    TestUtils.waitForCondition(() -> isEmptyConsumerGroup(admin, group), timeoutMs, "Expected no members in " + group);
  }

  public static <K, V> void produceKeyValuesSynchronouslyWithTimestamp(
      String topic, Collection<KeyValue<K, V>> records, Properties settings, Long timestamp) throws Exception {
    try (Producer<K, V> producer = new KafkaProducer<>(settings)) {
      for (KeyValue<K, V> record : records) producer.send(new ProducerRecord<>(topic, null, timestamp, record.key, record.value)).get();
    }
  }

  public static void purgeLocalStreamsState(Properties settings) throws Exception {
    Utils.delete(new File(settings.getProperty(StreamsConfig.STATE_DIR_CONFIG)));
  }

  public static void startApplicationAndWaitUntilRunning(KafkaStreams streams) throws Exception {
    streams.start();
    TestUtils.waitForCondition(() -> streams.state() == KafkaStreams.State.RUNNING, TIMEOUT_MS, "Expected the application to run");
  }

  /** The consumer commits when it closes, so the next call continues after these records. */
  public static <K, V> List<KeyValue<K, V>> waitUntilMinKeyValueRecordsReceived(Properties settings, String topic, int count)
      throws Exception {
    List<KeyValue<K, V>> received = new ArrayList<>();
    try (Consumer<K, V> consumer = new KafkaConsumer<>(settings)) {
      consumer.subscribe(List.of(topic));
      TestUtils.waitForCondition(() -> {
        consumer.poll(Duration.ofMillis(100)).forEach(record -> received.add(KeyValue.pair(record.key(), record.value())));
        return received.size() >= count;
      }, TIMEOUT_MS, () -> "Expected " + count + " records in " + topic + ", but received " + received);
    }
    return received;
  }
}
