package suite;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.metadata.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.image.*;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.server.common.*;

/** Converts a node's metadata image, as host.ts sends it, to Kafka's classes. */
final class Images {
  private static final int BASE64_UUID_LENGTH = 22;

  static KRaftMetadataCache cacheOf(JsonNode image, int nodeId) {
    MetadataDelta delta = new MetadataDelta.Builder().setImage(MetadataImage.EMPTY).build();
    delta.replay(new FeatureLevelRecord().setName("metadata.version").setFeatureLevel(MetadataVersion.latestProduction().featureLevel()));
    for (JsonNode broker : image.get("brokers")) addBroker(delta, broker);
    for (JsonNode topic : image.get("topics")) addTopic(delta, topic);
    for (JsonNode resource : image.get("configs")) addConfigs(delta, resource);
    KRaftMetadataCache cache = new KRaftMetadataCache(nodeId, () -> KRaftVersion.KRAFT_VERSION_0);
    cache.setImage(delta.apply(new MetadataProvenance(image.get("endOffset").asLong() - 1, 0, 0, true)));
    return cache;
  }

  static List<AclBinding> aclsOf(JsonNode image) {
    return image.get("acls").valueStream().map(Images::binding).toList();
  }

  private static AclBinding binding(JsonNode acl) {
    var pattern = new ResourcePattern(
        ResourceType.fromCode((byte) acl.get("resourceType").asInt()),
        acl.get("resourceName").asText(),
        PatternType.fromCode((byte) acl.get("patternType").asInt()));
    var entry = new AccessControlEntry(
        acl.get("principal").asText(),
        acl.get("host").asText(),
        AclOperation.fromCode((byte) acl.get("operation").asInt()),
        AclPermissionType.fromCode((byte) acl.get("permissionType").asInt()));
    return new AclBinding(pattern, entry);
  }

  private static void addBroker(MetadataDelta delta, JsonNode broker) {
    var record = new RegisterBrokerRecord()
        .setBrokerId(broker.get("id").asInt())
        .setBrokerEpoch(broker.get("epoch").asLong())
        .setFenced(broker.get("isFenced").asBoolean())
        .setRack(broker.get("rack").textValue());
    for (JsonNode listener : broker.get("listeners")) {
      record.endPoints().add(new RegisterBrokerRecord.BrokerEndpoint()
          .setName(listener.get("name").asText())
          .setHost(listener.get("host").asText())
          .setPort(listener.get("port").asInt()));
    }
    delta.replay(record);
  }

  private static void addTopic(MetadataDelta delta, JsonNode topic) {
    Uuid id = uuid(topic.get("id").asText());
    delta.replay(new TopicRecord().setName(topic.get("name").asText()).setTopicId(id));
    int index = 0;
    for (JsonNode partition : topic.get("partitions")) {
      delta.replay(new PartitionRecord()
          .setTopicId(id)
          .setPartitionId(index++)
          .setLeader(partition.get("leader").asInt(-1))
          .setLeaderEpoch(partition.get("leaderEpoch").asInt())
          .setPartitionEpoch(partition.get("partitionEpoch").asInt())
          .setReplicas(numbers(partition.get("replicas")))
          .setIsr(numbers(partition.get("isr"))));
    }
  }

  /** A resource is ["TYPE:NAME", {key: value}]. */
  private static void addConfigs(MetadataDelta delta, JsonNode resource) {
    String[] key = resource.get(0).asText().split(":", 2);
    resource.get(1).forEachEntry((name, value) -> delta.replay(
        new ConfigRecord().setResourceType(Byte.parseByte(key[0])).setResourceName(key[1]).setName(name).setValue(value.asText())));
  }

  private static List<Integer> numbers(JsonNode list) {
    return list.valueStream().map(JsonNode::asInt).toList();
  }

  private static Uuid uuid(String text) {
    if (text.length() == BASE64_UUID_LENGTH) return Uuid.fromString(text);
    String hex = text.replace("-", "");
    return new Uuid(Long.parseUnsignedLong(hex.substring(0, 16), 16), Long.parseUnsignedLong(hex.substring(16), 16));
  }
}
