import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with Testcontainers' Kafka module, prints its address, and stops it when standard input ends. */
public class StartKafka {
  public static void main(String[] args) throws Exception {
    var image = DockerImageName.parse(args[0]).asCompatibleSubstituteFor("apache/kafka");
    try (var kafka = new KafkaContainer(image)) {
      kafka.withLogConsumer(frame -> System.err.print(frame.getUtf8String()));
      kafka.start();
      System.out.println(kafka.getBootstrapServers());
      System.in.readAllBytes();
    }
  }
}
