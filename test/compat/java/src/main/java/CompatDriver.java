/*
 * Apache Kafka's Java client for the compatibility tests: the protocol of lines is drawn in support/driver.ts.
 */
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class CompatDriver {
  private static final Gson GSON = new GsonBuilder().serializeNulls().create();
  private static final Duration POLL = Duration.ofMillis(100);
  private static final long READ_MS_MAX = 30_000;

  private Map<String, Object> connection;
  private final boolean isReadCommitted;
  private final String protocol;
  /** A class name for partition.assignment.strategy; null for the default. */
  private final String assignor;
  private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
  private KafkaProducer<String, String> transactional;
  private Admin admin;
  private ShareWorker shareWorker;
  private KafkaConsumer<String, String> member;
  private final ArrayDeque<ConsumerRecord<String, String>> waiting = new ArrayDeque<>();
  private final Map<TopicPartition, OffsetAndMetadata> taken = new HashMap<>();

  private CompatDriver(JsonObject settings) {
    List<String> brokers = new ArrayList<>();
    settings.getAsJsonArray("bootstrap").forEach(each -> brokers.add(each.getAsString()));
    connection = Map.of("bootstrap.servers", String.join(",", brokers));
    isReadCommitted = settings.has("readCommitted") && settings.get("readCommitted").getAsBoolean();
    protocol = settings.get("protocol").getAsString();
    assignor = settings.has("assignor") ? settings.get("assignor").getAsString() : null;
  }

  public static void main(String[] args) throws Exception {
    CompatDriver driver = new CompatDriver(JsonParser.parseString(args[0]).getAsJsonObject());
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      JsonObject answer = new JsonObject();
      try {
        answer.add("value", GSON.toJsonTree(driver.run(JsonParser.parseString(line).getAsJsonObject())));
      } catch (Exception exception) {
        answer.addProperty("error", exception.toString());
      }
      System.out.println(GSON.toJson(answer));
    }
    driver.close();
  }

  private Object run(JsonObject command) throws Exception {
    String topic = command.has("topic") ? command.get("topic").getAsString() : null;
    switch (command.get("do").getAsString()) {
      case "connect":
        List<Integer> ids = admin().describeCluster().nodes().get().stream().map(Node::id).toList();
        return Map.of("version", version(), "brokers", ids);
      case "create_topic":
        short replicas = command.get("replicas").getAsShort();
        admin().createTopics(List.of(new NewTopic(topic, command.get("partitions").getAsInt(), replicas))).all().get();
        return null;
      case "describe_topic":
        try {
          return admin().describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size();
        } catch (ExecutionException exception) {
          if (exception.getCause() instanceof UnknownTopicOrPartitionException) return null;
          throw exception;
        }
      case "delete_topic":
        admin().deleteTopics(List.of(topic)).all().get();
        return null;
      case "produce":
        return produce(topic, command);
      case "read":
        return read(new TopicPartition(topic, command.get("partition").getAsInt()), command);
      case "assign":
        member = consumer(null);
        member.assign(IntStream.range(0, command.get("count").getAsInt()).mapToObj(index -> new TopicPartition(topic, index)).toList());
        return null;
      case "join":
        member = consumer(command.get("group").getAsString());
        member.subscribe(List.of(topic));
        return null;
      case "owned":
        poll(() -> member.assignment().size() == command.get("count").getAsInt(), command.get("ms").getAsLong());
        return member.assignment().stream().map(TopicPartition::partition).toList();
      case "take":
        return take(command.get("count").getAsInt(), command.get("ms").getAsLong());
      case "commit":
        member.commitSync(taken);
        // A later commit would otherwise rewind partitions that have moved to another member.
        taken.clear();
        return null;
      case "leave":
        leave();
        return null;
      case "secure":
        close();
        connection = GSON.fromJson(command.get("security"), Security.class).toConfig();
        return null;
      case "share_join":
        shareWorker = new ShareWorker(connection, command.get("group").getAsString(), topic, command.get("implicit").getAsBoolean());
        return null;
      case "share_work":
        return shareWorker.work(command.get("count").getAsInt());
      case "share_leave":
        shareWorker.close();
        return null;
      case "txn_init":
        initTransactions(command);
        return null;
      case "txn_send":
        transactional.beginTransaction();
        if (send(transactional, topic, command).contains(null)) throw new IOException("Cannot send all records");
        return null;
      case "txn_end":
        endTransaction(command);
        return null;
      case "txn_copy":
        copy(topic, command);
        return null;
      default:
        throw new IllegalArgumentException("no such command: " + command);
    }
  }

  private void initTransactions(JsonObject command) {
    if (transactional != null) transactional.close();
    Map<String, Object> config = new HashMap<>(connection);
    config.put("transactional.id", command.get("id").getAsString());
    transactional = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    transactional.initTransactions();
  }

  private void endTransaction(JsonObject command) {
    if (command.get("commit").getAsBoolean()) transactional.commitTransaction();
    else transactional.abortTransaction();
  }

  private void copy(String topic, JsonObject command) {
    initTransactions(command);
    member = consumer(command.get("group").getAsString());
    member.subscribe(List.of(topic));
    transactional.beginTransaction();
    for (var record : take(command.get("count").getAsInt(), READ_MS_MAX))
      transactional.send(new ProducerRecord<>(command.get("target").getAsString(), (String) record.get("value")));
    transactional.flush();
    transactional.sendOffsetsToTransaction(taken, member.groupMetadata());
    endTransaction(command);
    leave();
  }

  private void leave() {
    member.close();
    member = null;
    taken.clear();
    waiting.clear();
  }

  private List<Long> produce(String topic, JsonObject command) throws InterruptedException {
    String codec = command.get("codec").getAsString();
    boolean isIdempotent = command.get("idempotent").getAsBoolean();
    KafkaProducer<String, String> producer = producers.computeIfAbsent(codec + isIdempotent, key -> {
      Map<String, Object> config = new HashMap<>(connection);
      config.put("acks", "all");
      config.put("compression.type", codec);
      config.put("enable.idempotence", isIdempotent);
      return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    });
    return send(producer, topic, command);
  }

  private static List<Long> send(KafkaProducer<String, String> producer, String topic, JsonObject command)
      throws InterruptedException {
    List<Future<RecordMetadata>> sends = new ArrayList<>();
    for (var each : command.getAsJsonArray("records")) {
      JsonObject record = each.getAsJsonObject();
      int partition = record.get("partition").getAsInt();
      sends.add(producer.send(new ProducerRecord<>(topic, partition, null, record.get("value").getAsString())));
    }
    producer.flush();
    List<Long> offsets = new ArrayList<>();
    for (Future<RecordMetadata> send : sends) {
      try {
        offsets.add(send.get().offset());
      } catch (ExecutionException exception) {
        System.err.println(exception.getCause());
        offsets.add(null);
      }
    }
    return offsets;
  }

  private List<Map<String, Object>> read(TopicPartition partition, JsonObject command) {
    JsonObject from = command.getAsJsonObject("from");
    int count = command.get("count").getAsInt();
    List<Map<String, Object>> records = new ArrayList<>();
    try (KafkaConsumer<String, String> consumer = consumer(null)) {
      consumer.assign(List.of(partition));
      long offset = from.has("offset")
          ? from.get("offset").getAsLong()
          : consumer.offsetsForTimes(Map.of(partition, from.get("time").getAsLong())).get(partition).offset();
      consumer.seek(partition, offset);
      long end = System.nanoTime() + READ_MS_MAX * 1_000_000;
      while (records.size() < count && System.nanoTime() < end) {
        for (ConsumerRecord<String, String> record : consumer.poll(POLL))
          if (records.size() < count) records.add(toMap(record));
      }
    }
    return records;
  }

  private List<Map<String, Object>> take(int count, long ms) {
    poll(() -> waiting.size() >= count, ms);
    List<Map<String, Object>> records = new ArrayList<>();
    while (records.size() < count && !waiting.isEmpty()) {
      ConsumerRecord<String, String> record = waiting.remove();
      taken.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
      records.add(toMap(record));
    }
    return records;
  }

  /** Polls until something holds, at most `ms`. */
  private void poll(BooleanSupplier until, long ms) {
    long end = System.nanoTime() + ms * 1_000_000;
    while (!until.getAsBoolean() && System.nanoTime() < end) member.poll(POLL).forEach(waiting::add);
  }

  private KafkaConsumer<String, String> consumer(String group) {
    Map<String, Object> config = new HashMap<>(connection);
    if (isReadCommitted) config.put("isolation.level", "read_committed");
    config.put("enable.auto.commit", false);
    config.put("auto.offset.reset", "earliest");
    if (group != null) {
      config.put("group.id", group);
      config.put("group.protocol", protocol);
      if (protocol.equals("classic")) {
        config.put("heartbeat.interval.ms", 500);
        config.put("session.timeout.ms", 10_000);
        if (assignor != null) config.put("partition.assignment.strategy", assignor);
      }
    }
    return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
  }

  private Admin admin() {
    if (admin == null) admin = Admin.create(connection);
    return admin;
  }

  private static Map<String, Object> toMap(ConsumerRecord<String, String> record) {
    return Map.of("partition", record.partition(), "offset", record.offset(), "value", record.value());
  }

  private static String version() throws IOException {
    Properties properties = new Properties();
    try (InputStream stream = Admin.class.getResourceAsStream("/kafka/kafka-version.properties")) {
      properties.load(stream);
    }
    return properties.getProperty("version");
  }

  private void close() {
    if (member != null) member.close();
    producers.values().forEach(KafkaProducer::close);
    producers.clear();
    if (transactional != null) transactional.close();
    if (admin != null) admin.close();
    admin = null;
  }
}
