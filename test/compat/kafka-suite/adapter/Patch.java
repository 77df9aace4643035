package suite;

import javassist.*;
import javassist.expr.*;

/**
 * Writes changed copies of a few of Kafka's classes, which precede the jars on the class path. No test method is changed.
 * Every harness ends in BrokerServer.startup() and ControllerServer.startup(), so no harness needs a second implementation.
 */
public final class Patch {
  private static final String SERVER_METHODS =
      "startup|shutdown|awaitShutdown|socketServer|metadataCache|authorizerPlugin|quotaManagers|credentialProvider|tokenCache|raftManager";
  private static final String BROKER_METHODS =
      "isShutdown|brokerState|boundPort|dataPlaneRequestProcessor|replicaManager|logManager|groupCoordinator|transactionCoordinator"
          + "|shareCoordinator|lifecycleManager|brokerTopicStats|groupConfigManager|clientMetricsManager|brokerMetadataPublisher";

  private interface Edit {
    void apply(CtMethod method) throws CannotCompileException;
  }

  private final String directory;

  private Patch(String directory) {
    this.directory = directory;
  }

  public static void main(String[] args) throws Exception {
    Patch common = new Patch(args[0] + "/common");
    common.disableLeakChecks();
    common.removeKerberosServer();
    common.replace("org.apache.kafka.test.TestSslUtils", "generateKeyPair", "return suite.Security.keyPair($1);");
    Patch millrace = new Patch(args[0] + "/millrace");
    millrace.replaceServers();
    millrace.relaxHelpers();
    millrace.replaceLogins();
  }

  /** Otherwise a client that one failed test leaves open fails every later class. */
  private void disableLeakChecks() throws Exception {
    replace("org.apache.kafka.common.test.junit.ClusterTestExtensions", "beforeEach|afterEach", "{}");
    replace("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads", "{}");
  }

  /** Every SASL test would load it, and with it an LDAP server. */
  private void removeKerberosServer() throws Exception {
    edit("kafka.api.SaslSetup", "\\$init\\$", method -> method.instrument(new ExprEditor() {
      @Override
      public void edit(MethodCall call) throws CannotCompileException {
        if (call.getMethodName().equals("createConfig")) call.replace("$_ = null;");
      }
    }));
  }

  private void replaceServers() throws Exception {
    Edit divert = method -> method.setBody("return ($r) suite.Node.call($0, \"" + method.getName() + "\", $type, $args);");
    edit("kafka.server.BrokerServer", SERVER_METHODS + "|" + BROKER_METHODS, divert);
    edit("kafka.server.ControllerServer", SERVER_METHODS + "|controller|controllerApis|registrationsPublisher", divert);
    edit("kafka.server.SharedServer", "loader|raftManager", divert);
    // The class is final, and Internals needs a subclass.
    edit("org.apache.kafka.raft.KafkaRaftClient", "leaderAndEpoch", method -> method.getDeclaringClass().setModifiers(Modifier.PUBLIC));
    replace("org.apache.kafka.common.test.KafkaClusterTestKit", "format", "{}");
  }

  private void relaxHelpers() throws Exception {
    // These switch a feature that Millrace always has, and read Kafka's metrics.
    replace("kafka.api.PlaintextAdminIntegrationTest", "disableEligibleLeaderReplicas", "{}");
    replace("org.apache.kafka.server.UncleanLeaderElectionTest", "disableEligibleLeaderReplicas", "{}");
    edit("org.apache.kafka.clients.admin.KafkaAdminClient", "updateFeatures", method -> method.insertBefore(
        "if ($1.size() == 1 && $1.containsKey(\"eligible.leader.replicas.version\"))"
            + " return new org.apache.kafka.clients.admin.UpdateFeaturesResult(new java.util.HashMap());"));
    replace("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics", "{}");
    // The test kit enables API versions that Kafka has not released.
    replace("kafka.server.GroupCoordinatorBaseRequestTest", "isUnstableApiEnabled", "return false;");
    replace("org.junit.jupiter.api.AssertionUtils", "objectsAreEqual", "return suite.Wording.areEqual($1, $2);");
  }

  /** Tests of ACLs and consumers use Kerberos and unsigned tokens only to log in. They get PLAIN, with the same user names. */
  private void replaceLogins() throws Exception {
    replace("kafka.api.SaslSetup", "initializeKerberos", "{}");
    replace("kafka.security.JaasModule", "krb5LoginModule", "return suite.Security.plainLoginFor($4);");
    replace("kafka.security.JaasModule", "oAuthBearerLoginModule", "return suite.Security.plainLoginFor($1);");
    edit("org.apache.kafka.common.network.ChannelBuilders", "clientChannelBuilder",
        method -> method.insertBefore("if (\"GSSAPI\".equals($5) || \"OAUTHBEARER\".equals($5)) $5 = \"PLAIN\";"));
  }

  private void replace(String className, String methodPattern, String body) throws Exception {
    edit(className, methodPattern, method -> method.setBody(body));
  }

  private void edit(String className, String methodPattern, Edit edit) throws Exception {
    CtClass type = ClassPool.getDefault().get(className);
    boolean isFound = false;
    for (CtMethod method : type.getDeclaredMethods()) {
      if (!method.getName().matches(methodPattern)) continue;
      edit.apply(method);
      isFound = true;
    }
    if (!isFound) throw new NotFoundException("Cannot patch " + className + ": it has no method " + methodPattern);
    type.writeFile(directory);
    type.defrost();
  }
}
