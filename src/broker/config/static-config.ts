/**
 * The static settings that a broker reads when it starts: its identity, listeners and data directory, and the limits on clients'
 * resource use. The settings shared with topics and the controller come from `metadata/broker-config.ts`.
 *
 * Names are Kafka's where Kafka has one.
 */
import { connectionLimitShape } from '../../metadata/config-limits.ts'
import {
  booleanConfig,
  intConfig,
  longConfig,
  wordConfig,
  type ConfigDefinition,
} from '../../metadata/config-table.ts'
import { runtimeConfigShape } from '../../metadata/config-runtime.ts'
import { REGISTRATION_TEXT_LENGTH_MAX } from '../../metadata/limits.ts'
import { VOTERS_MAX } from '../../raft/voter-set.ts'
import { parseClientAddress, type ClientAddress } from './client-addresses.ts'
import { compatibilitySettingsShape } from './compatibility-settings.ts'
import { consoleSettingsShape } from './console-settings.ts'
import { gatewaySettingsShape } from './gateway-settings.ts'
import { diskSettingsShape } from './disk-settings.ts'
import { groupSettingsShape } from './group-settings.ts'
import { remoteSettingsShape } from './remote-settings.ts'
import { scrubSettingsShape } from './scrub-settings.ts'
import { schemaSettingsShape } from './schema-settings.ts'
import { transactionSettingsShape } from './transaction-settings.ts'
import { parseListenerSpecs, type ListenerSpec } from './listener-spec.ts'
import { parseQuorumVoters, type QuorumVoter } from './quorum-voters.ts'
import { tlsSettingsShape } from './tls-settings.ts'
import { saslSettingsShape } from './sasl-settings.ts'
import { authorizationSettingsShape } from './authorization-settings.ts'
import { limitSettingsShape } from './limit-settings.ts'
import { keySettingsShape } from './key-settings.ts'

const MIB = 1_048_576
const MINUTE_MS = 60_000
/**
 * The minimum length of the cluster secret. An eavesdropper on a handshake can try secrets offline, and would
 * find a shorter one.
 */
const SECRET_LENGTH_MIN = 16

/** Free text, checked by `parse`. */
function textConfig<T>(options: {
  readonly name: string
  readonly fallback: string
  readonly allowed: string
  readonly documentation: string
  readonly isSensitive?: boolean
  readonly parse: (text: string) => T | undefined
}): ConfigDefinition<T> {
  return { isSensitive: false, ...options, type: 'string', synonyms: [], update: 'read-only' }
}

function listenersConfig(name: string, fallback: string, documentation: string) {
  return textConfig<readonly ListenerSpec[]>({
    name,
    fallback,
    documentation,
    allowed:
      'a comma-separated list of any://HOST:PORT, kafka://HOST:PORT, http://HOST:PORT (each with an optional NAME= prefix) or NAME://HOST:PORT, with distinct names',
    parse: parseListenerSpecs,
  })
}

export const staticConfigShape = {
  nodeId: intConfig({
    name: 'node.id',
    min: 0,
    fallback: '1',
    update: 'read-only',
    documentation:
      'Unique ID of the node. A data directory is permanently bound to one ID. Alias: broker.id.',
  }),
  clusterId: textConfig({
    name: 'cluster.id',
    fallback: '',
    allowed: 'empty or an id of 22 letters, digits, dashes and underscores',
    documentation:
      'ID of the cluster. Empty: the ID in the data directory, or a new one for a standalone broker.',
    parse: (text) => (/^([A-Za-z0-9_-]{22})?$/.test(text) ? text : undefined),
  }),
  quorumVoters: textConfig<readonly QuorumVoter[]>({
    name: 'controller.quorum.voters',
    fallback: '',
    allowed: `a comma-separated list of at most ${VOTERS_MAX} NODE_ID@HOST:PORT, each node and address once`,
    documentation:
      'Initial voters of the metadata quorum, each with a listener that accepts WebSocket; the same on every node. Three tolerate one failure, five tolerate two. Empty: standalone. Later the metadata log defines the voters, and a new node needs only one current member here.',
    parse: parseQuorumVoters,
  }),
  clusterSecret: textConfig<string | null>({
    name: 'cluster.secret',
    fallback: '',
    allowed: `empty or at least ${SECRET_LENGTH_MIN} characters`,
    documentation:
      'Shared secret with which nodes authenticate each other. Set it in a file or the environment, because command lines are visible to other users. Empty: nodes connect over loopback only.',
    isSensitive: true,
    parse: (text) => (text === '' ? null : text.length >= SECRET_LENGTH_MIN ? text : undefined),
  }),
  acceptedSecrets: textConfig<readonly (string | null)[]>({
    name: 'cluster.secret.accepted',
    fallback: '',
    allowed: `empty, none, or at least ${SECRET_LENGTH_MIN} characters`,
    documentation:
      'A second secret that other nodes may present while cluster.secret is being rotated. The word none accepts nodes without a secret, over loopback only.',
    isSensitive: true,
    parse: (text) => {
      if (text === '') return []
      if (text === 'none') return [null]
      return text.length >= SECRET_LENGTH_MIN ? [text] : undefined
    },
  }),
  rack: textConfig<string | null>({
    name: 'broker.rack',
    fallback: '',
    allowed: `empty or a name of at most ${REGISTRATION_TEXT_LENGTH_MAX} characters`,
    documentation:
      'Rack or zone. Replicas are spread across racks, and consumers that set a rack read from replicas in it.',
    parse: (text) => (text === '' ? null : text.length <= REGISTRATION_TEXT_LENGTH_MAX ? text : undefined),
  }),
  dataDirectory: textConfig({
    name: 'log.dir',
    fallback: 'millrace-data',
    allowed: 'a path',
    documentation:
      'Data directory, relative to the working directory; created if missing. Alias: log.dirs, with one directory.',
    parse: (text) => (text === '' || text.includes('\0') ? undefined : text),
  }),
  listeners: listenersConfig(
    'listeners',
    'any://127.0.0.1:9092',
    'Addresses to bind. any and named listeners serve Kafka over TCP, WebSocket and HTTP on one port; kafka serves only TCP; http only WebSocket and HTTP. Port 0 picks a free port. A PLAINTEXT listener, the default, does not authenticate clients; see listener.security.protocol.map.',
  ),
  ipv6Loopback: wordConfig({
    name: 'listeners.ipv6.loopback.enable',
    words: ['auto', 'true', 'false'],
    fallback: 'auto',
    update: 'read-only',
    documentation:
      'Whether a listener on 127.0.0.1 also serves ::1 where it can, so that localhost always leads to it. Its clients count as 127.0.0.1 in ACLs, quotas, limits and logs. auto means true if neither listeners nor --host is given.',
  }),
  advertisedListeners: listenersConfig(
    'advertised.listeners',
    '',
    'Addresses returned to clients, by listener name, where they differ from listeners. By default 0.0.0.0 is advertised as localhost.',
  ),
  webSocketAddress: textConfig<ClientAddress | null>({
    name: 'websocket.advertised.address',
    fallback: '',
    allowed: 'empty or HOST:PORT',
    documentation:
      'One address, such as a load balancer, advertised to WebSocket clients for every broker; the same on every node. Brokers then forward requests. Clients keep their scheme and path. TCP clients and kafkajs always get each broker’s own address.',
    parse: parseClientAddress,
  }),
  origins: textConfig<readonly string[]>({
    name: 'websocket.origins',
    fallback: 'http://localhost:*,http://127.0.0.1:*',
    allowed:
      'a comma-separated list of origins such as https://app.example.com, http://localhost:* for any port, or * for any origin',
    documentation:
      'Origins of web pages that may open a WebSocket or use the HTTP gateway. The default applies only to requests that address the broker by loopback. Clients that send no Origin header are not affected.',
    parse: (text) => {
      const parts = text.split(',').map((part) => part.trim()).filter((part) => part !== '') // prettier-ignore
      return parts.every((part) => /^(\*|https?:\/\/[^/\s]+)$/.test(part)) ? parts : undefined
    },
  }),
  webSocketHosts: textConfig<readonly string[]>({
    name: 'websocket.hosts',
    fallback: '',
    allowed: 'a comma-separated list of host names, without port',
    documentation:
      'Host names that web pages may use in addition to localhost, IP addresses and the bound and advertised names. Others are rejected to prevent DNS rebinding.',
    parse: (text) => {
      const parts = text.split(',').map((part) => part.trim()).filter((part) => part !== '') // prettier-ignore
      return parts.every((part) => /^[A-Za-z0-9._-]+$/.test(part)) ? parts : undefined
    },
  }),
  webSocketPath: textConfig({
    name: 'websocket.path',
    fallback: '/',
    allowed: 'a path that begins with a slash',
    documentation: 'URL path of the WebSocket endpoint; the same on every node.',
    parse: (text) => (/^\/[\x21-\x22\x24-\x3e\x40-\x7e]*$/.test(text) ? text : undefined),
  }),
  messageBytesMax: intConfig({
    name: 'socket.request.max.bytes',
    min: 1024,
    max: 1024 * MIB - 1,
    fallback: String(100 * MIB),
    update: 'read-only',
    documentation: 'Maximum request size. A larger request closes the connection.',
  }),
  ...connectionLimitShape,
  ...tlsSettingsShape,
  ...compatibilitySettingsShape,
  idleMs: longConfig({
    name: 'connections.max.idle.ms',
    min: 1000,
    fallback: String(10 * MINUTE_MS),
    update: 'read-only',
    documentation: 'Idle time after which a connection is closed. A WebSocket is pinged first.',
  }),
  httpIdleMs: intConfig({
    name: 'http.keep.alive.timeout.ms',
    min: 1000,
    max: 86_400_000,
    fallback: '620000',
    update: 'read-only',
    documentation:
      'Idle time after which an HTTP connection is closed. Keep it above that of a load balancer. After 30 s, an idle connection is also closed if another needs its place.',
  }),
  handshakeMs: intConfig({
    name: 'connection.handshake.timeout.ms',
    min: 100,
    fallback: '10000',
    update: 'read-only',
    documentation:
      'Time for a new connection to send its first complete request. Unless this is set, a PLAINTEXT connection that has sent nothing stays until connections.max.idle.ms, or until another needs its place.',
  }),
  messageMs: intConfig({
    name: 'connection.message.timeout.ms',
    min: 100,
    fallback: '30000',
    update: 'read-only',
    documentation: 'Time from the first to the last byte of a request.',
  }),
  sendStallMs: intConfig({
    name: 'connection.send.stall.timeout.ms',
    min: 100,
    fallback: '30000',
    update: 'read-only',
    documentation: 'Time after which a client that reads no response bytes is disconnected.',
  }),
  sendHighWaterBytes: intConfig({
    name: 'connection.send.buffer.max.bytes',
    min: 1024,
    fallback: String(MIB),
    update: 'read-only',
    documentation: 'Unsent response bytes at which the next request of a connection waits.',
  }),
  inFlightMax: intConfig({
    name: 'connection.requests.in.flight.max',
    min: 1,
    fallback: '1000',
    update: 'read-only',
    documentation: 'In-flight requests at which the broker stops reading from a connection.',
  }),
  requestBytesMax: intConfig({
    name: 'queued.max.request.bytes',
    min: 1024,
    fallback: String(64 * MIB),
    update: 'read-only',
    documentation: 'Total size of in-flight requests at which the broker stops reading.',
  }),
  unfinishedBytesMax: intConfig({
    name: 'queued.max.unfinished.bytes',
    min: 1024,
    fallback: String(64 * MIB),
    update: 'read-only',
    documentation: 'Total size of partly received requests at which further large requests wait to be read.',
  }),
  responseBytesMax: intConfig({
    name: 'queued.max.response.bytes',
    min: 1024,
    fallback: String(64 * MIB),
    update: 'read-only',
    documentation: 'Total size of unsent responses at which fetches wait.',
  }),
  fetchBytesMax: intConfig({
    name: 'fetch.max.bytes',
    min: 1024,
    fallback: String(8 * MIB),
    update: 'read-only',
    documentation: 'Maximum size of a fetch response. The first batch is always returned.',
  }),
  tailCacheBytes: longConfig({
    name: 'log.tail.cache.bytes',
    min: 0,
    fallback: String(64 * MIB),
    update: 'read-only',
    documentation: 'Memory that caches the newest batches of all partitions.',
  }),
  diskReserveBytes: longConfig({
    name: 'log.disk.reserve.bytes',
    min: 0,
    fallback: String(128 * MIB),
    update: 'read-only',
    documentation:
      'Free space kept for metadata, coordinators and recovery; at most an eighth of the volume. Below it, records are rejected. 0 disables it.',
  }),
  journalBytes: longConfig({
    name: 'log.journal.bytes',
    min: 0,
    fallback: String(512 * MIB),
    update: 'read-only',
    documentation: 'Maximum size of the journal, in which partitions share one sync. 0 disables it.',
  }),
  journalMinPartitions: longConfig({
    name: 'log.journal.min.partitions',
    min: 1,
    fallback: '4',
    update: 'read-only',
    documentation:
      'The journal is used while at least this many partitions of the broker receive small writes.',
  }),
  retentionCheckMs: longConfig({
    name: 'log.retention.check.interval.ms',
    min: 100,
    fallback: String(5 * MINUTE_MS),
    update: 'read-only',
    documentation:
      'Interval between retention checks. A limit that is lowered at run time is checked at once.',
  }),
  producerExpiryCheckMs: longConfig({
    name: 'producer.id.expiration.check.interval.ms',
    min: 1,
    fallback: String(10 * MINUTE_MS),
    update: 'read-only',
    documentation: 'Interval between checks for idle producers. Values below 100 act as 100.',
  }),
  checkpointMs: longConfig({
    name: 'log.flush.offset.checkpoint.interval.ms',
    min: 100,
    fallback: '5000',
    update: 'read-only',
    documentation:
      'Interval at which logs are synced and recovery points written; crash recovery checks only later data. With durability=os the first 10 s of a burst are not synced. More than 16 active partitions with durability=disk take turns.',
  }),
  replicaLagMsMax: longConfig({
    name: 'replica.lag.time.max.ms',
    min: 100,
    fallback: '30000',
    update: 'read-only',
    documentation:
      'A follower is removed from the ISR when the oldest record that it has not synced is this old. One without a connection to the leader is removed after broker.session.timeout.ms, if enough replicas remain.',
  }),
  /** @internal */
  replicaBulkBytes: intConfig({
    name: 'replica.fetch.bulk.bytes',
    min: 0,
    fallback: '65536',
    update: 'read-only',
    documentation:
      'A topic with this many bytes in one replica fetch moves to a second connection to the leader, so that other topics do not wait behind it; 0 for one connection.',
  }),
  catchUpBytesPerSecond: longConfig({
    name: 'replica.catch.up.bytes.per.second',
    min: -1,
    fallback: '-1',
    update: 'read-only',
    documentation: 'Total fetch rate of all out-of-sync replicas on this broker; -1 for no limit.',
  }),
  fetchSessionsMax: intConfig({
    name: 'max.incremental.fetch.session.cache.slots',
    min: 0,
    fallback: '1000',
    update: 'read-only',
    documentation: 'Maximum consumer fetch sessions. Further consumers fetch without a session.',
  }),
  quorumElectionTimeoutMs: intConfig({
    name: 'controller.quorum.election.timeout.ms',
    min: 20,
    fallback: '300',
    update: 'read-only',
    documentation: 'Time that a candidate waits for votes before it retries.',
  }),
  quorumFetchTimeoutMs: intConfig({
    name: 'controller.quorum.fetch.timeout.ms',
    min: 50,
    fallback: '2000',
    update: 'read-only',
    documentation:
      'Time without a response from the active controller after which a voter starts an election.',
  }),
  forcesQuorumBootstrap: booleanConfig({
    name: 'controller.quorum.bootstrap.force',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Whether voters without metadata found a new, empty cluster although another node holds metadata. That node keeps it and does not join. A sole voter then does not wait for a former quorum either.',
  }),
  metadataSnapshotBytes: longConfig({
    name: 'metadata.log.max.record.bytes.between.snapshots',
    min: 1,
    fallback: '8388608',
    update: 'read-only',
    documentation: 'Metadata log bytes between snapshots. Data older than the last two snapshots is deleted.',
  }),
  ...runtimeConfigShape,
  ...schemaSettingsShape,
  ...transactionSettingsShape,
  ...keySettingsShape,
  ...diskSettingsShape,
  ...scrubSettingsShape,
  ...remoteSettingsShape,
  ...saslSettingsShape,
  ...authorizationSettingsShape,
  ...limitSettingsShape,
  ...groupSettingsShape,
  ...consoleSettingsShape,
  ...gatewaySettingsShape,
} as const
