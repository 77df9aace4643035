package org.apache.kafka.streams.integration.utils;

import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.server.util.MockTime;
import org.apache.kafka.test.TestUtils;

/** Stands in for a helper of the Streams reset tests that Kafka does not publish. Connect's published cluster does the work. */
public final class EmbeddedKafkaCluster extends org.apache.kafka.connect.util.clusters.EmbeddedKafkaCluster {
  private static final long TIMEOUT_MS = 30_000;

  public final MockTime time = new MockTime();

  public EmbeddedKafkaCluster(int brokerCount, Properties settings) {
    super(brokerCount, withDefaults(settings));
  }

  private static Properties withDefaults(Properties settings) {
    // The tests use sessions of two seconds.
    settings.putIfAbsent("group.min.session.timeout.ms", "1");
    settings.putIfAbsent("offsets.topic.num.partitions", "5");
    return settings;
  }

  public void createTopics(String... names) {
    for (String name : names) createTopic(name);
  }

  public Set<String> getAllTopicsInCluster() throws Exception {
    try (Admin admin = createAdminClient()) {
      return admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
    }
  }

  public void deleteAllTopics() throws Exception {
    try (Admin admin = createAdminClient()) {
      admin.deleteTopics(admin.listTopics().names().get()).all().get();
    }
    waitForRemainingTopics(TIMEOUT_MS, "__consumer_offsets");
  }

  public void waitForRemainingTopics(long timeoutMs, String... names) throws Exception {
    TestUtils.waitForCondition(() -> getAllTopicsInCluster().equals(Set.of(names)), timeoutMs, "Expected exactly " + List.of(names));
  }
}
