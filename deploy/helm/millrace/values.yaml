image:
  # No image is published: build deploy/docker/Dockerfile and push it to your registry.
  repository: localhost/millrace
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# Pod N is node N. Decommission the highest brokers before you lower this; the upgrade check names the commands.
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
# How long clients may keep a pod's former address: CoreDNS's 30 s, plus any cache behind it, such as a JVM's. A pod is ready 5 s
# after that at the earliest, so that rollouts and drains do not stop the next pod before clients can use this one. 0: no wait.
dnsCacheSeconds: 30

# Listeners by name, of up to 12 lower-case letters and digits. `default` is the one on `port`. Each needs `processes` ports.
listeners: {}
#   default: { enabled: true, tls: false, auth: false }
#   secure:
#     port: 9094
#     # Default: whether the release has a certificate, auth.enabled, and tls.clientAuth.
#     # Logins without TLS need `tls: false`. A listener that is reached from outside needs `false` for each that it lacks.
#     tls: true
#     auth: true
#     clientAuth: none
#   outside:
#     port: 9096
#     # Gives each pod a Service, and adds one for bootstrapping.
#     external:
#       # NodePort or LoadBalancer
#       type: NodePort
#       # That of the bootstrap Service. Those of the brokers follow it. Default: Kubernetes chooses.
#       nodePort: 30100
#       # What the brokers advertise, with {pod} for the pod's number. Default: the address of the node or the load balancer.
#       host: broker-{pod}.example.com
#       # Which address of the node: ExternalIP, ExternalDNS, InternalIP, InternalDNS or Hostname. Default: its primary IP address.
#       nodeAddressType: ExternalIP
#       # NetworkPolicy peers. Empty: every source.
#       from: []
#       # Added to the Services. In `brokers`, {pod} is replaced too.
#       bootstrap: { annotations: {}, labels: {}, spec: {} }
#       brokers: { annotations: {}, labels: {}, spec: {} }
# The listener between brokers. Running pods must have it already.
interBrokerListener: default

# The bootstrap Service and the one that names the pods. `spec` adds fields, such as ipFamilyPolicy.
service:
  type: ClusterIP
  annotations: {}
  labels: {}
  spec: {}
headlessService:
  annotations: {}
  labels: {}
  spec: {}

rack:
  # A label of the nodes whose value becomes broker.rack, such as topology.kubernetes.io/zone. Pods are spread by it.
  nodeLabel: ''

rbac:
  # Lets the pods read their node and their Services, if racks or outside addresses need that.
  create: true

# A Secret with the keys cluster-secret and, with auth.enabled, admin-password. Default: generated once.
# Required where charts are rendered without cluster access, as in Argo CD: each rendering would generate new values.
existingSecret: ''

tls:
  # A Secret with tls.crt, tls.key and ca.crt; setting it turns TLS on. Brokers reload it when it changes.
  secretName: ''
  # none, requested or required
  clientAuth: none
  # With issuerRef, cert-manager writes that Secret, by default NAME-tls. The issuer must provide ca.crt.
  certManager: {}
  #   issuerRef: { name: internal, kind: ClusterIssuer }
  #   # Besides the names in the cluster and the hosts of external listeners.
  #   dnsNames: []
  #   ipAddresses: []
  #   duration: 2160h
  #   renewBefore: 720h

auth:
  # Required. true: SASL and ACLs, with the super user admin. false: any pod that reaches a broker can read, write and delete everything.
  # enabled: true
  # Required if a listener has no logins. full: its clients keep all rights, while they move to another. acls: those of User:ANONYMOUS.
  anonymousAccess: ''

# A file for `millrace apply`, which a Job applies after each installation and upgrade.
apply: {}
#   topics: [{ name: orders, partitions: 6 }]
#   queues: []
#   # The key defaults to password.
#   users: [{ name: alice, passwordSecret: { name: alice, key: password } }]
#   acls: []
#   quotas: []
#   # As --prune and --shorten-retention.
#   prune: false
#   shortenRetention: false

# A Job that stops an upgrade before it changes anything, if a setting is invalid, a pod is down or a removed broker is in use.
upgradeCheck:
  enabled: true
  # Checks only the settings, so that an upgrade can repair a broken cluster. Pass it with --set, for one upgrade.
  force: false
  # How long it waits for the pods to be in sync.
  waitSeconds: 40
  # Runs it under serviceAccountName, for that account's pull secrets, although the chart cannot see that the account exists.
  useServiceAccount: false

# The pods of those two Jobs. Annotations turn the sidecars of Istio and Linkerd off, unless you replace them.
jobs:
  podLabels: {}
  podAnnotations: {}
  # Default: requests of 50m and 128Mi, and a limit of 512Mi.
  resources: {}

remoteStorage:
  # s3://bucket/prefix, or file:///directory on a volume that all pods share. Setting it turns tiered storage on.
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
#     # As --topic, --exclude, --include, --skip, --rate and --consistent. With false, only topics with transactions wait for cuts.
#     topics: []
#     exclude: []
#     include: []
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
  # NetworkPolicy peers that may reach the listeners in the cluster, such as clients and Prometheus. Empty: every source.
  from: []
  # Further ingress rules, such as one for the port of a sidecar.
  extraIngress: []

httpGateway:
  # Produce by HTTP POST, and server-sent events, on the client port. List your pages in `settings`, as websocket.origins.
  # Without logins, also list its topics there, as http.gateway.post.topics and http.gateway.stream.topics.
  enabled: false

# Broker settings by name, such as log.retention.hours: 72. They appear in the pod spec, so secrets are refused: pass those in extraEnv.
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
    # Enough to start on a small node. For production, request one core for each process.
    cpu: 250m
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

probes:
  # For the liveness probe, and with several processes or required client certificates for all. It steps over the ports of listeners.
  # With 0, the kubelet also restarts a broker that waits for a failed disk, and in those two cases each probe starts Node.
  port: 8099
  startup: { periodSeconds: 5, timeoutSeconds: 5 }
  readiness: { periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }
  liveness: { periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6 }

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  # Added to the endpoint, such as interval or basicAuth.
  endpoint: {}

# Leaves runAsUser, runAsGroup and fsGroup out of podSecurityContext, because OpenShift assigns them.
openShift: false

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
# For every object and pod, except the volume claims.
commonLabels: {}
podLabels: {}
podAnnotations: {}
# They can mount the volume `data` and extraVolumes.
initContainers: []
extraContainers: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
