/**
 * What the client knows of its cluster: the brokers, the topics and their leaders, and the links to the brokers.
 *
 *   MetadataUpdater   when to update           MetadataSource   which broker and which cluster to believe
 *   BrokerDirectory   addresses, in order      LinkPool         connections, each checked against the cluster's ID
 *   TopicsInUse       topics and leaders
 *
 * When the other brokers no longer list a broker, its connections are closed, and its requests are retried elsewhere.
 *
 * Invariant: while a topic's ID and the cluster stay the same, the topic loses no partitions and no leader epoch decreases, because
 * a broker that lags behind is not believed.
 */
import { within } from '../../base/wait.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import { abortable } from '../backoff.ts'
import { brokerError, throwIfAborted } from '../client-error.ts'
import type { ClientError } from '../client-error.ts'
import type { ClientConfig, ClientPorts } from '../client-options.ts'
import { CloseTimer } from '../close-timer.ts'
import { Monitor } from '../monitor.ts'
import { OutageLog } from '../outage-log.ts'
import { RETRY, retry } from '../retry.ts'
import type { Address } from './address.ts'
import { BrokerDirectory } from './broker-directory.ts'
import type { Endpoint, NodeInfo } from './broker-directory.ts'
import { BrokerLink } from './broker-link.ts'
import type { LinkOwner } from './broker-link.ts'
import { LinkPool } from './link-pool.ts'
import type { Purpose } from './link-pool.ts'
import { MetadataSource } from './metadata-source.ts'
import { MetadataUpdater } from './metadata-updater.ts'
import type { PartitionInfo, TopicInfo, TopicPartition } from './topic-info.ts'
import { presentInfo, TOPIC_NAME_LENGTH_MAX, TopicsInUse, UNKNOWN_TOPIC_WAIT_MS } from './topics-in-use.ts'

const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')
const INVALID_TOPIC = errorCode('INVALID_TOPIC_EXCEPTION')

export class Cluster {
  readonly ports: ClientPorts
  readonly config: ClientConfig
  readonly monitor: Monitor
  readonly closeTimer: CloseTimer
  /** @internal */
  readonly metadata: MetadataUpdater
  /** Takes the warnings about failures that are retried. @internal */
  readonly outageLog: OutageLog
  /** The producers, consumers and queues that have work. The client holds the others only weakly. @internal */
  readonly activeParts = new Set<object>()
  /** How often the watchers were called, for the parts that were suspended meanwhile. @internal */
  changeCount = 0
  readonly #pool: LinkPool
  readonly #directory: BrokerDirectory
  readonly #source: MetadataSource
  readonly #topics = new TopicsInUse()
  readonly #closing = new AbortController()
  readonly #watchers = new Set<() => void>()

  constructor(ports: ClientPorts, config: ClientConfig, bootstrap: readonly Address[]) {
    this.ports = ports
    this.config = config
    const monitor = (this.monitor = new Monitor(config.clientId, ports.logger))
    const closeTimeoutMs = config.closeTimeoutMs ?? config.requestTimeoutMs
    this.closeTimer = new CloseTimer(ports.clock, closeTimeoutMs, () => monitor.responseCount)
    const pool = (this.#pool = new LinkPool((address) => this.#createPooledLink(address)))
    const directory = (this.#directory = new BrokerDirectory(bootstrap, pool, ports))
    this.outageLog = new OutageLog(ports, config, () => pool.silentKeys().size > 0)
    this.#source = new MetadataSource({
      ports,
      config,
      monitor,
      pool,
      directory,
      topics: this.#topics,
      closeSignal: this.#closing.signal,
      createLink: (address) => this.#createLink(address),
      onBetterSource: () => this.metadata.updateSoon('cut-off broker'),
    })
    this.metadata = new MetadataUpdater(ports, config, {
      update: async (reason) => {
        const isCutOff = await this.#source.update()
        // A suspended producer or consumer continues with its topics, and loses nothing by an update that it did not cause.
        if (reason !== 'idle client') this.#topics.forgetUnused(ports.clock.monotonicMs())
        this.#notify()
        return isCutOff
      },
      suspect: (link) => void directory.suspect(link),
      awaitsFailover: () => directory.awaitsFailover(),
      isConnected: () => pool.connectedKeys().size > 0,
      onFailed: (reason, error) =>
        this.outageLog.warn('Cannot refresh metadata', { event: 'client.metadata_failed', reason, error }),
    })
  }

  get nodes(): ReadonlyMap<number, NodeInfo> {
    return this.#directory.nodes
  }

  /** Null until a broker has reported one. */
  get clusterId(): string | null {
    return this.#source.clusterId
  }

  /**
   * How often the client has moved to another cluster. An ID that a cluster has issued, such as that of a producer or a lease, is
   * valid only in the generation in which it was issued.
   *
   * @internal
   */
  get generation(): number {
    return this.#source.generation
  }

  /** The broker that supplied the cached metadata. */
  get informant(): BrokerLink | null {
    return this.#source.link
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Fires when the client closes. */
  get closeSignal(): AbortSignal {
    return this.#closing.signal
  }

  /** Calls `watcher` after every change of the metadata. The watcher must look up the topics that it still uses. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  /** The last known state of a topic, which may have been deleted since. Marks the topic as used, and keeps it fresh. */
  findTopic(name: string): TopicInfo | null {
    const nowMs = this.ports.clock.monotonicMs()
    const { info } = this.#topics.use(name, nowMs)
    this.metadata.keepFresh(nowMs)
    return info
  }

  /** Why the last update was not allowed to find the topic's leaders, or null. Waiting for a leader is futile then. */
  findDenial(topic: string): ClientError | null {
    if (this.#topics.find(topic)?.errorCode !== TOPIC_DENIED) return this.#source.denial
    return brokerError(`Cannot access topic '${topic}'`, TOPIC_DENIED, null, { topic })
  }

  /** The number of the topic's partitions; 0 if the topic is unknown or deleted. It does not mark the topic as used. */
  countPartitions(name: string): number {
    const topic = this.#topics.find(name)
    return (topic && presentInfo(topic))?.partitions.length ?? 0
  }

  /** Whether only a cluster that the client has left is known to have the topic. @internal */
  isOfPreviousCluster(name: string): boolean {
    return this.#topics.find(name)?.isOfPreviousCluster === true
  }

  /** Updates old metadata in the background. @param nowMs - On the monotonic clock. */
  keepFresh(nowMs: number): void {
    this.metadata.keepFresh(nowMs)
  }

  findPartition(topic: string, partition: number): PartitionInfo | null {
    return this.#topics.find(topic)?.info?.partitions[partition] ?? null
  }

  /** The link to a broker, or null if no listed broker has that ID. */
  findLink(nodeId: number, purpose: Purpose): BrokerLink | null {
    const node = this.nodes.get(nodeId)
    return node === undefined ? null : this.#pool.get(node.address, purpose, node.way)
  }

  /** The link to the partition's leader, or null while there is none. */
  findLeaderLink(topic: string, partition: number, purpose: Purpose): BrokerLink | null {
    const info = this.findTopic(topic)?.partitions[partition]
    return info === undefined ? null : this.findLink(info.leaderId, purpose)
  }

  /** A broker for a request that any broker handles or forwards: the controller, if it is known and not silent. */
  async controllerLink(signal?: AbortSignal): Promise<BrokerLink> {
    if (this.nodes.size === 0) await this.connect(signal)
    const link = this.findLink(this.#source.controllerId, 'requests')
    return link === null || link.isSilent ? this.anyLink(signal) : link
  }

  /** The most promising broker for a request that any broker handles. */
  async anyLink(signal?: AbortSignal): Promise<BrokerLink> {
    return (await this.links(signal))[0]!
  }

  /** The links to all listed brokers, the most promising first. Not empty. */
  async links(signal?: AbortSignal): Promise<readonly BrokerLink[]> {
    if (this.nodes.size === 0) await this.connect(signal)
    return this.#directory.rankListed().map(({ link }) => link)
  }

  /** Makes sure that a broker was reached once. @throws {ClientError} as `topic` does. */
  async connect(signal?: AbortSignal): Promise<void> {
    if (this.nodes.size > 0) return
    await abortable(this.metadata.update('first connection'), 'Cannot connect', signal)
  }

  /**
   * The state of a topic, after an update if the topic is not known. From then on the topic is kept fresh.
   *
   * @param options.deadlineMs - On the monotonic clock. Retriable failures are retried until then.
   * @throws {ClientError} `UNKNOWN_TOPIC_OR_PARTITION`, other names of the protocol, `CLIENT_CANNOT_CONNECT`,
   *   `CLIENT_TIMED_OUT`, `CLIENT_ABORTED`, `CLIENT_CLOSED`.
   */
  async topic(
    name: string,
    options: { mayCreate: boolean; deadlineMs: number; signal?: AbortSignal | undefined },
  ): Promise<TopicInfo> {
    const { clock } = this.ports
    const { deadlineMs, signal } = options
    const attempted = `Cannot find topic '${name.slice(0, TOPIC_NAME_LENGTH_MAX)}'`
    if (name.length > TOPIC_NAME_LENGTH_MAX)
      throw brokerError(attempted, INVALID_TOPIC, null, { topic: name })
    const startMs = clock.monotonicMs()
    const cached = presentInfo(this.#topics.use(name, startMs))
    if (cached !== null) return cached
    // A cluster that was reached before is waited for. One that never was is reported at once.
    const mayRetry = (error: ClientError): boolean =>
      error.retriable && error.topic === undefined && this.nodes.size > 0
    const onError = (error: ClientError, attempt: number): void => {
      this.monitor.retrying('metadata', attempt, error)
      this.outageLog.warn(`${attempted}; retrying`, { event: 'client.request_retry', attempt, error })
    }
    return retry(this, { attempted, signal, deadlineMs, mayRetry, onError }, async () => {
      // Each attempt repeats this, because the topic may have been forgotten, or another caller may have given up.
      const topic = this.#topics.use(name, clock.monotonicMs())
      const known = presentInfo(topic)
      if (known !== null) return known
      topic.mayCreate ||= options.mayCreate
      if (topic.errorCode === TOPIC_DENIED) topic.errorCode = 0 // A new token may allow it.
      throwIfAborted(signal, attempted)
      // The broker that reported a known topic as deleted may lag behind.
      const suspect = topic.info === null ? null : this.informant
      await abortable(this.metadata.update('topic lookup', suspect), attempted, signal)
      const found = presentInfo(topic)
      if (found !== null) return found
      const { name: code, retriable } = errorByCode(topic.errorCode)
      const isUnknown = code === 'UNKNOWN_TOPIC_OR_PARTITION'
      const giveUpMs = isUnknown ? Math.min(deadlineMs, startMs + UNKNOWN_TOPIC_WAIT_MS) : deadlineMs
      if (retriable && clock.monotonicMs() < giveUpMs) return RETRY
      topic.mayCreate = false
      const detail = isUnknown ? 'it does not exist; create it first' : null
      throw brokerError(attempted, topic.errorCode, detail, { topic: name })
    })
  }

  /** This client has deleted the topics, so their cached state must not be used again. */
  topicsDeleted(topics: readonly { readonly name: string | null; readonly topicId: string }[]): void {
    for (const { name, topicId } of topics) this.#topics.deleted(name ?? '', topicId)
    this.#notify()
  }

  /** Updates the metadata in the background, after a failed request. @param suspect - Other brokers are asked first. */
  refreshSoon(suspect: BrokerLink | null = null): void {
    this.metadata.updateSoon('request failed', suspect)
  }

  /**
   * Updates the metadata for a caller that needs the current state.
   *
   * @param suspect - Other brokers are asked first.
   * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, `CLIENT_CLOSED`, or a broker's error.
   */
  refresh(suspect: BrokerLink | null = null): Promise<void> {
    return this.metadata.update('current state needed', suspect)
  }

  /**
   * Applies the leader that a Produce or Fetch response names (KIP-951).
   *
   * @param topicId - The ID in the request. The leader of an earlier topic with this name is irrelevant (docs/development/faults.md RP-21).
   * @returns Whether the leader was not known yet.
   */
  learnLeader(
    { topic, topicId, partition }: TopicPartition & { readonly topicId: string },
    leader: { readonly leaderId: number; readonly leaderEpoch: number },
    endpoints: readonly Endpoint[],
  ): boolean {
    const inUse = this.#topics.find(topic)
    const known = inUse?.info?.partitions[partition]
    if (!inUse?.info || inUse.info.topicId !== topicId || known === undefined || leader.leaderId < 0)
      return false
    if (leader.leaderEpoch <= known.leaderEpoch) return false
    if (endpoints.length > 0) this.#directory.mergeBrokers(endpoints, null, () => true)
    if (!this.nodes.has(leader.leaderId)) return false
    const partitions = inUse.info.partitions.with(partition, { ...known, ...leader })
    inUse.info = { ...inUse.info, partitions }
    this.#notify()
    return true
  }

  /** Closes the connections of one purpose, because their owner has closed. */
  closeLinks(purpose: Purpose): void {
    this.#pool.closePurpose(purpose)
  }

  /** Closes one connection and fails its requests. The next use reconnects. */
  closeLink(link: BrokerLink): void {
    this.#pool.retire((candidate) => candidate === link)
  }

  close(): void {
    if (this.isClosed) return
    this.#closing.abort()
    this.metadata.close()
    this.outageLog.close()
    this.#source.close()
    this.#pool.close()
  }

  readonly #linkOwner: LinkOwner = {
    clusterId: () => this.clusterId,
    onOtherCluster: async () => {
      const { connectTimeoutMs, requestTimeoutMs } = this.config
      // The link reports its own error if the update fails.
      const updating = this.metadata.update('other cluster').catch(() => undefined)
      await within(this.ports.clock, connectTimeoutMs + requestTimeoutMs, updating)
    },
    onResponse: () => this.outageLog.responded(),
  }

  #createLink(address: Address): BrokerLink {
    const link = new BrokerLink(this.ports, this.config, address, this.monitor)
    link.owner = this.#linkOwner
    return link
  }

  #createPooledLink(address: Address): BrokerLink {
    const link = this.#createLink(address)
    link.onSilent = () => this.metadata.updateSoon('silent broker')
    link.onUnreachable = () => this.metadata.pollForFailover()
    return link
  }

  #notify(): void {
    this.changeCount++
    for (const watcher of this.#watchers) watcher()
  }
}
