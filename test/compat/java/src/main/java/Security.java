import java.util.HashMap;
import java.util.Map;

/** Translates the argument of the command "secure" (support/driver.ts) into client settings. */
record Security(
    String address, String caFile, String identityFile, String mechanism, String username, String password, String tokenUrl) {
  private static final String PACKAGE = "org.apache.kafka.common.security.";

  Map<String, Object> toConfig() {
    Map<String, Object> config = new HashMap<>();
    config.put("bootstrap.servers", address);
    config.put("security.protocol", (mechanism == null ? "" : "SASL_") + (caFile == null ? "PLAINTEXT" : "SSL"));
    if (caFile != null) {
      config.put("ssl.truststore.type", "PEM");
      config.put("ssl.truststore.location", caFile);
    }
    if (identityFile != null) {
      config.put("ssl.keystore.type", "PEM");
      config.put("ssl.keystore.location", identityFile);
    }
    if (mechanism == null) return config;
    config.put("sasl.mechanism", mechanism);
    if (mechanism.equals("OAUTHBEARER")) {
      System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);
      config.put("sasl.jaas.config", PACKAGE + "oauthbearer.OAuthBearerLoginModule required;");
      config.put("sasl.login.callback.handler.class", PACKAGE + "oauthbearer.OAuthBearerLoginCallbackHandler");
      config.put("sasl.oauthbearer.token.endpoint.url", tokenUrl);
      config.put("sasl.oauthbearer.client.credentials.client.id", username);
      config.put("sasl.oauthbearer.client.credentials.client.secret", password);
    } else {
      String module = PACKAGE + (mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule");
      config.put("sasl.jaas.config", "%s required username=\"%s\" password=\"%s\";".formatted(module, username, password));
    }
    return config;
  }
}
