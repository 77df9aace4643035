package suite;

import static java.util.concurrent.CompletableFuture.completedFuture;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Method;
import java.util.*;
import kafka.cluster.Partition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.server.authorizer.*;
import org.apache.kafka.storage.internals.log.*;
import scala.Option;

/** Answers what tests ask of a broker's objects from the state of the Millrace node. Any other call throws NeedsKafka. */
record Internals(Node node) {
  Object component(String name, Class<?> type) {
    return switch (name) {
      case "metadataCache" -> Proxies.create(KRaftMetadataCache.class, (method, args) -> method.invoke(cache(), args));
      case "authorizerPlugin" -> Security.hasAuthorizer(node.config)
          ? Option.apply(Plugin.wrapInstance(Proxies.create(Authorizer.class, this::callAuthorizer), null, "authorizer.class.name"))
          : Option.empty();
      default -> Proxies.create(type, this::callComponent);
    };
  }

  private Object callComponent(Method method, Object[] args) throws Exception {
    Class<?> type = method.getReturnType();
    return switch (method.getName()) {
      case "metadataCache", "authorizerPlugin", "replicatedLog", "raftLog", "client", "logManager", "replicaManager" -> component(method.getName(), type);
      case "clusterId" -> node.clusterId;
      case "config" -> node.config;
      case "boundPort" -> node.port(((ListenerName) args[0]).value());
      case "findAllTopicIds" -> completedFuture(new HashMap<>(cache().topicNamesToIds()));
      case "findTopicIds" -> completedFuture(topicIds((Collection<?>) args[1]));
      case "isConsumerGroupProtocolEnabled" -> true;
      case "leaderAndEpoch" -> quorumLeader(node.image());
      // Of the Raft client, to force an election.
      case "shutdown" -> {
        if (method.getDeclaringClass() != KafkaRaftClient.class) throw new NeedsKafka(method);
        node.stop();
        yield completedFuture(null);
      }
      case "isActive" -> node.image().get("isActive").asBoolean();
      // A node has started only when it is ready.
      case "waitForReadyBrokers", "initialUnfenceFuture" -> completedFuture(null);
      case "endOffset" -> type.getConstructor(long.class).newInstance(node.image().get("endOffset").asLong());
      case "lastAppliedOffset" -> node.image().get("endOffset").asLong() - 1;
      // Helpers look in them for Kafka's checkpoint files.
      case "liveLogDirs" -> type.isAssignableFrom(List.class) ? List.of() : scala.collection.immutable.Nil$.MODULE$;
      case "groupMetadataTopicConfigs", "transactionTopicConfigs", "transactionStateTopicConfigs" -> compacted();
      case "onlinePartition" -> optional(method, findReplica(Partition.class, (TopicPartition) args[0]));
      case "getLog", "localLog" -> optional(method, findReplica(UnifiedLog.class, (TopicPartition) args[0]));
      case "localLogOrException", "getPartitionOrException" -> findReplica(type, (TopicPartition) args[0]);
      default -> throw new NeedsKafka(method);
    };
  }

  private Object findReplica(Class<?> type, TopicPartition partition) throws Exception {
    return node.replica(partition).isNull() ? null : Proxies.create(type, (method, args) -> callReplica(method, partition));
  }

  private Object callReplica(Method method, TopicPartition partition) throws Exception {
    JsonNode replica = node.replica(partition);
    boolean isLeader = replica.path("isLeader").asBoolean();
    return switch (method.getName()) {
      case "logStartOffset", "logEndOffset", "highWatermark", "lastStableOffset", "size" -> replica.path(method.getName()).asLong(-1);
      case "isLeader" -> isLeader;
      case "getLeaderEpoch" -> replica.path("leaderEpoch").asInt();
      case "leaderLogIfLocal" -> optional(method, isLeader ? findReplica(UnifiedLog.class, partition) : null);
      case "leaderIdIfLocal" -> optional(method, isLeader ? node.config.nodeId() : null);
      case "leaderReplicaIdOpt" -> optional(method, cache().getLeaderAndIsr(partition.topic(), partition.partition()).orElseThrow().leader());
      case "log" -> optional(method, findReplica(UnifiedLog.class, partition));
      case "localLogOrException" -> findReplica(UnifiedLog.class, partition);
      default -> throw new NeedsKafka(method);
    };
  }

  @SuppressWarnings("unchecked")
  private Object callAuthorizer(Method method, Object[] args) throws Exception {
    switch (method.getName()) {
      case "acls":
        return Images.aclsOf(node.image()).stream().filter(((AclBindingFilter) args[0])::matches).toList();
      case "createAcls":
        List<AclBinding> bindings = (List<AclBinding>) args[1];
        node.admin().createAcls(bindings).all().get();
        return Collections.nCopies(bindings.size(), completedFuture(AclCreateResult.SUCCESS));
      case "deleteAcls":
        List<Object> results = new ArrayList<>();
        for (AclBindingFilter filter : (List<AclBindingFilter>) args[1]) {
          Collection<AclBinding> deleted = node.admin().deleteAcls(List.of(filter)).all().get();
          results.add(completedFuture(new AclDeleteResult(deleted.stream().map(AclDeleteResult.AclBindingDeleteResult::new).toList())));
        }
        return results;
      default:
        throw new NeedsKafka(method);
    }
  }

  private Map<Object, Object> topicIds(Collection<?> names) throws Exception {
    KRaftMetadataCache cache = cache();
    Map<Object, Object> ids = new HashMap<>();
    for (Object name : names) ids.put(name, ResultOrError.of(cache.getTopicId((String) name)));
    return ids;
  }

  private KRaftMetadataCache cache() throws Exception {
    return Images.cacheOf(node.image(), node.config.nodeId());
  }

  private static LeaderAndEpoch quorumLeader(JsonNode image) {
    JsonNode id = image.path("leaderId");
    return new LeaderAndEpoch(id.isInt() ? OptionalInt.of(id.asInt()) : OptionalInt.empty(), image.get("epoch").asInt());
  }

  private static Properties compacted() {
    Properties configs = new Properties();
    configs.put("cleanup.policy", "compact");
    return configs;
  }

  /** Java's Optional or Scala's Option, whichever the method returns. */
  private static Object optional(Method method, Object value) {
    return method.getReturnType() == Optional.class ? Optional.ofNullable(value) : Option.apply(value);
  }
}
