import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Scanner;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/**
 * Formats and starts one Kafka node per properties file, as StorageTool and kafka.Kafka do. The nodes share one JVM, so
 * that classes are loaded once. Prints "ready", then runs until standard input ends. A line of input names a node to stop.
 */
public class KafkaNodes {
  public static void main(String[] files) throws Exception {
    String clusterId = Uuid.randomUuid().toString();
    List<KafkaRaftServer> servers = new ArrayList<>();
    List<Thread> starting = new ArrayList<>();
    Thread.currentThread().setUncaughtExceptionHandler(KafkaNodes::fail);
    for (String file : files) {
      String[] format = {"format", "--cluster-id", clusterId, "--config", file};
      if (StorageTool.execute(format, System.out) != 0) {
        throw new IllegalStateException("Cannot run StorageTool " + Arrays.toString(format));
      }
      KafkaRaftServer server = new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(file), false), Time.SYSTEM);
      servers.add(server);
      Thread thread = new Thread(server::startup);
      thread.setUncaughtExceptionHandler(KafkaNodes::fail);
      starting.add(thread);
    }
    // Concurrently: startup() returns only after the quorum has elected a leader.
    for (Thread thread : starting) thread.start();
    for (Thread thread : starting) thread.join();
    System.out.println("ready");
    for (Scanner input = new Scanner(System.in); input.hasNextInt(); ) {
      int nodeId = input.nextInt();
      servers.get(nodeId - 1).shutdown();
      System.out.println("stopped " + nodeId);
    }
    Runtime.getRuntime().halt(0);
  }

  private static void fail(Thread thread, Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }
}
