package suite;

import java.io.*;
import java.util.*;
import org.junit.platform.engine.*;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.*;
import org.junit.platform.launcher.core.*;

/**
 * Runs the classes that worker.ts sends, as lines of "CLASS METHOD_PATTERN", and prints one JSON event per line.
 * It runs one test at a time, because tests replace System.out, the JAAS configuration and other global state.
 */
public final class Worker implements TestExecutionListener {
  static final PrintStream LOG = System.err;
  private static final PrintStream EVENTS = System.out;
  private static final String LIBRARY_FRAME = "\t+at (org.junit|java.base|scala)\\S*\\(.*\n";
  static volatile String currentTest = "";

  private final List<String> failures = new ArrayList<>();
  private TestPlan plan;
  private int caseCount;
  private int rewordedCount;

  public static void main(String[] args) throws Exception {
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    System.setIn(InputStream.nullInputStream());
    // Kafka's own filter would drop the tests that it marks as flaky.
    Launcher launcher = LauncherFactory.create(LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build());
    try {
      for (String line = commands.readLine(); line != null; line = commands.readLine()) {
        System.setOut(LOG);
        String[] words = line.split(" ", 2);
        launcher.execute(request(words[0], words[1]), new Worker());
        Node.stopAll();
        emit(Map.of("kind", "done"));
      }
    } catch (Throwable error) {
      error.printStackTrace(LOG);
    }
    // Failed tests leave threads behind.
    Runtime.getRuntime().halt(0);
  }

  private static LauncherDiscoveryRequest request(String className, String methodPattern) {
    PostDiscoveryFilter filter = test -> FilterResult.includedIf(
        !(test.getSource().orElse(null) instanceof MethodSource method) || method.getMethodName().matches(methodPattern));
    return LauncherDiscoveryRequestBuilder.request()
        .selectors(DiscoverySelectors.selectClass(className))
        .filters(filter, EngineFilter.includeEngines("junit-jupiter"))
        .configurationParameter("junit.jupiter.execution.timeout.default", "180s")
        // Kafka has disabled the only method of this class.
        .configurationParameter("junit.jupiter.conditions.deactivate", className.endsWith(".ConsumerBounceTest") ? "*.DisabledCondition" : "none")
        .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
        .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
        .build();
  }

  @Override
  public void testPlanExecutionStarted(TestPlan started) {
    plan = started;
  }

  @Override
  public void executionStarted(TestIdentifier test) {
    if (isMethod(test)) {
      currentTest = methodOf(test).getJavaClass().getSimpleName() + "#" + methodOf(test).getMethodName();
      failures.clear();
      caseCount = 0;
      rewordedCount = 0;
    }
    Wording.wasIgnored = false;
    Node.wasUsed = Node.isAnyUp();
    if (methodOf(test) != null) emit(Map.of("kind", "started", "method", methodOf(test).getMethodName()));
  }

  @Override
  public void executionFinished(TestIdentifier test, TestExecutionResult result) {
    boolean hasFailed = result.getStatus() == TestExecutionResult.Status.FAILED;
    if (methodOf(test) == null) {
      if (hasFailed) emit(Map.of("kind", "broken", "error", traceOf(result)));
      return;
    }
    // Some classes mix in unit tests of Kafka's own code. They say nothing about a broker, so they are not counted.
    boolean usedBroker = Node.wasUsed || Boolean.getBoolean("suite.control");
    if (hasFailed) {
      caseCount++;
      failures.add(test.getDisplayName() + "\n" + traceOf(result));
    } else if (test.isTest() && usedBroker && result.getStatus() == TestExecutionResult.Status.SUCCESSFUL) {
      caseCount++;
      if (Wording.wasIgnored) rewordedCount++;
    }
    if (isMethod(test)) emit(Map.of("kind", "finished", "caseCount", caseCount, "rewordedCount", rewordedCount, "failures", failures));
  }

  /** A whole method, as opposed to a class or one case of a parameterized method. */
  private boolean isMethod(TestIdentifier test) {
    return methodOf(test) != null && methodOf(plan.getParent(test).orElseThrow()) == null;
  }

  private static MethodSource methodOf(TestIdentifier test) {
    return test.getSource().orElse(null) instanceof MethodSource method ? method : null;
  }

  private static String traceOf(TestExecutionResult result) {
    StringWriter trace = new StringWriter();
    result.getThrowable().ifPresent(error -> error.printStackTrace(new PrintWriter(trace)));
    return trace.toString().replaceAll(LIBRARY_FRAME, "");
  }

  private static void emit(Map<String, ?> event) {
    EVENTS.println(Host.JSON.valueToTree(event).toString());
  }
}
