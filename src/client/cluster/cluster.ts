/**
 * What the client knows of the cluster: brokers, topics and leaders, and the ways to the brokers.
 *
 * Metadata is asked for when a topic is first used, when it has grown old, and when somebody found it wrong. One request is
 * under way at a time, for all topics in use; those who ask meanwhile share the next one, which starts after they asked.
 *
 * A broker that is silent while it owes something is asked about at once, and comes last among those that could be asked. When
 * the others count it among the dead, its connections are given up: what waited there is tried elsewhere.
 *
 * Invariant: while a topic's id stays, it loses no partitions, and no leader epoch goes down (an answer from a broker that lags
 * behind is not believed).
 */
import { backoffMs } from '../../base/backoff.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import type { Address } from './address.ts'
import { brokerAddress } from './address.ts'
import { abortable, pause, settledBy } from '../backoff.ts'
import type { ProbeResult } from './bootstrap-probe.ts'
import { BootstrapProbe } from './bootstrap-probe.ts'
import { BrokerLink } from './broker-link.ts'
import { brokerError, ClientError, throwIfAborted, toError } from '../client-error.ts'
import type { ClientConfig, ClientPorts } from '../client-options.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import { isDenial } from './denial.ts'
import { FailoverPoll } from './failover-poll.ts'
import { hedged } from './hedge.ts'
import type { PartitionInfo, TopicInfo, TopicPartition } from './topic-info.ts'
import { presentInfo, TOPIC_NAME_LENGTH_MAX, TopicsInUse, UNKNOWN_TOPIC_WAIT_MS } from './topics-in-use.ts'
import { CloseTimer } from '../close-timer.ts'
import { Monitor } from '../monitor.ts'

const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')
const INVALID_TOPIC = errorCode('INVALID_TOPIC_EXCEPTION')
/** The least time between checks for a cut-off broker: in a client without topics, and while the client probes for another. */
const CHECK_INTERVAL_MS = 30_000
const CUT_OFF_CHECK_INTERVAL_MS = 1000

export interface NodeInfo {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  readonly address: Address
  /**
   * Names the connections to it: its URL, and its id if other brokers have the same one, which is then a gateway to all
   * of them. Each has connections of its own all the same, so that what stands for one holds up no other.
   */
  readonly way: string
}

/** A broker as answers name it. */
interface Endpoint {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** What a connection is for; long polls must not stand before other requests, as answers come in order. */
export type Purpose = 'requests' | 'schemas' | `fetches ${string}`

type MetadataResponse = ResponseOf<'Metadata'>

export class Cluster {
  readonly ports: ClientPorts
  readonly config: ClientConfig
  readonly monitor: Monitor
  readonly closeTimer: CloseTimer
  /** The producers, consumers and queues that have work. The client holds the others only weakly. @internal */
  readonly activeParts = new Set<object>()
  /** How often the watchers were called, for those who have not watched for a while. @internal */
  changeCount = 0
  readonly #bootstrap: readonly Address[]
  readonly #links = new Map<string, { readonly link: BrokerLink; readonly way: string }>()
  #nodes: ReadonlyMap<number, NodeInfo> = new Map()
  /** URLs that several brokers have, or had while one still has it: a connection in use keeps its name. */
  #sharedUrls: ReadonlySet<string> = new Set()
  /** The bootstrap address through which metadata came: brokers are reached in its way. */
  #via: Address
  #controllerId = -1
  #clusterId: string | null = null
  readonly #topics = new TopicsInUse()
  #refreshing: Promise<void> | null = null
  #nextRefresh: Promise<void> | null = null
  #refreshedAtMs = -Infinity
  #checkedAtMs = -Infinity
  #hasConnected = false
  /** Set if the last refresh failed because of credentials or certificates. */
  #denial: ClientError | null = null
  /** Asked last: it may be cut off from the cluster, and would say so of all others. */
  #doubted: BrokerLink | null = null
  /** The broker that supplied the metadata without a live session, or -1. Other brokers may know more, and are asked first. */
  #cutOffNodeId = -1
  /** Who has answered last. */
  #informant: BrokerLink | null = null
  readonly #closing = new AbortController()
  readonly #watchers = new Set<() => void>()
  readonly #failoverPoll: FailoverPoll
  readonly #probe: BootstrapProbe

  constructor(ports: ClientPorts, config: ClientConfig, bootstrap: readonly Address[]) {
    this.ports = ports
    this.config = config
    this.monitor = new Monitor(config.clientId, ports.logger)
    const closeTimeoutMs = config.closeTimeoutMs ?? config.requestTimeoutMs
    this.closeTimer = new CloseTimer(ports.clock, closeTimeoutMs, () => this.monitor.responseCount)
    this.#bootstrap = bootstrap
    this.#via = bootstrap[0]!
    this.#probe = new BootstrapProbe(
      ports.clock,
      (address) => new BrokerLink(ports, config, address, this.monitor),
    )
    this.#failoverPoll = new FailoverPoll(ports, config, {
      awaitsFailover: (way) => this.#awaitsFailover(way),
      // The requests that wait for the broker report their own failures.
      refresh: () => this.refresh().catch(() => undefined),
    })
  }

  get nodes(): ReadonlyMap<number, NodeInfo> {
    return this.#nodes
  }

  get clusterId(): string | null {
    return this.#clusterId
  }

  /** The broker that supplied the cached metadata. */
  get informant(): BrokerLink | null {
    return this.#informant
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Fires when the client closes. */
  get closeSignal(): AbortSignal {
    return this.#closing.signal
  }

  /** Calls `watcher` after every answer that told something about the cluster; it is to look up the topics that it uses. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  /** What was last known of a topic, which may be gone; asks again in the background when that is old. */
  findTopic(name: string): TopicInfo | null {
    const nowMs = this.ports.clock.monotonicMs()
    this.keepFresh(nowMs)
    return this.#topics.use(name, nowMs).info
  }

  /** Why the last refresh was not allowed to find the topic's leaders, or null. Waiting for a leader is futile then. */
  findDenial(topic: string): ClientError | null {
    if (this.#topics.find(topic)?.errorCode !== TOPIC_DENIED) return this.#denial
    return brokerError(`Cannot access topic '${topic}'`, TOPIC_DENIED, null, { topic })
  }

  /** How many partitions the topic has; 0: nothing is known of it, or it is gone. To count them is not to use it. */
  countPartitions(name: string): number {
    const topic = this.#topics.find(name)
    return (topic && presentInfo(topic))?.partitions.length ?? 0
  }

  /**
   * Asks again in the background when what is known is old, and another broker than before: one that is cut off from the others names
   * the same leaders for as long as it is asked.
   *
   * @param nowMs - On the monotonic clock.
   */
  keepFresh(nowMs: number): void {
    const isOld = nowMs - this.#refreshedAtMs > this.config.metadataMaxAgeMs
    if (isOld && this.#topics.count > 0 && this.#refreshing === null) this.refreshSoon(this.#informant)
  }

  /**
   * Checks in the background whether a broker that has just responded is cut off. Such a broker handles some requests without a failure
   * that would cause a refresh, and a client without topics has no other reason for one.
   *
   * Nothing changes unless a probe finds a live broker. A refresh would forget the brokers that are stopped now, and this client
   * might not refresh again before it needs them.
   *
   * @internal
   */
  checkForCutOff(link: BrokerLink): void {
    const nowMs = this.ports.clock.monotonicMs()
    const ageMs = nowMs - Math.max(this.#refreshedAtMs, this.#checkedAtMs)
    const isDue =
      ageMs > this.config.metadataMaxAgeMs ||
      (this.#topics.count === 0 && ageMs > CHECK_INTERVAL_MS) ||
      (this.#probe.isNeeded && ageMs > CUT_OFF_CHECK_INTERVAL_MS)
    if (!isDue || this.#refreshing !== null) return
    // Behind a longer request the check would time out, which closes their connection.
    if ((link.ready?.channel.remainingMs ?? 0) > this.config.requestTimeoutMs) return
    this.#checkedAtMs = nowMs
    // The application's requests report their own failures.
    this.#leaveIfCutOff(link).catch(() => undefined)
  }

  findPartition(topic: string, partition: number): PartitionInfo | null {
    return this.#topics.find(topic)?.info?.partitions[partition] ?? null
  }

  /** The way to a broker, or null when no broker has that id. */
  findLink(nodeId: number, purpose: Purpose): BrokerLink | null {
    const node = this.#nodes.get(nodeId)
    return node === undefined ? null : this.#link(node.address, purpose, node.way)
  }

  /** The way to the partition's leader, or null while there is none. */
  findLeaderLink(topic: string, partition: number, purpose: Purpose): BrokerLink | null {
    const info = this.findTopic(topic)?.partitions[partition]
    return info === undefined ? null : this.findLink(info.leaderId, purpose)
  }

  /** A broker for requests that any of them answers or forwards; the controller if it is known. */
  async controllerLink(signal?: AbortSignal): Promise<BrokerLink> {
    if (this.#nodes.size === 0) await this.connect(signal)
    const link = this.findLink(this.#controllerId, 'requests')
    return link === null || link.isSilent ? this.anyLink(signal) : link
  }

  /** A broker for requests that any of them answers: a connected one, else one drawn by lot. */
  async anyLink(signal?: AbortSignal): Promise<BrokerLink> {
    return (await this.links(signal))[0]!
  }

  /** Ways to all brokers, the most promising first. Not empty. */
  async links(signal?: AbortSignal): Promise<readonly BrokerLink[]> {
    if (this.#nodes.size === 0) await this.connect(signal)
    return this.#candidates()
  }

  /** Makes sure that a broker was reached once. @throws {ClientError} as `topic` does. */
  async connect(signal?: AbortSignal): Promise<void> {
    if (this.#nodes.size > 0) return
    await abortable(this.refresh(), 'Cannot connect', signal)
  }

  /**
   * What is known of a topic, after asking if need be; from then on the topic is kept fresh.
   *
   * @param options.deadlineMs - On the monotonic clock; until then retriable failures are tried again.
   * @throws {ClientError} `UNKNOWN_TOPIC_OR_PARTITION`, other names of the protocol, `CLIENT_CANNOT_CONNECT`,
   *   `CLIENT_TIMED_OUT`, `CLIENT_ABORTED`, `CLIENT_CLOSED`.
   */
  async topic(
    name: string,
    options: { mayCreate: boolean; deadlineMs: number; signal?: AbortSignal | undefined },
  ): Promise<TopicInfo> {
    const { clock, random } = this.ports
    const attempted = `Cannot find topic '${name.slice(0, TOPIC_NAME_LENGTH_MAX)}'`
    if (name.length > TOPIC_NAME_LENGTH_MAX)
      throw brokerError(attempted, INVALID_TOPIC, null, { topic: name })
    const startMs = clock.monotonicMs()
    for (let attempt = 1; ; attempt++) {
      const topic = this.#topics.use(name, clock.monotonicMs()) // each time: it may have been forgotten
      const known = presentInfo(topic)
      if (known !== null) return known
      topic.mayCreate ||= options.mayCreate // each time: another who waits for it may have given up
      if (topic.errorCode === TOPIC_DENIED) topic.errorCode = 0 // A new token may allow it.
      if (topic.info !== null) this.#doubted = this.#informant // by another one's word, if there is another
      throwIfAborted(options.signal, attempted)
      try {
        await abortable(this.refresh(), attempted, options.signal)
      } catch (error) {
        // A cluster that was there is waited for; one that never was is told at once, by `refresh`.
        const mayComeBack = this.#hasConnected && error instanceof ClientError && error.retriable
        if (!mayComeBack || clock.monotonicMs() >= options.deadlineMs) throw error
        this.monitor.retrying('metadata', attempt, error)
        this.ports.logger.warn(`${attempted}; retrying`, { event: 'client.request_retry', attempt, error })
        await pause(clock, backoffMs(this.config.backoff, attempt, random), attempted, options.signal)
        continue
      }
      const found = presentInfo(topic)
      if (found !== null) return found
      const { name: code, retriable } = errorByCode(topic.errorCode)
      const isUnknown = code === 'UNKNOWN_TOPIC_OR_PARTITION'
      const giveUpMs = isUnknown
        ? Math.min(options.deadlineMs, startMs + UNKNOWN_TOPIC_WAIT_MS)
        : options.deadlineMs
      if (!retriable || clock.monotonicMs() >= giveUpMs) {
        topic.mayCreate = false
        throw brokerError(
          attempted,
          topic.errorCode,
          isUnknown ? 'it does not exist; create it first' : null,
          { topic: name },
        )
      }
      await pause(clock, backoffMs(this.config.backoff, attempt, random), attempted, options.signal)
    }
  }

  /** This client has deleted topics: whoever comes to use them does not take them for what they were. */
  topicsDeleted(topics: readonly { readonly name: string | null; readonly topicId: string }[]): void {
    for (const { name, topicId } of topics) this.#topics.deleted(name ?? '', topicId)
    this.#notify()
  }

  /**
   * Starts a refresh in the background; a failure is logged, and whoever needs the answer finds it missing.
   *
   * @param doubted - The broker because of which it is asked: another one's word counts more.
   */
  refreshSoon(doubted: BrokerLink | null = null): void {
    if (this.isClosed) return
    this.refresh(doubted).catch((error: unknown) => {
      if (!this.isClosed)
        this.ports.logger.warn('Cannot refresh metadata', {
          event: 'client.metadata_failed',
          error: toError(error),
        })
    })
  }

  /**
   * Asks for the metadata of all topics in use. Concurrent calls share one request that starts after they were made.
   *
   * @param doubted - As for `refreshSoon`.
   * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, `CLIENT_CLOSED`, or what the broker said.
   */
  refresh(doubted: BrokerLink | null = null): Promise<void> {
    this.#doubted = doubted ?? this.#doubted
    if (this.#refreshing === null) return this.#startRefresh()
    this.#nextRefresh ??= this.#refreshing
      .catch(() => undefined) // whoever asked for that one hears of it
      .then(() => {
        this.#nextRefresh = null
        return this.#startRefresh()
      })
    return this.#nextRefresh
  }

  /**
   * Believes what an answer to a produce or fetch request said about a leader (KIP-951). True if that was news.
   *
   * @param topicId - By which was asked: what leads a topic that had the name before says nothing of this one (docs/development/faults.md RP-21).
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
    if (endpoints.length > 0) {
      const told = new Set(endpoints.map(({ nodeId }) => nodeId))
      const kept = [...this.#nodes.values()].filter(({ id }) => !told.has(id))
      this.#setNodes([...kept.map(({ id, ...node }) => ({ ...node, nodeId: id })), ...endpoints])
    }
    if (!this.#nodes.has(leader.leaderId)) return false
    const partitions = inUse.info.partitions.with(partition, { ...known, ...leader })
    inUse.info = { ...inUse.info, partitions }
    this.#notify()
    return true
  }

  /** Closes the connections of one purpose: its owner is done. */
  closeLinks(purpose: Purpose): void {
    for (const [key, { link }] of this.#links) {
      if (!key.startsWith(`${purpose} `)) continue
      this.#links.delete(key)
      link.close()
    }
  }

  /** Closes one connection and whatever waits for answers on it; the next use connects anew. */
  closeLink(link: BrokerLink): void {
    for (const [key, candidate] of this.#links) if (candidate.link === link) this.#links.delete(key)
    link.retire()
  }

  close(): void {
    if (this.isClosed) return
    this.#closing.abort()
    this.#failoverPoll.close()
    this.#probe.stop()
    for (const { link } of this.#links.values()) link.close()
    this.#links.clear()
  }

  #startRefresh(): Promise<void> {
    const refreshing = this.#refresh().finally(() => {
      if (this.#refreshing === refreshing) this.#refreshing = null
    })
    this.#refreshing = refreshing
    return refreshing
  }

  async #refresh(): Promise<void> {
    const { clock, random } = this.ports
    const startMs = clock.monotonicMs()
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#askAnybody()
        return
      } catch (error) {
        // Even with a timeout of 0: a second connection finds out whether the listener requires SASL.
        if (attempt === 1 && !this.#hasConnected && wasDisconnected(error)) continue
        const isFinal = this.#hasConnected || !(error instanceof ClientError) || !error.retriable
        if (isFinal || clock.monotonicMs() - startMs >= this.config.bootstrapTimeoutMs) throw error
        this.monitor.retrying('metadata', attempt, error)
      }
      const delayMs = backoffMs(this.config.backoff, attempt, random)
      await pause(clock, delayMs, 'Cannot connect', this.#closing.signal).catch(() => undefined) // told below
    }
  }

  /** Asks brokers, known ones first, then the bootstrap list, until one has answered. */
  async #askAnybody(): Promise<void> {
    const bootstrap = this.#bootstrap.map((one) => this.#link(one, 'requests'))
    const links = [...new Set([...this.#candidates(), ...bootstrap])]
    const { clock } = this.ports
    const endedAtMs = new Map<BrokerLink, number>()
    const attemptOf = (link: BrokerLink) => () =>
      this.#ask(link).finally(() => endedAtMs.set(link, clock.monotonicMs()))
    let outcome = await hedged(clock, links.map(attemptOf), HEDGE_PATIENCE_MS)
    if (outcome.kind === 'failed' && !this.#hasConnected && !outcome.errors.some(isDenial)) {
      // A lost machine can use up the whole bootstrap timeout, and a broker that refused before that may have started since.
      const early = links.filter(
        (link) => clock.monotonicMs() - endedAtMs.get(link)! > this.config.connectTimeoutMs / 2,
      )
      const second =
        early.length === 0 ? outcome : await hedged(clock, early.map(attemptOf), HEDGE_PATIENCE_MS)
      if (second.kind === 'answered') outcome = second
    }
    this.#throwIfClosed()
    this.#denial = outcome.kind === 'failed' ? (outcome.errors.find(isDenial) ?? null) : null
    if (this.#denial !== null) throw this.#denial
    if (outcome.kind === 'answered') {
      const { link, answers } = outcome.value
      const response = answers.at(-1)!
      this.#probe.observe(response)
      const probing = this.#probe.isNeeded ? this.#probeExcept(response.brokers) : null
      if (probing !== null && !this.#hasConnected) {
        // A command may make only one request, which should not go to the cut-off broker.
        const waitMs = Math.min(HEDGE_PATIENCE_MS, this.config.connectTimeoutMs / 2)
        await settledBy(clock, clock.monotonicMs() + waitMs, probing)
        this.#throwIfClosed()
      }
      this.#doubted = null
      this.#informant = link
      this.#learn(answers, link)
      this.#hasConnected = true
      void probing?.then((found) => this.#adopt(found))
      return
    }
    const { errors } = outcome
    const labels = links.map(({ address }) => address.label).join(', ')
    const reasons = [...new Set(errors.map(shortReason))].join('; ')
    const retriable = errors.some((error) => error instanceof ClientError && error.retriable)
    throw new ClientError('CLIENT_CANNOT_CONNECT', `Cannot reach any of ${labels}: ${reasons}`, {
      retriable,
      cause: errors[0]!,
    })
  }

  #throwIfClosed(): void {
    if (this.isClosed) throw new ClientError('CLIENT_CLOSED', 'Cannot request metadata: the client is closed')
  }

  async #leaveIfCutOff(link: BrokerLink): Promise<void> {
    const response = await this.#askFor(link, [], false)
    if (this.isClosed) return
    this.#probe.observe(response)
    if (!this.#probe.isNeeded) return
    const cutOff = response.brokers.filter(({ nodeId }) => nodeId === response.cutOffNodeId)
    this.#adopt(await this.#probeExcept(cutOff))
  }

  #probeExcept(listed: readonly Endpoint[]): Promise<ProbeResult | null> {
    // A listed WebSocket address can be a load balancer, which also leads to other brokers.
    const isListed = (address: Address): boolean =>
      !address.url.startsWith('ws') &&
      listed.some(({ host, port }) => brokerAddress(address, host, port).url === address.url)
    return this.#probe.find(this.#bootstrap.filter((address) => !isListed(address)))
  }

  /** Replaces the brokers with those that a probe has found, and requests the topics from them. */
  #adopt(found: ProbeResult | null): void {
    if (found === null || !this.#probe.isNeeded) return
    this.#via = found.address
    this.#setNodes(found.response.brokers)
    this.#controllerId = found.response.controllerId
    this.refreshSoon()
  }

  /** Topics that may be created go by a request of their own: the permission is for all that a request names. */
  async #ask(link: BrokerLink): Promise<{ link: BrokerLink; answers: readonly MetadataResponse[] }> {
    const known = this.#topics.names(false)
    const creatable = this.#topics.names(true)
    const requests: Promise<MetadataResponse>[] = []
    if (known.length > 0 || creatable.length === 0) requests.push(this.#askFor(link, known, false))
    if (creatable.length > 0) requests.push(this.#askFor(link, creatable, true))
    return { link, answers: await Promise.all(requests) }
  }

  async #askFor(
    link: BrokerLink,
    names: readonly string[],
    allowAutoTopicCreation: boolean,
  ): Promise<MetadataResponse> {
    const topics = names.map((name) => ({ name }))
    // A topic that is known to be denied must not cost a token at every refresh.
    const isDenialFinal = (response: MetadataResponse): boolean =>
      response.topics.every(
        (each) =>
          each.errorCode !== TOPIC_DENIED || this.#topics.find(each.name ?? '')?.errorCode === TOPIC_DENIED,
      )
    const answer = await link.request('Metadata', { topics, allowAutoTopicCreation }, { isDenialFinal })
    if (answer.errorCode !== 0) {
      throw brokerError(`Cannot get metadata from ${link.address.label}`, answer.errorCode)
    }
    if (answer.brokers.length === 0) {
      const message = `Cannot get metadata from ${link.address.label}: the response lists no brokers, expected at least one`
      throw new ClientError('CLIENT_PROTOCOL_VIOLATED', message, { retriable: true })
    }
    return answer
  }

  #learn(answers: readonly MetadataResponse[], link: BrokerLink): void {
    const { brokers, controllerId, clusterId, cutOffNodeId } = answers.at(-1)!
    this.#via = this.#bootstrap.find((address) => address.url === link.address.url) ?? this.#via
    this.#setNodes(brokers)
    this.#controllerId = controllerId
    this.#cutOffNodeId = cutOffNodeId
    this.#clusterId = clusterId
    this.#refreshedAtMs = this.ports.clock.monotonicMs()
    const topics = answers.flatMap((answer) => answer.topics)
    this.#topics.learn(topics, this.#refreshedAtMs)
    this.#dropStaleLinks()
    this.#notify()
  }

  #setNodes(endpoints: readonly Endpoint[]): void {
    const found = endpoints.map(({ nodeId, host, port, rack }) => ({
      ...{ id: nodeId, host, port, rack, address: brokerAddress(this.#via, host, port) },
    }))
    const urls = found.map(({ address }) => address.url)
    const isShared = (url: string): boolean =>
      this.#sharedUrls.has(url) || urls.indexOf(url) !== urls.lastIndexOf(url)
    this.#sharedUrls = new Set(urls.filter(isShared))
    this.#nodes = new Map(
      found.map((node) => {
        const { url } = node.address
        return [node.id, { ...node, way: this.#sharedUrls.has(url) ? `${url} ${node.id}` : url }]
      }),
    )
  }

  /** Closes ways to brokers, and to addresses, that are none any more: of the bootstrap list, those that are silent. */
  #dropStaleLinks(): void {
    const live = new Set(Array.from(this.#nodes.values(), ({ way }) => way))
    const silent = this.#silentWays()
    const spared = new Set(this.#bootstrap.map(({ url }) => url).filter((url) => !silent.has(url)))
    for (const [key, { link, way }] of this.#links) {
      if (live.has(way) || spared.has(way)) continue
      this.#links.delete(key)
      link.retire()
    }
  }

  /** Whether a listed broker has no connection, while another one has. */
  #awaitsFailover(way: string): boolean {
    if (![...this.#nodes.values()].some((node) => node.way === way)) return false
    const connected = [...this.#links.values()].filter(({ link }) => link.ready !== null)
    return connected.length > 0 && connected.every((each) => each.way !== way)
  }

  /** Brokers that are silent on one of the connections to them, by the names of their connections. */
  #silentWays(): ReadonlySet<string> {
    const ways = new Set<string>()
    for (const { link, way } of this.#links.values()) if (link.isSilent) ways.add(way)
    return ways
  }

  /** Ways to known brokers: undoubted and connected ones first, then by the end of their pause, then by lot. */
  #candidates(): BrokerLink[] {
    const silent = this.#silentWays()
    const draws = [...this.#nodes.values()].map((node) => ({
      link: this.#link(node.address, 'requests', node.way),
      isSilent: silent.has(node.way),
      isCutOff: node.id === this.#cutOffNodeId,
      lot: this.ports.random.below(1 << 30),
    }))
    draws.sort(
      (a, b) =>
        Number(a.isSilent) - Number(b.isSilent) ||
        Number(a.isCutOff) - Number(b.isCutOff) ||
        Number(a.link === this.#doubted) - Number(b.link === this.#doubted) ||
        Number(b.link.ready !== null) - Number(a.link.ready !== null) ||
        a.link.notBeforeMs - b.link.notBeforeMs ||
        a.lot - b.lot,
    )
    return draws.map(({ link }) => link)
  }

  #link(address: Address, purpose: Purpose, way = address.url): BrokerLink {
    const key = `${purpose} ${way}`
    const known = this.#links.get(key)
    if (known !== undefined) return known.link
    const link = new BrokerLink(this.ports, this.config, address, this.monitor)
    link.onSilent = () => this.refreshSoon()
    link.onUnreachable = () => this.#failoverPoll.start(way)
    if (this.isClosed) link.close()
    else this.#links.set(key, { link, way })
    return link
  }

  #notify(): void {
    this.changeCount++
    for (const watcher of this.#watchers) watcher()
  }
}

function shortReason(error: Error): string {
  return error.message.replace(/^Cannot connect to \S+: /, '')
}

function wasDisconnected(error: unknown): boolean {
  return (
    error instanceof Error && error.cause instanceof ClientError && error.cause.code === 'CLIENT_DISCONNECTED'
  )
}
