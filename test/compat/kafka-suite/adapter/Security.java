package suite;

import java.io.File;
import java.net.InetAddress;
import java.nio.file.*;
import java.security.*;
import java.security.cert.Certificate;
import java.util.*;
import javax.security.auth.login.*;
import kafka.security.JaasModule;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.security.auth.*;

/** Translates the security settings that only a JVM can use: JKS files, its JAAS configuration and principal builders. */
public final class Security {
  /** The listener that a secured broker gains, for other nodes and for the adapter's super user. */
  static final String LISTENER = "SUITE";
  static final String USER = "suite";
  /** Of every user that the adapter adds. login-port.ts has it too. */
  private static final String PASSWORD = "suite";
  private static final String PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required";
  private static final List<String> REPLACED_USERS =
      List.of("kafka", "client", "client2", "oauthbearer-user", "oauthbearer-user2", "oauthbearer-admin");
  private static final String BUILDER_KEY = "principal.builder.class";
  private static final Map<String, String> RULES_BY_BUILDER = Map.of(
      "kafka.api.SslEndToEndAuthorizationTest$TestPrincipalBuilder",
      "RULE:^O=A server.*$/server/,RULE:^.*CN=super-user$/server/,DEFAULT");

  private static final Map<String, KeyPair> KEY_PAIRS = new HashMap<>();

  /** Tests generate a key for every client, which takes seconds each. Their certificates can share one. */
  public static synchronized KeyPair keyPair(String algorithm) throws NoSuchAlgorithmException {
    if (!KEY_PAIRS.containsKey(algorithm)) KEY_PAIRS.put(algorithm, KeyPairGenerator.getInstance(algorithm).generateKeyPair());
    return KEY_PAIRS.get(algorithm);
  }

  public static JaasModule plainLoginFor(String principal) {
    return JaasModule.plainLoginModule(principal.split("[/@]")[0], PASSWORD, false, Map.of());
  }

  static Map<String, Object> superUserConfig(int port) {
    return Map.of(
        "bootstrap.servers", "127.0.0.1:" + port,
        "security.protocol", "SASL_PLAINTEXT",
        "sasl.mechanism", "PLAIN",
        "sasl.jaas.config", PLAIN_MODULE + option("username", USER) + option("password", PASSWORD) + ";");
  }

  static boolean hasAuthorizer(KafkaConfig config) {
    return !String.valueOf(config.originals().getOrDefault("authorizer.class.name", "")).isEmpty();
  }

  /** The user that the test's principal builder gives to the connections of a plaintext listener, or null. */
  static String findBuiltUser(Map<String, String> settings, Endpoint endpoint) throws Exception {
    String ownKey = "listener.name." + endpoint.listener().toLowerCase(Locale.ROOT) + "." + BUILDER_KEY;
    String className = settings.getOrDefault(ownKey, settings.get(BUILDER_KEY));
    if (className == null || endpoint.securityProtocol() != SecurityProtocol.PLAINTEXT) return null;
    var builder = (KafkaPrincipalBuilder) Class.forName(className).getConstructor().newInstance();
    return builder.build(new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), endpoint.listener())).getName();
  }

  static void translate(Map<String, String> settings, List<Settings.Login> logins, Collection<String> protocols) throws Exception {
    String rules = RULES_BY_BUILDER.get(settings.getOrDefault(BUILDER_KEY, ""));
    if (rules != null) settings.put("ssl.principal.mapping.rules", rules);
    settings.keySet().removeIf(key -> key.endsWith(BUILDER_KEY));
    if (protocols.contains("SASL_PLAINTEXT")) setUsers(settings, logins);
    Map<String, String> given = Map.copyOf(settings);
    for (String key : given.keySet()) {
      if (key.matches(".*ssl\\.(key|trust)store\\.location")) convertStore(given, settings, key.replaceAll("location$", ""));
    }
  }

  private static void setUsers(Map<String, String> settings, List<Settings.Login> logins) {
    Map<String, Object> options = new TreeMap<>(Map.of("user_" + USER, PASSWORD));
    for (String user : REPLACED_USERS) options.put("user_" + user, PASSWORD);
    for (Settings.Login login : logins) options.put("user_" + login.user(), PASSWORD);
    for (AppConfigurationEntry entry : serverLoginEntries()) {
      Map<String, ?> given = entry.getOptions();
      if (entry.getLoginModuleName().endsWith("PlainLoginModule")) options.putAll(given);
      if (entry.getLoginModuleName().endsWith("ScramLoginModule")) {
        // Kafka's storage formatter would create this user.
        settings.put("sasl.bootstrap.users", option(given.get("username"), given.get("password")).trim());
      }
    }
    StringBuilder entry = new StringBuilder(PLAIN_MODULE);
    options.forEach((name, value) -> entry.append(option(name, value)));
    settings.put("sasl.jaas.config", entry + ";");
    settings.replaceAll((key, value) -> key.endsWith("sasl.enabled.mechanisms") ? value.replaceAll("GSSAPI|OAUTHBEARER", "PLAIN") : value);
    settings.put("listener.name.suite.sasl.enabled.mechanisms", "PLAIN");
  }

  private static List<AppConfigurationEntry> serverLoginEntries() {
    String path = System.getProperty("java.security.auth.login.config");
    if (path == null || !new File(path).exists()) return List.of();
    AppConfigurationEntry[] entries = Configuration.getConfiguration().getAppConfigurationEntry("KafkaServer");
    return entries == null ? List.of() : List.of(entries);
  }

  /** Replaces a JKS file with a PEM file. The prefix is such as "ssl.keystore.". */
  private static void convertStore(Map<String, String> given, Map<String, String> settings, String prefix) throws Exception {
    File file = new File(given.get(prefix + "location"));
    if (!file.exists() || !given.getOrDefault(prefix + "type", "JKS").equals("JKS")) return;
    String password = given.getOrDefault(prefix + "password", given.get(prefix.replaceAll(".*ssl\\.", "ssl.") + "password"));
    KeyStore store = KeyStore.getInstance(file, password.toCharArray());
    StringBuilder text = new StringBuilder();
    for (String alias : Collections.list(store.aliases())) {
      if (store.isKeyEntry(alias)) {
        String keyPassword = settings.getOrDefault(prefix.replace("keystore.", "key.password"), password);
        text.append(pem("PRIVATE KEY", store.getKey(alias, keyPassword.toCharArray()).getEncoded()));
        for (Certificate certificate : store.getCertificateChain(alias)) text.append(pem("CERTIFICATE", certificate.getEncoded()));
      } else {
        text.append(pem("CERTIFICATE", store.getCertificate(alias).getEncoded()));
      }
    }
    settings.put(prefix + "location", Files.writeString(Files.createTempFile("store", ".pem"), text).toString());
    settings.put(prefix + "type", "PEM");
  }

  private static String pem(String label, byte[] bytes) {
    String body = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(bytes);
    return "-----BEGIN " + label + "-----\n" + body + "\n-----END " + label + "-----\n";
  }

  private static String option(Object name, Object value) {
    return " " + name + "=\"" + value + "\"";
  }
}
