image:
  # No image is published: build deploy/docker/Dockerfile and push it to your registry.
  repository: localhost/millrace
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# Pod N is node N. Decommission the highest brokers before you lower this.
replicas: 3
# Broker processes in each pod, on consecutive ports from `port`. Give each a core, and raise the memory limit.
processes: 1
# The first pods form the metadata quorum. Fixed at installation; later use `millrace cluster quorum`.
voters: 3
# Default: derived from the namespace and the release name.
clusterId: ''
clusterDomain: cluster.local
port: 9092
# Use '[::]' in an IPv6 cluster.
bindAddress: 0.0.0.0

# A Secret with the keys cluster-secret and, with auth.enabled, admin-password. Default: generated once.
# Required where charts are rendered without cluster access, as in Argo CD: each rendering would generate new values.
existingSecret: ''

tls:
  # A Secret with tls.crt, tls.key and ca.crt; setting it turns TLS on. Brokers reload it when it changes.
  secretName: ''
  # none, requested or required
  clientAuth: none

auth:
  # SASL and ACLs, with the super user admin.
  enabled: false
  # Fails the installation unless TLS is on, because PLAIN and HTTP logins would send passwords unencrypted.
  requireTls: false

remoteStorage:
  # s3://bucket/prefix, or file:///directory on a volume that all pods share. Setting it turns tiered storage on.
  # To keep a day of restore points, as recommended, add remote.log.restore.point.retention.ms: '86400000' to `settings`.
  url: ''
  # For a store other than AWS.
  endpoint: ''
  region: ''
  # A Secret with the keys access-key-id and secret-access-key. Default: the credential chain of the AWS SDK.
  existingSecret: ''

# Mirrors that copy other clusters into this one, by name. Each is a Deployment of `millrace mirror run`.
mirrors: {}
#   main:
#     source: kafka.example.com:9093
#     # A Secret with client.properties, in Kafka's format. Its other keys, such as a CA, are files in /etc/millrace/source.
#     sourceSecret: ''
#     # As --topic, --skip, --rate and --consistent.
#     topics: []
#     skip: []
#     rate: 50MiB
#     consistent: false
#     # A Confluent-compatible registry. The Secret has the keys user and password, or token.
#     registry: { url: 'https://registry.example.com', existingSecret: '' }
#     replicas: 2
#     resources: { requests: { cpu: 250m, memory: 256Mi }, limits: { memory: 1Gi } }
#     podAnnotations: {}
#     extraArgs: []
#     extraEnv: []

# An existing service account, such as one that is bound to an IAM role for the bucket.
serviceAccountName: ''

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may reach the broker port, such as clients and Prometheus. Empty: every source.
  from: []
  # Further ingress rules, such as one for the port of a sidecar.
  extraIngress: []

httpGateway:
  # Produce by HTTP POST, and server-sent events, on the client port. List your pages in `settings`, as websocket.origins.
  enabled: false

# Broker settings by name, such as log.retention.hours: 72. They appear in the pod spec: pass secrets in extraEnv.
settings: {}
logLevel: info
logFormat: json

persistence:
  size: 20Gi
  # Default: that of the cluster.
  storageClass: ''

# There is no CPU limit, because throttling stalls the event loop. Memory above the process's needs is page cache.
resources:
  requests:
    cpu: 1
    memory: 1Gi
  limits:
    # Left out if the request is larger.
    memory: 4Gi

# The JavaScript heap of each process, from which the memory budgets derive. The memory limit must be 1.75 times this
# plus 2.1 GiB, for each process. NODE_OPTIONS in extraEnv replaces it.
heapMiB: 1024

# Time for log recovery and catching up, after which the container restarts. A rollout waits meanwhile.
startupTimeoutSeconds: 86400
terminationGracePeriodSeconds: 120

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  # Added to the endpoint, such as interval or basicAuth.
  endpoint: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Default: prefer one broker per node.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ''
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
