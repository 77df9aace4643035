package suite;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import kafka.server.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.BrokerState;

/** A Millrace node in place of a BrokerServer, a ControllerServer or both. */
public final class Node {
  // Below the ephemeral range. The JVM has a network namespace of its own, so these ports are free.
  private static final int FIRST_PORT = 12_000;
  private static final int PORT_COUNT = 20_000;
  private static final AtomicInteger PORTS_USED = new AtomicInteger();
  private static final Map<String, Node> ALL = new ConcurrentHashMap<>();

  /** Whether a node ran during the current case. Worker resets it. */
  static volatile boolean wasUsed;

  final String clusterId;
  /** By listener name. A node keeps its ports across restarts. */
  final Map<String, Integer> ports = new ConcurrentHashMap<>();
  volatile KafkaConfig config;
  private final String name;
  private volatile boolean isUp;
  private Admin admin;

  private Node(String clusterId, String name) {
    this.clusterId = clusterId;
    this.name = name;
  }

  /** The body of every server method that Patch diverts. */
  public static Object call(Object server, String method, Class<?> returnType, Object[] args) throws Exception {
    SharedServer shared = sharedServerOf(server);
    Node node = of(shared.clusterId(), shared.nodeId());
    switch (method) {
      case "startup":
        node.start(shared.brokerConfig());
        if (server instanceof ControllerServer controller) {
          controller.socketServerFirstBoundPortFuture().complete(node.port(node.config.controllerListenerNames().get(0)));
        }
        return null;
      case "shutdown":
        node.stop();
        return null;
      case "awaitShutdown":
        return null;
      case "isShutdown":
        return !node.isUp;
      case "brokerState":
        return node.isUp ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
      case "boundPort":
        return node.port(((ListenerName) args[0]).value());
      default:
        return new Internals(node).component(method, returnType);
    }
  }

  static Node of(String clusterId, int nodeId) {
    return ALL.computeIfAbsent(clusterId + "/" + nodeId, name -> new Node(clusterId, name));
  }

  static boolean isAnyUp() {
    return ALL.values().stream().anyMatch(node -> node.isUp);
  }

  static void stopAll() throws IOException {
    for (Node node : ALL.values()) node.stop();
    ALL.clear();
  }

  int port(String listener) {
    return ports.computeIfAbsent(listener.toUpperCase(Locale.ROOT), key -> FIRST_PORT + PORTS_USED.incrementAndGet() % PORT_COUNT);
  }

  JsonNode image() throws IOException {
    return Host.ask("image", name, Map.of());
  }

  JsonNode replica(TopicPartition partition) throws IOException {
    return Host.ask("replica", name, Map.of("topic", partition.topic(), "index", partition.partition()));
  }

  /** A super user, for tests that write ACLs straight to the authorizer. */
  synchronized Admin admin() {
    if (admin != null) return admin;
    Node broker = ALL.values().stream()
        .filter(node -> node.clusterId.equals(clusterId) && node.isUp && node.ports.containsKey(Security.LISTENER))
        .findFirst()
        .orElseThrow();
    admin = Admin.create(Security.superUserConfig(broker.port(Security.LISTENER)));
    return admin;
  }

  private synchronized void start(KafkaConfig given) throws Exception {
    if (isUp) return;
    wasUsed = true;
    config = given;
    // Test helpers list these directories.
    given.logDirs().forEach(path -> new File(path).mkdirs());
    Settings settings = new Settings(this);
    isUp = true;
    Host.ask("start", name, Map.of("settings", settings.values, "logins", settings.logins, "test", Worker.currentTest));
  }

  synchronized void stop() throws IOException {
    if (!isUp) return;
    isUp = false;
    if (admin != null) admin.close(Duration.ZERO);
    admin = null;
    Host.ask("stop", name, Map.of("handsOver", config.getBoolean("controlled.shutdown.enable")));
  }

  private static SharedServer sharedServerOf(Object server) {
    if (server instanceof BrokerServer broker) return broker.sharedServer();
    if (server instanceof ControllerServer controller) return controller.sharedServer();
    return (SharedServer) server;
  }
}
