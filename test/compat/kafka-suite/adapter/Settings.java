package suite;

import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.config.types.Password;
import scala.jdk.javaapi.CollectionConverters;

/** The settings of a Millrace node: those that the test gave to Kafka, with fixed ports and Millrace's way of securing a cluster. */
final class Settings {
  private static final List<String> PLUGIN_KEYS = List.of(
      "create.topic.policy.class.name", "alter.config.policy.class.name", "client.quota.callback.class", "remote.log.storage.manager.class.name");

  /** A port that logs each connection in as one user, and forwards it to the target port. */
  record Login(int port, int targetPort, String user) {}

  final Map<String, String> values = new TreeMap<>();
  final List<Login> logins = new ArrayList<>();
  private final Node node;
  private final List<String> bound = new ArrayList<>();
  private final List<String> advertised = new ArrayList<>();
  private final Map<String, String> protocols = new TreeMap<>();

  Settings(Node node) throws Exception {
    this.node = node;
    node.config.originals().forEach((key, value) -> values.put(key, text(value)));
    for (String key : PLUGIN_KEYS) {
      if (values.containsKey(key)) throw new NeedsKafka(key);
    }
    setListeners();
    setVoters();
    Security.translate(values, logins, protocols.values());
    values.remove("log.dirs");
    values.remove("metadata.log.dir");
    // The directory itself may have been formatted for Kafka. The test deletes it.
    values.put("log.dir", node.config.metadataLogDir() + "/millrace");
    values.put("cluster.id", node.clusterId);
    values.put("cluster.secret", "only-for-this-test-suite");
    // Kafka's behaviours that are opt-in.
    values.put("controller.listener.clients.enable", "true");
    values.put("group.coordinator.rebalance.protocols.enforce", "true");
    values.put("producer.id.random.start.enable", "false");
    values.put("dynamic.keystore.directories", "/tmp,/temp");
    if (Worker.currentTest.startsWith("Fetch")) values.put("follower.fetch.without.rack.enable", "true");
    // Tests wait for Kafka's default.
    values.putIfAbsent("transaction.state.log.num.partitions", "50");
    // All nodes share one event loop on a busy machine.
    values.putIfAbsent("controller.quorum.fetch.timeout.ms", "10000");
  }

  private void setListeners() throws Exception {
    for (Endpoint endpoint : CollectionConverters.asJava(node.config.listeners())) addListener(endpoint);
    for (String name : node.config.controllerListenerNames()) protocols.put(name, "PLAINTEXT");
    boolean isSecured = Security.hasAuthorizer(node.config) || protocols.values().stream().anyMatch(name -> !name.equals("PLAINTEXT"));
    if (isSecured) values.merge("super.users", "User:" + Security.USER, (given, added) -> given + ";" + added);
    if (isSecured && values.get("process.roles").contains("broker")) {
      values.remove("security.inter.broker.protocol");
      values.put("inter.broker.listener.name", Security.LISTENER);
      protocols.put(Security.LISTENER, "SASL_PLAINTEXT");
      bound.add(Security.LISTENER + "://127.0.0.1:" + node.port(Security.LISTENER));
    }
    values.put("listeners", text(bound));
    values.put("advertised.listeners", text(advertised));
    values.put("listener.security.protocol.map", text(protocols.entrySet()).replace('=', ':'));
  }

  private void addListener(Endpoint endpoint) throws Exception {
    String name = endpoint.listener();
    boolean isForClients = !node.config.controllerListenerNames().contains(name);
    if (isForClients && endpoint.port() > 0) node.ports.put(name, endpoint.port());
    String user = isForClients ? Security.findBuiltUser(values, endpoint) : null;
    int boundPort = node.port(user == null ? name : name + "-login");
    if (user != null) logins.add(new Login(node.port(name), boundPort, user));
    protocols.put(name, user == null ? endpoint.securityProtocol().name : "SASL_PLAINTEXT");
    bound.add(name + "://127.0.0.1:" + boundPort);
    advertised.add(Arrays.stream(values.getOrDefault("advertised.listeners", "").split(" *, *"))
        .filter(given -> given.startsWith(name + "://") && !given.contains("://localhost:"))
        .findFirst()
        .orElse(name + "://localhost:" + node.port(name)));
  }

  private void setVoters() {
    String given = values.getOrDefault("controller.quorum.voters", "");
    if (given.isEmpty()) throw new NeedsKafka("a quorum that Kafka's storage formatter defines");
    List<String> voters = new ArrayList<>();
    for (String voter : given.split(",")) {
      int id = Integer.parseInt(voter.split("@")[0]);
      voters.add(id + "@127.0.0.1:" + Node.of(node.clusterId, id).port(node.config.controllerListenerNames().get(0)));
    }
    values.put("controller.quorum.voters", text(voters));
  }

  private static String text(Object value) {
    if (value instanceof Password password) return password.value();
    if (value instanceof Class<?> type) return type.getName();
    if (value instanceof Collection<?> list) return list.stream().map(Settings::text).collect(Collectors.joining(","));
    return String.valueOf(value);
  }
}
