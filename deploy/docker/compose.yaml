# Three brokers on one host, at localhost:9092, 9093 and 9094. Other containers use broker1:19092, and so on.
# The profile `monitoring` adds Prometheus (localhost:9090) and Grafana (localhost:3000). See docs/operations/deployment.md.
name: millrace

x-broker: &broker
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  restart: unless-stopped
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-settings: &settings
  MILLRACE_CLUSTER_ID: ${MILLRACE_CLUSTER_ID:-millrace-compose-00001}
  MILLRACE_CLUSTER_SECRET: ${MILLRACE_CLUSTER_SECRET:?set it to a random text of at least 16 characters}
  MILLRACE_CONTROLLER_QUORUM_VOTERS: 1@broker1:19092,2@broker2:19092,3@broker3:19092
  MILLRACE_LISTENERS: internal=any://0.0.0.0:19092,external=any://0.0.0.0:9092
  MILLRACE_LISTENER_SECURITY_PROTOCOL_MAP: internal:${SECURITY_PROTOCOL:?set it to SASL_SSL, or to PLAINTEXT to run without TLS and logins},external:${SECURITY_PROTOCOL}
  # For the health check, which does not speak TLS.
  MILLRACE_PROBE_PORT: '8099'
  MILLRACE_INTER_BROKER_LISTENER_NAME: internal
  MILLRACE_DEFAULT_REPLICATION_FACTOR: '3'
  MILLRACE_MIN_INSYNC_REPLICAS: '2'
  # Passed on if they are set. See docs/operations/deployment.md and tiered-storage.md.
  MILLRACE_SSL_KEYSTORE_KEY:
  MILLRACE_SSL_KEYSTORE_CERTIFICATE_CHAIN:
  MILLRACE_SSL_TRUSTSTORE_CERTIFICATES:
  MILLRACE_SASL_BOOTSTRAP_USERS:
  MILLRACE_AUTHORIZER_CLASS_NAME:
  MILLRACE_SUPER_USERS:
  MILLRACE_REMOTE_LOG_STORAGE_SYSTEM_ENABLE:
  MILLRACE_REMOTE_LOG_STORAGE_URL:
  MILLRACE_REMOTE_LOG_STORAGE_S3_ENDPOINT:
  MILLRACE_REMOTE_LOG_STORAGE_S3_REGION:
  MILLRACE_REMOTE_LOG_STORAGE_S3_ACCESS_KEY_ID:
  MILLRACE_REMOTE_LOG_STORAGE_S3_SECRET_ACCESS_KEY:

# No broker depends on another: a new cluster becomes healthy only when all three run.
services:
  broker1:
    <<: *broker
    environment:
      <<: *settings
      MILLRACE_NODE_ID: '1'
      MILLRACE_ADVERTISED_LISTENERS: internal=any://broker1:19092,external=any://localhost:9092
    ports: ['127.0.0.1:9092:9092']
    volumes: ['broker1:/var/lib/millrace']

  broker2:
    <<: *broker
    environment:
      <<: *settings
      MILLRACE_NODE_ID: '2'
      MILLRACE_ADVERTISED_LISTENERS: internal=any://broker2:19092,external=any://localhost:9093
    ports: ['127.0.0.1:9093:9092']
    volumes: ['broker2:/var/lib/millrace']

  broker3:
    <<: *broker
    environment:
      <<: *settings
      MILLRACE_NODE_ID: '3'
      MILLRACE_ADVERTISED_LISTENERS: internal=any://broker3:19092,external=any://localhost:9094
    ports: ['127.0.0.1:9094:9092']
    volumes: ['broker3:/var/lib/millrace']

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ['127.0.0.1:9090:9090']
    volumes:
      - ../prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:11.6.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboard.json
    ports: ['127.0.0.1:3000:3000']
    volumes:
      - ../grafana/dashboard.json:/etc/grafana/dashboard.json:ro
      - ../grafana/datasource.yaml:/etc/grafana/provisioning/datasources/millrace.yaml:ro

volumes:
  broker1:
  broker2:
  broker3:
  prometheus:
