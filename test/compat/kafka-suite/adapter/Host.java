package suite;

import com.fasterxml.jackson.databind.*;
import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;

/** The pipe to host.ts, the Node.js process that runs this JVM's Millrace nodes. */
final class Host {
  static final ObjectMapper JSON = new ObjectMapper();
  private static final int REPLY_TIMEOUT_SECONDS = 90;
  private static final Map<Integer, CompletableFuture<JsonNode>> PENDING = new ConcurrentHashMap<>();
  private static final AtomicInteger IDS = new AtomicInteger();
  private static PrintStream requests;

  static JsonNode ask(String operation, String node, Map<String, ?> fields) throws IOException {
    int id = IDS.incrementAndGet();
    Map<String, Object> request = new HashMap<>(fields);
    request.putAll(Map.of("id", id, "operation", operation, "node", node));
    CompletableFuture<JsonNode> pending = new CompletableFuture<>();
    PENDING.put(id, pending);
    pipe().println(JSON.writeValueAsString(request));
    JsonNode reply = pending.orTimeout(REPLY_TIMEOUT_SECONDS, TimeUnit.SECONDS).join();
    if (reply.has("error")) throw new IllegalStateException("Millrace " + operation + ": " + reply.get("error").asText());
    return reply.path("value");
  }

  private static synchronized PrintStream pipe() throws IOException {
    if (requests != null) return requests;
    Process process = new ProcessBuilder("node", "--min-semi-space-size=32", System.getProperty("suite.host"))
        .redirectError(ProcessBuilder.Redirect.INHERIT)
        .start();
    new Thread(() -> readReplies(process), "suite-host").start();
    requests = new PrintStream(process.getOutputStream(), true);
    return requests;
  }

  /** If the host crashes, so does this JVM: the runner then fails the current test and starts another. */
  private static void readReplies(Process process) {
    try (BufferedReader replies = process.inputReader()) {
      for (String line = replies.readLine(); line != null; line = replies.readLine()) {
        JsonNode reply = JSON.readTree(line);
        PENDING.remove(reply.get("id").asInt()).complete(reply);
      }
    } catch (IOException error) {
      error.printStackTrace(Worker.LOG);
    }
    Runtime.getRuntime().halt(1);
  }
}
